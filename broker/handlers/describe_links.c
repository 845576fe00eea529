/* broker/handlers/describe_links.c: DescribeLinks, one of Weir's own requests.
 *
 * Definitions and states come from the image. Lag and the state of the task come from the brokers, and stay unknown for a broker that
 * does not respond. Notes may name any topic, group or user of the source, so they need the right that creates links.
 */
#include "schema/describe_links.h"
#include "broker/handlers/handler.h"

#include "broker/core/node.h"
#include "broker/image/link_checkpoints.h"
#include "broker/links/failover_notes.h"
#include "broker/links/link_access.h"
#include "broker/links/link_steps.h"
#include "broker/links/local_logs.h"
#include "broker/links/status_query.h"
#include "broker/outbound/outbound_settings.h"

enum { SYNC_US = 500 * US_PER_MS };

struct description {
    struct task task;
    struct status_query status;
    struct request *rq;
    const struct link_record *link;
    struct describe_links_response_link *out;
};

static void describe_partition(const struct reported_mirror *m, int32_t index,
                               struct describe_links_response_partition *out)
{
    const struct link_status_response_partition *status = m->partitions[index].status;
    const struct mirror_record_partition stored = mirror_partition_offsets(m->record, index);

    out->copy_end_offset = stored.end_offset;
    out->source_end_offset = stored.source_end_offset;
    out->lost_from = stored.lost_from;
    out->lost_to = stored.lost_to;
    if (status != NULL) {
        out->leader = m->partitions[index].leader;
        out->is_writable = status->is_writable;
        out->end_offset = status->end_offset;
        out->source_start_offset = status->source_start_offset;
        out->contact_age_ms = status->contact_age_ms;
        out->message = status->message;
        out->copy_end_offset = stored.end_offset >= 0 ? stored.end_offset : status->copy_end_offset;
        out->source_end_offset = MAX(stored.source_end_offset, status->source_end_offset);
        out->lost_from = status->lost_to > stored.lost_to ? status->lost_from : stored.lost_from;
        out->lost_to = MAX(status->lost_to, stored.lost_to);
    }
    if (!mirror_is_writable(m->record)) {
        out->lag_records = status == NULL ? -1 : status->lag_records;
        out->lag_ms = status == NULL ? -1 : status->lag_ms;
    } else if (out->copy_end_offset >= 0 && out->source_end_offset >= 0) {
        out->lag_records = MAX(out->source_end_offset - out->copy_end_offset, (int64_t)0);
    }
    if (m->record->stop_reason == MIRROR_STOP_EXTRA_RECORDS && !mirror_is_writable(m->record)) {
        out->copy_end_offset = MAX(stored.end_offset, (int64_t)0);
    }
}

/* Leaders are compared with the newest checkpoint, which may have arrived after the request. */
static const struct image *checkpoint_image(const struct description *d)
{
    return link_checkpoint_stage(d->rq->image, d->link->link_id) == CHECKPOINT_FOLLOWING
               ? d->rq->core->image
               : d->rq->image;
}

static bool is_rewritten(const struct description *d, const struct reported_mirror *m,
                         int32_t index)
{
    const struct link_status_response_partition *status = m->partitions[index].status;
    const struct rewind_point point = mirror_rewind_point(checkpoint_image(d), m->topic->id, index);
    const bool is_compacted = (m->topic->settings.cleanup & CLEANUP_COMPACT) != 0;

    return status != NULL && point.end > 0 &&
           status->rewritten_end > (is_compacted ? point.stable : point.end);
}

static bool is_any_rewritten(const struct description *d)
{
    for (int32_t i = 0; i < d->status.mirror_count; i++) {
        for (int32_t k = 0; k < d->status.mirrors[i].topic->partition_count; k++) {
            if (is_rewritten(d, &d->status.mirrors[i], k)) {
                return true;
            }
        }
    }
    return false;
}

static void describe_rewind(const struct description *d, const struct reported_mirror *m,
                            int32_t index, struct describe_links_response_partition *out)
{
    const struct link_status_response_partition *status = m->partitions[index].status;
    const struct rewind_point point = mirror_rewind_point(d->rq->image, m->topic->id, index);

    out->checkpoint_offset = point.end;
    out->open_transactions = int64_array_new(d->rq->arena, 2 * point.open.len);
    for (int32_t i = 0; i < out->open_transactions.len; i += 2) {
        out->open_transactions.at[i] = point.open.at[i / 2].producer_id;
        out->open_transactions.at[i + 1] = point.open.at[i / 2].first_offset;
    }
    if (status == NULL || point.end < 0) {
        return;
    }
    out->is_settled = !mirror_is_copying(d->link, m->record) &&
                      status->revision == m->record->revision && status->is_read_only;
    /* The end is compared with the request's checkpoint, because a newer one may follow the leader's response. */
    out->cannot_rewind =
        (point.end > 0 && status->end_offset < point.end) || is_rewritten(d, m, index);
}

/* A step's failure can name any topic, group, user or subject, and so can the reason why a promotion waits. */
static struct bytes visible_reason(const struct description *d, struct bytes reason)
{
    return reason.len == 0 || access_whole_cluster(d->rq, ACL_ALTER)
               ? reason
               : BYTES("Only users with Alter on the cluster see the reason.");
}

static struct bytes mirror_message(const struct description *d, const struct reported_mirror *m)
{
    const struct request *rq = d->rq;

    if (m->record->state != MIRROR_COPYING && m->record->state != MIRROR_PROMOTING) {
        return m->record->message;
    }
    const char *missing = link_missing_right(rq->core->config, rq->image, d->link, m->topic->name);

    if (missing != NULL) {
        return bytes_of(missing);
    }
    if (m->record->state == MIRROR_COPYING) {
        return BYTES("");
    }
    return d->out->message.len > 0 || m->wait.at == NULL ? d->out->message
                                                         : visible_reason(d, m->wait);
}

static void describe_mirrors(const struct description *d)
{
    struct arena *arena = d->rq->arena;
    struct describe_links_response_mirrors *mirrors = &d->out->mirrors;

    *mirrors = describe_links_response_mirrors_new(arena, d->status.mirror_count);
    mirrors->len = 0;
    for (int32_t i = 0; i < d->status.mirror_count && !arena->exhausted; i++) {
        const struct reported_mirror *m = &d->status.mirrors[i];

        if (!access_visible(d->rq, ACL_DESCRIBE, ACL_TOPIC, m->topic->name)) {
            continue;
        }
        struct describe_links_response_mirror *out = &mirrors->at[mirrors->len++];
        *out = (struct describe_links_response_mirror){
            .name = m->topic->name,
            .topic_id = m->topic->id,
            .source_topic_id = m->record->source_topic_id,
            .state = bytes_of(mirror_state_name((enum mirror_state)m->record->state)),
            .state_ms = m->record->state_ms,
            .stop_reason = bytes_of(mirror_stop_name((enum mirror_stop)m->record->stop_reason)),
            .message = mirror_message(d, m),
            .saved_ends = m->record->saved_ends,
            .saved_starts = m->record->saved_starts,
            .partitions = describe_links_response_partitions_new(arena, m->topic->partition_count)};
        for (int32_t k = 0; k < out->partitions.len; k++) {
            describe_partition(m, k, &out->partitions.at[k]);
            describe_rewind(d, m, k, &out->partitions.at[k]);
        }
    }
}

/* A link that has stored neither notes nor a checkpoint gets a note that says so. */
static bool has_stored_notes(const struct description *d)
{
    const struct describe_links_request *in = d->rq->in;

    return d->link->failover_notes.len > FAILOVER_NOTES_HEAD.len ||
           (in->include_status && d->link->failover_notes.len == 0 && !d->link->ended &&
            image_link_checkpoint(checkpoint_image(d), d->link->link_id) == NULL);
}

/* A failover needs them even if the link's broker is down. */
static void describe_stored_notes(const struct description *d)
{
    d->out->steps = describe_links_response_steps_new(d->rq->arena, 1);
    if (d->out->steps.len == 1) {
        *d->out->steps.at = (struct describe_links_response_step){
            .name = bytes_of(link_sync_offsets.name),
            .succeeded_ms = -1,
            .count = -1,
            .notes = failover_notes_list(d->link, d->rq->arena)};
    }
}

static void describe_steps(const struct description *d)
{
    const struct link_status_response *task = d->status.task;
    const bool shows_notes = access_whole_cluster(d->rq, ACL_ALTER);

    if (task == NULL && shows_notes && has_stored_notes(d) &&
        !link_skips_step(d->link, &link_sync_offsets)) {
        describe_stored_notes(d);
        return;
    }
    d->out->steps =
        describe_links_response_steps_new(d->rq->arena, task == NULL ? 0 : task->steps.len);
    for (int32_t i = 0; task != NULL && i < d->out->steps.len; i++) {
        const struct link_status_response_step *step = &task->steps.at[i];

        d->out->steps.at[i] = (struct describe_links_response_step){
            .name = step->name,
            .succeeded_ms = step->succeeded_ms,
            .count = step->count,
            .failure = visible_reason(d, step->failure),
            .notes = shows_notes ? step->notes : (struct string_array){0}};
    }
}

/* To pass lost offsets, a mirror may have to delete records of the stored checkpoint (broker/links/mirror_markers.c).
 * Retention and trims on this cluster can delete them too. */
static struct bytes flaw_of(const struct description *d, const struct link_checkpoint_record *head)
{
    const struct image *image = checkpoint_image(d);

    for (int32_t i = 0; head->flaw.len == 0 && i < d->status.mirror_count; i++) {
        const struct reported_mirror *m = &d->status.mirrors[i];

        for (int32_t k = 0; k < m->topic->partition_count; k++) {
            const struct link_status_response_partition *status = m->partitions[k].status;
            const struct rewind_point point = mirror_rewind_point(image, m->topic->id, k);

            if (status != NULL && point.unread < MIN(point.end, status->start_offset)) {
                return arena_format(d->rq->arena,
                                    "Retention or a trim has deleted records of topic %.*s here "
                                    "that a group had not finished at the checkpoint.",
                                    BYTES_ARG(m->topic->name));
            }
            if (status != NULL && point.start < MIN(point.end, status->start_offset) &&
                MAX(status->lost_to, mirror_partition_offsets(m->record, k).lost_to) >
                    point.start) {
                return arena_format(
                    d->rq->arena,
                    "Topic %.*s has lost records of the checkpoint, which the source deleted.",
                    BYTES_ARG(m->topic->name));
            }
        }
    }
    return head->flaw;
}

static void describe_checkpoint(const struct description *d)
{
    static const char *const stages[CHECKPOINT_STAGE_COUNT] = {"following", "frozen", "rewinding"};
    const struct link_checkpoint_record *head =
        image_link_checkpoint(d->rq->image, d->link->link_id);
    const struct link_status_response *task = d->status.task;
    struct describe_links_response_link *out = d->out;

    out->checkpoint_age_ms = -1;
    out->checkpoint_state = out->checkpoint_flaw = out->checkpoint_wait = BYTES("");
    if (task != NULL && task->uses_checkpoints) {
        out->checkpoint_state = BYTES("waiting");
        out->checkpoint_wait = visible_reason(d, task->checkpoint_wait);
    }
    if (head == NULL) {
        return;
    }
    out->checkpoint_state = bytes_of(stages[head->stage]);
    out->checkpoint_ms = head->taken_ms;
    out->checkpoint_revision = head->revision;
    out->checkpoint_is_applied = task != NULL && task->applied_revision == head->revision;
    out->checkpoint_age_ms = task != NULL && task->checkpoint_age_ms >= 0
                                 ? task->checkpoint_age_ms
                                 : MAX(d->rq->core->wall_ms - head->requested_ms, (int64_t)0);
    out->checkpoint_flaw = link_skips_step(d->link, &link_sync_offsets)
                               ? BYTES("The link skips the step 'offsets'.")
                               : visible_reason(d, flaw_of(d, head));
}

static void describe_state(const struct description *d)
{
    const struct link_status_response *task = d->status.task;
    const char *missing =
        link_missing_right(d->rq->core->config, d->rq->image, d->link, BYTES_NULL);
    struct describe_links_response_link *out = d->out;
    bool has_ended = d->link->ended;

    for (int32_t i = 0; i < d->status.mirror_count; i++) {
        has_ended = has_ended && !mirror_is_copying(d->link, d->status.mirrors[i].record);
    }
    if (has_ended) {
        out->state = BYTES("ended");
    } else if (d->link->paused) {
        out->state = BYTES("paused");
        out->message = BYTES("The link is paused.");
    } else if (missing != NULL) {
        out->state = BYTES("unauthorized");
        out->message = bytes_of(missing);
    } else if (link_checkpoint_stage(d->rq->image, d->link->link_id) != CHECKPOINT_FOLLOWING) {
        out->state = BYTES("paused");
        out->message =
            BYTES("A failover has begun. Run `weir link failover` again to complete it.");
    } else if (task == NULL || task->source_failure.at == NULL) {
        out->state = BYTES("unknown");
    } else if (task->source_failure.len > 0) {
        out->state = BYTES("unreachable");
        out->message = task->source_failure;
    } else {
        out->state = d->link->promotion_ms != 0 ? BYTES("promoting") : BYTES("active");
    }
}

static void describe_link(const struct description *d)
{
    const struct link_record *link = d->link;
    struct caller owner;

    owner_of(d->rq->core->config, link->owner, &owner);
    *d->out = (struct describe_links_response_link){
        .name = link->name,
        .link_id = link->link_id,
        .bootstrap_servers = link->bootstrap_servers,
        .source_cluster_id = link->source_cluster_id,
        .security = outbound_settings_summary(d->rq->arena, link->properties),
        .registry_url = link->registry_url,
        .topics = link->topics,
        .excluded_topics = link->excluded_topics,
        .groups = link->groups,
        .skipped_steps = link->skipped_steps,
        .replication_factor = link->replication_factor,
        .rate_limit = link->rate_limit,
        .tiered = link->tiered,
        .owner = caller_principal(&owner),
        .created_ms = link->created_ms,
        .paused = link->paused,
        .ended = link->ended,
        .message = BYTES(""),
        .task_broker = d->status.task_broker};
    describe_state(d);
    describe_steps(d);
    describe_checkpoint(d);
    describe_mirrors(d);
}

static void respond(struct task *t)
{
    struct description *d = CONTAINER_OF(t, struct description, task);

    describe_link(d);
    request_release(d->rq);
}

/* A leader may already have trimmed or compacted its log to a checkpoint that this core has yet to see. */
static void leaders_responded(struct status_query *s)
{
    struct description *d = CONTAINER_OF(s, struct description, status);
    const struct link_checkpoint_record *head =
        image_link_checkpoint(d->rq->image, d->link->link_id);

    if (head != NULL && head->stage == CHECKPOINT_FOLLOWING &&
        (is_any_rewritten(d) || (head->flaw.len == 0 && flaw_of(d, head).len > 0))) {
        task_sync_metadata(&d->task, SYNC_US, respond);
    } else {
        respond(&d->task);
    }
}

static void cancel_queries(struct request *rq)
{
    struct description *all = rq->handler_state;

    for (int32_t i = 0; i < ((const struct describe_links_response *)rq->out)->links.len; i++) {
        status_query_cancel(&all[i].status);
        task_deinit(&all[i].task);
    }
}

void handle_describe_links(struct request *rq, const struct describe_links_request *in,
                           struct describe_links_response *out)
{
    const struct link_record *named =
        in->name.at == NULL ? NULL : image_link_by_name(rq->image, in->name);

    out->may_have_orphans = rq->core->node->quorum_term > 0;
    if (rq->image != NULL && (in->list_orphans || in->rewritten_topic.len > 0)) {
        local_logs_describe(rq);
        return;
    }
    if (in->name.at != NULL && named == NULL) {
        out->error_code = KAFKA_RESOURCE_NOT_FOUND;
        out->error_message = BYTES("The link does not exist.");
        return;
    }
    const int32_t count = named != NULL       ? 1
                          : rq->image == NULL ? 0
                                              : image_record_count(rq->image, RECORDS_LINK);
    struct description *all = ARENA_ARRAY(rq->arena, struct description, count);

    out->links = describe_links_response_links_new(rq->arena, count);
    if (rq->arena->exhausted) {
        return;
    }
    rq->handler_state = all;
    rq->sent = cancel_queries;
    for (int32_t i = 0; i < count; i++) {
        struct description *d = &all[i];

        task_init_in(&d->task, rq->core, rq->arena);
        d->rq = rq;
        d->link = named != NULL ? named : image_record_at(rq->image, RECORDS_LINK, i);
        d->out = &out->links.at[i];
        status_query_init(&d->status, rq->core, rq->image, d->link, rq->arena);
        if (in->include_status) {
            request_hold(rq);
            status_query_start(&d->status, leaders_responded);
        } else {
            describe_link(d);
        }
    }
}
