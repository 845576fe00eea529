/* broker/balancer/balancer.c: runs one round after another, and answers questions.
 *
 * ROUND    A round polls the brokers, decides on a helper thread (round.h), and writes one metadata change. Core 0 does nothing whose
 *          cost grows with the number of partitions.
 * PACE     Rounds follow each other quickly while moves run, and otherwise once per interval. A change of the intents, the settings
 *          or the running brokers brings the next one forward. A single broker has no periodic rounds.
 * FAILURE  Nothing is retried. The next round sees what is still to do.
 */
#include "broker/balancer/balancer.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/balancer/preview.h"
#include "broker/balancer/status.h"
#include "broker/core/node.h"
#include "broker/core/request.h"

enum {
    MOVING_PAUSE_US = 200 * 1000,
    STALLED_PAUSE_US = 2 * 1000 * 1000,
    IDLE_PER_WORK = 10, /* without moves, the helper thread works at most a tenth of the time */
    STATUS_FRESH_US = 1000 * 1000,
    STATUS_WAIT_US = 300 * 1000,
    PREVIEWS_MAX = 16,
};

enum phase { WAITING, POLLING, DECIDING, WRITING };

struct balancer {
    struct core *core;
    uint64_t opened_us;
    struct node_watch watch;
    enum phase phase;
    bool is_stopped; /* the node is shutting down */
    struct timer timer;
    uint64_t due_us; /* of the next round, or BALANCER_NEVER */

    /* While the phase is DECIDING, the helper thread owns the fields from here to `preview`. */
    struct load_poll poll;
    struct observation seen; /* it holds references to its images */
    struct schedule schedule;
    struct arena arena;
    struct round *round;
    struct proposal *proposal; /* a copy from the first of `previews`, or NULL */
    const struct alter_balancer_response *preview;

    struct env_lane *lane;
    struct core_job job;
    uint64_t job_began_us;
    struct metadata_change change;
    struct memory_account memory; /* what the latest round took, which the next will need again */

    struct balancer_status status;
    struct list previews, descriptions; /* of struct balancer_query */
    struct timer description_timer;
};

static bool is_in_charge(const struct core *zero)
{
    return !(zero->balancer != NULL && zero->balancer->is_stopped) && metadata_decides(zero) &&
           image_allows(zero->image, FEATURE_LEVEL_6);
}

/* Makes a round begin within this time, or as soon after it as the current one has ended. */
static void wake(struct balancer *b, uint64_t within_us)
{
    const uint64_t now_us = b->core->now_us;

    if (within_us != BALANCER_NEVER) {
        b->due_us = MIN(b->due_us, now_us + within_us);
    }
    if (b->phase == WAITING && b->due_us != BALANCER_NEVER && !b->is_stopped) {
        timer_wheel_cancel(&b->core->timers, &b->timer);
        core_timer(b->core, &b->timer, b->due_us - MIN(b->due_us, now_us));
    }
}

/* ---- answers ---- */

static void query_returned(struct core *on, struct message *m)
{
    struct balancer_query *q = CONTAINER_OF(m, struct balancer_query, message);

    ASSERT(on->index == q->home);
    q->done(q);
}

static void answer(struct core *zero, struct balancer_query *q, enum kafka_error error)
{
    *(q->status != NULL ? &q->status->error_code : &q->preview->error_code) = error;
    q->message.run = query_returned;
    mailbox_send(zero, q->home, &q->message);
}

static struct balancer_query *take_query(struct list *queries)
{
    return CONTAINER_OF(list_take_first(queries), struct balancer_query, link);
}

static void answer_descriptions(struct balancer *b)
{
    timer_wheel_cancel(&b->core->timers, &b->description_timer);
    while (!list_empty(&b->descriptions)) {
        struct balancer_query *q = take_query(&b->descriptions);

        if (is_in_charge(b->core)) {
            status_describe(&b->status, b->core, &b->watch, q->arena, q->status);
        }
        answer(b->core, q, is_in_charge(b->core) ? KAFKA_NONE : KAFKA_NOT_CONTROLLER);
    }
}

static void descriptions_are_due(struct timer *t)
{
    answer_descriptions(CONTAINER_OF(t, struct balancer, description_timer));
}

static void answer_preview(struct balancer *b)
{
    struct balancer_query *q = take_query(&b->previews);

    if (b->preview == NULL) {
        answer(b->core, q, kafka_error_of(ERR_NOMEM));
        return;
    }
    preview_copy(b->preview, q->arena, q->preview);
    answer(b->core, q, b->preview->error_code);
}

static void refuse_queries(struct balancer *b)
{
    answer_descriptions(b);
    while (!list_empty(&b->previews)) {
        answer(b->core, take_query(&b->previews), KAFKA_NOT_CONTROLLER);
    }
}

/* ---- a round ---- */

static void decide_in_job(struct env_job *job);
static void decided(struct core *zero, struct core_job *job);
static void write_changes(struct metadata *m, struct metadata_change *change);
static void end_round(struct metadata_change *change);

static void hold_image(const struct image **holder, const struct image *image)
{
    if (*holder != NULL) {
        image_unref(*holder);
    }
    *holder = image == NULL ? NULL : image_ref(image);
}

static void forget_rounds(struct balancer *b)
{
    load_poll_clear(&b->poll);
    schedule_clear(&b->schedule);
    status_clear(&b->status);
    arena_deinit(&b->arena);
    memory_release(&b->memory, b->memory.bytes);
    hold_image(&b->seen.image, NULL);
    hold_image(&b->seen.baseline, NULL);
}

/* The job needs a copy, because the request may be freed while it runs. Returns NULL if out of memory. */
static struct proposal *copy_proposal(const struct proposal *from, struct arena *arena)
{
    struct uuid *ids = ARENA_ARRAY(arena, struct uuid, from->topic_count);
    struct proposal *copy = ARENA_NEW(arena, struct proposal);

    if (copy != NULL) {
        *copy = *from;
        copy->topic_ids = memcpy(ids, from->topic_ids, (size_t)from->topic_count * sizeof(*ids));
    }
    return copy;
}

static void observe(struct balancer *b)
{
    const struct core *c = b->core;
    struct observation *seen = &b->seen;

    hold_image(&seen->image, c->image);
    if (seen->baseline == NULL || !intents_are_same(seen->baseline, c->image)) {
        schedule_clear(&b->schedule);
        hold_image(&seen->baseline, c->image);
    } else if (image_record_count(c->image, RECORDS_INTENT) == 0) {
        hold_image(&seen->baseline, c->image); /* frees the old image */
    }
    seen->settings = balancer_settings_of(c->config, c->image);
    seen->watch = b->watch;
    seen->reports = b->poll.reports;
    seen->now_us = c->now_us;
    seen->acts_alone = seen->settings.is_automatic && !b->watch.is_outage &&
                       c->now_us - b->opened_us >= seen->settings.grace_us;
}

static void begin_round(struct timer *t)
{
    struct balancer *b = CONTAINER_OF(t, struct balancer, timer);

    b->due_us = BALANCER_NEVER;
    if (!is_in_charge(b->core)) {
        refuse_queries(b);
        forget_rounds(b);
        return;
    }
    observe(b);
    arena_init(&b->arena, BALANCER_ARENA_BYTES);
    b->round = NULL;
    b->preview = NULL;
    b->proposal = NULL;
    if (!list_empty(&b->previews)) {
        const struct balancer_query *q =
            CONTAINER_OF(list_first(&b->previews), struct balancer_query, link);

        b->proposal = copy_proposal(q->proposal, &b->arena);
    }
    b->phase = POLLING;
    load_poll_start(&b->poll, b->core, &b->seen.watch);
}

static void polled(struct load_poll *poll)
{
    struct balancer *b = CONTAINER_OF(poll, struct balancer, poll);
    struct core *c = b->core;

    b->phase = DECIDING;
    b->job = (struct core_job){.job = {.run = decide_in_job, .home = c->poller}, .done = decided};
    b->job_began_us = c->now_us;
    if (b->lane != NULL || env_lane_new(c->env, "balancer", 1, &b->lane) == OK) {
        env_job_submit(c->env, b->lane, &b->job.job);
    } else {
        decided(c, &b->job);
    }
}

static void decide_in_job(struct env_job *job)
{
    struct balancer *b = CONTAINER_OF(job, struct balancer, job.job);

    b->round = round_run(&b->seen, &b->schedule, &b->arena);
    if (b->round == NULL) {
        schedule_clear(&b->schedule);
    }
    if (b->proposal != NULL) {
        b->preview = preview_new(&b->seen, b->proposal, &b->arena);
    }
}

static bool has_changes(const struct round *r)
{
    return r != NULL && r->changes.step_count + r->changes.intent_count > 0;
}

static uint64_t pause_us(const struct balancer *b)
{
    const struct observation *seen = &b->seen;
    const struct round *r = b->round;
    const uint64_t rest_us = IDLE_PER_WORK * (b->core->now_us - b->job_began_us);

    if (has_changes(r) || !list_empty(&b->previews)) {
        return MOVING_PAUSE_US;
    }
    if (b->status.last.state == BALANCER_MOVING &&
        (r->own_count > 0 || (r->snapshot->has_goal && !image_balancer(seen->image).is_paused))) {
        return MOVING_PAUSE_US;
    }
    if (b->status.last.state == BALANCER_STALLED &&
        image_record_count(seen->image, RECORDS_INTENT) +
                image_record_count(seen->image, RECORDS_MOVE) >
            0) {
        return MIN(seen->settings.interval_us, MAX(rest_us, (uint64_t)STALLED_PAUSE_US));
    }
    return seen->watch.count > 1 ? seen->settings.interval_us : BALANCER_NEVER;
}

/* The charge is never refused, because repair must work on a full node. */
static void charge_memory(struct balancer *b)
{
    b->memory.bytes = b->arena.bytes + b->schedule.arena.bytes + b->status.arena.bytes;
    for (size_t i = 0; i < COUNT_OF(b->poll.reports); i++) {
        b->memory.bytes += b->poll.reports[i].replicas.cap;
    }
    memory_settle(&b->memory);
}

static void decided(struct core *zero, struct core_job *job)
{
    struct balancer *b = CONTAINER_OF(job, struct balancer, job);
    const bool was_stalled = b->status.last.state == BALANCER_STALLED;

    if (b->is_stopped) {
        return;
    }
    status_take(&b->status, b->round);
    charge_memory(b);
    if (b->status.last.state == BALANCER_STALLED && !was_stalled) {
        log_warn("the balancer is stalled", "reason=\"%.*s\"", BYTES_ARG(b->status.last.obstacle));
    }
    answer_descriptions(b);
    if (b->proposal != NULL) {
        answer_preview(b);
    }
    wake(b, pause_us(b));
    b->phase = WRITING;
    b->change = (struct metadata_change){.decide = write_changes, .done = end_round};
    if (has_changes(b->round)) {
        metadata_submit(zero, &b->change);
    } else {
        end_round(&b->change);
    }
}

static void write_changes(struct metadata *m, struct metadata_change *change)
{
    struct balancer *b = CONTAINER_OF(change, struct balancer, change);

    round_changes_put(m, &b->round->changes, b->seen.image, &b->arena);
}

static void end_round(struct metadata_change *change)
{
    struct balancer *b = CONTAINER_OF(change, struct balancer, change);

    if (change->err != OK) {
        schedule_clear(&b->schedule);
    }
    arena_deinit(&b->arena);
    hold_image(&b->seen.image, NULL);
    b->phase = WAITING;
    wake(b, BALANCER_NEVER);
}

/* ---- events ---- */

/* Returns NULL if out of memory. */
static struct balancer *balancer_of(struct core *zero)
{
    struct balancer *b = zero->balancer;

    if (b == NULL && (b = zero->balancer = mem_zalloc(1, sizeof(*b))) != NULL) {
        b->core = zero;
        b->opened_us = zero->now_us;
        b->due_us = BALANCER_NEVER;
        b->timer.fire = begin_round;
        b->description_timer.fire = descriptions_are_due;
        b->poll.done = polled;
        memory_account_open(&b->memory, &zero->node->memory, MEMORY_PARTITIONS);
        status_clear(&b->status);
        (void)node_watch_update(&b->watch, zero->image, zero->now_us);
        zero->disk_reports = &b->poll.disks;
    }
    return b;
}

static void describe_soon(struct balancer *b, struct balancer_query *q)
{
    struct core *c = b->core;

    list_add_last(&b->descriptions, &q->link);
    if (b->status.version == image_version(c->image) &&
        c->now_us - b->status.observed_us < STATUS_FRESH_US) {
        answer_descriptions(b);
    } else if (!timer_pending(&b->description_timer)) {
        core_timer(c, &b->description_timer, STATUS_WAIT_US);
        wake(b, 0);
    }
}

static void query_arrived(struct core *zero, struct message *m)
{
    struct balancer_query *q = CONTAINER_OF(m, struct balancer_query, message);

    if (!is_in_charge(zero)) {
        answer(zero, q, KAFKA_NOT_CONTROLLER);
        return;
    }
    struct balancer *b = balancer_of(zero);

    if (b == NULL) {
        answer(zero, q, kafka_error_of(ERR_NOMEM));
    } else if (q->status != NULL) {
        describe_soon(b, q);
    } else if (b->previews.len == PREVIEWS_MAX) {
        q->preview->error_message = BYTES("Too many plans are being computed. Try again.");
        answer(zero, q, KAFKA_REQUEST_TIMED_OUT);
    } else {
        list_add_last(&b->previews, &q->link);
        wake(b, 0);
    }
}

void balancer_ask(struct core *from, struct balancer_query *q)
{
    q->home = from->index;
    q->message.run = query_arrived;
    mailbox_send(from, 0, &q->message);
}

const struct balancer_status *balancer_status(const struct core *zero)
{
    return zero->balancer != NULL && is_in_charge(zero) ? &zero->balancer->status : NULL;
}

static bool have_orders_changed(const struct core *c, const struct image *old)
{
    const struct balancer_settings was = balancer_settings_of(c->config, old);
    const struct balancer_settings now = balancer_settings_of(c->config, c->image);

    return !intents_are_same(old, c->image) ||
           image_balancer(old).is_paused != image_balancer(c->image).is_paused ||
           was.is_automatic != now.is_automatic || was.interval_us != now.interval_us;
}

void balancer_image_changed(struct core *c, const struct image *old)
{
    if (c->index != 0 || !image_allows(c->image, FEATURE_LEVEL_6) ||
        (c->balancer == NULL && image_broker_count(c->image) < 2 &&
         image_record_count(c->image, RECORDS_INTENT) == 0)) {
        return;
    }
    const bool is_first = c->balancer == NULL || old == NULL;
    struct balancer *b = balancer_of(c);

    if (b == NULL) {
        return; /* out of memory: tried again with the next image */
    }
    const bool have_nodes_changed = node_watch_update(&b->watch, c->image, c->now_us);

    if (is_first || have_nodes_changed ||
        image_controller_id(old) != image_controller_id(c->image) ||
        (is_in_charge(c) && b->seen.baseline == NULL)) {
        wake(b, MOVING_PAUSE_US);
    } else if (is_in_charge(c) && have_orders_changed(c, old)) {
        wake(b, 0);
    }
}

enum err balancer_open(struct core *c)
{
    balancer_image_changed(c, NULL);
    return OK;
}

void balancer_release(struct core *c)
{
    if (c->balancer != NULL) {
        c->balancer->is_stopped = true;
        load_poll_cancel(&c->balancer->poll);
        timer_wheel_cancel(&c->timers, &c->balancer->timer);
        timer_wheel_cancel(&c->timers, &c->balancer->description_timer);
    }
}

void balancer_stop(struct core *c)
{
    if (c->balancer != NULL) {
        balancer_release(c);
        refuse_queries(c->balancer);
    }
}

void balancer_free(struct core *c)
{
    struct balancer *b = c->balancer;

    if (b == NULL) {
        return;
    }
    if (b->lane != NULL) {
        env_lane_free(c->env, b->lane);
        core_jobs_drop(c);
    }
    balancer_release(c);
    forget_rounds(b);
    memory_account_close(&b->memory);
    mem_free(b);
    c->balancer = NULL;
    c->disk_reports = NULL;
}
