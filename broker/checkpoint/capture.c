/* broker/checkpoint/capture.c: leads all brokers through the rounds of local_cut.h, and then adds the definitions.
 *
 * A failed attempt is repeated after a pause that is longer than the attempt, so that its holds leave clients most of the time. If it
 * was too slow, the next one may hold twice as long.
 */
#include "broker/checkpoint/capture.h"

#include "base/err_explain.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/sort.h"
#include "broker/checkpoint/cut_ends.h"
#include "broker/checkpoint/definitions.h"
#include "broker/checkpoint/local_cut.h"
#include "broker/checkpoint/subtask.h"
#include "broker/metadata/producer_id_floor.h"
#include "broker/security/authorizer.h"
#include "broker/sqs/forward/forwarding.h"
#include "schema/apis.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    COMMIT_HOLD_MS_FIRST = 250,
    COMMIT_HOLD_MS_MAX = 1000,
    COPY_HOLD_FACTOR = 4,
    RELEASED_MS = 4000, /* for the ends to be committed */
    ABORT_MS = 250,
    ATTEMPTS_US = 5 * US_PER_S,
    SYNC_US = 2 * US_PER_S,
    PAUSE_US_MIN = 200 * US_PER_MS,
    POLL_DIVISOR = 4, /* a busy broker is asked again after this part of the round's time so far */
};

struct node_call {
    struct broker_call call;
    struct capture_run *run;
    bool is_done; /* with the current round */
};

struct capture_run {
    struct task task;
    struct checkpoint_capture *capture;
    struct task *parent;
    int32_t commit_hold_ms;

    /* The current attempt; the arrays are in the task's arena. */
    const struct image *first_image;
    struct cluster_checkpoint draft,
        prepared; /* `prepared` has the groups from before the hold on commits */
    ARRAY_OF(int64_t) versions, prepared_versions;
    ARRAY_OF(int32_t) received; /* the indexes of this round's sections */
    struct arena pages;         /* for the latest responses with sections */
    struct cut_checkpoint_request in;
    struct node_call *calls;
    struct cut_report *reports;
    int32_t node_count, pending;
    uint64_t begun_us, round_us, until_us;
};

static task_step begin_attempt, ask_nodes, round_ended, add_definitions;

static struct capture_run *run_of(struct task *t)
{
    return CONTAINER_OF(t, struct capture_run, task);
}

static void cancel_calls(struct capture_run *r)
{
    for (int32_t i = 0; i < r->node_count; i++) {
        broker_call_cancel(&r->calls[i].call);
    }
    r->pending = 0;
}

static void clear_attempt(struct capture_run *r)
{
    cancel_calls(r);
    r->node_count = r->versions.len = r->prepared_versions.len = 0;
    if (r->first_image != NULL) {
        image_unref(r->first_image);
        r->first_image = NULL;
    }
    cluster_checkpoint_deinit(&r->draft);
    cluster_checkpoint_deinit(&r->prepared);
    arena_reset(&r->pages);
    arena_reset(r->task.arena);
}

static void run_free(struct capture_run *r)
{
    clear_attempt(r);
    task_deinit(&r->task);
    arena_deinit(&r->pages);
    mem_free(r->received.at);
    mem_free(r->versions.at);
    mem_free(r->prepared_versions.at);
    r->capture->run = NULL;
    mem_free(r);
}

static void finish(struct capture_run *r, enum err e)
{
    struct task *parent = r->parent;

    run_free(r);
    subtask_end(parent, e);
}

static void retry(struct capture_run *r)
{
    const uint64_t pause_us = PAUSE_US_MIN + (r->task.core->now_us - r->begun_us);

    (void)snprintf(r->capture->failure, sizeof(r->capture->failure),
                   "No checkpoint can be taken, because %.400s.", r->task.failure);
    log_debug("a checkpoint has failed", "%s", r->task.failure);
    r->task.failure[0] = '\0';
    clear_attempt(r);
    if (!task_retry(&r->task, pause_us, begin_attempt)) {
        finish(r, ERR_AGAIN);
    }
}

/* ---- rounds ---- */

static bool reads_sections(const struct capture_run *r)
{
    return r->in.round == CUT_READ_QUEUES || r->in.round == CUT_PREPARE_GROUPS ||
           r->in.round == CUT_READ_GROUPS;
}

static void begin_round(struct capture_run *r, enum cut_round round)
{
    const bool reads = round == CUT_READ_QUEUES || round == CUT_PREPARE_GROUPS;

    r->in.round = (int8_t)round;
    r->received.len = 0;
    r->in.hold_ms = round == CUT_HOLD_COPIES    ? COPY_HOLD_FACTOR * r->commit_hold_ms
                    : round == CUT_HOLD_COMMITS ? r->commit_hold_ms
                    : round == CUT_RELEASE      ? RELEASED_MS
                    : round == CUT_ABORT        ? ABORT_MS
                                                : 0;
    r->in.known_versions = (struct int64_array){.at = r->capture->versions.at,
                                                .len = reads ? r->capture->versions.len : 0};
    if (round == CUT_READ_GROUPS && r->prepared_versions.len > 0) {
        qsort(r->prepared_versions.at, (size_t)r->prepared_versions.len, sizeof(int64_t),
              sort_compare_i64);
        r->in.known_versions =
            (struct int64_array){r->prepared_versions.at, r->prepared_versions.len};
    }
    r->round_us = r->task.core->now_us;
    if (r->in.hold_ms > 0) {
        r->until_us = r->round_us + (uint64_t)r->in.hold_ms * US_PER_MS;
    }
    for (int32_t i = 0; i < r->node_count; i++) {
        r->calls[i].is_done = false;
    }
    ask_nodes(&r->task);
}

static enum err keep_sections(struct capture_run *r,
                              struct cut_checkpoint_response_sections sections)
{
    const enum section_kind kind = r->in.round == CUT_READ_QUEUES ? SECTION_QUEUES : SECTION_GROUPS;
    const bool prepares = r->in.round == CUT_PREPARE_GROUPS;
    const struct cluster_checkpoint *known =
        r->in.round == CUT_READ_GROUPS ? &r->prepared : &r->capture->latest;
    struct cluster_checkpoint *to = prepares ? &r->prepared : &r->draft;

    for (int32_t i = 0; i < sections.len; i++) {
        const struct cut_checkpoint_response_section *s = &sections.at[i];
        const struct checkpoint_section *old = checkpoint_find(known, kind, s->index);
        int64_t *version = prepares ? ARRAY_ADD(ARRAY_HEAP, &r->prepared_versions)
                                    : ARRAY_ADD(ARRAY_HEAP, &r->versions);

        int32_t *index = ARRAY_ADD(ARRAY_HEAP, &r->received);

        if (version == NULL || index == NULL) {
            return fail(ERR_NOMEM, "memory is short");
        }
        *version = s->version;
        *index = s->index;
        if (old != NULL && (s->data.at == NULL || bytes_equal(s->data, old->data))) {
            TRY(checkpoint_put_shared(to, old));
        } else if (s->data.len > 0) {
            TRY(checkpoint_put(r->task.core, to, kind, s->index, s->data));
        }
    }
    return OK;
}

static const char *work_of(enum cut_round round)
{
    return round == CUT_HOLD_COPIES    ? "finish its dead letters and forwarded messages"
           : round == CUT_HOLD_COMMITS ? "write its transaction markers"
           : round == CUT_RELEASE      ? "commit its newest records"
                                       : "report its state";
}

static void answered(struct broker_call *call, enum err e)
{
    struct node_call *n = CONTAINER_OF(call, struct node_call, call);
    struct capture_run *r = n->run;
    const struct cut_report *report = &r->reports[n - r->calls];
    const struct cut_checkpoint_response *out = &report->out;

    r->pending--;
    if (r->in.round == CUT_ABORT) {
        n->is_done = true;
    } else if (e == ERR_AGAIN ||
               (e == OK && (out->error_code == KAFKA_REQUEST_TIMED_OUT ||
                            (out->is_busy && r->task.core->now_us >= r->until_us)))) {
        task_fail(&r->task, "broker %d did not %s in time", report->node,
                  e == OK || out->is_busy ? work_of((enum cut_round)r->in.round) : "answer");
        r->commit_hold_ms = MIN(2 * r->commit_hold_ms, (int)COMMIT_HOLD_MS_MAX);
    } else if (e != OK) {
        task_fail(&r->task, "the request to broker %d failed: %s", report->node, err_text(e));
    } else if (out->error_code != KAFKA_NONE) {
        task_fail(&r->task, "on broker %d, %.*s", report->node, BYTES_ARG(out->error_message));
    } else if ((e = keep_sections(r, out->sections)) != OK) {
        task_fail(&r->task, "%s", err_explain(e));
    } else {
        n->is_done = !out->is_busy;
    }
    if (r->pending == 0 || (task_failure(&r->task) != NULL && r->in.round != CUT_ABORT)) {
        cancel_calls(r);
        task_end_step(&r->task, OK);
    }
}

static void ask_nodes(struct task *t)
{
    struct capture_run *r = run_of(t);
    const uint64_t now_us = t->core->now_us;

    arena_reset(&r->pages);
    r->in.received = int32_array_new(t->arena, r->received.len);
    if (r->in.received.len > 0) {
        memcpy(r->in.received.at, r->received.at, (size_t)r->received.len * sizeof(int32_t));
        qsort(r->in.received.at, (size_t)r->received.len, sizeof(int32_t), sort_compare_i32);
    }
    if (!task_begin_step(t, NULL, round_ended)) {
        return;
    }
    for (int32_t i = 0; i < r->node_count; i++) {
        if (!r->calls[i].is_done) {
            r->calls[i].call =
                (struct broker_call){.api = API_CUT_CHECKPOINT,
                                     .in = &r->in,
                                     .out = &r->reports[i].out,
                                     .arena = reads_sections(r) ? &r->pages : t->arena,
                                     .timeout_us = MAX(r->until_us, now_us + US_PER_MS) - now_us,
                                     .done = answered};
            r->pending++;
            broker_call_start(t->core, r->reports[i].node, &r->calls[i].call);
        }
    }
}

static void round_ended(struct task *t)
{
    struct capture_run *r = run_of(t);
    bool is_done = true;

    for (int32_t i = 0; i < r->node_count; i++) {
        is_done = is_done && r->calls[i].is_done;
    }
    if (t->err != OK || r->in.round == CUT_ABORT) {
        task_fail(t, "memory is short");
        retry(r);
    } else if (task_failure(t) != NULL) {
        begin_round(r, CUT_ABORT);
    } else if (!is_done && reads_sections(r)) {
        ask_nodes(t);
    } else if (!is_done) {
        task_sleep(t, MAX((t->core->now_us - r->round_us) / POLL_DIVISOR, (uint64_t)1), ask_nodes);
    } else if (r->in.round < CUT_REPORT) {
        begin_round(r, (enum cut_round)(r->in.round + 1));
    } else {
        task_sync_metadata(t, SYNC_US, add_definitions);
    }
}

static void begin_attempt(struct task *t)
{
    struct capture_run *r = run_of(t);
    const struct image *image = t->core->image;

    if (!image_allows(image, FEATURE_LEVEL_7)) {
        (void)snprintf(r->capture->failure, sizeof(r->capture->failure),
                       "No checkpoint can be taken yet: %s.", FEATURE_LEVEL_ADVICE);
        finish(r, ERR_UNSUPPORTED);
        return;
    }
    r->begun_us = t->core->now_us;
    r->first_image = image_ref(image);
    r->draft.taken_ms = t->core->wall_ms;
    r->in.cut_id = (int64_t)env_random(t->core->env);
    r->calls = ARENA_ARRAY(t->arena, struct node_call, image_broker_count(image));
    r->reports = ARENA_ARRAY(t->arena, struct cut_report, image_broker_count(image));
    for (int32_t i = 0; i < image_broker_count(image) && !t->arena->exhausted; i++) {
        const struct image_broker *b = image_broker_at(image, i);

        if (!b->only_controls && !b->fenced) {
            r->calls[r->node_count].run = r;
            r->reports[r->node_count++].node = b->id;
        }
    }
    if (r->node_count == 0 || cut_check_leaders(image) != OK) {
        task_fail(t, "%s",
                  t->arena->exhausted  ? "memory is short"
                  : r->node_count == 0 ? "no broker is ready"
                                       : err_reason());
        retry(r);
    } else {
        begin_round(r, CUT_HOLD_COPIES);
    }
}

/* ---- definitions ---- */

/* A forwarding's record holds progress too, which must not be ahead of the cut: filters that are no longer needed, and finished moves. */
static void check_forwarding(void *context, const void *old, const void *now)
{
    struct task *t = context;
    const struct forwarding_record *a = old, *b = now;

    if (b == NULL || (a == NULL && b->kind == FORWARDING_SUBSCRIPTION)) {
        return;
    }
    const struct image_topic *topic = image_topic_by_id(t->core->image, b->source_topic_id);
    bool is_ahead = a == NULL || b->kind == FORWARDING_SUBSCRIPTION || a->state != b->state;

    for (int32_t p = 0; !is_ahead && topic != NULL && p < topic->partition_count; p++) {
        is_ahead = move_progress_of(a, p).is_done != move_progress_of(b, p).is_done;
    }
    if (is_ahead) {
        task_fail(t, "subscriptions or move tasks keep changing");
    }
}

static enum err complete_draft(struct capture_run *r)
{
    struct core *c = r->task.core;
    const struct cluster_checkpoint *old = &r->capture->latest;
    struct cluster_checkpoint *cp = &r->draft;

    TRY(bytes_to_cstr(image_cluster_id(c->image), cp->cluster_id, sizeof(cp->cluster_id)));
    cp->feature_level = image_feature_level(c->image);
    cp->metadata_version = image_version(c->image);
    cp->next_producer_id = metadata_producer_id_end(c->metadata);
    cp->has_authorizer = access_is_enabled(c->config);
    TRY(cut_ends_write(c, &(struct cut_ends){c->image, r->reports, r->node_count, r->task.arena},
                       cp));
    if (checkpoint_find(old, SECTION_SECRETS, 0) == NULL ||
        old->metadata_version != cp->metadata_version) {
        return definitions_write(c, c->image, r->capture->with_links, cp);
    }
    for (int32_t i = 0; i < old->sections.len && old->sections.at[i].kind <= SECTION_SECRETS; i++) {
        TRY(checkpoint_put_shared(cp, &old->sections.at[i]));
    }
    return OK;
}

static void add_definitions(struct task *t)
{
    struct capture_run *r = run_of(t);
    struct checkpoint_capture *capture = r->capture;
    const enum err e =
        t->err != OK ? fail(ERR_AGAIN, "the controller cannot be reached") : complete_draft(r);

    if (e != OK) {
        task_fail(t, "%s", err_explain(e));
    }
    image_records_changed(r->first_image, t->core->image, RECORDS_FORWARDING, check_forwarding, t);
    if (task_failure(t) != NULL) {
        retry(r);
        return;
    }
    if (r->versions.len > 0) {
        qsort(r->versions.at, (size_t)r->versions.len, sizeof(int64_t), sort_compare_i64);
    }
    cluster_checkpoint_deinit(&capture->latest);
    mem_free(capture->versions.at);
    *capture =
        (struct checkpoint_capture){.with_links = capture->with_links,
                                    .latest = r->draft,
                                    .versions = {.at = r->versions.at, .len = r->versions.len}};
    r->versions.at = NULL;
    memset(&r->draft, 0, sizeof(r->draft));
    finish(r, OK);
}

void cluster_checkpoint_take(struct checkpoint_capture *capture, struct task *t, task_step *next)
{
    ASSERT(t->core->index == 0);
    if (capture->run != NULL) {
        run_free(capture->run);
    }
    struct capture_run *r = capture->run = subtask_begin(t, next, sizeof(*r), capture->failure);

    if (r == NULL) {
        return;
    }
    r->capture = capture;
    r->parent = t;
    r->commit_hold_ms = COMMIT_HOLD_MS_FIRST;
    arena_init(&r->pages, r->task.arena->bytes_max);
    checkpoint_count_arena(t->core, &r->pages);
    task_set_timeout(&r->task, ATTEMPTS_US);
    task_sleep(&r->task, 0, begin_attempt);
}

void checkpoint_capture_deinit(struct checkpoint_capture *capture)
{
    if (capture->run != NULL) {
        run_free(capture->run);
    }
    cluster_checkpoint_deinit(&capture->latest);
    mem_free(capture->versions.at);
    memset(capture, 0, sizeof(*capture));
}
