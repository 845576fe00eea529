/* broker/maps/durable_map_table.c: the durable maps of many partitions, in the store's memory.
 *
 * Compaction leaves the newest record of each key, so a load may see a group before its partition, and entries whose group
 * record is gone.
 */
#include "broker/maps/durable_map_table.h"

#include "base/mem.h"
#include "protocol/wire.h"

enum { VALUE_VERSION = 0, FIXED_BYTES_MAX = 80 /* per record, without its name or value */ };

/* ---- records ---- */

static void put_session(struct wire_writer *w, const struct durable_map_session *s)
{
    wire_put_u64(w, s->id);
    wire_put_u64(w, s->sequence);
    wire_put_i32(w, s->leader_epoch);
    wire_put_u64(w, (uint64_t)s->image_version);
    wire_put_i32(w, s->log.epoch);
    wire_put_u64(w, (uint64_t)s->log.end);
}

static void take_session(struct wire_reader *r, struct durable_map_session *s)
{
    s->id = wire_u64(r);
    s->sequence = wire_u64(r);
    s->leader_epoch = wire_i32(r);
    s->image_version = wire_i64(r);
    s->log.epoch = wire_i32(r);
    s->log.end = wire_i64(r);
}

enum err durable_map_record_encode(const struct durable_map_record *in, struct buf *memory,
                                   struct bytes *key, struct bytes *value)
{
    buf_reset(memory);
    TRY(buf_reserve(memory, FIXED_BYTES_MAX + in->bytes.len));
    struct wire_writer w = wire_writer_of(memory->at, FIXED_BYTES_MAX + in->bytes.len);

    wire_put_u16(&w, (uint16_t)in->type);
    if (in->type == DURABLE_MAP_RECORD_ENTRY) {
        wire_put_u64(&w, in->group_id);
        wire_put_u64(&w, in->key);
    } else {
        wire_put_uuid(&w, in->topic_id);
        wire_put_i32(&w, in->partition);
        wire_put_bytes(&w, in->type == DURABLE_MAP_RECORD_GROUP ? in->bytes : BYTES_NULL);
    }
    const uint8_t *middle = w.at;
    if (in->type == DURABLE_MAP_RECORD_ENTRY) {
        wire_put_bytes(&w, in->bytes);
    } else if (in->type == DURABLE_MAP_RECORD_GROUP) {
        wire_put_u16(&w, VALUE_VERSION);
        wire_put_u64(&w, in->group_id);
    } else {
        wire_put_u16(&w, VALUE_VERSION);
        put_session(&w, &in->session);
    }
    *key = (struct bytes){memory->at, (size_t)(middle - memory->at)};
    *value = in->is_tombstone ? BYTES_NULL : (struct bytes){middle, (size_t)(w.at - middle)};
    return OK;
}

/* Trailing bytes are ignored, so that newer versions can add fields. */
static bool take_value(struct bytes value, struct durable_map_record *out)
{
    struct wire_reader r = wire_reader_of(value);

    if (wire_u16(&r) != VALUE_VERSION) {
        return false;
    }
    if (out->type == DURABLE_MAP_RECORD_GROUP) {
        out->group_id = wire_u64(&r);
        return r.err == OK && out->group_id != 0;
    }
    take_session(&r, &out->session);
    return r.err == OK;
}

enum err durable_map_record_decode(struct bytes key, struct bytes value,
                                   struct durable_map_record *out)
{
    uint16_t type = key.len < sizeof(type) ? 0 : wire_load_u16(key.at);

    if (type < DURABLE_MAP_RECORD_PARTITION || type > DURABLE_MAP_RECORD_ENTRY) {
        return ERR_NOT_FOUND;
    }
    struct wire_reader r = wire_reader_of(bytes_slice(key, sizeof(type), key.len));
    bool valid = true;

    *out = (struct durable_map_record){.type = type, .is_tombstone = value.at == NULL};
    if (type == DURABLE_MAP_RECORD_ENTRY) {
        out->group_id = wire_u64(&r);
        out->key = wire_u64(&r);
        out->bytes = value;
    } else {
        out->topic_id = wire_uuid(&r);
        out->partition = wire_i32(&r);
        out->bytes = type == DURABLE_MAP_RECORD_GROUP ? wire_bytes(&r, wire_left(&r)) : BYTES_NULL;
        valid = out->is_tombstone || take_value(value, out);
    }
    return valid && r.err == OK && wire_left(&r) == 0 && out->bytes.len <= UINT16_MAX
               ? OK
               : fail(ERR_CORRUPT, "a record of queue state (type %#x) is malformed", type);
}

/* ---- lookups ---- */

static uint64_t partition_hash(struct uuid topic_id, int32_t partition)
{
    return bytes_hash((struct bytes){topic_id.at, sizeof(topic_id.at)}, (uint64_t)partition);
}

static uint64_t name_hash(const struct durable_map_table *t, const struct stored_partition *p,
                          struct bytes name)
{
    return bytes_hash(name, t->seed ^ p->link.hash);
}

static bool is_partition(const struct map_link *link, const void *key)
{
    const struct stored_partition *p = CONTAINER_OF(link, const struct stored_partition, link);
    const struct stored_partition *wanted = key;

    return p->partition == wanted->partition && uuid_equal(p->topic_id, wanted->topic_id);
}

static bool is_named(const struct map_link *link, const void *key)
{
    const struct stored_group *g = CONTAINER_OF(link, const struct stored_group, by_name);
    const struct stored_group *wanted = key;

    return g->partition == wanted->partition && bytes_equal(g->name, wanted->name);
}

static bool has_id(const struct map_link *link, const void *key)
{
    return CONTAINER_OF(link, const struct stored_group, by_id)->id == *(const uint64_t *)key;
}

static bool has_key(const struct map_link *link, const void *key)
{
    return CONTAINER_OF(link, const struct stored_entry, link)->key == *(const uint64_t *)key;
}

struct stored_partition *durable_map_table_partition(const struct durable_map_table *t,
                                                     struct uuid topic_id, int32_t partition)
{
    const struct stored_partition wanted = {.topic_id = topic_id, .partition = partition};
    struct map_link *link =
        map_find(&t->partitions, partition_hash(topic_id, partition), is_partition, &wanted);

    return link == NULL ? NULL : CONTAINER_OF(link, struct stored_partition, link);
}

struct stored_group *durable_map_table_group(const struct durable_map_table *t,
                                             const struct stored_partition *p, struct bytes name)
{
    const struct stored_group wanted = {.partition = (void *)(uintptr_t)p, .name = name};
    struct map_link *link = map_find(&t->groups_by_name, name_hash(t, p, name), is_named, &wanted);

    return link == NULL ? NULL : CONTAINER_OF(link, struct stored_group, by_name);
}

struct stored_group *durable_map_table_group_by_id(const struct durable_map_table *t, uint64_t id)
{
    struct map_link *link = map_find(&t->groups_by_id, map_hash_u64(id, t->seed), has_id, &id);

    return link == NULL ? NULL : CONTAINER_OF(link, struct stored_group, by_id);
}

struct stored_entry *durable_map_table_entry(const struct durable_map_table *t,
                                             const struct stored_group *g, uint64_t key)
{
    struct map_link *link = map_find(&g->entries, map_hash_u64(key, t->seed), has_key, &key);

    return link == NULL ? NULL : CONTAINER_OF(link, struct stored_entry, link);
}

/* ---- changes ---- */

static enum err out_of_memory(void)
{
    return fail(ERR_NOMEM, "out of memory for queue state");
}

static struct stored_partition *partition_get(struct durable_map_table *t,
                                              const struct durable_map_record *r)
{
    struct stored_partition *p = durable_map_table_partition(t, r->topic_id, r->partition);

    if (p == NULL && (p = mem_counted_alloc(t->bytes, sizeof(*p))) != NULL) {
        p->topic_id = r->topic_id;
        p->partition = r->partition;
        p->session.log.epoch = -1;
        map_add(&t->partitions, partition_hash(r->topic_id, r->partition), &p->link);
    }
    return p;
}

/* If `p` is NULL, the group is created as an orphan. */
static struct stored_group *group_new(struct durable_map_table *t, struct stored_partition *p,
                                      uint64_t id, struct bytes name)
{
    struct stored_group *g = mem_counted_alloc(t->bytes, sizeof(*g) + name.len);

    if (g == NULL) {
        return NULL;
    }
    g->id = id;
    g->partition = p;
    g->name = (struct bytes){(const uint8_t *)(g + 1), name.len};
    if (name.len > 0) {
        memcpy(g + 1, name.at, name.len);
    }
    map_add(&t->groups_by_id, map_hash_u64(id, t->seed), &g->by_id);
    if (p != NULL) {
        map_add(&t->groups_by_name, name_hash(t, p, name), &g->by_name);
    }
    list_add_last(p == NULL ? &t->orphans : &p->groups, &g->link);
    return g;
}

static void free_if_empty_orphan(struct durable_map_table *t, struct stored_group *g)
{
    if (g->partition == NULL && g->entries.len == 0) {
        list_remove(&t->orphans, &g->link);
        map_remove(&t->groups_by_id, &g->by_id);
        map_deinit(&g->entries);
        mem_counted_free(g);
    }
}

static void group_drop(struct durable_map_table *t, struct stored_group *g)
{
    map_remove(&t->groups_by_name, &g->by_name);
    list_remove(&g->partition->groups, &g->link);
    g->partition = NULL;
    list_add_last(&t->orphans, &g->link);
    free_if_empty_orphan(t, g);
}

static enum err apply_partition(struct durable_map_table *t, const struct durable_map_record *r)
{
    struct stored_partition *p = partition_get(t, r);

    if (p == NULL) {
        return out_of_memory();
    }
    p->session = r->session;
    if (r->is_tombstone) {
        list_for_each (&p->groups, link) {
            group_drop(t, CONTAINER_OF(link, struct stored_group, link));
        }
        map_remove(&t->partitions, &p->link);
        mem_counted_free(p);
    }
    return OK;
}

static enum err apply_group(struct durable_map_table *t, const struct durable_map_record *r)
{
    struct stored_partition *p = durable_map_table_partition(t, r->topic_id, r->partition);
    struct stored_group *old = p == NULL ? NULL : durable_map_table_group(t, p, r->bytes);

    if (old != NULL) {
        group_drop(t, old);
    }
    if (r->is_tombstone) {
        return OK;
    }
    if (durable_map_table_group_by_id(t, r->group_id) != NULL) {
        return fail(ERR_CORRUPT, "the id of a group in the queue state is used twice");
    }
    p = partition_get(t, r);
    return p != NULL && group_new(t, p, r->group_id, r->bytes) != NULL ? OK : out_of_memory();
}

static enum err entry_add(struct durable_map_table *t, struct stored_group *g,
                          const struct durable_map_record *r)
{
    struct stored_entry *entry = mem_counted_alloc(t->bytes, sizeof(*entry) + r->bytes.len);

    if (entry == NULL) {
        return out_of_memory();
    }
    entry->key = r->key;
    entry->len = (uint32_t)r->bytes.len;
    if (r->bytes.len > 0) {
        memcpy(entry->value, r->bytes.at, r->bytes.len);
    }
    map_add(&g->entries, map_hash_u64(r->key, t->seed), &entry->link);
    return OK;
}

static enum err apply_entry(struct durable_map_table *t, const struct durable_map_record *r)
{
    struct stored_group *g = durable_map_table_group_by_id(t, r->group_id);

    if (g == NULL && r->is_tombstone) {
        return OK;
    }
    if (g == NULL && (g = group_new(t, NULL, r->group_id, BYTES_NULL)) == NULL) {
        return out_of_memory();
    }
    struct stored_entry *old = durable_map_table_entry(t, g, r->key);
    if (old != NULL) {
        map_remove(&g->entries, &old->link);
        mem_counted_free(old);
    }
    if (r->is_tombstone) {
        free_if_empty_orphan(t, g);
        return OK;
    }
    return entry_add(t, g, r);
}

enum err durable_map_table_apply(struct durable_map_table *t, const struct durable_map_record *r)
{
    if (r->type == DURABLE_MAP_RECORD_ENTRY) {
        return apply_entry(t, r);
    }
    return r->type == DURABLE_MAP_RECORD_GROUP ? apply_group(t, r) : apply_partition(t, r);
}

/* ---- lifecycle ---- */

void durable_map_table_init(struct durable_map_table *t, uint64_t seed, size_t *bytes)
{
    *t = (struct durable_map_table){.seed = seed, .bytes = bytes};
}

void durable_map_table_deinit(struct durable_map_table *t)
{
    map_for_each(&t->groups_by_id, link)
    {
        struct stored_group *g = CONTAINER_OF(link, struct stored_group, by_id);

        map_for_each(&g->entries, entry)
        {
            mem_counted_free(CONTAINER_OF(entry, struct stored_entry, link));
        }
        map_deinit(&g->entries);
        mem_counted_free(g);
    }
    map_for_each(&t->partitions, link)
    {
        mem_counted_free(CONTAINER_OF(link, struct stored_partition, link));
    }
    map_deinit(&t->partitions);
    map_deinit(&t->groups_by_id);
    map_deinit(&t->groups_by_name);
}
