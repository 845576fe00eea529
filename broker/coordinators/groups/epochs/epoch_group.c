/* broker/coordinators/groups/epochs/epoch_group.c: the members of a group and the parts that they hold.
 *
 * Members are indexed by id and by instance id, and holders by part, so no heartbeat has to visit other members.
 */
#include "broker/coordinators/groups/epochs/epoch_group.h"

enum { COMMIT_EPOCHS_FROM = 9 }; /* the first version of OffsetCommit with member epochs */

enum { BLOCK_PARTS = 16 }; /* a lookup visits every member that holds a part of the block */

/* Records which parts of a block of consecutive partitions a member holds. A standby task can have several holders. */
struct holder {
    struct map_link link;
    struct group_part part; /* any part of the block */
    uint64_t bits;
    const struct epoch_member *member;
};

struct holder_query {
    struct group_part part;
    const struct epoch_member *member;
    bool (*counts)(const struct epoch_member *m, const struct epoch_member *holder);
};

/* ---- groups ---- */

void epoch_group_init(struct epoch_group *eg, struct group *group, const struct epoch_protocol *p)
{
    eg->group = group;
    eg->protocol = p;
    eg->epoch = EPOCH_FIRST;
    eg->target_epoch = EPOCH_FIRST;
}

void epoch_group_deinit(struct groups *g, struct epoch_group *eg)
{
    ASSERT(list_empty(&eg->members) && eg->holders.len == 0);
    coordinator_timer_stop(&g->base, &eg->target_timer);
    map_deinit(&eg->holders);
    map_deinit(&eg->by_id);
    map_deinit(&eg->by_instance);
}

struct bytes epoch_group_state(const struct epoch_group *eg)
{
    if (list_empty(&eg->members)) {
        return BYTES("Empty");
    }
    if (eg->epoch > eg->target_epoch) {
        return BYTES("Assigning");
    }
    list_for_each (&eg->members, link) {
        const struct epoch_member *m = epoch_member_of(link);

        if (m->state != MEMBER_STABLE || m->epoch != eg->target_epoch) {
            return BYTES("Reconciling");
        }
    }
    return BYTES("Stable");
}

/* ---- holders ---- */

static uint32_t block_of(struct group_part p)
{
    return (uint32_t)p.partition / BLOCK_PARTS;
}

static uint64_t bit_of(struct group_part p)
{
    return UINT64_C(1) << ((uint32_t)p.partition % BLOCK_PARTS);
}

static bool share_block(struct group_part a, struct group_part b)
{
    return block_of(a) == block_of(b) && uuid_equal(a.topic_id, b.topic_id);
}

static uint64_t part_hash(struct group_part p)
{
    return bytes_hash((struct bytes){p.topic_id.at, sizeof(p.topic_id.at)}, block_of(p));
}

static bool is_self(const struct map_link *link, const void *key)
{
    const struct holder *h = CONTAINER_OF(link, const struct holder, link);
    const struct holder_query *q = key;

    return h->member == q->member && share_block(h->part, q->part);
}

static bool is_other(const struct map_link *link, const void *key)
{
    const struct holder *h = CONTAINER_OF(link, const struct holder, link);
    const struct holder_query *q = key;

    return h->member != q->member && (h->bits & bit_of(q->part)) != 0 &&
           share_block(h->part, q->part) && (q->counts == NULL || q->counts(q->member, h->member));
}

bool epoch_held_by_other(const struct epoch_member *m, struct group_part part,
                         bool (*counts)(const struct epoch_member *m,
                                        const struct epoch_member *holder))
{
    const struct holder_query q = {part, m, counts};

    return m->home->members.len > 1 &&
           map_find(&m->home->holders, part_hash(part), is_other, &q) != NULL;
}

static struct holder *holder_find(const struct epoch_member *m, struct group_part part)
{
    const struct holder_query q = {part, m, NULL};
    struct map_link *link = map_find(&m->home->holders, part_hash(part), is_self, &q);

    return link == NULL ? NULL : CONTAINER_OF(link, struct holder, link);
}

/* Returns the bits of the parts from *at on that are in one block, and moves *at past them. */
static uint64_t take_block(struct group_parts parts, int32_t *at)
{
    uint64_t bits = 0;

    for (int32_t first = *at; *at < parts.len && share_block(parts.at[first], parts.at[*at]);
         ++*at) {
        bits |= bit_of(parts.at[*at]);
    }
    return bits;
}

static bool hold(struct groups *g, const struct epoch_member *m, struct group_parts parts)
{
    for (int32_t i = 0; i < parts.len;) {
        struct holder *h = holder_find(m, parts.at[i]);

        if (h == NULL) {
            h = group_take(g, sizeof(*h));
            if (h == NULL) {
                return false;
            }
            *h = (struct holder){.part = parts.at[i], .member = m};
            map_add(&m->home->holders, part_hash(h->part), &h->link);
        }
        h->bits |= take_block(parts, &i);
    }
    return true;
}

static void release(const struct epoch_member *m, struct group_parts parts)
{
    for (int32_t i = 0; i < parts.len;) {
        struct holder *h = holder_find(m, parts.at[i]);
        uint64_t bits = take_block(parts, &i);

        if (h != NULL && (h->bits &= ~bits) == 0) {
            map_remove(&m->home->holders, &h->link);
            mem_counted_free(h);
        }
    }
}

/* ---- members ---- */

static bool has_id(const struct map_link *link, const void *id)
{
    return bytes_equal(CONTAINER_OF(link, const struct epoch_member, by_id)->id,
                       *(const struct bytes *)id);
}

static bool has_instance(const struct map_link *link, const void *id)
{
    return bytes_equal(CONTAINER_OF(link, const struct epoch_member, by_instance)->instance_id,
                       *(const struct bytes *)id);
}

struct epoch_member *epoch_find(const struct groups *g, const struct epoch_group *eg,
                                struct bytes id)
{
    struct map_link *link = map_find(&eg->by_id, bytes_hash(id, g->seed), has_id, &id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct epoch_member, by_id);
}

struct epoch_member *epoch_find_instance(const struct groups *g, const struct epoch_group *eg,
                                         struct bytes instance_id)
{
    struct map_link *link =
        map_find(&eg->by_instance, bytes_hash(instance_id, g->seed), has_instance, &instance_id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct epoch_member, by_instance);
}

bool epoch_member_add(struct groups *g, struct epoch_group *eg, struct epoch_member *m,
                      struct bytes id)
{
    m->id = group_copy(g, id);
    if (m->id.at == NULL) {
        return false;
    }
    eg->ids_bytes += eg->group->id.len + id.len;
    m->home = eg;
    m->group = eg->group;
    m->rebalance_timeout_ms = -1;
    map_add(&eg->by_id, bytes_hash(m->id, g->seed), &m->by_id);
    list_add_last(&eg->members, &m->link);
    return true;
}

static void instance_unlink(struct epoch_member *m)
{
    if (m != NULL && m->instance_linked) {
        map_remove(&m->home->by_instance, &m->by_instance);
        m->instance_linked = false;
    }
}

void epoch_member_deinit(struct groups *g, struct epoch_member *m)
{
    coordinator_timer_stop(&g->base, &m->session);
    coordinator_timer_stop(&g->base, &m->rebalance);
    release(m, m->assigned);
    release(m, m->revoking);
    instance_unlink(m);
    map_remove(&m->home->by_id, &m->by_id);
    list_remove(&m->home->members, &m->link);
    m->home->ids_bytes -= m->group->id.len + m->id.len;
    group_copy_free(m->id);
    group_copy_free(m->instance_id);
    group_copy_free(m->rack_id);
    group_copy_free(m->client_id);
    group_copy_free(m->client_host);
    group_parts_free(&m->assigned);
    group_parts_free(&m->revoking);
    group_parts_free(&m->target);
}

enum err epoch_member_set_profile(struct groups *g, struct epoch_member *m,
                                  const struct epoch_profile *p)
{
    instance_unlink(m);
    m->rebalance_timeout_ms = p->rebalance_timeout_ms;
    TRY(group_text_set(g, &m->instance_id, p->instance_id));
    TRY(group_text_set(g, &m->rack_id, p->rack_id));
    TRY(group_text_set(g, &m->client_id, p->client_id));
    TRY(group_text_set(g, &m->client_host, p->client_host));
    if (m->instance_id.at != NULL) {
        /* In a compacted log, the tombstone of the instance's previous member may come later. */
        instance_unlink(epoch_find_instance(g, m->home, m->instance_id));
        map_add(&m->home->by_instance, bytes_hash(m->instance_id, g->seed), &m->by_instance);
        m->instance_linked = true;
    }
    return OK;
}

enum err epoch_member_set_current(struct groups *g, struct epoch_member *m,
                                  const struct epoch_current *c)
{
    release(m, m->assigned);
    release(m, m->revoking);
    if (!group_parts_copy(g, &m->assigned, c->assigned) ||
        !group_parts_copy(g, &m->revoking, c->revoking) || !hold(g, m, m->assigned) ||
        !hold(g, m, m->revoking)) {
        return ERR_NOMEM;
    }
    m->epoch = c->epoch;
    m->previous_epoch = c->previous_epoch;
    m->state = c->state;
    return OK;
}

/* ---- offsets ---- */

static enum kafka_error wrong_epoch(const struct epoch_member *m)
{
    return m->classic ? KAFKA_ILLEGAL_GENERATION : KAFKA_STALE_MEMBER_EPOCH;
}

enum kafka_error epoch_check_commit(const struct groups *g, const struct epoch_group *eg,
                                    const struct group_committer *by,
                                    const struct epoch_member **out)
{
    const struct epoch_member *m = epoch_find(g, eg, by->member_id);

    *out = NULL;
    if ((by->generation < 0 && list_empty(&eg->members)) || group_committer_is_nobody(by)) {
        return KAFKA_NONE;
    }
    if (m == NULL) {
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    if (!m->classic && by->version < COMMIT_EPOCHS_FROM) {
        return KAFKA_UNSUPPORTED_VERSION;
    }
    if (by->generation == m->epoch) {
        return KAFKA_NONE;
    }
    if (by->generation < 0 || by->generation > m->epoch) {
        return wrong_epoch(m);
    }
    *out = m;
    return KAFKA_NONE;
}

enum kafka_error epoch_check_commit_of(const struct epoch_member *m,
                                       const struct group_committer *by,
                                       const struct group_part *part)
{
    const struct group_part *held = NULL;

    if (part != NULL) {
        held = group_parts_find(m->assigned, part->topic_id, part->partition);
        held = held != NULL ? held : group_parts_find(m->revoking, part->topic_id, part->partition);
    }
    return held != NULL && held->epoch <= by->generation ? KAFKA_NONE : wrong_epoch(m);
}

enum kafka_error epoch_check_fetch(const struct groups *g, const struct epoch_group *eg,
                                   struct bytes member_id, int32_t member_epoch)
{
    if (member_id.at == NULL && member_epoch < 0) {
        return KAFKA_NONE;
    }
    const struct epoch_member *m = epoch_find(g, eg, member_id);
    if (m == NULL) {
        return KAFKA_UNKNOWN_MEMBER_ID;
    }
    return m->epoch == member_epoch ? KAFKA_NONE : KAFKA_STALE_MEMBER_EPOCH;
}

bool epoch_refuses_target(struct groups *g, const struct epoch_group *eg, size_t count)
{
    enum { OVERHEAD_BYTES = 48 }; /* bytes that the allocator and the map add to each holder */
    const size_t part_bytes =
        sizeof(struct holder) + OVERHEAD_BYTES + 2 * sizeof(struct group_part);
    size_t before = 0;

    list_for_each (&eg->members, link) {
        before += (size_t)epoch_member_of(link)->target.len;
    }
    return groups_refuse_growth(g, before * part_bytes, count * part_bytes);
}
