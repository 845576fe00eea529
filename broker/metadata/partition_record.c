/* broker/metadata/partition_record.c: stores replicas and their memberships in the fields of Kafka's records.
 *
 * FORMAT   `directories` holds the replica ids (broker/replica/replica_id.h), each in the first eight bytes of a uuid, followed by
 *          zeros. It is empty if all nonces are 0, as for a partition that was never reassigned. That saves space, and keeps
 *          records without the field readable. `isr` lists all full members; only the leader knows which of them are in sync.
 * TAKEOVER The last takeover (broker/controller/takeover.h) is in Weir's own tagged fields, which are absent until there is one.
 * OWNER    No state; any thread.
 */
#include "broker/metadata/partition_record.h"

#include "broker/replica/replica_id.h"

enum { ID_BYTES = 8, NO_LEADER_CHANGE = -2 };

/* ---- writing ---- */

static struct int32_array replicas_of(const struct image_partition *p)
{
    return (struct int32_array){(int32_t *)(uintptr_t)p->replicas,
                                p->replica_count}; /* the record only reads this array */
}

static bool joins(const struct image_membership *m)
{
    return m->joins;
}

static bool leaves(const struct image_membership *m)
{
    return m->leaves;
}

static bool is_part(const struct image_membership *m)
{
    return m->joins || m->unfinished;
}

/* Returns the node ids of the replicas for which the predicate `are` returns the value `so`. */
static struct int32_array replicas_that(const struct image_partition *p,
                                        bool (*are)(const struct image_membership *m), bool so,
                                        struct arena *arena)
{
    struct int32_array out = int32_array_new(arena, p->replica_count);
    int32_t count = 0;

    for (int32_t i = 0; i < out.len; i++) {
        if (are(&p->memberships[i]) == so) {
            out.at[count++] = p->replicas[i];
        }
    }
    out.len = count;
    return out;
}

static struct uuid directory_of(uint64_t replica_id)
{
    struct uuid out = {{0}};

    for (int i = 0; i < ID_BYTES; i++) {
        out.at[i] = (uint8_t)(replica_id >> (8 * (ID_BYTES - 1 - i)));
    }
    return out;
}

static struct uuid_array directories_of(const struct image_partition *p, struct arena *arena)
{
    struct uuid_array out = uuid_array_new(arena, p->replica_count);

    for (int32_t i = 0; i < out.len; i++) {
        out.at[i] = directory_of(image_replica_id(p, i));
    }
    return out;
}

void partition_to_record(struct partition_record *r, struct uuid topic_id, int32_t partition,
                         const struct image_partition *p, struct arena *arena)
{
    message_init(&partition_record_message, r);
    r->partition_id = partition;
    r->topic_id = topic_id;
    r->replicas = r->isr = replicas_of(p);
    if (p->memberships != NULL) {
        r->isr = replicas_that(p, is_part, false, arena);
        r->adding_replicas = replicas_that(p, joins, true, arena);
        r->removing_replicas = replicas_that(p, leaves, true, arena);
        r->directories = directories_of(p, arena);
    }
    r->leader = p->leader;
    r->leader_epoch = p->leader_epoch;
    r->partition_epoch = p->epoch;
    r->weir_takeover_replica = (int64_t)p->takeover.replica_id;
    r->weir_takeover_term = p->takeover.term;
    r->weir_forced_term = p->takeover.forced_term;
    r->weir_first_forced_term = p->takeover.first_forced_term;
}

static bool same_replicas(const struct image_partition *a, const struct image_partition *b)
{
    bool same = a->replica_count == b->replica_count;

    for (int32_t i = 0; same && i < a->replica_count; i++) {
        same = image_replica_id(a, i) == image_replica_id(b, i) &&
               image_replica_joins(a, i) == image_replica_joins(b, i) &&
               image_replica_leaves(a, i) == image_replica_leaves(b, i);
    }
    return same;
}

void partition_to_change(struct partition_change_record *r, const struct image_partition *old,
                         const struct image_partition *now, struct arena *arena)
{
    struct partition_record all;

    partition_to_record(&all, r->topic_id, r->partition_id, now, arena);
    if (!same_replicas(old, now)) {
        r->replicas = all.replicas;
        r->isr = all.isr;
        r->adding_replicas = all.adding_replicas;
        r->removing_replicas = all.removing_replicas;
        r->directories = all.directories;
    }
    if (old->leader != now->leader || old->leader_epoch != now->leader_epoch) {
        r->leader = now->leader;
    }
    if (old->takeover.term != now->takeover.term ||
        old->takeover.replica_id != now->takeover.replica_id) {
        r->weir_takeover_replica = all.weir_takeover_replica;
        r->weir_takeover_term = all.weir_takeover_term;
        r->weir_forced_term = all.weir_forced_term;
        r->weir_first_forced_term = all.weir_first_forced_term;
    }
}

/* ---- reading ---- */

static bool has(const struct int32_array *nodes, int32_t node)
{
    for (int32_t i = 0; i < nodes->len; i++) {
        if (nodes->at[i] == node) {
            return true;
        }
    }
    return false;
}

static uint64_t replica_id_of(const struct uuid *directory)
{
    uint64_t id = 0;

    for (int i = 0; i < ID_BYTES; i++) {
        id = id << 8 | directory->at[i];
    }
    return id;
}

/* Reads the replicas and memberships from the five replica arrays of `all`, which may come from a change record. */
static enum err read_replicas(const struct partition_record *all, struct arena *arena,
                              struct image_partition *out)
{
    int32_t count = MAX(all->replicas.len, 0);
    bool named = all->directories.len > 0;

    if (named && all->directories.len != count) {
        return fail(ERR_CORRUPT, "metadata: a partition has %d replicas but %d replica ids", count,
                    all->directories.len);
    }
    out->replicas = all->replicas.at;
    out->replica_count = count;
    out->memberships = NULL;
    if (!named && all->adding_replicas.len <= 0 && all->removing_replicas.len <= 0) {
        return OK;
    }
    struct image_membership *m = ARENA_ARRAY(arena, struct image_membership, count);
    if (m == NULL) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    for (int32_t i = 0; i < count; i++) {
        int32_t node = all->replicas.at[i];
        uint64_t id = named ? replica_id_of(&all->directories.at[i]) : replica_id_make(node, 0);
        if (replica_node(id) != node) {
            return fail(ERR_CORRUPT, "metadata: a replica on node %d has a replica id of node %d",
                        node, replica_node(id));
        }
        m[i] = (struct image_membership){.nonce = replica_nonce(id),
                                         .joins = has(&all->adding_replicas, node),
                                         .leaves = has(&all->removing_replicas, node)};
        m[i].unfinished = m[i].leaves && !m[i].joins && !has(&all->isr, node);
    }
    out->memberships = m;
    return OK;
}

enum err partition_from_record(const struct partition_record *r, struct arena *arena,
                               struct image_partition *out)
{
    if (r->weir_takeover_term < 0) {
        return fail(ERR_CORRUPT, "metadata: a takeover has a negative term");
    }
    *out = (struct image_partition){.leader = r->leader,
                                    .leader_epoch = r->leader_epoch,
                                    .epoch = r->partition_epoch,
                                    .takeover = {(uint64_t)r->weir_takeover_replica,
                                                 r->weir_takeover_term, r->weir_forced_term,
                                                 r->weir_first_forced_term}};
    return read_replicas(r, arena, out);
}

enum err partition_take_change(const struct partition_change_record *r, struct arena *arena,
                               struct image_partition *p)
{
    if (r->replicas.len >= 0) {
        const struct partition_record all = {.replicas = r->replicas,
                                             .isr = r->isr,
                                             .adding_replicas = r->adding_replicas,
                                             .removing_replicas = r->removing_replicas,
                                             .directories = r->directories};
        TRY(read_replicas(&all, arena, p));
    }
    if (r->leader != NO_LEADER_CHANGE) {
        p->leader = r->leader;
        p->leader_epoch = (int32_t)((uint32_t)p->leader_epoch + 1);
    }
    if (r->weir_takeover_term > 0) {
        p->takeover =
            (struct image_takeover){(uint64_t)r->weir_takeover_replica, r->weir_takeover_term,
                                    r->weir_forced_term, r->weir_first_forced_term};
    }
    p->epoch = (int32_t)((uint32_t)p->epoch + 1);
    return OK;
}
