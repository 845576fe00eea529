/* broker/handlers/list_offsets.c: ListOffsets: the ends of partitions, and offsets by time.
 *
 * SPECIAL  -1 is the end of what the client can read: the high watermark, or the last stable offset for committed records. -2 is the
 *          log start, -3 the record with the largest timestamp, and -4 the local start. -5 is the last uploaded offset and -6 the
 *          first that is not uploaded; both are -1 if the topic is not tiered. Each needs a minimum version of the request, and
 *          unknown ones are UNSUPPORTED_VERSION.
 * REMOTE   A request that needs the object store, or a list of objects that is still loading, waits until its timeout.
 * TIME     Else the first visible record whose timestamp is not smaller. Nothing found is no error: time and
 *          offset are -1.
 * LARGEST  As in Kafka, -3 looks at all records below the high watermark. If the one it finds is at or past the last stable
 *          offset, a reader of committed records gets -1.
 * BOUND    Weir only: with -1, a tagged field asks for a lower bound on the timestamp at an offset. It lets tools find the groups
 *          that are furthest behind without fetching from every partition (tools/admin/group_page.c).
 * DOUBLES  A partition that is named twice is answered once, with INVALID_REQUEST.
 */
#include "schema/list_offsets.h"
#include "broker/handlers/handler.h"
#include "schema/dispatch.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/backup_restore.h"
#include "broker/image/cluster_links.h"
#include "broker/image/config_view.h"
#include "broker/partition/partition_doubles.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/remote_search.h"
#include "protocol/first_offsets.h"

enum { READ_COMMITTED = 1, PRECISE_MS = 1000 };

enum {
    AT_LATEST = -1,
    AT_EARLIEST = -2,
    AT_MAX_TIMESTAMP = -3,
    AT_EARLIEST_LOCAL = -4,
    AT_LATEST_TIERED = -5,
    AT_EARLIEST_PENDING_UPLOAD = -6,
};

/* From which version on a special timestamp may be asked, by its negative. */
static const int16_t first_version[] = {0, 1, 1, 7, 8, 9, 11};

/* A search of a local log. It is on the owner's heap, because storage may finish it after the node has freed its requests. */
struct offset_search {
    struct plog_find find;
    struct core *core;
    struct offset_listing *listing;
};

struct offset_listing {
    struct partition_op op;
    struct request *rq;
    const struct list_offsets_request_partition *in;
    struct list_offsets_response_partition *out;
    bool committed; /* nothing past the last stable offset */
    bool needs_writable;
    int32_t timeout_ms; /* 0: the broker's setting */
    struct plog_find remote;
    int64_t visible_end; /* for this reader, when the search began */
    enum kafka_error error;
    int64_t timestamp, offset, earliest_timestamp;
    int32_t leader_epoch;
};

/* ---- on the owner ---- */

static void found(struct offset_listing *l, const struct plog_find *f)
{
    if (f->err == OK && f->offset < l->visible_end) {
        l->timestamp = f->timestamp;
        l->offset = f->offset;
        l->leader_epoch = f->leader_epoch;
    } else if (f->err == ERR_CORRUPT) {
        l->error = KAFKA_CORRUPT_MESSAGE;
    } else if (f->err == ERR_AGAIN) {
        l->error = KAFKA_REQUEST_TIMED_OUT;
    } else if (f->err == ERR_NOT_LEADER) {
        l->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    } else if (f->err != OK && f->err != ERR_NOT_FOUND) {
        l->error = KAFKA_STORAGE_ERROR;
    }
    partition_op_finish(&l->op);
}

static void remote_found(struct plog_find *f)
{
    found(CONTAINER_OF(f, struct offset_listing, remote), f);
}

static void find_done(struct plog_find *f)
{
    struct offset_search *s = CONTAINER_OF(f, struct offset_search, find);

    if (!s->core->node->closing) {
        found(s->listing, f);
    }
    mem_free(s);
}

static void find_dropped(struct plog_find *f)
{
    mem_free(CONTAINER_OF(f, struct offset_search, find));
}

static int64_t end_for(const struct offset_listing *l, const struct partition *p)
{
    return l->committed ? partition_last_stable(p) : partition_high_watermark(p);
}

static uint64_t remote_timeout_us(const struct offset_listing *l, const struct core *c)
{
    struct config_view view = config_view_of(c->config, c->image);
    int64_t ms = l->timeout_ms > 0
                     ? l->timeout_ms
                     : config_view_i64(&view, CONFIG_REMOTE_LIST_OFFSETS_REQUEST_TIMEOUT_MS);

    return (uint64_t)MIN(ms, (int64_t)INT32_MAX) * US_PER_MS;
}

static void find_by_time(struct offset_listing *l, struct partition *p)
{
    bool is_max = l->in->timestamp == AT_MAX_TIMESTAMP;
    struct plog_find find = {.log = p->log,
                             .kind = is_max ? PLOG_FIND_MAX_TIMESTAMP : PLOG_FIND_TIME,
                             .timestamp_ms = l->in->timestamp,
                             .offset_end = is_max ? partition_high_watermark(p) : end_for(l, p),
                             .done = find_done};

    l->visible_end = end_for(l, p);
    if (partition_is_tiered(p)) {
        l->remote = find;
        l->remote.done = remote_found;
        if (remote_search_start(p, &l->remote, remote_timeout_us(l, p->core))) {
            found(l, &l->remote);
        }
        return;
    }
    struct offset_search *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        l->error = KAFKA_STORAGE_ERROR;
        partition_op_finish(&l->op);
        return;
    }
    find.dropped = find_dropped;
    *s = (struct offset_search){.find = find, .core = p->core, .listing = l};
    if (plog_find_start(&s->find)) {
        find_done(&s->find);
    }
}

/* Answers -2, -5 or -6. Returns false if that needs the remote log, and it is unknown. */
static bool list_border(struct offset_listing *l, const struct partition *p)
{
    struct remote_log log;

    if (l->in->timestamp == AT_EARLIEST) {
        l->offset = partition_log_start(p);
        if (l->offset == LOG_START_UNKNOWN) {
            return false;
        }
    } else if (!partition_remote_log(p, &log)) {
        return false;
    } else if (l->in->timestamp == AT_LATEST_TIERED) {
        l->offset = log.object_count > 0 && log.end > log.start ? log.end - 1 : -1;
    } else if (partition_is_tiered(p)) {
        l->offset = log.object_count > 0 ? MAX(log.end, log.start) : log.start;
    }
    l->leader_epoch = l->offset < 0 ? -1 : partition_epoch_at(p, l->offset);
    return true;
}

static void remote_log_known(struct plog_find *f)
{
    struct offset_listing *l = CONTAINER_OF(f, struct offset_listing, remote);

    if (f->err != OK) {
        found(l, f);
        return;
    }
    bool is_known = list_border(l, l->op.at);

    ASSERT(is_known);
    partition_op_finish(&l->op);
}

static void await_remote_log(struct offset_listing *l, struct partition *p)
{
    l->remote.done = remote_log_known;
    if (remote_search_await_log(p, &l->remote, remote_timeout_us(l, p->core))) {
        remote_log_known(&l->remote);
    }
}

static void never_done(struct plog_read *r)
{
    (void)r;
    UNREACHABLE();
}

/* From the index if that is precise, else from the batch's header if no disk read is needed. BATCH_NO_TIMESTAMP: unknown. */
static int64_t earliest_timestamp_at(const struct partition *p, int64_t offset)
{
    struct plog_read r = {.log = p->log,
                          .offset = MAX(offset, partition_log_start_min(p)),
                          .offset_end = partition_high_watermark(p),
                          .first_whole = true,
                          .at_once = true,
                          .done = never_done};
    struct batch batch;

    if (r.offset >= r.offset_end) {
        return p->core->wall_ms;
    }
    if (r.offset < plog_start(p->log)) {
        return partition_remote_time_bounds(p, r.offset).earliest_ms;
    }
    struct plog_time_bounds b = plog_time_bounds(p->log, r.offset);
    if (b.earliest_ms >= 0 && b.latest_ms >= 0 && b.latest_ms - b.earliest_ms <= PRECISE_MS) {
        return b.earliest_ms;
    }
    if (plog_read_start(&r) && r.err == OK && r.range_count > 0) {
        struct bytes rest = r.ranges[0].at;

        if (batch_next(&rest, &batch) == OK) {
            bool is_append_time = (batch.header.attributes & BATCH_LOG_APPEND_TIME) != 0;

            b.earliest_ms =
                is_append_time ? batch.header.max_timestamp : batch.header.base_timestamp;
        }
    }
    plog_read_release(&r);
    return MAX(b.earliest_ms, (int64_t)BATCH_NO_TIMESTAMP);
}

static void listing_at_owner(struct partition_op *op, struct partition *p)
{
    struct offset_listing *l = CONTAINER_OF(op, struct offset_listing, op);

    l->error = p == NULL ? KAFKA_NOT_LEADER_OR_FOLLOWER
                         : partition_check_leader(p, l->in->current_leader_epoch);
    if (p != NULL && (image_is_restoring_topic(p->core->image, p->key.topic_id) ||
                      (l->needs_writable &&
                       !mirror_is_writable(image_mirror(p->core->image, p->key.topic_id))))) {
        l->error = KAFKA_LEADER_NOT_AVAILABLE;
    }
    if (l->error == KAFKA_NONE && !partition_end_is_known(p) && l->in->timestamp != AT_EARLIEST &&
        l->in->timestamp != AT_EARLIEST_LOCAL) {
        l->error = KAFKA_CORRUPT_MESSAGE;
    }
    if (l->error != KAFKA_NONE) {
        partition_op_finish(op);
        return;
    }
    switch (l->in->timestamp) {
    case AT_LATEST:
        l->offset = end_for(l, p);
        l->leader_epoch = p->replica.role.epoch;
        if (l->in->weir_time_of_offset >= 0) {
            l->earliest_timestamp = earliest_timestamp_at(p, l->in->weir_time_of_offset);
        }
        break;
    case AT_EARLIEST_LOCAL:
        l->offset = plog_start(p->log);
        l->leader_epoch = partition_epoch_at(p, l->offset);
        break;
    case AT_EARLIEST:
    case AT_LATEST_TIERED:
    case AT_EARLIEST_PENDING_UPLOAD:
        if (!list_border(l, p)) {
            await_remote_log(l, p);
            return;
        }
        break;
    default:
        find_by_time(l, p);
        return;
    }
    partition_op_finish(op);
}

/* ---- on the connection's core ---- */

static void listing_back_home(struct partition_op *op)
{
    struct offset_listing *l = CONTAINER_OF(op, struct offset_listing, op);

    l->out->error_code = l->error;
    if (l->error == KAFKA_NONE) {
        l->out->timestamp = l->timestamp;
        l->out->offset = l->offset;
        l->out->weir_earliest_timestamp = l->earliest_timestamp;
        /* Versions before 4 have no such field. */
        l->out->leader_epoch = l->rq->version >= 4 ? l->leader_epoch : -1;
    }
    request_release(l->rq);
}

static enum kafka_error refusal(const struct request *rq, const struct image_topic *topic,
                                const struct list_offsets_request_partition *in)
{
    if (in->timestamp < 0 && (in->timestamp < AT_EARLIEST_PENDING_UPLOAD ||
                              rq->version < first_version[-in->timestamp])) {
        return KAFKA_UNSUPPORTED_VERSION;
    }
    if (topic == NULL || in->partition_index < 0 || in->partition_index >= topic->partition_count) {
        return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    }
    return KAFKA_NONE;
}

static void list_one(struct request *rq, const struct image_topic *topic,
                     const struct list_offsets_request_partition *in,
                     struct list_offsets_response_partition *out,
                     const struct list_offsets_request *all)
{
    struct offset_listing *l;

    out->error_code = refusal(rq, topic, in);
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    l = ARENA_NEW(rq->arena, struct offset_listing);
    if (l == NULL) {
        return;
    }
    *l = (struct offset_listing){
        .op = {.topic_id = topic->id,
               .partition = in->partition_index,
               .run = listing_at_owner,
               .done = listing_back_home},
        .rq = rq,
        .in = in,
        .out = out,
        .committed = all->isolation_level == READ_COMMITTED,
        .needs_writable = all->replica_id == FIRST_OFFSET_REPLICA_ID,
        .timeout_ms = all->timeout_ms,
        .timestamp = -1,
        .offset = -1,
        .earliest_timestamp = -1,
        .leader_epoch = -1,
    };
    request_hold(rq);
    partition_op_submit(rq->core, &l->op);
}

static struct partition_at *find_doubles(struct request *rq, const struct list_offsets_request *in)
{
    struct partition_at *list;
    int32_t count = 0, at = 0;

    for (int32_t i = 0; i < in->topics.len; i++) {
        count += in->topics.at[i].partitions.len;
    }
    list = ARENA_ARRAY(rq->arena, struct partition_at, count);
    for (int32_t i = 0; list != NULL && i < in->topics.len; i++) {
        for (int32_t j = 0; j < in->topics.at[i].partitions.len; j++) {
            list[at] = (struct partition_at){.topic = in->topics.at[i].name,
                                             .partition =
                                                 in->topics.at[i].partitions.at[j].partition_index,
                                             .at = at};
            at++;
        }
    }
    if (list != NULL) {
        partition_doubles_find(list, count);
    }
    return list;
}

/* The answers of one topic; `doubles` are its partitions. */
static void list_topic(struct request *rq, const struct list_offsets_request_topic *in,
                       struct list_offsets_response_topic *out, const struct partition_at *doubles,
                       const struct list_offsets_request *all)
{
    const struct image_topic *topic;
    bool denied =
        access_topic(rq, in->name, ACL_DESCRIBE, &topic) == KAFKA_TOPIC_AUTHORIZATION_FAILED;
    int32_t count = 0, at = 0;

    for (int32_t i = 0; i < in->partitions.len; i++) {
        count += doubles[i].repeated ? 0 : 1;
    }
    out->name = in->name;
    out->partitions = list_offsets_response_partitions_new(rq->arena, count);
    for (int32_t i = 0; i < in->partitions.len && at < out->partitions.len; i++) {
        if (doubles[i].repeated) {
            continue;
        }

        struct list_offsets_response_partition *to = &out->partitions.at[at++];

        to->partition_index = in->partitions.at[i].partition_index;
        if (denied) {
            to->error_code = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        } else if (doubles[i].twice) {
            to->error_code = KAFKA_INVALID_REQUEST;
        } else {
            list_one(rq, topic, &in->partitions.at[i], to, all);
        }
    }
}

void handle_list_offsets(struct request *rq, const struct list_offsets_request *in,
                         struct list_offsets_response *out)
{
    const struct partition_at *doubles = find_doubles(rq, in);
    int32_t at = 0;

    out->topics = list_offsets_response_topics_new(rq->arena, in->topics.len);
    for (int32_t i = 0; doubles != NULL && i < out->topics.len; i++) {
        list_topic(rq, &in->topics.at[i], &out->topics.at[i], &doubles[at], in);
        at += in->topics.at[i].partitions.len;
    }
}
