/* broker/coordinators/groups/offsets/offsets_commit.c: OffsetCommit: where a member, or somebody without a group, has got to.
 *
 * FLOW     1. mark what does not exist: partitions one by one, by the newest metadata
 *          2. may the caller commit in this group? If not, that is the answer for all that exists
 *          3. one record for each partition that is left; the answer leaves when they are on disk
 * GROUPS   A commit without generation to a group that nobody knows makes one that only keeps offsets. If there is
 *          nothing to commit, the group is not even looked at.
 * VERSIONS Up to 4 a retention may be asked for: the record then has version 1, which knows expire_timestamp and
 *          neither leader epoch nor topic id. Up to 9 topics are named, from 10 on they are ids.
 * COPIES   With weir_copied, a cluster link commits. A topic that is not a read-only mirror then gets POLICY_VIOLATION, so a late
 *          copy cannot undo a commit after a failover. An offset below one that a client has committed gets OFFSET_OUT_OF_RANGE.
 *          An unchanged offset is written only now and then, so that it does not expire.
 * LIMITS   offset.metadata.max.bytes counts UTF-16 units, as Kafka does; REQUEST_RECORDS_BYTES_MAX for all records
 *          of a request, INVALID_COMMIT_OFFSET_SIZE beyond. Without memory, a new group gets GROUP_MAX_SIZE_REACHED. In an existing
 *          group only the partitions that need more memory fail, with INVALID_COMMIT_OFFSET_SIZE.
 */
#include "broker/coordinators/groups/offsets/offsets_internal.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/image/backup_restore.h"
#include "broker/image/cluster_links.h"
#include "broker/image/link_checkpoints.h"
#include "broker/image/unread_links.h"
#include "protocol/first_offsets.h"
#include "schema/offset_commit.h"

enum {
    IDS_FROM = 10,
    GROUP_ID_NOT_FOUND_FROM = 9,
    VALUE_VERSION_EXPIRY = 1,    /* the only one that has expire_timestamp */
    RECORD_OVERHEAD_BYTES = 128, /* leaves room for FIRST_OFFSET_CHOSEN */
    COPY_REFRESH_MS = 30 * 60 * 1000,
    REQUEST_RECORDS_BYTES_MAX = 32 << 20,
};
static_assert((int)REQUEST_RECORDS_BYTES_MAX < (int)COORDINATOR_BATCH_BYTES_MAX,
              "an operation is one batch");

struct commit {
    struct groups *g;
    struct group *group; /* NULL: not there yet */
    const struct offset_commit_request *in;
    struct offset_commit_response *out; /* NONE: to be committed */
    const struct image_topic **topics;  /* of in->topics; NULL: unknown */
    const struct coordinator_call *call;
    struct group_committer by;
    bool is_import;
    int64_t producer_id;
    int64_t now_ms;
    size_t valid;         /* partitions that exist */
    size_t records_bytes; /* at most */
    size_t growth_bytes;  /* of the committed offsets in memory */
    int32_t metadata_max;
};

/* ---- 1. what exists ---- */

static void partition_mark(struct commit *c, int32_t topic, int32_t at)
{
    const struct image_topic *t = c->topics[topic];
    const struct offset_commit_request_partition *in = &c->in->topics.at[topic].partitions.at[at];
    struct offset_commit_response_partition *out = &c->out->topics.at[topic].partitions.at[at];

    out->partition_index = in->partition_index;
    out->error_code = coordinator_topic_error(c->call, topic, KAFKA_NONE);
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    if (t == NULL) {
        out->error_code =
            c->by.version >= IDS_FROM ? KAFKA_UNKNOWN_TOPIC_ID : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    } else if (in->partition_index < 0 || in->partition_index >= t->partition_count) {
        out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    } else if (!c->in->weir_copied &&
               (image_is_restoring_topic(groups_image(c->g), t->id) ||
                mirror_may_predate_reversal(image_mirror(groups_image(c->g), t->id),
                                            groups_stamp_ms(c->g)))) {
        out->error_code = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    } else if (c->in->weir_copied && mirror_is_writable(image_mirror(groups_image(c->g), t->id))) {
        out->error_code = KAFKA_POLICY_VIOLATION;
    } else {
        c->valid++;
        c->records_bytes +=
            RECORD_OVERHEAD_BYTES + c->in->group_id.len + t->name.len + in->committed_metadata.len;
    }
}

/* False: the arena is exhausted. */
static bool answer_begin(struct commit *c, struct arena *a)
{
    const struct image *image = groups_image(c->g);
    int32_t count = c->in->topics.len;

    c->topics = ARENA_ARRAY(a, const struct image_topic *, count);
    c->out->topics = offset_commit_response_topics_new(a, count);
    for (int32_t i = 0; i < c->out->topics.len && c->topics != NULL; i++) {
        const struct offset_commit_request_topic *in = &c->in->topics.at[i];
        struct offset_commit_response_topic *out = &c->out->topics.at[i];

        c->topics[i] = c->by.version >= IDS_FROM ? image_topic_by_id(image, in->topic_id)
                                                 : image_topic_by_name(image, in->name);
        out->name = in->name;
        out->topic_id = in->topic_id;
        out->partitions = offset_commit_response_partitions_new(a, in->partitions.len);
        for (int32_t k = 0; k < out->partitions.len; k++) {
            partition_mark(c, i, k);
        }
    }
    return !a->exhausted;
}

/* ---- 2. may they? ---- */

static size_t utf16_units(struct bytes text)
{
    size_t units = 0;

    for (size_t i = 0; i < text.len; i++) {
        units += (text.at[i] & 0xc0) != 0x80; /* not in the middle of a character */
        units += text.at[i] >= 0xf0;          /* one that needs two units */
    }
    return units;
}

static bool is_too_large(const struct commit *c, struct bytes metadata)
{
    size_t max = (size_t)MAX(c->metadata_max, 0);

    return metadata.len > max && utf16_units(metadata) > max && !marks_first_offset(metadata) &&
           !bytes_equal(metadata, FIRST_OFFSET_CHOSEN);
}

/* Calls fn for each partition that exists, until one is in error. */
static enum kafka_error
each_valid(struct commit *c, enum kafka_error (*fn)(struct commit *c, int32_t topic, int32_t at))
{
    for (int32_t i = 0; i < c->out->topics.len; i++) {
        for (int32_t k = 0; k < c->out->topics.at[i].partitions.len; k++) {
            enum kafka_error error = KAFKA_NONE;

            if (c->out->topics.at[i].partitions.at[k].error_code == KAFKA_NONE) {
                error = fn(c, i, k);
            }
            if (error != KAFKA_NONE) {
                return error;
            }
        }
    }
    return KAFKA_NONE;
}

static enum kafka_error check_partition(struct commit *c, int32_t topic, int32_t at)
{
    const struct offset_commit_request_partition *in = &c->in->topics.at[topic].partitions.at[at];

    return is_too_large(c, in->committed_metadata)
               ? KAFKA_NONE
               : c->group->type->check_commit(c->g, c->group, &c->by, c->topics[topic]->name,
                                              in->partition_index);
}

/* A producer before TxnOffsetCommit 6 takes the errors of the consumer protocol for fatal. With ILLEGAL_GENERATION it aborts
 * and goes on. */
static enum kafka_error as_caller_knows(const struct commit *c, enum kafka_error error)
{
    bool is_new = error == KAFKA_STALE_MEMBER_EPOCH || error == KAFKA_GROUP_ID_NOT_FOUND;

    return is_new && c->by.transactional && c->by.version < IDS_FROM ? KAFKA_ILLEGAL_GENERATION
                                                                     : error;
}

static enum kafka_error check_group(struct commit *c)
{
    if (c->records_bytes > coordinator_bytes_max(&c->g->base, REQUEST_RECORDS_BYTES_MAX)) {
        return KAFKA_INVALID_COMMIT_OFFSET_SIZE;
    }
    if (c->by.transactional && c->records_bytes > COORDINATOR_ROOM_BYTES &&
        !c->g->base.host.has_room(c->g->base.host.context, c->records_bytes)) {
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (c->group == NULL || c->is_import) {
        return c->by.generation < 0                       ? KAFKA_NONE
               : c->by.version >= GROUP_ID_NOT_FOUND_FROM ? KAFKA_GROUP_ID_NOT_FOUND
                                                          : KAFKA_ILLEGAL_GENERATION;
    }
    if (c->group->type->check_commit == NULL) {
        return c->by.version >= GROUP_ID_NOT_FOUND_FROM ? KAFKA_GROUP_ID_NOT_FOUND
                                                        : KAFKA_ILLEGAL_GENERATION;
    }
    enum kafka_error error = c->group->type->check_commit(c->g, c->group, &c->by, BYTES_NULL, -1);
    return error == KAFKA_NONE ? each_valid(c, check_partition) : error;
}

static size_t growth_of(const struct commit *c, int32_t topic, int32_t at)
{
    const struct offset_commit_request_partition *in = &c->in->topics.at[topic].partitions.at[at];
    struct bytes name = c->topics[topic]->name;
    size_t len = in->committed_metadata.len;
    const struct committed_offset *old =
        c->group == NULL ? NULL : offsets_find(c->g, c->group, name, in->partition_index);

    if (old == NULL) {
        return OFFSET_BYTES + len + (at == 0 ? OFFSETS_TOPIC_BYTES + name.len : 0);
    }
    return len - MIN(len, (size_t)old->metadata_max);
}

static enum kafka_error add_growth(struct commit *c, int32_t topic, int32_t at)
{
    c->growth_bytes += growth_of(c, topic, at);
    return KAFKA_NONE;
}

static enum kafka_error refuse_growth(struct commit *c, int32_t topic, int32_t at)
{
    if (growth_of(c, topic, at) > 0) {
        c->out->topics.at[topic].partitions.at[at].error_code = KAFKA_INVALID_COMMIT_OFFSET_SIZE;
    }
    return KAFKA_NONE;
}

/* True if offsets stay below a third of their limit, whatever the commit adds. That spares a look-up per partition. */
static bool has_ample_memory(const struct commit *c)
{
    const struct memory_budget *b = c->g->base.host.memory[MEMORY_OFFSETS].budget;
    size_t most = c->records_bytes + c->valid * OFFSETS_TOPIC_BYTES;

    return b == NULL || memory_budget_used(b, MEMORY_OFFSETS) + most <
                            memory_budget_limit(b, MEMORY_OFFSETS) / 3;
}

static enum kafka_error check_memory(struct commit *c)
{
    struct coordinator *base = &c->g->base;
    bool is_new = c->group == NULL;

    if (is_new && groups_refuse_group(c->g, c->in->group_id)) {
        return KAFKA_GROUP_MAX_SIZE_REACHED;
    }
    if (!is_new && has_ample_memory(c)) {
        return KAFKA_NONE;
    }
    (void)each_valid(c, add_growth);
    if (c->growth_bytes > 0 &&
        !coordinator_admits(base, MEMORY_OFFSETS, is_new ? GROWTH_NEW_ID : GROWTH_ENTRY,
                            c->growth_bytes)) {
        return is_new                ? KAFKA_GROUP_MAX_SIZE_REACHED
               : c->by.transactional ? KAFKA_INVALID_COMMIT_OFFSET_SIZE
                                     : each_valid(c, refuse_growth);
    }
    /* Pending offsets are freed when their transactions end, so the producer retries. */
    return c->by.transactional &&
                   !coordinator_admits(base, MEMORY_OFFSETS, GROWTH_WORK, c->records_bytes)
               ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS
               : KAFKA_NONE;
}

static void refuse_valid(struct commit *c, enum kafka_error error)
{
    for (int32_t i = 0; i < c->out->topics.len; i++) {
        for (int32_t k = 0; k < c->out->topics.at[i].partitions.len; k++) {
            struct offset_commit_response_partition *p = &c->out->topics.at[i].partitions.at[k];

            if (p->error_code == KAFKA_NONE) {
                p->error_code = error;
            }
        }
    }
}

/* ---- 3. records ---- */

/* Whether a link's commit leaves the partition as it is. */
static bool skips_copy(struct commit *c, int32_t topic, int32_t at, struct bytes metadata)
{
    const struct offset_commit_request_partition *in = &c->in->topics.at[topic].partitions.at[at];
    const struct image_topic *t = c->topics[topic];
    const struct committed_offset *old =
        c->group == NULL ? NULL : offsets_find(c->g, c->group, t->name, in->partition_index);

    if (old == NULL || offsets_of_other_topic(old, t->id)) {
        return false;
    }
    if (!old->is_copied && marks_first_offset(metadata) &&
        (in->committed_offset == old->offset || in->committed_offset == OFFSET_NONE)) {
        return true;
    }
    if (!old->is_copied && old->offset > in->committed_offset) {
        c->out->topics.at[topic].partitions.at[at].error_code = KAFKA_OFFSET_OUT_OF_RANGE;
        return true;
    }
    return old->is_copied && old->offset == in->committed_offset &&
           bytes_equal(offsets_metadata(old), metadata) &&
           groups_stamp_ms(c->g) - COPY_REFRESH_MS < old->stamp_ms;
}

static bool is_stale_mark(const struct commit *c, const struct image_topic *t,
                          struct bytes metadata)
{
    return marks_first_offset(metadata) ||
           (bytes_equal(metadata, FIRST_OFFSET_CHOSEN) &&
            mirror_is_writable(image_mirror(groups_image(c->g), t->id)));
}

/* Marks a seek that replaces a link's mark, or is on an unread link, whichever tool sends it. Returns false if its metadata is in the way. */
static bool mark_seek(const struct commit *c, const struct image_topic *t, int32_t partition,
                      struct offset_commit_value *value)
{
    const struct mirror_record *m = c->by.generation >= 0 || c->by.transactional || c->group == NULL
                                        ? NULL
                                        : image_mirror(groups_image(c->g), t->id);

    if (mirror_is_writable(m) || bytes_equal(value->metadata, FIRST_OFFSET_CHOSEN)) {
        return true;
    }
    const struct committed_offset *old = offsets_find(c->g, c->group, t->name, partition);
    const bool has_mark = old != NULL && (marks_first_offset(offsets_metadata(old)) ||
                                          bytes_equal(offsets_metadata(old), FIRST_OFFSET_CHOSEN));

    if (value->metadata.len > 0) {
        return !has_mark;
    }
    if (has_mark || image_link_is_unread(groups_image(c->g), m->link_id)) {
        value->metadata = FIRST_OFFSET_CHOSEN;
    }
    return true;
}

/* A seek may precede the link's mark. Returns true if it has turned the skipped `value` into that seek with a mark. */
static bool mark_earlier_seek(const struct commit *c, const struct image_topic *t,
                              int32_t partition, struct offset_commit_value *value)
{
    const struct committed_offset *old = offsets_find(c->g, c->group, t->name, partition);

    if (!bytes_equal(value->metadata, FIRST_OFFSET_UNCOMMITTED) || old->is_copied ||
        old->metadata_len > 0 || offsets_is_unchecked(c->g, t, old) ||
        pending_has(c->g, c->group->id, t->name, partition)) {
        return false;
    }
    value->offset = old->offset;
    value->metadata = FIRST_OFFSET_CHOSEN;
    value->weir_copied = false;
    return true;
}

static enum kafka_error put(struct commit *c, int32_t topic, int32_t at)
{
    const struct offset_commit_request_partition *in = &c->in->topics.at[topic].partitions.at[at];
    const struct image_topic *t = c->topics[topic];
    const struct offset_commit_key key = {
        .group = c->in->group_id, .topic = t->name, .partition = in->partition_index};
    struct offset_commit_value value = {
        .offset = in->committed_offset,
        .leader_epoch = OFFSET_NO_EPOCH,
        .metadata = in->committed_metadata.at == NULL ? BYTES("") : in->committed_metadata,
        .commit_timestamp = c->now_ms,
        .expire_timestamp = OFFSET_NO_EXPIRY,
        .weir_copied = c->in->weir_copied,
        .weir_partition_epoch = offsets_current_epoch(t, in->partition_index),
    };
    bool expires = c->in->retention_time_ms != OFFSET_NO_EXPIRY;

    if (is_too_large(c, value.metadata)) {
        c->out->topics.at[topic].partitions.at[at].error_code = KAFKA_OFFSET_METADATA_TOO_LARGE;
        return KAFKA_NONE;
    }
    if (!value.weir_copied && is_stale_mark(c, t, value.metadata)) {
        value.metadata = BYTES(""); /* some clients repeat the metadata that they have fetched */
    }
    if (!value.weir_copied && !mark_seek(c, t, key.partition, &value)) {
        c->out->topics.at[topic].partitions.at[at].error_code = KAFKA_POLICY_VIOLATION;
        return KAFKA_NONE;
    }
    if (value.weir_copied && skips_copy(c, topic, at, value.metadata) &&
        !mark_earlier_seek(c, t, key.partition, &value)) {
        return KAFKA_NONE;
    }
    if (c->group == NULL) {
        c->group = group_find_or_classic(c->g, c->in->group_id);
    }
    if (c->group == NULL) {
        return KAFKA_NONE; /* no memory: the operation's end says so */
    }
    if (expires && value.weir_partition_epoch > 0) { /* VALUE_VERSION_EXPIRY has no tagged fields */
        value.weir_retention_ms = MAX(c->in->retention_time_ms, 1);
        expires = false;
    }
    if (expires) {
        if (__builtin_add_overflow(c->now_ms, c->in->retention_time_ms, &value.expire_timestamp)) {
            value.expire_timestamp = INT64_MAX;
        }
    } else {
        value.leader_epoch = in->committed_leader_epoch;
        value.topic_id = t->id;
    }
    if (value.weir_partition_epoch > 0) {
        offsets_mark_late_commit(c->g, &key, offsets_find(c->g, c->group, key.topic, key.partition),
                                 &value);
    }
    struct group_record r = GROUP_RECORD(
        offset_commit, expires ? VALUE_VERSION_EXPIRY : OFFSET_VALUE_VERSION, &key, &value);
    r.stamp_ms = groups_stamp_ms(c->g);
    r.transactional = c->by.transactional;
    r.producer_id = c->producer_id;
    groups_put(c->g, c->group, &r);
    return KAFKA_NONE;
}

/* A topic without partitions is not answered. */
static void drop_empty_topics(struct offset_commit_response_topics *topics)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < topics->len; i++) {
        if (topics->at[i].partitions.len > 0) {
            topics->at[kept++] = topics->at[i];
        }
    }
    topics->len = kept;
}

struct group *offsets_commit(struct groups *g, struct arena *a, const struct offsets_commit *what)
{
    struct commit c = {
        .g = g,
        .group = group_find(g, what->in->group_id),
        .in = what->in,
        .out = what->out,
        .call = what->call,
        .by = what->by,
        .is_import = what->is_import,
        .producer_id = what->producer_id,
        .now_ms = groups_wall_ms(g),
        .metadata_max = (int32_t)groups_config(g, CONFIG_OFFSET_METADATA_MAX_BYTES),
    };

    if (answer_begin(&c, a) && c.valid > 0) {
        enum kafka_error error = as_caller_knows(&c, check_group(&c));

        error = error == KAFKA_NONE ? check_memory(&c) : error;
        if (error == KAFKA_NONE && what->by.transactional &&
            !coordinator_write_for(&g->base, what->producer_id, what->producer_epoch)) {
            error = KAFKA_INVALID_PRODUCER_EPOCH;
        }
        if (error == KAFKA_NONE) {
            (void)each_valid(&c, put);
        } else {
            refuse_valid(&c, error);
        }
    }
    drop_empty_topics(&c.out->topics);
    return c.group;
}

void group_offset_commit(struct groups *g, struct coordinator_call *call)
{
    const struct offset_commit_request *in = call->in;
    const struct offsets_commit c = {.in = in,
                                     .out = call->out,
                                     .call = call,
                                     .by = {.member_id = in->member_id,
                                            .instance_id = in->group_instance_id,
                                            .generation = in->generation_id_or_member_epoch,
                                            .version = call->version}};

    group_call_end(g, offsets_commit(g, call->arena, &c), call);
}
