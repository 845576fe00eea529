/* broker/security/handshake.c: schedules the steps of handshakes.
 *
 *     WAITING (for the socket) -> QUEUED (for a job slot) -> RUNNING (a job) -> WAITING ... -> OVER
 *
 * ORDER   Handshakes in progress go before new ones. In a connection storm, some handshakes then finish, instead of all starting and
 *         none finishing. Connections to other nodes use separate helper threads and are never queued.
 * MEMORY  TLS state is created by the first step, so a connection that sends nothing costs only its struct handshake. That struct is
 *         freed by a timer, because another event from the same poll may still point to it.
 */
#include "broker/security/handshake.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/security/login.h"
#include "broker/security/node_tls.h"
#include "broker/security/sasl_dialog.h"

#include <stdio.h>

enum {
    HANDSHAKE_BYTES = 64 << 10, /* memory that OpenSSL holds during one handshake */
    NODE_BEGUN_MIN = 32,        /* even if the memory for TLS is full */
    MEMORY_PART = 8,            /* handshakes may use 1/8 of the memory for TLS */
    BEGUN_MAX = 1024,
    REASON_BYTES = 256,
};

enum handshake_state { WAITING, QUEUED, RUNNING, OVER };

struct handshake {
    struct core_socket socket;
    struct core *core;
    struct handshake_plan plan; /* holds its own reference to the TLS context */
    char host[ENV_HOST_BYTES];  /* empty for an accepted connection */
    enum handshake_state state;
    bool has_begun, is_cancelled;
    uint64_t waits_since_us;
    struct list_link link; /* in handshakes->all */
    struct list_link state_link;
    struct list *state_list; /* the list that state_link is in, or NULL */

    /* While RUNNING, these belong to the helper thread. */
    struct core_job job;
    struct transport transport;
    struct sasl_dialog dialog;
    enum err err;
    enum env_interest waits_for;
    char reason[REASON_BYTES];
    struct buf subject, principal;
};

/* The handshakes of one core. Except for `all` and `over`, the fields cover only accepted connections. */
struct handshakes {
    struct core *core;
    struct list all, over;
    struct timer release_timer;                          /* pending while `over` is not empty */
    struct list queued_begun, queued_new, waiting_begun; /* oldest first */
    size_t begun, begun_min, begun_max;
    int running;
    struct timer timer; /* pending while new handshakes wait for a stalled one to be closed */
};

static bool is_accepted(const struct handshake *h)
{
    return h->host[0] == 0;
}

static void set_state(struct handshake *h, enum handshake_state state, struct list *list)
{
    if (h->state == WAITING) {
        env_unwatch(h->core->env, h->core->poller, h->socket.socket);
    }
    if (h->state_list != NULL) {
        list_remove(h->state_list, &h->state_link);
    }
    h->state = state;
    h->state_list = list;
    if (list != NULL && state == QUEUED && h->plan.is_urgent) {
        list_add_first(list, &h->state_link);
    } else if (list != NULL) {
        list_add_last(list, &h->state_link);
    }
}

static struct handshake *first_of(const struct list *list)
{
    return list_empty(list) ? NULL : CONTAINER_OF(list_first(list), struct handshake, state_link);
}

/* ---- on a helper thread ---- */

static enum err take_step(struct handshake *h)
{
    struct transport *t = &h->transport;

    if (h->plan.context != NULL && t->tls == NULL) {
        TRY(transport_secure(t, h->plan.context, is_accepted(h) ? NULL : h->host));
    }
    enum err e = transport_handshake(t);
    h->waits_for = transport_waits_for(t);
    TRY(e);
    if (h->plan.credentials != NULL) {
        if (h->dialog.client == NULL) {
            TRY(sasl_dialog_init(&h->dialog, t->env, h->plan.credentials, h->host));
        }
        return sasl_dialog_step(&h->dialog, t, &h->waits_for);
    }
    e = h->plan.rules == NULL ? ERR_NOT_FOUND : transport_peer_subject(t, &h->subject);
    if (e != OK) {
        return e == ERR_NOT_FOUND ? OK : e;
    }
    return principal_rules_apply(h->plan.rules, buf_view(&h->subject), &h->principal);
}

static void run_step(struct env_job *job)
{
    struct handshake *h = CONTAINER_OF(job, struct handshake, job.job);

    h->err = take_step(h);
    if (h->err != OK && h->err != ERR_AGAIN) {
        (void)snprintf(h->reason, sizeof(h->reason), "%s",
                       err_reason()[0] != 0 ? err_reason() : err_text(h->err));
    }
}

/* ---- ending ---- */

static void release(struct core *c, struct handshake *h)
{
    list_remove(&c->handshakes->all, &h->link);
    sasl_dialog_deinit(&h->dialog);
    buf_deinit(&h->subject);
    buf_deinit(&h->principal);
    tls_context_unref(h->plan.context);
    mem_free(h);
}

static void release_over(struct timer *t)
{
    struct handshakes *hs = CONTAINER_OF(t, struct handshakes, release_timer);

    while (!list_empty(&hs->over)) {
        release(hs->core, CONTAINER_OF(list_take(&hs->over), struct handshake, state_link));
    }
}

static void finish(struct handshake *h, enum err e, const char *reason)
{
    struct core *c = h->core;

    set_state(h, OVER, &c->handshakes->over);
    c->handshakes->begun -= h->has_begun;
    memory_release(&c->memory[MEMORY_TLS], h->has_begun ? HANDSHAKE_BYTES : 0);
    if (e != OK || h->is_cancelled) {
        transport_close(&h->transport);
    }
    if (!h->is_cancelled) {
        h->plan.done(h->plan.owner,
                     &(struct handshake_result){e, reason, h->transport, buf_view(&h->subject),
                                                buf_view(&h->principal)});
    }
    if (!timer_pending(&c->handshakes->release_timer)) {
        core_timer(c, &c->handshakes->release_timer, 0);
    }
}

/* ---- scheduling ---- */

static void step_done(struct core *c, struct core_job *job);

static void submit(struct handshake *h)
{
    struct core *c = h->core;

    set_state(h, RUNNING, NULL);
    if (is_accepted(h)) {
        c->handshakes->running++;
        c->handshakes->begun += !h->has_begun;
        memory_charge(&c->memory[MEMORY_TLS], h->has_begun ? 0 : HANDSHAKE_BYTES);
        h->has_begun = true;
    }
    h->job = (struct core_job){.job = {.run = run_step, .home = c->poller}, .done = step_done};
    env_job_submit(
        c->env, is_accepted(h) ? node_tls_handshake_lane(c->node) : node_tls_waiting_lane(c->node),
        &h->job.job);
}

static bool make_room(struct handshakes *hs)
{
    struct handshake *oldest = first_of(&hs->waiting_begun);

    if (hs->begun < hs->begun_min ||
        (hs->begun < hs->begun_max &&
         memory_room(&hs->core->memory[MEMORY_TLS]) >= HANDSHAKE_BYTES)) {
        return true;
    }
    if (oldest != NULL && hs->core->now_us - oldest->waits_since_us >= HANDSHAKE_SILENT_US) {
        finish(oldest, ERR_LIMIT, "it stalled in its TLS handshake while others were waiting");
        return true;
    }
    if (!timer_pending(&hs->timer)) {
        core_timer(hs->core, &hs->timer, HANDSHAKE_SILENT_US / 4);
    }
    return false;
}

static void submit_queued(struct handshakes *hs)
{
    while (hs->running < HANDSHAKE_STEPS_MAX) {
        struct handshake *h = first_of(&hs->queued_begun);

        if (h == NULL && !list_empty(&hs->queued_new) && make_room(hs)) {
            h = first_of(&hs->queued_new);
        }
        if (h == NULL) {
            return;
        }
        submit(h);
    }
}

static void timer_fired(struct timer *t)
{
    submit_queued(CONTAINER_OF(t, struct handshakes, timer));
}

static void socket_ready(struct core *c, struct core_socket *s, uint32_t bits)
{
    struct handshake *h = CONTAINER_OF(s, struct handshake, socket);
    struct handshakes *hs = c->handshakes;

    (void)bits;
    if (h->state != WAITING) {
        return;
    }
    if (!is_accepted(h)) {
        submit(h);
        return;
    }
    set_state(h, QUEUED, h->has_begun ? &hs->queued_begun : &hs->queued_new);
    submit_queued(hs);
}

static enum err wait_for_socket(struct handshake *h)
{
    struct core *c = h->core;

    TRY(env_watch(c->env, c->poller, h->socket.socket, h->waits_for, &h->socket));
    set_state(h, WAITING, h->has_begun ? &c->handshakes->waiting_begun : NULL);
    h->waits_since_us = c->now_us;
    return OK;
}

static void step_done(struct core *c, struct core_job *job)
{
    struct handshake *h = CONTAINER_OF(job, struct handshake, job);

    ASSERT(h->state == RUNNING);
    c->handshakes->running -= is_accepted(h);
    if (h->err != ERR_AGAIN || h->is_cancelled) {
        finish(h, h->err, h->reason);
    } else if (wait_for_socket(h) != OK) {
        finish(h, ERR_IO, "cannot wait for the socket");
    }
    submit_queued(c->handshakes);
}

/* ---- lifecycle ---- */

static enum err handshakes_open(struct core *c)
{
    size_t cores = (size_t)c->node->core_count;
    size_t fit = memory_budget_limit_max(&c->node->memory, MEMORY_TLS) / MEMORY_PART /
                 HANDSHAKE_BYTES / cores;
    struct handshakes *hs = mem_zalloc(1, sizeof(*hs));

    if (hs == NULL) {
        return fail(ERR_NOMEM, "out of memory for handshakes");
    }
    hs->core = c;
    hs->begun_min = MAX(NODE_BEGUN_MIN / cores, (size_t)HANDSHAKE_STEPS_MAX);
    hs->begun_max = MIN(fit, (size_t)BEGUN_MAX);
    hs->timer.fire = timer_fired;
    hs->release_timer.fire = release_over;
    c->handshakes = hs;
    return OK;
}

enum err handshake_start(struct core *c, const struct handshake_plan *plan, struct handshake **out)
{
    ASSERT(plan->host == NULL ? plan->context != NULL : plan->host[0] != 0);
    TRY(c->handshakes == NULL ? handshakes_open(c) : OK);
    struct handshake *h = mem_zalloc(1, sizeof(*h));
    if (h == NULL) {
        return fail(ERR_NOMEM, "out of memory for a handshake");
    }
    h->socket = (struct core_socket){socket_ready, plan->socket};
    h->core = c;
    h->plan = *plan;
    h->state = QUEUED;
    (void)snprintf(h->host, sizeof(h->host), "%s", plan->host == NULL ? "" : plan->host);
    h->waits_for = is_accepted(h) ? ENV_READABLE : ENV_WRITABLE;
    transport_open(c->env, plan->socket, &h->transport);
    buf_init(&h->subject, LOGIN_PRINCIPAL_BYTES_MAX);
    buf_init(&h->principal, LOGIN_PRINCIPAL_BYTES_MAX);
    enum err e = wait_for_socket(h);
    if (e != OK) {
        mem_free(h);
        return e;
    }
    h->plan.context = plan->context == NULL ? NULL : tls_context_ref(plan->context);
    list_add_last(&c->handshakes->all, &h->link);
    *out = h;
    return OK;
}

void handshake_cancel(struct handshake *h)
{
    ASSERT(h->state != OVER && !h->is_cancelled);
    h->is_cancelled = true;
    if (h->state != RUNNING) {
        finish(h, ERR_CLOSED, "");
    }
}

void handshakes_free(struct core *c)
{
    struct handshakes *hs = c->handshakes;

    if (hs == NULL) {
        return;
    }
    node_tls_end_lanes(c->node);
    core_jobs_drop(c);
    list_for_each (&hs->all, link) {
        struct handshake *h = CONTAINER_OF(link, struct handshake, link);

        ASSERT(h->state == OVER || h->is_cancelled);
        if (h->state != OVER) {
            transport_close(&h->transport);
        }
        release(c, h);
    }
    timer_wheel_cancel(&c->timers, &hs->timer);
    timer_wheel_cancel(&c->timers, &hs->release_timer);
    mem_free(hs);
    c->handshakes = NULL;
}
