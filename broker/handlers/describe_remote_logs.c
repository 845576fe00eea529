/* broker/handlers/describe_remote_logs.c: DescribeRemoteLogs, one of Weir's own requests: the tiered partitions that this node leads.
 *
 * The request goes from core to core, so the partitions of a topic are in no particular order. The state of deletions is for the whole
 * cluster, and is shown only to a caller who may describe the cluster.
 */
#include "schema/describe_remote_logs.h"
#include "broker/handlers/handler.h"

#include "broker/core/collect.h"
#include "broker/core/node.h"
#include "broker/image/image_records.h"
#include "broker/objects/object_store.h"
#include "broker/restore/cluster_backup.h"
#include "broker/tiering/pending_deletions.h"
#include "broker/tiering/store_access.h"
#include "broker/tiering/tiering.h"

enum { PARTITIONS_PER_TURN = 256 };

struct describing {
    struct core_collect collect;
    struct request *rq;
    struct describe_remote_logs_response *out;
    /* One per topic of the response; NULL if the topic has no tiered partitions. */
    const struct image_topic **topics;
    int32_t topic, partition; /* the next partition to describe on the current core */
    bool shows_deletions;
};

static struct bytes state_of(const struct partition *p, const struct tiering_status *s)
{
    if (s->failure != NULL) {
        return BYTES("failing");
    }
    if (!s->is_loaded) {
        return BYTES("loading");
    }
    if (s->is_read_only) {
        return BYTES("read-only");
    }
    return p->settings.remote.is_paused ? BYTES("paused") : BYTES("active");
}

static void describe(struct describing *d, const struct partition *p,
                     const struct tiering_status *s)
{
    struct describe_remote_logs_response_topic *topic = &d->out->topics.at[d->topic];
    const struct describe_remote_logs_request *in = d->rq->in;

    topic->partitions.at[topic->partitions.len++] =
        (struct describe_remote_logs_response_partition){
            .partition_index = p->key.partition,
            .leader_epoch = p->replica.role.epoch,
            .state = state_of(p, s),
            .failure =
                s->failure == NULL ? BYTES_NULL : arena_copy(d->rq->arena, bytes_of(s->failure)),
            .failing_ms = s->failing_ms,
            .is_erased = s->is_erased && image_version(p->core->image) >= in->metadata_version,
            .high_watermark = partition_high_watermark(p),
            .local_start_offset = plog_start(p->log),
            .local_bytes = (int64_t)plog_bytes(p->log),
            .log_start_offset = s->is_loaded ? s->start : -1,
            .remote_end_offset = s->is_loaded ? s->end : -1,
            .remote_bytes = s->is_loaded ? s->bytes : -1,
            .remote_objects = s->is_loaded ? s->objects : -1,
            .missing_offsets = s->is_loaded ? s->missing_offsets : -1,
            .lag_bytes = s->is_loaded ? s->lag_bytes : -1,
            .lag_ms = s->is_loaded ? s->lag_ms : -1,
            .delete_lag_offsets = s->is_loaded ? s->delete_lag_offsets : -1};
}

/* Null if nothing is wrong. */
static struct bytes describe_deletions(const struct core *c, struct arena *arena)
{
    const char *failure = tiering_purge_failure(c);
    const struct bytes pending = pending_deletions_describe(c, arena);

    if (failure == NULL) {
        return pending;
    }
    return arena_format(arena, "%s%s%.*s", failure, pending.len > 0 ? "; " : "",
                        BYTES_ARG(pending));
}

static bool visit(struct core *on, struct core_collect *collect)
{
    struct describing *d = CONTAINER_OF(collect, struct describing, collect);

    for (int i = 0; i < PARTITIONS_PER_TURN && d->topic < d->out->topics.len; i++) {
        const struct image_topic *topic = d->topics[d->topic];
        struct tiering_status status;

        if (topic == NULL || d->partition == topic->partition_count) {
            d->topic++;
            d->partition = 0;
            continue;
        }
        const struct partition *p = partition_find(on, &topic->id, d->partition++);

        if (p != NULL && tiering_status(p, &status)) {
            if (status.failure == NULL) {
                status.failure = status.read_failure;
                status.failing_ms = status.read_failing_ms;
            }
            describe(d, p, &status);
        }
    }
    if (d->topic < d->out->topics.len) {
        return true;
    }
    if (on->index == 0 && d->shows_deletions) {
        d->out->delete_failure = describe_deletions(on, d->rq->arena);
    }
    if (d->shows_deletions && cluster_backup_failure(on) != NULL) {
        d->out->backup_failure = arena_copy(d->rq->arena, bytes_of(cluster_backup_failure(on)));
    }
    if (on->index == 0 && d->shows_deletions) {
        d->out->claim_evidence = cluster_backup_evidence(on);
    }
    d->topic = 0;
    return false;
}

static void done(struct core_collect *collect)
{
    request_release(CONTAINER_OF(collect, struct describing, collect)->rq);
}

static void add_topic(struct describing *d, struct bytes name, const struct image_topic *topic,
                      enum kafka_error error)
{
    struct describe_remote_logs_response_topic *out = &d->out->topics.at[d->out->topics.len];
    bool is_tiered = topic != NULL && topic->settings.remote.enabled;

    out->name = name;
    out->error_code = error;
    out->partitions = describe_remote_logs_response_partitions_new(
        d->rq->arena, is_tiered ? topic->partition_count : 0);
    d->topics[d->out->topics.len++] = out->partitions.len > 0 ? topic : NULL;
    out->partitions.len = 0;
}

static int32_t deleted_count(const struct image *image)
{
    int32_t count = 0;

    for (int32_t i = 0; i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        count +=
            ((const struct remote_folder_record *)image_record_at(image, RECORDS_REMOTE_FOLDER, i))
                ->deleted;
    }
    return count;
}

void handle_describe_remote_logs(struct request *rq, const struct describe_remote_logs_request *in,
                                 struct describe_remote_logs_response *out)
{
    bool wants_all = in->topics.len < 0;
    int32_t count = wants_all ? image_topic_count(rq->image) : in->topics.len;
    struct describing *d = ARENA_NEW(rq->arena, struct describing);
    const struct image_topic **topics =
        ARENA_ARRAY(rq->arena, const struct image_topic *, count + 1);

    out->topics = describe_remote_logs_response_topics_new(rq->arena, count);
    if (rq->arena->exhausted) {
        return;
    }
    *d = (struct describing){.collect = {.visit = visit, .done = done},
                             .rq = rq,
                             .out = out,
                             .topics = topics,
                             .shows_deletions = access_whole_cluster(rq, ACL_DESCRIBE)};
    out->has_store = object_store_exists(rq->core->node);
    /* Other nodes send a request without topics: see broker/restore/store_claim.h. */
    if (in->topics.len == 0 && d->shows_deletions && out->has_store &&
        store_access(rq->core) != STORE_GRANTED) {
        out->backup_failure = BYTES("the cluster's heartbeat is not confirmed yet");
    }
    out->folders_to_delete = d->shows_deletions ? deleted_count(rq->image) : -1;
    out->topics.len = 0;
    for (int32_t i = 0; i < count; i++) {
        const struct image_topic *topic = wants_all ? image_topic_at(rq->image, i) : NULL;

        if (!wants_all) {
            enum kafka_error error = access_topic(rq, in->topics.at[i], ACL_DESCRIBE, &topic);

            add_topic(d, in->topics.at[i], topic, error);
        } else if (topic->settings.remote.enabled &&
                   access_visible(rq, ACL_DESCRIBE, ACL_TOPIC, topic->name)) {
            add_topic(d, topic->name, topic, KAFKA_NONE);
        }
    }
    request_hold(rq);
    core_collect_start(rq->core, &d->collect);
}
