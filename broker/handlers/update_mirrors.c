/* broker/handlers/update_mirrors.c: UpdateMirrors, one of Weir's own requests: a link's task stores what it has found.
 *
 * A topic and its mirror record are created in one change, so no producer ever finds the topic writable. The task may have decided
 * from an old image. So a paused or ended link gets no new mirrors, and a change applies only to the revision that the task saw.
 */
#include "schema/update_mirrors.h"
#include "broker/handlers/handler.h"
#include "broker/metadata/used_names.h"

#include "broker/controller/reassignment.h"
#include "broker/controller/topic_plan.h"
#include "broker/image/link_checkpoints.h"
#include "broker/image/restore_pauses.h"
#include "broker/links/link_change.h"
#include "broker/links/link_truncation.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/security/audit_topic.h"

struct update {
    struct metadata *metadata;
    struct request *rq;
    struct update_mirrors_response *out;
    const struct link_record *link;
    int32_t partitions_added;
};

/* Returns the draft image including the mirrors that this change has added so far. Replica placement and name checks must see those
 * mirrors. */
static const struct image *current(const struct update *u)
{
    return image_edit_image(metadata_writer_edit(&u->metadata->writer));
}

static void refuse_topic(struct update *u, struct bytes name, struct bytes message)
{
    struct update_mirrors_response_refusal *refusal = &u->out->refusals.at[u->out->refusals.len++];

    refusal->name = arena_copy(u->rq->arena, name);
    refusal->error_message = message;
}

/* Refuses the topic and returns false if its plan has an error, or if its partitions do not fit into memory. */
static bool admit(struct update *u, const struct topic_plan *plan, struct bytes name)
{
    struct topic_plan total = *plan;

    total.topic.partition_count += u->partitions_added;
    topic_plan_check_memory(&total, u->metadata, u->rq->arena);
    if (total.error != KAFKA_NONE) {
        refuse_topic(u, name, total.message);
        return false;
    }
    u->partitions_added = total.topic.partition_count;
    return !u->rq->arena->exhausted;
}

static void create_mirror(struct update *u, const struct update_mirrors_request_creation *in)
{
    struct arena *arena = u->rq->arena;
    struct create_topics_request_topic topic = {
        .name = in->name,
        .num_partitions = in->partition_count,
        .replication_factor = in->replication_factor,
        .configs = create_topics_request_configs_new(arena, in->configs.len)};
    struct topic_plan plan;

    if (access_checked_topic(current(u), in->name) != NULL) {
        return;
    }
    if (internal_topic_named(in->name) != NULL || audit_topic_reserves(u->rq, in->name)) {
        refuse_topic(u, in->name, BYTES("The name is reserved."));
        return;
    }
    if (!access_whole_cluster(u->rq, ACL_CREATE) &&
        !access_allowed(u->rq, ACL_CREATE, ACL_TOPIC, in->name)) {
        refuse_topic(u, in->name, BYTES("The link's owner lacks Create on the topic."));
        return;
    }
    for (int32_t i = 0; i < topic.configs.len; i++) {
        topic.configs.at[i].name = in->configs.at[i].name;
        topic.configs.at[i].value = in->configs.at[i].value;
    }
    struct topic_context context = topic_context_of(u->metadata);

    context.image = current(u);
    topic_plan_make(&plan, context, &topic, arena);
    if (!admit(u, &plan, in->name)) {
        return;
    }
    const struct uuid id = metadata_put_copied_topic(u->metadata, &plan.topic);
    struct mirror_record mirror = link_new_mirror(u->metadata, u->link, id, in->source_topic_id);

    if (u->link->promotion_ms != 0) {
        mirror.state = MIRROR_PROMOTING;
        mirror.state_ms = u->link->promotion_ms;
        mirror.quiet_ms = u->link->quiet_ms;
    }
    link_put_mirror(u->metadata, mirror);
    u->out->change_count++;
}

static bool grow(struct update *u, const struct image_topic *topic, int32_t count)
{
    struct topic_plan plan = {.error = KAFKA_NONE};

    if (!access_allowed(u->rq, ACL_ALTER, ACL_TOPIC, topic->name)) {
        refuse_topic(u, topic->name,
                     BYTES("The link's owner needs Alter on it to add partitions."));
        return false;
    }
    topic_plan_partitions(
        &plan,
        (struct topic_context){current(u), metadata_core(u->metadata)->config,
                               metadata_core(u->metadata)->disk_reports, NULL},
        &(struct partition_plan){.topic = topic,
                                 .count = MIN(count, topic->partition_count + TOPIC_PARTITIONS_MAX),
                                 .replication_factor =
                                     reassignment_target_count(&topic->partitions[0])},
        u->rq->arena);
    if (!admit(u, &plan, topic->name)) {
        return false;
    }
    metadata_put_partitions(u->metadata, topic, plan.topic.partitions, plan.topic.partition_count);
    return true;
}

/* Returns false if the mirror has changed since the task saw it. */
static bool change_mirror(struct update *u, const struct update_mirrors_request_change *in)
{
    const struct mirror_record *latest = image_mirror(current(u), in->topic_id);

    if (latest == NULL || latest->revision != in->revision ||
        !uuid_equal(latest->link_id, u->link->link_id) ||
        (mirror_is_writable(latest) && in->state != latest->state)) {
        return false;
    }
    const struct image *draft = metadata_draft(u->metadata);
    const struct image_topic *topic = access_checked_topic_id(draft, in->topic_id);
    struct mirror_record mirror = *latest;

    if (topic == NULL ||
        (in->partition_count > topic->partition_count && !grow(u, topic, in->partition_count))) {
        return false;
    }
    mirror.state_ms =
        in->state == mirror.state ? mirror.state_ms : metadata_core(u->metadata)->wall_ms;
    if (mirror.state == MIRROR_REVERSING && in->state != MIRROR_REVERSING &&
        image_allows(draft, FEATURE_LEVEL_7) &&
        link_checkpoint_stage(draft, mirror.link_id) != CHECKPOINT_REWINDING) {
        mirror.reversed_ms = mirror.state_ms;
    }
    mirror.state = in->state;
    mirror.stop_reason = in->stop_reason;
    mirror.message = in->message;
    mirror.accepts_loss = in->accepts_loss;
    if (in->partitions.len >= 0) {
        mirror.partitions = mirror_record_partitions_new(u->rq->arena, in->partitions.len);
    }
    for (int32_t i = 0; i < MIN(in->partitions.len, mirror.partitions.len); i++) {
        const struct update_mirrors_request_partition *p = &in->partitions.at[i];

        mirror.partitions.at[i] =
            (struct mirror_record_partition){.end_offset = p->end_offset,
                                             .source_end_offset = p->source_end_offset,
                                             .lost_from = p->lost_from,
                                             .lost_to = p->lost_to};
    }
    if (in->marks.len > 0 && image_allows(draft, FEATURE_LEVEL_5)) {
        mirror.marks = mirror_record_marks_new(u->rq->arena, in->marks.len);
        for (int32_t i = 0; i < mirror.marks.len; i++) {
            mirror.marks.at[i].offset = in->marks.at[i].offset;
            mirror.marks.at[i].time_ms = in->marks.at[i].time_ms;
        }
    }
    link_truncation_update(u->metadata, &mirror, u->rq->arena);
    if (u->rq->arena->exhausted) {
        return false;
    }
    link_put_mirror(u->metadata, mirror);
    u->out->change_count++;
    return true;
}

static void put_restore(const struct update *u, const struct update_mirrors_request_restore *in)
{
    const struct image_topic *topic = access_checked_topic(current(u), in->name);
    const struct mirror_record *mirror = topic == NULL ? NULL : image_mirror(current(u), topic->id);

    if (mirror != NULL && !mirror_is_writable(mirror) &&
        uuid_equal(mirror->link_id, u->link->link_id)) {
        metadata_put_config(u->metadata, RESOURCE_TOPIC, in->name,
                            &(struct image_config){RESTORE_PAUSES_SETTING, in->value});
    }
}

/* Returns the topics that the request would promote. If memory is lacking, change_mirror() promotes none. */
static struct uuid_array promoted_by(const struct update *u,
                                     const struct update_mirrors_request *in)
{
    struct uuid_array ids = {uuid_array_new(u->rq->arena, in->changes.len).at, 0};

    for (int32_t i = 0; i < in->changes.len && !u->rq->arena->exhausted; i++) {
        const struct uuid id = in->changes.at[i].topic_id;

        if (in->changes.at[i].state == MIRROR_PROMOTED &&
            !mirror_is_writable(image_mirror(metadata_draft(u->metadata), id))) {
            ids.at[ids.len++] = id;
        }
    }
    return ids;
}

static void decide_update_mirrors(struct metadata *m, struct link_change *c)
{
    const struct update_mirrors_request *in = c->rq->in;
    struct update u = {.metadata = m,
                       .rq = c->rq,
                       .out = c->rq->out,
                       .link = image_link_by_id(metadata_draft(m), in->link_id)};

    if (u.link == NULL) {
        link_change_refuse(c, KAFKA_RESOURCE_NOT_FOUND, BYTES("The link does not exist."));
        return;
    }
    struct link_record link = *u.link;
    bool is_complete = true;

    link.source_cluster_id =
        link.source_cluster_id.len == 0 ? in->source_cluster_id : link.source_cluster_id;
    if (in->source_cluster_id.len > 0 &&
        !bytes_equal(in->source_cluster_id, link.source_cluster_id)) {
        link_change_refuse(c, KAFKA_INCONSISTENT_CLUSTER_ID,
                           BYTES("The link has another source cluster."));
        return;
    }
    if (in->sets_notes && !image_allows(metadata_draft(m), FEATURE_LEVEL_8)) {
        link_change_refuse(c, KAFKA_UNSUPPORTED_VERSION,
                           BYTES("Storing a link's notes needs feature level 8."));
        return;
    }
    if (!link_change_may_promote(m, c, promoted_by(&u, in))) {
        return;
    }
    link.failover_notes = in->sets_notes ? in->failover_notes : link.failover_notes;
    const bool creates =
        !link.paused && !link.ended &&
        link_checkpoint_stage(metadata_draft(m), link.link_id) == CHECKPOINT_FOLLOWING;

    for (int32_t i = 0; creates && i < in->creations.len; i++) {
        create_mirror(&u, &in->creations.at[i]);
    }
    for (int32_t i = 0; i < in->restores.len; i++) {
        put_restore(&u, &in->restores.at[i]);
    }
    for (int32_t i = 0; i < in->changes.len; i++) {
        is_complete &= change_mirror(&u, &in->changes.at[i]);
    }
    if (is_complete && link.promotion_ms != 0 && link.promotion_ms == in->ended_promotion_ms) {
        link.promotion_ms = 0;
        link.ended = link_count_read_only(current(&u), &link) == 0;
    }
    if (in->sets_notes || link.promotion_ms != u.link->promotion_ms ||
        link.source_cluster_id.len != u.link->source_cluster_id.len) {
        metadata_put_record(m, &link_record_message, &link);
    }
}

void handle_update_mirrors(struct request *rq, const struct update_mirrors_request *in,
                           struct update_mirrors_response *out)
{
    out->refusals =
        update_mirrors_response_refusals_new(rq->arena, in->creations.len + in->changes.len);
    out->refusals.len = 0;
    link_change_submit((struct link_change){.rq = rq,
                                            .decide = decide_update_mirrors,
                                            .error = &out->error_code,
                                            .message = &out->error_message,
                                            .result_count = &out->change_count});
}
