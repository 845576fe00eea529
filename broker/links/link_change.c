/* broker/links/link_change.c: validates a link's settings, and submits changes of links and mirrors.
 *
 * A request may be sent twice, so a change that is already made succeeds without a record. The controller then confirms its leadership,
 * because a deposed controller would give that answer from an old image.
 */
#include "broker/links/link_change.h"

#include "base/err_explain.h"
#include "base/log.h"
#include "broker/image/internal_topics.h"
#include "broker/image/link_checkpoints.h"
#include "broker/image/unread_links.h"
#include "broker/links/failover_notes.h"
#include "broker/links/link_filter.h"
#include "broker/links/link_steps.h"
#include "broker/links/replay_search.h"
#include "broker/links/status_query.h"
#include "broker/links/upgrade_check.h"
#include "broker/metadata/schema_records.h"
#include "broker/outbound/outbound_settings.h"
#include "broker/queues/limits/queue_survey.h"
#include "broker/security/audit_change.h"
#include "protocol/link_notes.h"
#include "schema/apis.h"
#include "schema/link_status.h"

#include <stdlib.h>

enum { URL_BYTES_MAX = 2048, RATE_LIMIT_MIN = 1024 };

enum {
    APPLY_WAIT_US = 8 * US_PER_S,  /* commands wait 10 s for a response */
    SURVEY_WAIT_US = 6 * US_PER_S, /* the last survey may take 3 s more */
    APPLY_POLL_US = 100 * US_PER_MS,
    STATUS_CALL_US = US_PER_S,
};

struct checkpoint_wait {
    struct task task;
    struct link_change *change;
    struct link_status_response status;
    struct queue_survey survey;
    struct bytes surveyed_topic;
    struct replay_search replays; /* replaces the survey at lower feature levels */
    struct upgrade_check upgrade;
};

struct bytes link_check_addresses(struct bytes bootstrap_servers, struct bytes url)
{
    if (bootstrap_servers.len > 0 && bytes_find(bootstrap_servers, '@') >= 0) {
        return BYTES(
            "The source's address must have no user or password. Put the login into the "
            "client properties.");
    }
    if (url.len > URL_BYTES_MAX || (url.len > 0 && !bytes_starts_with(url, BYTES("http://")) &&
                                    !bytes_starts_with(url, BYTES("https://")))) {
        return BYTES(
            "The registry's URL must begin with http:// or https://, and have at most "
            "2048 characters.");
    }
    for (size_t i = 0; i < url.len; i++) {
        if (url.at[i] <= ' ' || url.at[i] > '~' || strchr("@?#", url.at[i]) != NULL) {
            return BYTES(
                "The registry's URL must have no user, password, query or blank. Put the "
                "login into the registry's properties.");
        }
    }
    return BYTES_NULL;
}

static struct bytes check_steps(const struct image *image, const struct link_record *link,
                                struct arena *arena)
{
    if (link->skipped_steps.len > LINK_STEPS_MAX) {
        return BYTES("Too many steps are skipped. Name each only once.");
    }
    for (int32_t i = 0; i < link->skipped_steps.len; i++) {
        const struct bytes name = link->skipped_steps.at[i];
        const bool is_check = bytes_equal(name, bytes_of(link_tombstone_check.name));

        if (is_check && !image_allows(image, FEATURE_LEVEL_5)) {
            return BYTES("The tombstone check cannot be skipped yet: " FEATURE_LEVEL_ADVICE ".");
        }
        if (bytes_equal(name, bytes_of(link_record_name_check.name)) &&
            image_allows(image, FEATURE_LEVEL_5)) {
            continue;
        }
        if ((bytes_equal(name, bytes_of(link_secrets.name)) ||
             bytes_equal(name, bytes_of(link_queue_check.name))) &&
            image_allows(image, FEATURE_LEVEL_7)) {
            continue;
        }
        if (bytes_equal(name, bytes_of(link_output_check.name))) {
            if (image_allows(image, FEATURE_LEVEL_7)) {
                continue;
            }
            return BYTES("The output check cannot be skipped yet: " FEATURE_LEVEL_ADVICE ".");
        }
        if ((link_step_named(name) == &link_checkpoint || link_step_named(name) == &link_sqs) &&
            !image_allows(image, FEATURE_LEVEL_7)) {
            return BYTES(
                "The steps 'checkpoint' and 'sqs' cannot be skipped yet: " FEATURE_LEVEL_ADVICE
                ".");
        }
        if (!is_check && link_step_named(name) == NULL) {
            return arena_format(arena, "A link has no step named '%.*s' that could be skipped.",
                                BYTES_ARG(name));
        }
    }
    return BYTES_NULL;
}

struct bytes link_check(const struct image *image, const struct link_record *link,
                        struct arena *arena)
{
    struct link_filter filter = {0};
    struct bytes why = link_check_addresses(link->bootstrap_servers, link->registry_url);

    if (why.at != NULL) {
        return why;
    }
    if (link->registry_properties.len > OUTBOUND_PROPERTIES_BYTES_MAX) {
        return BYTES("The registry's properties are too large.");
    }
    if (link->replication_factor == 0 || link->replication_factor < -1) {
        return BYTES("The replication factor must be positive, or -1 for that of the source.");
    }
    if (link->rate_limit != 0 && link->rate_limit < RATE_LIMIT_MIN) {
        return BYTES("The rate limit must be at least 1024 bytes per second, or 0 for none.");
    }
    if (link->tiered && !image_allows(image, FEATURE_LEVEL_7)) {
        return BYTES("A link cannot create tiered mirrors yet: " FEATURE_LEVEL_ADVICE ".");
    }
    err_crumbs_reset();
    enum err e = outbound_check_bootstrap(link->bootstrap_servers);
    e = e == OK ? outbound_settings_check(link->properties) : e;
    e = e == OK ? link_filter_init(&filter, link) : e;
    link_filter_deinit(&filter);

    why = e != OK ? arena_format(arena, "The link is invalid: %s.", err_explain(e))
                  : check_steps(image, link, arena);
    return arena->exhausted ? BYTES("The broker is out of memory.") : why;
}

/* ---- waiting until the groups are ready for a failover, a promotion or a deletion ---- */

static void submit(struct link_change *c);
static void ask_task(struct task *t);

static void ask_again(struct checkpoint_wait *w)
{
    struct link_change *c = w->change;

    if (task_retry(&w->task, APPLY_POLL_US, ask_task)) {
        return;
    }
    const struct link_record *link = image_link_by_id(w->task.core->image, c->link_id);
    const bool is_plain = image_link_checkpoint(w->task.core->image, c->link_id) == NULL;

    if (link == NULL || link_skips_step(link, &link_sync_offsets) ||
        (is_plain && !c->lacks_topics && !failover_notes_stop_failover(link))) {
        c->has_given_up = true;
        submit(c);
        return;
    }
    if (is_plain) {
        link_change_refuse(
            c, KAFKA_POLICY_VIOLATION,
            BYTES("Nothing was changed, because the link cannot tell which groups lack a commit "
                  "or a position here, and could skip records. " LINK_UNKNOWN_GROUPS_ADVICE));
    } else {
        link_change_refuse(c, KAFKA_REQUEST_TIMED_OUT,
                           BYTES("Nothing was changed, because some groups or queues are not at "
                                 "the link's checkpoint yet. See `weir link status` and try again, "
                                 "or accept that with " LINK_FORCE_ADVICE "."));
    }
    if (c->result_count != NULL) {
        *c->result_count = 0;
    }
    request_release(c->rq);
}

static bool lacks_topics(const struct link_status_response *status)
{
    for (int32_t i = 0; i < status->steps.len; i++) {
        for (int32_t k = 0; k < status->steps.at[i].notes.len; k++) {
            if (link_note_stops_failover(status->steps.at[i].notes.at[k])) {
                return true;
            }
        }
    }
    return false;
}

static void task_responded(struct task *t)
{
    struct checkpoint_wait *w = CONTAINER_OF(t, struct checkpoint_wait, task);
    const struct link_checkpoint_record *head =
        image_link_checkpoint(t->core->image, w->change->link_id);

    w->change->applied_revision = t->err == OK ? w->status.applied_revision : 0;
    if (t->err == OK && w->status.steps.len > 0) { /* otherwise that broker does not run the task */
        w->change->has_asked = true;
        w->change->lacks_topics = lacks_topics(&w->status);
    }
    if (head == NULL ? w->change->has_asked && !w->change->lacks_topics
                     : head->revision == w->change->applied_revision) {
        submit(w->change);
    } else {
        ask_again(w);
    }
}

static void ask_task(struct task *t)
{
    struct checkpoint_wait *w = CONTAINER_OF(t, struct checkpoint_wait, task);
    const struct link_status_request in = {.link_id = w->change->link_id, .for_failover = true};

    arena_reset(t->arena);
    task_call(t,
              (struct task_call){.to = task_node(link_task_broker(t->core->image, in.link_id)),
                                 .api = API_LINK_STATUS,
                                 .in = &in,
                                 .out = &w->status,
                                 .timeout_us = STATUS_CALL_US},
              task_responded);
}

static void start_survey(struct task *t);

static const char *other_way(const struct link_change *c)
{
    const struct image *image = c->rq->core->image;
    const struct link_record *link = image_link_by_id(image, c->link_id);

    return link != NULL && link_count_read_only(image, link) == 0
               ? " Or keep the link until all brokers are upgraded and running."
               : " A failover accepts that with " LINK_FORCE_ADVICE
                 "; then start the consumers with auto.offset.reset=earliest.";
}

static void refuse_for(struct link_change *c, const struct task *failed)
{
    link_change_refuse(c, KAFKA_POLICY_VIOLATION,
                       arena_format(c->rq->arena, "Nothing was changed. %s%s", failed->failure,
                                    c->check != SKIP_CHECK_NONE ? other_way(c) : ""));
    if (c->result_count != NULL) {
        *c->result_count = 0;
    }
    request_release(c->rq);
}

static void survey_again(struct checkpoint_wait *w)
{
    if (task_time_left_us(&w->task) > APPLY_WAIT_US - SURVEY_WAIT_US &&
        task_retry(&w->task, APPLY_POLL_US, start_survey)) {
        return;
    }
    if (task_failure(&w->replays.task) != NULL) {
        refuse_for(w->change, &w->replays.task);
        return;
    }
    link_change_refuse(
        w->change, KAFKA_REQUEST_TIMED_OUT,
        BYTES(
            "Nothing was changed, because a group coordinator has not confirmed the promotion, so "
            "its groups could read old records again. See `weir cluster health` and try again."));
    request_release(w->change->rq);
}

static void surveyed(struct task *t)
{
    struct checkpoint_wait *w = CONTAINER_OF(t, struct checkpoint_wait, survey.task);

    if (w->survey.is_complete && !w->survey.uses[0].is_busy) {
        w->change->settled_version = w->survey.in.metadata_version;
        submit(w->change);
    } else {
        survey_again(w);
    }
}

static int compare_ids(const void *a, const void *b)
{
    return uuid_compare(*(const struct uuid *)a, *(const struct uuid *)b);
}

static bool is_affected(struct replay_search *s, const struct mirror_record *mirror)
{
    const struct link_change *c = CONTAINER_OF(s, struct checkpoint_wait, replays)->change;

    if (c->promoted.len > 0) {
        return bsearch(&mirror->topic_id, c->promoted.at, (size_t)c->promoted.len,
                       sizeof(*c->promoted.at), compare_ids) != NULL;
    }
    return uuid_equal(mirror->link_id, c->link_id) &&
           (mirror->state == MIRROR_PROMOTED) == (c->check == SKIP_CHECK_NONE) &&
           (c->fails_over == NULL || c->fails_over(c, mirror));
}

/* A promotion is not retried here, because the task must first check the source again. */
static void replays_searched(struct task *t)
{
    struct checkpoint_wait *w = CONTAINER_OF(t, struct checkpoint_wait, replays.task);

    if (w->change->check == SKIP_CHECK_GAPS ||
        (task_failure(t) == NULL && w->change->check == SKIP_CHECK_MARKS)) {
        /* Gaps no longer matter if the link has read the groups meanwhile. */
        w->change->has_passed[w->change->check] = task_failure(t) == NULL;
        submit(w->change);
    } else if (task_failure(t) == NULL) {
        w->change->settled_version = w->replays.version;
        submit(w->change);
    } else if (w->change->promoted.len > 0) {
        log_warn("a promotion waits", "reason=\"%s\"", t->failure); /* an older task hides it */
        refuse_for(w->change, t);
    } else if (w->change->fails_over != NULL && w->replays.found.len > 0) {
        refuse_for(w->change, t); /* no coordinator moves these offsets before the failover */
    } else {
        survey_again(w);
    }
}

static void start_survey(struct task *t)
{
    struct checkpoint_wait *w = CONTAINER_OF(t, struct checkpoint_wait, task);
    const enum search_target target = w->change->check == SKIP_CHECK_MARKS  ? SEARCH_SKIPS
                                      : w->change->check == SKIP_CHECK_GAPS ? SEARCH_GAPS
                                                                            : SEARCH_REPLAYS;

    if (target != SEARCH_REPLAYS || replay_search_is_needed(t->core->image)) {
        replay_search_start(&w->replays, t->core, target, is_affected, replays_searched);
        return;
    }
    task_reset(&w->survey.task);
    w->surveyed_topic = OFFSETS_TOPIC;
    w->survey.in =
        (struct queue_use_request){.wants_readers = true, .topics = {&w->surveyed_topic, 1}};
    queue_survey_start(&w->survey, surveyed);
}

static void upgrade_checked(struct task *t)
{
    struct link_change *c = CONTAINER_OF(t, struct checkpoint_wait, upgrade.task)->change;

    if (task_failure(t) != NULL) {
        refuse_for(c, t);
        return;
    }
    c->has_passed[SKIP_CHECK_UPGRADE] = true;
    submit(c);
}

static void check_upgrade(struct checkpoint_wait *w)
{
    upgrade_check_start(&w->upgrade, w->task.core, w->change->link_id, upgrade_checked);
}

static void end_wait(struct request *rq)
{
    struct checkpoint_wait *w = rq->handler_state;

    task_deinit(&w->task);
    task_deinit(&w->survey.task);
    task_deinit(&w->upgrade.task);
    replay_search_end(&w->replays);
}

static void await_checkpoint(struct link_change *c)
{
    if (c->wait != NULL) {
        (c->check == SKIP_CHECK_UPGRADE ? check_upgrade
         : c->needs_survey              ? survey_again
                                        : ask_again)(c->wait);
        return;
    }
    c->wait = ARENA_NEW(c->rq->arena, struct checkpoint_wait);
    if (c->wait == NULL) {
        request_release(c->rq);
        return;
    }
    c->wait->change = c;
    c->rq->handler_state = c->wait;
    c->rq->sent = end_wait;
    task_init(&c->wait->task, c->rq->core, link_arena_bytes_max(c->rq->core));
    task_set_timeout(&c->wait->task, APPLY_WAIT_US);
    task_init(&c->wait->survey.task, c->rq->core, QUEUE_SURVEY_BYTES_MAX);
    if (c->check == SKIP_CHECK_UPGRADE) {
        check_upgrade(c->wait);
    } else {
        (c->needs_survey ? start_survey : ask_task)(&c->wait->task);
    }
}

/* Returns true if decide() must wait for this check. */
static bool awaits(const struct image *image, struct link_change *c, const struct link_record *link,
                   enum skip_check check)
{
    const bool is_search = check != SKIP_CHECK_UPGRADE;

    if (c->has_passed[check] || link_skips_step(link, &link_sync_offsets) ||
        (is_search && image_topic_by_name(image, OFFSETS_TOPIC) == NULL)) {
        return false;
    }
    c->check = check;
    c->needs_survey = is_search;
    c->is_waiting = true;
    return true;
}

static bool failover_awaits(const struct image *image, struct link_change *c,
                            const struct link_record *link)
{
    if (!image_allows(image, FEATURE_LEVEL_5)) {
        return awaits(image, c, link, SKIP_CHECK_UPGRADE) ||
               awaits(image, c, link, SKIP_CHECK_MARKS);
    }
    return image_link_is_unread(image, link->link_id) && awaits(image, c, link, SKIP_CHECK_GAPS);
}

bool link_change_is_settled(const struct metadata *m, struct link_change *c,
                            const struct link_record *link)
{
    const struct image *image = metadata_draft(m);
    bool has_promoted = false, has_others = false;

    c->link_id = link->link_id;
    for (int32_t i = 0; i < image_record_count(image, RECORDS_MIRROR); i++) {
        const struct mirror_record *mirror = image_record_at(image, RECORDS_MIRROR, i);

        if (uuid_equal(mirror->link_id, link->link_id)) {
            has_promoted |=
                mirror->state == MIRROR_PROMOTED && mirror->revision >= c->settled_version;
            has_others |= mirror->state != MIRROR_PROMOTED;
        }
    }
    /* A link with a checkpoint or stored notes has read the groups at a higher level. */
    if (has_others && image_link_checkpoint(image, link->link_id) == NULL &&
        !bytes_starts_with(link->failover_notes, FAILOVER_NOTES_HEAD) &&
        awaits(image, c, link, SKIP_CHECK_MARKS)) {
        return false;
    }
    c->is_waiting = c->needs_survey = has_promoted && image_allows(image, FEATURE_LEVEL_5) &&
                                      image_topic_by_name(image, OFFSETS_TOPIC) != NULL;
    return !c->is_waiting;
}

bool link_change_may_promote(const struct metadata *m, struct link_change *c,
                             struct uuid_array topics)
{
    if (topics.len == 0 || c->settled_version > 0 || !replay_search_is_needed(metadata_draft(m))) {
        return true;
    }
    qsort(topics.at, (size_t)topics.len, sizeof(*topics.at), compare_ids);
    c->promoted = topics;
    c->is_waiting = c->needs_survey = true;
    return false;
}

bool link_change_is_applied(const struct metadata *m, struct link_change *c,
                            const struct link_record *link)
{
    const struct link_checkpoint_record *head =
        image_link_checkpoint(metadata_draft(m), link->link_id);
    const bool knows_topics = c->has_asked
                                  ? !c->lacks_topics
                                  : bytes_starts_with(link->failover_notes, FAILOVER_NOTES_HEAD) &&
                                        !failover_notes_stop_failover(link);

    if (c->has_given_up) {
        return true;
    }
    c->link_id = link->link_id;
    if (link_count_read_only(metadata_draft(m), link) > 0 &&
        failover_awaits(metadata_draft(m), c, link)) {
        return false;
    }
    c->is_waiting = head != NULL ? head->revision != c->applied_revision
                                 : !knows_topics && !link_skips_step(link, &link_sync_offsets) &&
                                       link_count_read_only(metadata_draft(m), link) > 0;
    return !c->is_waiting;
}

/* ---- the change ---- */

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct link_change *c = CONTAINER_OF(change, struct link_change, change);

    c->decide(m, c);
}

static void decided(struct metadata_change *change)
{
    struct link_change *c = CONTAINER_OF(change, struct link_change, change);

    if (change->err == OK && c->is_waiting) {
        await_checkpoint(c);
        return;
    }
    if (change->err != OK) {
        link_change_refuse(c, metadata_error_of(change->err),
                           BYTES("The change could not be written to the metadata log."));
    }
    if (change->err != OK && c->result_count != NULL) {
        *c->result_count = 0;
    }
    request_release(c->rq);
}

static void submit(struct link_change *c)
{
    c->is_waiting = c->needs_survey = false;
    c->check = SKIP_CHECK_NONE;
    c->change = (struct metadata_change){.decide = decide, .done = decided, .confirms = true};
    audit_change_submit(c->rq, &c->change);
}

void link_change_submit(struct link_change c)
{
    struct link_change *kept = ARENA_NEW(c.rq->arena, struct link_change);

    if (kept != NULL) {
        *kept = c;
        request_hold(c.rq);
        submit(kept);
    }
}

void link_change_refuse(struct link_change *c, enum kafka_error error, struct bytes message)
{
    ASSERT(error != KAFKA_NONE);
    *c->error = error;
    *c->message = message;
}

const struct link_record *link_change_find(const struct metadata *m, struct link_change *c,
                                           struct bytes name)
{
    const struct link_record *link = image_link_by_name(metadata_draft(m), name);

    if (link == NULL) {
        link_change_refuse(c, KAFKA_RESOURCE_NOT_FOUND, BYTES("The link does not exist."));
    }
    return link;
}

struct mirror_record link_new_mirror(const struct metadata *m, const struct link_record *link,
                                     struct uuid topic_id, struct uuid source_topic_id)
{
    return (struct mirror_record){.topic_id = topic_id,
                                  .link_id = link->link_id,
                                  .source_topic_id = source_topic_id,
                                  .epoch = metadata_next_offset(m),
                                  .state = MIRROR_COPYING,
                                  .state_ms = metadata_core(m)->wall_ms,
                                  .message = BYTES("")};
}

void link_put_mirror(struct metadata *m, struct mirror_record mirror)
{
    mirror.revision = metadata_next_offset(m);
    ASSERT(mirror.epoch > 0);
    metadata_put_record(m, &mirror_record_message, &mirror);
}

int32_t link_count_read_only(const struct image *image, const struct link_record *link)
{
    int32_t count = 0;

    for (int32_t i = 0; i < image_record_count(image, RECORDS_MIRROR); i++) {
        const struct mirror_record *mirror = image_record_at(image, RECORDS_MIRROR, i);

        count += uuid_equal(mirror->link_id, link->link_id) && !mirror_is_writable(mirror);
    }
    return count;
}
