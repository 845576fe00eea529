/* broker/coordinators/groups/offsets/offsets_pending.c: pending offsets, indexed by partition and by producer.
 *
 * WHY      OffsetFetch and expiry look up a group's partition, while a marker names a producer. Only open transactions have
 *          pending offsets, so there are few, and each is a separate small allocation.
 * SAME KEY Two transactions may write the same partition. Both offsets are kept, numbered in log order.
 */
#include "broker/coordinators/groups/offsets/offsets_pending.h"

#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_rewind.h"

struct pending_offset {
    struct map_link by_key;
    struct list_link link; /* in pending_transaction.offsets */
    struct pending_transaction *of;
    uint64_t number;
    struct offset_commit_key key;
    struct offset_commit_value value;
    int64_t stamp_ms;
    uint8_t text[]; /* group, topic, metadata */
};

struct pending_transaction {
    struct map_link by_producer;
    struct list offsets;
    int64_t producer_id;
};

/* ---- lookup ---- */

static uint64_t hash_of(const struct groups *g, const struct offset_commit_key *key)
{
    return bytes_hash(key->topic, bytes_hash(key->group, g->seed + (uint64_t)key->partition));
}

struct wanted {
    const struct offset_commit_key *key;
    uint64_t below; /* match only offsets with a lower `number` */
};

static bool is_wanted(const struct map_link *link, const void *wanted)
{
    const struct pending_offset *o = CONTAINER_OF(link, const struct pending_offset, by_key);
    const struct wanted *w = wanted;

    return o->number < w->below && o->key.partition == w->key->partition &&
           bytes_equal(o->key.topic, w->key->topic) && bytes_equal(o->key.group, w->key->group);
}

/* Returns any pending offset with this key whose `number` is less than `below`. */
static struct pending_offset *find(const struct groups *g, const struct offset_commit_key *key,
                                   uint64_t below)
{
    struct map_link *link = map_find(&g->pending.by_key, hash_of(g, key), is_wanted,
                                     &(struct wanted){.key = key, .below = below});

    return link == NULL ? NULL : CONTAINER_OF(link, struct pending_offset, by_key);
}

static bool has_producer(const struct map_link *link, const void *id)
{
    return CONTAINER_OF(link, const struct pending_transaction, by_producer)->producer_id ==
           *(const int64_t *)id;
}

static struct pending_transaction *find_transaction(const struct groups *g, int64_t id)
{
    struct map_link *link =
        map_find(&g->pending.by_producer, map_hash_u64((uint64_t)id, g->seed), has_producer, &id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct pending_transaction, by_producer);
}

bool pending_has(const struct groups *g, struct bytes group, struct bytes topic, int32_t partition)
{
    const struct offset_commit_key key = {.group = group, .topic = topic, .partition = partition};

    return g->pending.by_key.len > 0 && find(g, &key, UINT64_MAX) != NULL;
}

/* ---- updates ---- */

static void drop(struct groups *g, struct pending_offset *o)
{
    map_remove(&g->pending.by_key, &o->by_key);
    list_remove(&o->of->offsets, &o->link);
    mem_counted_free(o);
}

static void drop_older(struct groups *g, const struct offset_commit_key *key, uint64_t below)
{
    struct pending_offset *o;

    while (g->pending.by_key.len > 0 && (o = find(g, key, below)) != NULL) {
        drop(g, o);
    }
}

void pending_overtake(struct groups *g, const struct offset_commit_key *key)
{
    drop_older(g, key, UINT64_MAX);
}

static struct pending_transaction *transaction_of(struct groups *g, int64_t producer_id)
{
    struct pending_transaction *t = find_transaction(g, producer_id);

    if (t != NULL) {
        return t;
    }
    t = offsets_take(g, sizeof(*t));
    if (t != NULL) {
        t->producer_id = producer_id;
        map_add(&g->pending.by_producer, map_hash_u64((uint64_t)producer_id, g->seed),
                &t->by_producer);
    }
    return t;
}

/* Copies the text to *at, and advances *at. */
static struct bytes keep(uint8_t **at, struct bytes text)
{
    struct bytes kept = {*at, text.len};

    if (text.len > 0) {
        memcpy(*at, text.at, text.len);
    }
    *at += text.len;
    return kept;
}

enum err pending_add(struct groups *g, int64_t producer_id, const struct offset_commit_key *key,
                     const struct offset_commit_value *value, int64_t stamp_ms)
{
    struct pending_transaction *t = transaction_of(g, producer_id);
    struct pending_offset *o =
        t == NULL
            ? NULL
            : offsets_take(g, sizeof(*o) + key->group.len + key->topic.len + value->metadata.len);

    if (o == NULL) {
        return fail(ERR_NOMEM, "out of memory for an offset of a transaction");
    }
    uint8_t *at = o->text;
    o->of = t;
    o->number = g->pending.next++;
    o->key = *key;
    o->key.group = keep(&at, key->group);
    o->key.topic = keep(&at, key->topic);
    o->value = *value;
    o->value.metadata = keep(&at, value->metadata);
    o->value.unknown_tags = NULL;
    o->stamp_ms = stamp_ms;
    map_add(&g->pending.by_key, hash_of(g, &o->key), &o->by_key);
    list_add_last(&t->offsets, &o->link);
    return OK;
}

static void free_transaction(struct groups *g, struct pending_transaction *t)
{
    while (!list_empty(&t->offsets)) {
        drop(g, CONTAINER_OF(list_first(&t->offsets), struct pending_offset, link));
    }
    map_remove(&g->pending.by_producer, &t->by_producer);
    mem_counted_free(t);
}

enum err pending_end(struct groups *g, int64_t producer_id, bool commit)
{
    struct pending_transaction *t = find_transaction(g, producer_id);
    enum err e = OK;

    if (t == NULL) {
        return OK;
    }
    while (commit && e == OK && !list_empty(&t->offsets)) {
        struct pending_offset *o =
            CONTAINER_OF(list_first(&t->offsets), struct pending_offset, link);

        drop_older(g, &o->key, o->number);
        e = offsets_apply(g, &o->key, &o->value, o->stamp_ms);
        offsets_rewind_note(g, &o->key, &o->value);
        drop(g, o);
    }
    free_transaction(g, t);
    return e;
}

static struct pending_offset *first_of(const struct groups *g, struct bytes group)
{
    map_for_each(&g->pending.by_key, link)
    {
        struct pending_offset *o = CONTAINER_OF(link, struct pending_offset, by_key);

        if (bytes_equal(o->key.group, group)) {
            return o;
        }
    }
    return NULL;
}

bool pending_has_group(const struct groups *g, struct bytes group)
{
    return first_of(g, group) != NULL;
}

void pending_put_tombstones(struct groups *g, struct group *group)
{
    const struct pending_offset *o;

    while (!coordinator_step_is_full(&g->base, COORDINATOR_DELETE_STEP_BYTES) &&
           (o = first_of(g, group->id)) != NULL) {
        struct bytes topic = arena_copy(&g->base.scratch,
                                        o->key.topic); /* copied, because the tombstone frees `o` */

        if (topic.at == NULL) {
            groups_break(g);
            return;
        }
        offsets_put_tombstone(g, group, topic, o->key.partition);
    }
}

void pending_deinit(struct groups *g)
{
    map_for_each(&g->pending.by_producer, link)
    {
        free_transaction(g, CONTAINER_OF(link, struct pending_transaction, by_producer));
    }
    map_deinit(&g->pending.by_key);
    map_deinit(&g->pending.by_producer);
}
