/* broker/handlers/alter_mirrors.c: AlterMirrors, one of Weir's own requests: pause, resume, promote, failover, reverse and truncate.
 *
 * The controller only records the new states, all in one change. The leaders and the link's task do the rest. An action on a mirror
 * that is already in the wanted state succeeds, so a request may be repeated.
 */
#include "schema/alter_mirrors.h"
#include "broker/handlers/handler.h"

#include "broker/controller/names.h"
#include "broker/controller/topic_plan.h"
#include "broker/links/link_change.h"
#include "broker/links/link_rewind.h"
#include "broker/links/link_truncation.h"
#include "broker/links/unread_failover.h"
#include "broker/security/owner.h"

enum action {
    PAUSE,
    RESUME,
    PROMOTE,
    FAIL_OVER,
    REVERSE,
    TRUNCATE,
    RELEASE,
    FREEZE,
    REWIND,
    ACTION_COUNT
};

enum { QUIET_MS_MAX = 60 * 60 * 1000 };

struct alteration {
    struct metadata *metadata;
    struct request *rq;
    const struct alter_mirrors_request *in;
    const struct link_record *link;
    enum action action;
    int64_t now_ms;
    int32_t accepted; /* number of topics that the action was accepted for */
};

static enum action action_named(struct bytes name)
{
    static const char *const names[ACTION_COUNT] = {"pause",    "resume",  "promote",
                                                    "failover", "reverse", "truncate",
                                                    "release",  "freeze",  "rewind"};
    int action = 0;

    while (action < ACTION_COUNT && !bytes_equal(name, bytes_of(names[action]))) {
        action++;
    }
    return (enum action)action;
}

static const char *why_not_resumed(const struct alteration *a, const struct mirror_record *mirror)
{
    if (mirror->stop_reason == MIRROR_STOP_EXTRA_RECORDS) {
        return "The mirror has records that its source lacks. Run `weir link reverse` to save and "
               "remove them, or fail it over.";
    }
    if (mirror->stop_reason == MIRROR_STOP_DIVERGED) {
        return "The mirror has records that its source lacks. Save them and delete the topic, so "
               "that it is copied again, or fail it over.";
    }
    if (mirror->stop_reason == MIRROR_STOP_RECORDS_LOST && !a->in->accept_loss) {
        return "The source has deleted records that were not copied. Accept the loss to go on.";
    }
    return NULL;
}

/* Returns NULL if the action applies to the mirror, or has been applied. */
static const char *refusal_of(const struct alteration *a, const struct mirror_record *mirror)
{
    if (mirror_is_writable(mirror)) {
        return a->action == PROMOTE || a->action == FAIL_OVER
                   ? NULL
                   : "The topic is writable, so it is no longer copied.";
    }
    if (a->action == FAIL_OVER) {
        return mirror_is_truncating(mirror) ? LINK_TRUNCATING_MESSAGE : NULL;
    }
    if (mirror->state == MIRROR_REVERSING) {
        return "The topic is still being reversed. Try again when it is copying.";
    }
    if (mirror->state == MIRROR_STOPPED) {
        return a->action == RESUME
                   ? why_not_resumed(a, mirror)
                   : "The mirror has stopped. Resume it, fail it over or delete it.";
    }
    return NULL;
}

/* Applies the action to one mirror, and returns the mirror's new state. */
static enum mirror_state apply(const struct alteration *a, struct mirror_record mirror)
{
    static const enum mirror_state targets[] = {[PAUSE] = MIRROR_PAUSED,
                                                [RESUME] = MIRROR_COPYING,
                                                [PROMOTE] = MIRROR_PROMOTING,
                                                [FAIL_OVER] = MIRROR_FAILED_OVER};
    const enum mirror_state target = targets[a->action];

    if (mirror_is_writable(&mirror) || (mirror.state == (int8_t)target && a->action != PROMOTE)) {
        return (enum mirror_state)mirror.state;
    }
    if (a->action == RESUME) {
        mirror.accepts_loss = mirror.accepts_loss || a->in->accept_loss;
        mirror.stop_reason = MIRROR_STOP_NONE;
        mirror.message = BYTES("");
    }
    if (a->action == FAIL_OVER && mirror_partition_offsets(&mirror, 0).end_offset >= 0) {
        mirror.partitions.len = 0; /* a reversal stored the other cluster's end offsets here */
    }
    if (a->action == FAIL_OVER) {
        unread_failover_protect(a->metadata, a->link, &mirror);
    }
    mirror.state = (int8_t)target;
    mirror.state_ms = a->now_ms;
    mirror.quiet_ms = a->in->quiet_ms;
    link_put_mirror(a->metadata, mirror);
    return target;
}

static void refuse_topic(struct alter_mirrors_response_topic *out, enum kafka_error error,
                         const char *message)
{
    out->error_code = error;
    out->error_message = bytes_of(message);
}

static void alter_mirror(struct alteration *a, const struct mirror_record *mirror,
                         struct alter_mirrors_response_topic *out)
{
    const char *refusal = refusal_of(a, mirror);
    enum mirror_state state = (enum mirror_state)mirror->state;

    if (refusal != NULL) {
        refuse_topic(out, KAFKA_INVALID_REQUEST, refusal);
    } else {
        state = apply(a, *mirror);
        a->accepted++;
    }
    out->state = bytes_of(mirror_state_name(state));
}

static const char *why_not_reversed(const struct image_topic *topic,
                                    const struct alter_mirrors_request_topic *in)
{
    if (topic->internal) {
        return "An internal topic cannot become a mirror.";
    }
    if (!uuid_equal(topic->id, in->topic_id)) {
        return "The other cluster did not copy this topic, but another one of the same name.";
    }
    bool is_valid = in->end_offsets.len > 0 && !uuid_is_zero(in->source_topic_id);
    for (int32_t i = 0; i < in->end_offsets.len; i++) {
        is_valid = is_valid && in->end_offsets.at[i] >= 0;
    }
    return is_valid ? NULL
                    : "The topic's id on the other cluster and the offsets at which its copying "
                      "ended are needed.";
}

/* An older client does not report which records exist only in this cluster, so all records are kept. */
static struct int64_array kept_ends_of(const struct alteration *a, const struct image_topic *topic,
                                       const struct alter_mirrors_request_topic *in)
{
    struct int64_array ends = in->kept_ends.len > 0 ? in->kept_ends : in->end_offsets;

    ends.len = image_allows(metadata_draft(a->metadata), FEATURE_LEVEL_5)
                   ? MIN(ends.len, topic->partition_count)
                   : 0;
    return ends;
}

static void reverse_topic(struct alteration *a, const struct image_topic *topic,
                          const struct alter_mirrors_request_topic *in,
                          struct alter_mirrors_response_topic *out)
{
    const struct mirror_record *old = image_mirror(metadata_draft(a->metadata), topic->id);
    const char *refusal = why_not_reversed(topic, in);

    if (refusal == NULL && !mirror_is_writable(old) &&
        !(uuid_equal(old->link_id, a->link->link_id) &&
          uuid_equal(old->source_topic_id, in->source_topic_id))) {
        refusal = "The topic is already a mirror of another topic.";
    }
    if (refusal != NULL) {
        refuse_topic(out, KAFKA_INVALID_REQUEST, refusal);
        return;
    }
    a->accepted++;
    if (!mirror_is_writable(old)) {
        out->state = bytes_of(mirror_state_name((enum mirror_state)old->state));
        return;
    }
    struct mirror_record mirror =
        link_new_mirror(a->metadata, a->link, topic->id, in->source_topic_id);
    mirror.state = MIRROR_REVERSING;
    mirror.kept_ends = kept_ends_of(a, topic, in);
    mirror.partitions = mirror_record_partitions_new(
        a->rq->arena, MIN(in->end_offsets.len, topic->partition_count));
    for (int32_t i = 0; i < mirror.partitions.len; i++) {
        mirror.partitions.at[i].end_offset = in->end_offsets.at[i];
    }
    if (in->ended_ms > 0 && image_allows(metadata_draft(a->metadata), FEATURE_LEVEL_5)) {
        mirror.marks = mirror_record_marks_new(a->rq->arena, mirror.partitions.len);
    }
    for (int32_t i = 0; i < mirror.marks.len; i++) {
        mirror.marks.at[i].offset = in->end_offsets.at[i];
        mirror.marks.at[i].time_ms = in->ended_ms;
    }
    if (!a->rq->arena->exhausted) {
        link_put_mirror(a->metadata, mirror);
        unread_failover_end(a->metadata, topic);
    }
    out->state = bytes_of(mirror_state_name(MIRROR_REVERSING));
}

static const char *why_not_truncated(const struct alteration *a, const struct image_topic *topic,
                                     const struct mirror_record *mirror,
                                     const struct alter_mirrors_request_topic *in)
{
    if (!image_allows(metadata_draft(a->metadata), FEATURE_LEVEL_5)) {
        return "A truncation needs feature level 5. Upgrade all nodes, and unset "
               "weir.feature.level.max.";
    }
    if (in->end_offsets.len != topic->partition_count) {
        return "A truncation needs an offset for each partition.";
    }
    bool is_repeated = mirror_is_truncating(mirror);

    for (int32_t i = 0; i < in->end_offsets.len; i++) {
        is_repeated &= in->end_offsets.at[i] == mirror_partition_offsets(mirror, i).end_offset;
    }
    if (!is_repeated && (mirror->state != MIRROR_STOPPED || mirror->state_ms != in->stopped_ms)) {
        return "The mirror has changed since its records were saved. Run `weir link reverse` "
               "again.";
    }
    return why_not_reversed(topic, in);
}

static void truncate_topic(struct alteration *a, const struct image_topic *topic,
                           const struct alter_mirrors_request_topic *in,
                           struct alter_mirrors_response_topic *out)
{
    struct mirror_record mirror = *image_mirror(metadata_draft(a->metadata), topic->id);
    const char *refusal = why_not_truncated(a, topic, &mirror, in);

    if (refusal != NULL) {
        refuse_topic(out, KAFKA_INVALID_REQUEST, refusal);
    } else if (!mirror_is_truncating(&mirror)) {
        link_truncation_begin(a->metadata, &mirror, in->end_offsets.at, a->rq->arena);
        mirror.kept_ends = kept_ends_of(a, topic, in);
        mirror.accepts_loss = a->in->accept_loss;
        if (!a->rq->arena->exhausted) {
            link_put_mirror(a->metadata, mirror);
        }
    }
    out->state = bytes_of(mirror_state_name((enum mirror_state)mirror.state));
}

/* Makes an orphaned mirror (broker/partition/mirror_access.h) writable, by storing a mirror record
 * with a new epoch. */
static void release_topic(const struct alteration *a, const struct image_topic *topic,
                          struct alter_mirrors_response_topic *out)
{
    const struct mirror_record *old = image_mirror(metadata_draft(a->metadata), topic->id);
    struct mirror_record mirror = link_new_mirror(
        a->metadata, a->link, topic->id, old == NULL ? (struct uuid){0} : old->source_topic_id);

    if (topic->internal || !mirror_is_writable(old)) {
        refuse_topic(out, KAFKA_INVALID_REQUEST, "The topic has not lost its link.");
        return;
    }
    mirror.state = MIRROR_FAILED_OVER;
    link_put_mirror(a->metadata, mirror);
    out->state = bytes_of(mirror_state_name(MIRROR_FAILED_OVER));
}

static void alter_named(struct alteration *a, struct alter_mirrors_response *out)
{
    const struct image *draft = metadata_draft(a->metadata);

    for (int32_t i = 0; i < out->topics.len; i++) {
        struct alter_mirrors_response_topic *result = &out->topics.at[i];
        const struct image_topic *topic = access_checked_topic(draft, result->name);
        const struct mirror_record *mirror = topic == NULL ? NULL : image_mirror(draft, topic->id);

        if (result->error_code != KAFKA_NONE) {
            continue;
        }
        if (a->action == REVERSE && topic != NULL) {
            reverse_topic(a, topic, &a->in->topics.at[i], result);
        } else if (a->action == RELEASE && topic != NULL) {
            release_topic(a, topic, result);
        } else if (mirror == NULL || !uuid_equal(mirror->link_id, a->link->link_id)) {
            refuse_topic(result, KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                         a->action == REVERSE ? "The topic does not exist."
                                              : "The link has no mirror of this name.");
        } else if (a->action == TRUNCATE) {
            truncate_topic(a, topic, &a->in->topics.at[i], result);
        } else {
            alter_mirror(a, mirror, result);
        }
    }
}

/* The topics of a promotion become writable together. If one topic cannot be promoted, all are refused. */
static void check_all_promotable(const struct alteration *a, struct link_change *c)
{
    const struct image *draft = metadata_draft(a->metadata);

    for (int32_t i = 0; i < image_topic_count(draft); i++) {
        const struct image_topic *topic = image_topic_at(draft, i);
        const struct mirror_record *mirror = image_mirror(draft, topic->id);
        const char *refusal = mirror != NULL && uuid_equal(mirror->link_id, a->link->link_id)
                                  ? refusal_of(a, mirror)
                                  : NULL;

        if (refusal != NULL) {
            const struct bytes name = access_visible(a->rq, ACL_DESCRIBE, ACL_TOPIC, topic->name)
                                          ? topic->name
                                          : BYTES("one of the topics");

            link_change_refuse(c, KAFKA_INVALID_REQUEST,
                               arena_format(a->rq->arena,
                                            "Nothing was promoted, because of %.*s. %s",
                                            BYTES_ARG(name), refusal));
            return;
        }
    }
}

static void alter_all(struct alteration *a, struct alter_mirrors_response *out)
{
    const struct image *draft = metadata_draft(a->metadata);

    out->topics = alter_mirrors_response_topics_new(a->rq->arena,
                                                    image_record_count(draft, RECORDS_MIRROR) + 1);
    out->topics.len = 0;
    for (int32_t i = 0; i < image_topic_count(draft) && out->topics.at != NULL; i++) {
        const struct image_topic *topic = image_topic_at(draft, i);
        const struct mirror_record *mirror = image_mirror(draft, topic->id);

        if (mirror == NULL || !uuid_equal(mirror->link_id, a->link->link_id) ||
            (a->action == PAUSE && refusal_of(a, mirror) != NULL) ||
            (a->action == RESUME && mirror_is_writable(mirror))) {
            continue;
        }
        struct alter_mirrors_response_topic *result = &out->topics.at[out->topics.len];
        alter_mirror(a, mirror, result);
        if (access_visible(a->rq, ACL_DESCRIBE, ACL_TOPIC, topic->name)) {
            result->name = arena_copy(a->rq->arena, topic->name);
            out->topics.len++;
        } else {
            *result = (struct alter_mirrors_response_topic){0};
        }
    }
}

static void alter_link_state(const struct alteration *a)
{
    struct link_record link = *a->link;

    if (a->action == REVERSE) {
        link.ended = link.ended && a->accepted == 0;
    } else if (a->in->topics.len < 0) {
        link.ended = link.ended || a->action == FAIL_OVER;
        link.promotion_ms = a->action == PROMOTE && !link.ended ? a->now_ms : 0;
        link.quiet_ms = a->in->quiet_ms;
    }
    if (link.ended != a->link->ended || link.promotion_ms != 0 || a->link->promotion_ms != 0) {
        metadata_put_record(a->metadata, &link_record_message, &link);
    }
}

/* Released topics need a link for their records. If the link was lost too, this creates one that has ended and has no source. */
static const struct link_record *find_or_create_link(struct metadata *m, struct link_change *c,
                                                     struct link_record *created)
{
    const struct alter_mirrors_request *in = c->rq->in;
    const struct image *draft = metadata_draft(m);
    struct bytes unused;

    if (action_named(in->action) != RELEASE || image_link_by_name(draft, in->name) != NULL ||
        !image_allows(draft, FEATURE_LEVEL_3) || !topic_name_ok(in->name, c->rq->arena, &unused) ||
        image_record_count(draft, RECORDS_LINK) >= LINK_COUNT_MAX) {
        return link_change_find(m, c, in->name);
    }
    link_record_init(created);
    created->name = in->name;
    created->link_id = uuid_draw(metadata_core(m)->env);
    created->owner = owner_text(c->rq->arena, &c->rq->caller);
    created->ended = true;
    created->created_ms = metadata_core(m)->wall_ms;
    if (c->rq->arena->exhausted) {
        return NULL;
    }
    metadata_put_record(m, &link_record_message, created);
    return created;
}

/* Is this a failover that must wait for the positions of the groups in its topics? */
static bool needs_positions(const struct alteration *a)
{
    const struct image *draft = metadata_draft(a->metadata);

    if (a->action != FAIL_OVER || a->in->checkpoint_revision != 0 || a->in->accept_loss) {
        return false;
    }
    for (int32_t i = 0; i < a->in->topics.len; i++) {
        const struct image_topic *topic = access_checked_topic(draft, a->in->topics.at[i].name);
        const struct mirror_record *mirror = topic == NULL ? NULL : image_mirror(draft, topic->id);

        if (mirror != NULL && !mirror_is_writable(mirror) && !mirror_is_truncating(mirror) &&
            (image_link_checkpoint(draft, a->link->link_id) == NULL ||
             mirror_rewind_point(draft, topic->id, 0).end >= 0)) {
            return true;
        }
    }
    return a->in->topics.len < 0;
}

static bool fails_over(const struct link_change *c, const struct mirror_record *mirror)
{
    const struct alter_mirrors_request *in = c->rq->in;
    bool is_named = in->topics.len < 0;

    for (int32_t i = 0; !is_named && i < in->topics.len; i++) {
        const struct image_topic *topic =
            access_checked_topic(c->rq->core->image, in->topics.at[i].name);

        is_named = topic != NULL && uuid_equal(topic->id, mirror->topic_id);
    }
    return is_named && !mirror_is_writable(mirror);
}

/* Handles what concerns the link's checkpoint. Returns false if the request is done or refused. */
static bool alter_checkpoint(struct alteration *a, struct link_change *c)
{
    const struct image *draft = metadata_draft(a->metadata);
    const struct link_checkpoint_record *head = image_link_checkpoint(draft, a->link->link_id);
    const enum checkpoint_stage stage = link_checkpoint_stage(draft, a->link->link_id);
    const bool is_for_all = a->in->topics.len < 0;
    const bool is_frozen = stage == CHECKPOINT_FROZEN;

    if (a->action == FREEZE) {
        link_freeze(a->metadata, c, a->link);
    } else if (a->action == REWIND) {
        link_rewind(a->metadata, c, a->link, a->in);
    } else if (a->in->checkpoint_revision != 0 &&
               (head == NULL || head->revision != a->in->checkpoint_revision)) {
        link_change_refuse(c, KAFKA_INVALID_REQUEST, BYTES("The link's checkpoint has changed."));
    } else if (is_frozen && a->action == RESUME && is_for_all) {
        link_set_stage(a->metadata, a->link, CHECKPOINT_FOLLOWING);
        return true;
    } else if (is_frozen && a->action != FAIL_OVER) {
        link_change_refuse(c, KAFKA_INVALID_REQUEST,
                           BYTES("A failover has begun. Run it again, or resume the whole link."));
    } else if (stage == CHECKPOINT_REWINDING &&
               (a->action != FAIL_OVER || (is_for_all && link_is_truncating(draft, a->link)))) {
        link_change_refuse(c, KAFKA_INVALID_REQUEST,
                           BYTES("A consistent failover is truncating the topics, which needs the "
                                 "brokers that led their partitions."));
    } else {
        return !needs_positions(a) || link_change_is_applied(a->metadata, c, a->link);
    }
    return false;
}

static void decide_alter_mirrors(struct metadata *m, struct link_change *c)
{
    const struct alter_mirrors_request *in = c->rq->in;
    struct alter_mirrors_response *out = c->rq->out;
    struct link_record created;
    struct alteration a = {.metadata = m,
                           .rq = c->rq,
                           .in = in,
                           .link = find_or_create_link(m, c, &created),
                           .action = action_named(in->action),
                           .now_ms = metadata_core(m)->wall_ms};

    if (a.link != NULL && a.link->paused && a.action == PROMOTE) {
        link_change_refuse(c, KAFKA_INVALID_REQUEST,
                           BYTES("The link is paused. Resume it, or fail over."));
    } else if (a.link != NULL && a.action == PROMOTE && in->topics.len < 0) {
        check_all_promotable(&a, c);
    }
    if (a.link == NULL || out->error_code != KAFKA_NONE || !alter_checkpoint(&a, c)) {
        out->topics.len = c->is_waiting ? out->topics.len : 0;
        return;
    }
    if (in->topics.len < 0) {
        alter_all(&a, out);
    } else {
        alter_named(&a, out);
    }
    if (!c->rq->arena->exhausted) {
        alter_link_state(&a);
    }
}

static void check_topics(struct request *rq, const struct alter_mirrors_request *in,
                         struct alter_mirrors_response *out)
{
    struct name_at *names = ARENA_ARRAY(rq->arena, struct name_at, in->topics.len);

    out->topics = alter_mirrors_response_topics_new(rq->arena, in->topics.len);
    if (rq->arena->exhausted) {
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        names[i] = (struct name_at){.name = in->topics.at[i].name, .at = i};
    }
    names_find_doubles(names, in->topics.len);
    for (int32_t i = 0; i < in->topics.len; i++) {
        struct alter_mirrors_response_topic *result = &out->topics.at[i];

        result->name = names[i].name;
        if (names[i].twice) {
            refuse_topic(result, KAFKA_INVALID_REQUEST,
                         "The topic appears more than once in the request.");
        } else if (((action_named(in->action) == REVERSE || action_named(in->action) == RELEASE) &&
                    !access_allowed(rq, ACL_ALTER, ACL_TOPIC, result->name)) ||
                   (action_named(in->action) == TRUNCATE &&
                    !access_allowed(rq, ACL_DELETE, ACL_TOPIC, result->name))) {
            refuse_topic(result, KAFKA_TOPIC_AUTHORIZATION_FAILED, "Authorization failed.");
        }
    }
}

void handle_alter_mirrors(struct request *rq, const struct alter_mirrors_request *in,
                          struct alter_mirrors_response *out)
{
    const enum action action = action_named(in->action);

    if (action == ACTION_COUNT) {
        out->error_message =
            BYTES("The action must be pause, resume, promote, failover, reverse or truncate.");
    } else if ((action == REVERSE || action == TRUNCATE) && in->topics.len < 0) {
        out->error_message = BYTES("A reversal or a truncation must name its topics.");
    } else if (action == FREEZE && in->topics.len >= 0) {
        out->error_message = BYTES("A checkpoint covers all topics of a link, so name none.");
    } else if (action == RELEASE && in->topics.len <= 0) {
        out->error_message = BYTES("A release must name its topics.");
    } else if (in->quiet_ms < 0 || in->quiet_ms > QUIET_MS_MAX) {
        out->error_message = BYTES("The quiet time must be between 0 and one hour.");
    } else if (in->topics.len > 0) {
        check_topics(rq, in, out);
    }
    if (out->error_message.at != NULL) {
        out->error_code = KAFKA_INVALID_REQUEST;
        return;
    }
    link_change_submit((struct link_change){.rq = rq,
                                            .decide = decide_alter_mirrors,
                                            .fails_over = fails_over,
                                            .error = &out->error_code,
                                            .message = &out->error_message,
                                            .result_count = &out->topics.len});
}
