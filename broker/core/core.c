/* broker/core/core.c: the loop.
 *
 * WHY      Batching comes from the order of a turn: everything that has come is looked at first, then all of it
 *          is committed, sent to other cores and sent to clients together: one journal group, one wake per
 *          core, one send per connection, whether one request came or a hundred.
 * SLEEP    A core sleeps in env_poll() when it knows of no work; the timeout is the earliest of timers and the
 *          store's deadline. There is no periodic tick. Between cores that talk to each other right
 *          now a cold wake (some 40 us) would cost more than the request, so such a core watches its
 *          mailboxes for a moment before it sleeps. Where that is in vain more often than not, because the
 *          others wait for a disk, it stops, and tries again now and then.
 * STOP     node_stop_begin -> core 0: no more connections -> all: nothing more is read -> each, when all its
 *          requests are answered or NODE_STOP_US have passed, tells core 0 -> when all have: all leave.
 * OWNER    The thread that calls core_turn().
 * FAILURE  None: a turn has nowhere to report to; what fails in it is dealt with where it happens.
 * LIMITS   CORE_*_PER_TURN; a turn longer than TURN_US_MAX is counted.
 */
#include "broker/core/core.h"

#include "broker/core/directories.h"
#include "broker/core/module.h"
#include "broker/core/node.h"
#include "broker/core/spare_memory.h"
#include "protocol/compression.h"
#include "storage/store.h"

enum {
    TURN_US_MAX = 10 * 1000,
    CROSSED_US = 1000,      /* traffic between cores this recent makes it worth watching */
    MAILBOX_RETRY_US = 200, /* a full ring is tried again */
    LOOKS_PER_CLOCK = 64,
    WATCH_TRUST_MAX = 8,
    WATCH_TRY_EVERY = 32, /* waits, without trust */
    CHORES_PER_TURN = 4,
    LOCAL_ROUNDS_MAX = 4,
    LOCAL_ROUNDS_US = 200,
};

static _Thread_local const struct core *current;

bool core_is_current(const struct core *c)
{
    return current == c;
}

const struct core *core_act_as(const struct core *c)
{
    const struct core *before = current;

    current = c;
    return before;
}

void core_later(struct core *c, struct message *m)
{
    ASSERT_ON_CORE(c);
    mailbox_send(c, c->index, m);
}

void core_timer(struct core *c, struct timer *t, uint64_t delay_us)
{
    uint64_t due_us;

    if (__builtin_add_overflow(c->now_us, delay_us, &due_us)) {
        due_us = UINT64_MAX;
    }
    timer_wheel_add(&c->timers, t, due_us);
}

/* ---- chores ---- */

static void chore_due(struct timer *t)
{
    struct core_chore *chore = CONTAINER_OF(t, struct core_chore, timer);

    list_add_last(&chore->core->chores, &chore->link);
}

void core_chore_add(struct core *c, struct core_chore *chore)
{
    chore->core = c;
    chore->timer.fire = chore_due;
    core_chore_wake(chore);
}

void core_chore_wake(struct core_chore *chore)
{
    timer_wheel_cancel(&chore->core->timers, &chore->timer);
    if (!list_linked(&chore->link)) {
        list_add_last(&chore->core->chores, &chore->link);
    }
}

void core_chore_cancel(struct core_chore *chore)
{
    if (chore->core == NULL) {
        return;
    }
    timer_wheel_cancel(&chore->core->timers, &chore->timer);
    if (list_linked(&chore->link)) {
        list_remove(&chore->core->chores, &chore->link);
    }
}

static void run_chores(struct core *c)
{
    for (int left = CHORES_PER_TURN; left > 0 && !list_empty(&c->chores); left--) {
        struct list_link *link = list_take_first(&c->chores);
        struct core_chore *chore = CONTAINER_OF(link, struct core_chore, link);

        err_event_begin();
        uint64_t delay_us = chore->run(c, chore);
        c->again = true; /* it may have left something to commit or to send */
        if (list_linked(&chore->link) || timer_pending(&chore->timer)) {
            continue; /* woken meanwhile */
        }
        if (delay_us == 0) {
            list_add_last(&c->chores, &chore->link);
        } else if (delay_us != UINT64_MAX) {
            core_timer(c, &chore->timer, delay_us);
        }
    }
}

/* ---- stop ---- */

static void leave(struct core *on, struct core_broadcast *r)
{
    (void)r;
    on->stopped = true;
}

static void all_quiet(struct core_broadcast *stop)
{
    struct node *n = stop->home->node;

    n->leave.visit = leave; /* which is not answered: nobody would hear it */
    core_broadcast_start(stop->home, &n->leave);
}

static void stop_tell(struct core *c)
{
    timer_wheel_cancel(&c->timers, &c->stop_timer);
    c->stopping = false;
    core_broadcast_ack(c, &c->node->stop);
}

static void stop_overdue(struct timer *t)
{
    stop_tell(CONTAINER_OF(t, struct core, stop_timer));
}

static void stop_one(struct core *on, struct core_broadcast *r)
{
    (void)r;
    on->stopping = true;
    on->stop_timer.fire = stop_overdue;
    core_timer(on, &on->stop_timer, NODE_STOP_US);
    for (int i = 0; i < on->node->part_count; i++) {
        if (on->node->parts[i].stop != NULL) {
            on->node->parts[i].stop(on);
        }
    }
}

static bool is_quiet(const struct core *c)
{
    for (int i = 0; i < c->node->part_count; i++) {
        const struct core_module *p = &c->node->parts[i];
        if (p->quiet != NULL && !p->quiet(c)) {
            return false;
        }
    }
    return true;
}

static void stop_all(struct core_broadcast *retire)
{
    struct core *zero = retire->home;

    for (int i = 0; i < zero->node->part_count; i++) {
        if (zero->node->parts[i].stop_accepting != NULL) {
            zero->node->parts[i].stop_accepting(zero);
        }
    }
    zero->node->stop.visit = stop_one;
    zero->node->stop.done = all_quiet;
    core_broadcast_start(zero, &zero->node->stop);
}

static void retire_tell(struct core *c)
{
    timer_wheel_cancel(&c->timers, &c->stop_timer);
    c->retiring = false;
    core_broadcast_ack(c, c->parting ? &c->node->part : &c->node->retire);
}

static void retire_overdue(struct timer *t)
{
    retire_tell(CONTAINER_OF(t, struct core, stop_timer));
}

static void retire_one(struct core *on, struct core_broadcast *r)
{
    (void)r;
    on->retiring = true;
    on->stop_timer.fire = retire_overdue;
    core_timer(on, &on->stop_timer, NODE_RETIRE_US);
}

static void part_one(struct core *on, struct core_broadcast *r)
{
    on->parting = true;
    retire_one(on, r);
}

static void part_all(struct core_broadcast *retire)
{
    struct node *n = retire->home->node;

    n->part.visit = part_one;
    n->part.done = stop_all;
    core_broadcast_start(retire->home, &n->part);
}

static bool is_retired(struct core *c)
{
    bool all = true;

    for (int i = 0; i < c->node->part_count; i++) {
        const struct core_module *p = &c->node->parts[i];
        bool (*is_ready)(struct core *) = c->parting ? p->drain_done : p->handover_done;
        all = (is_ready == NULL || is_ready(c)) && all;
    }
    return all;
}

static void stop_asked(struct core *zero)
{
    if (zero->node->start_failed) {
        zero->stopped = true;
    } else if (!zero->stop_begun) {
        zero->stop_begun = true;
        zero->node->retire.visit = retire_one;
        zero->node->retire.done = part_all;
        core_broadcast_start(zero, &zero->node->retire);
    }
}

/* ---- a turn ---- */

static void read_clock(struct core *c)
{
    c->now_us = env_now_us(c->env);
    c->wall_ms = env_wall_ms(c->env);
}

static int drain(struct core *c)
{
    int n = mailbox_drain(c, CORE_MESSAGES_PER_TURN);

    if (n > 0) {
        c->stats.messages_in += (uint64_t)n;
        c->crossed_us = c->now_us;
    }
    return n;
}

static void relax(void)
{
#if defined(__x86_64__)
    __builtin_ia32_pause();
#endif
}

static bool comes_soon(const struct core *c)
{
    for (uint64_t end_us = c->now_us + c->node->options.spin_us; env_now_us(c->env) < end_us;) {
        for (int i = 0; i < LOOKS_PER_CLOCK; i++) {
            if (mailbox_pending(c)) {
                return true;
            }
            relax();
        }
    }
    return false;
}

/* Watches the mailboxes for a moment if that is likely to pay; true: something came. */
static bool watch_mailboxes(struct core *c)
{
    if (c->node->options.spin_us == 0 || c->crossed_us == 0 ||
        c->now_us - c->crossed_us > CROSSED_US) {
        return false;
    }
    if (c->watch_trust == 0 && ++c->watch_skipped < WATCH_TRY_EVERY) {
        return false;
    }
    c->watch_skipped = 0;
    if (comes_soon(c)) {
        c->stats.spins_won++;
        c->watch_trust = MIN(c->watch_trust + 1, (int)WATCH_TRUST_MAX);
        return true;
    }
    c->watch_trust = MAX(c->watch_trust - 1, 0);
    return false;
}

/* When there is something to do without any news; UINT64_MAX: never. */
static uint64_t next_deadline_us(const struct core *c)
{
    uint64_t next = timer_wheel_next_us(&c->timers);

    core_for_each_store (c, s) {
        const uint64_t store_us = store_deadline_us(s);

        next = MIN(next, store_us);
    }
    if (c->mailbox_full) {
        next = MIN(next, c->now_us + MAILBOX_RETRY_US);
    }
    return next;
}

static int64_t poll_timeout_us(const struct core *c)
{
    uint64_t next = next_deadline_us(c);

    if (next == UINT64_MAX) {
        return -1;
    }
    return next <= c->now_us ? 0 : (int64_t)MIN(next - c->now_us, (uint64_t)INT64_MAX);
}

/* Waits if there is nothing to do; returns the number of events, or ENV_POLL_ENDED. Other turns may run during the wait,
 * on the core's other thread (env_lane_run_in_place()). */
static int poll_events(struct core *c, struct env_event *events)
{
    bool busy =
        drain(c) > 0 || c->again || c->mailbox.local_first != NULL || !list_empty(&c->chores);
    int64_t timeout_us = busy ? 0 : poll_timeout_us(c);

    c->again = false;

    if (timeout_us != 0 && watch_mailboxes(c) && drain(c) > 0) {
        timeout_us = 0;
    }
    int n = env_poll(c->env, c->poller, events, CORE_EVENTS_PER_TURN, timeout_us);
    if (n == ENV_POLL_ENDED) {
        return n;
    }
    mailbox_awake(c);
    if (timeout_us != 0) {
        c->stats.sleeps++;
        read_clock(c);
    }
    return n;
}

static void handle_event(struct core *c, const struct env_event *event)
{
    err_event_begin();
    if (event->kind == ENV_EVENT_SOCKET) {
        struct core_socket *s = event->tag;
        s->ready(c, s, event->ready);
        return;
    }
    struct env_job *job = event->tag;
    if (directories_job_done(c, job)) {
        return;
    }
    struct core_job *own = CONTAINER_OF(job, struct core_job, job);
    own->done(c, own);
}

/* An operation often takes a few short local messages in a row. Running them in one turn saves a poll for each. Work that posts
 * itself again in order to yield takes longer than LOCAL_ROUNDS_US, so it still gets one step per turn. */
static void run_local(struct core *c)
{
    uint64_t until_us = c->mailbox.local_first == NULL ? 0 : env_now_us(c->env) + LOCAL_ROUNDS_US;
    int rounds = 0;

    do {
        (void)mailbox_run_local(c);
    } while (++rounds < LOCAL_ROUNDS_MAX && c->mailbox.local_first != NULL &&
             env_now_us(c->env) < until_us);
}

static void list_turn_hooks(struct core *c)
{
    int turns = 0, ends = 0;

    for (int i = 0; i < c->node->part_count; i++) {
        const struct core_module *module = &c->node->parts[i];

        ASSERT(turns < CORE_TURN_HOOKS_MAX && ends < CORE_TURN_HOOKS_MAX);
        if (module->turn != NULL) {
            c->turn_hooks[turns++] = module->turn;
        }
        if (module->turn_end != NULL) {
            c->turn_end_hooks[ends++] = module->turn_end;
        }
    }
    c->turn_hooks[turns] = NULL;
    c->turn_end_hooks[ends] = NULL;
    c->hooks_from = c->node->parts;
}

static void finish_turn(struct core *c)
{
    if (c->hooks_from != c->node->parts) {
        list_turn_hooks(c);
    }
    for (int i = 0; c->turn_hooks[i] != NULL; i++) {
        err_event_begin();
        c->turn_hooks[i](c);
    }
    core_for_each_store (c, s) {
        err_event_begin();
        store_commit(s, c->now_us);
    }
    (void)mailbox_flush(c); /* others begin while we send */
    for (int i = 0; c->turn_end_hooks[i] != NULL; i++) {
        if (c->turn_end_hooks[i](c)) {
            c->again = true;
        }
    }
    run_chores(c);
    spare_memory_turn(c);
    if (c->retiring && is_retired(c)) {
        retire_tell(c);
    }
    if (c->stopping && is_quiet(c)) {
        stop_tell(c);
    }
    c->mailbox_full = !mailbox_flush(c);
    c->stats.mailbox_overflows += c->mailbox_full;
    if (!mailbox_sleep(c)) {
        mailbox_awake(c);
        c->again = true;
    }
}

bool core_turn(void *context)
{
    struct core *c = context;
    struct env_event events[CORE_EVENTS_PER_TURN];
    uint64_t before_us = c->now_us;

    (void)core_act_as(c);
    read_clock(c);
    c->stats.turns++;
    c->busy_us += c->stats.turns > 1 ? c->now_us - before_us : 0;
    c->stats.turns_slow += before_us > 0 && c->now_us - before_us > TURN_US_MAX;
    int n = poll_events(c, events);
    if (n == ENV_POLL_ENDED) {
        return false;
    }
    for (int i = 0; i < n; i++) {
        handle_event(c, &events[i]);
    }
    (void)drain(c); /* the messages that ended the wait, which would otherwise take another turn */
    core_for_each_store (c, s) {
        err_event_begin();
        (void)store_take_news(s);
    }
    if (timer_wheel_run(&c->timers, c->now_us, CORE_TIMERS_PER_TURN) == CORE_TIMERS_PER_TURN) {
        c->again = true;
    }
    run_local(c);
    if (mailbox_signalled(c)) {
        stop_asked(c);
    }
    finish_turn(c);
    (void)core_act_as(NULL);
    return !c->stopped;
}

/* ---- metadata ---- */

void core_image_set(struct core *c, const struct image *image)
{
    const struct image *old = c->image;

    ASSERT_ON_CORE(c);
    c->image = image;
    c->image_us = c->now_us;
    for (int i = 0; i < c->node->part_count; i++) {
        if (c->node->parts[i].image_changed != NULL) {
            c->node->parts[i].image_changed(c, old);
        }
    }
}

/* ---- life ---- */

enum err core_init(struct core *c, struct core *const *peers, int count)
{
    TRY(env_poller_new(c->env, &c->poller));
    TRY(mailbox_init(c, peers, count));
    read_clock(c);
    timer_wheel_init(&c->timers, c->now_us);
    return OK;
}

void core_jobs_drop(struct core *c)
{
    struct env_event events[CORE_EVENTS_PER_TURN];
    bool found = c->poller != NULL;

    while (found) {
        int n = env_poll(c->env, c->poller, events, CORE_EVENTS_PER_TURN, 0);
        found = false;
        for (int i = 0; i < n; i++) {
            found = found || events[i].kind == ENV_EVENT_JOB;
        }
    }
}

void core_deinit(struct core *c)
{
    mailbox_deinit(c);
    core_jobs_drop(c);
    if (c->poller != NULL) {
        env_poller_free(c->env, c->poller);
    }
    compression_free(c->compression);
    c->compression = NULL;
    c->poller = NULL;
}
