/* broker/outbound/outbound_dial.c: alternates between jobs on a helper thread and waits for the socket.
 *
 * A job cannot be interrupted, so a cancelled attempt lives on until its job returns. It therefore has its own copy of the settings.
 */
#include "broker/outbound/outbound_dial.h"

#include "base/mem.h"
#include "broker/outbound/outbound.h"
#include "broker/security/sasl_dialog.h"

#include <stdio.h>

enum dial_stage { RESOLVING, CONNECTING, SECURING };

struct outbound_dial {
    struct core_socket socket;
    struct core *core;
    struct outbound_garbage garbage;
    struct outbound_dial_plan plan; /* holds a reference to plan.tls */
    bool is_watched;

    /* While the job runs, these and plan.tls belong to the helper thread. */
    struct outbound_job job;
    enum dial_stage stage;
    struct outbound_security security;
    struct env_address address;
    struct transport transport; /* its env is NULL until there is a socket */
    struct sasl_dialog dialog;
    enum env_interest waits_for;
    enum err err;
    char reason[OUTBOUND_REASON_BYTES];
};

/* ---- on a helper thread ---- */

static enum err resolve(struct outbound_dial *d)
{
    struct env *env = d->core->env;

    if (d->security.has_tls && d->plan.tls == NULL) {
        TRY(outbound_security_load_tls(&d->security, env, &d->plan.tls));
    }
    return env_resolve(env, d->plan.to.host, &d->address);
}

static enum err secure(struct outbound_dial *d)
{
    struct transport *t = &d->transport;

    if (d->security.has_tls && t->tls == NULL) {
        TRY(transport_secure(t, d->plan.tls, d->plan.to.host));
    }
    enum err e = d->dialog.client == NULL && d->plan.open == NULL ? transport_handshake(t) : OK;
    d->waits_for = transport_waits_for(t);
    if (e != OK || !d->security.has_sasl) {
        return e;
    }
    if (d->dialog.client == NULL) {
        TRY(sasl_dialog_init(&d->dialog, t->env, &d->security.credentials, d->plan.to.host));
    }
    return sasl_dialog_step(&d->dialog, t, &d->waits_for);
}

static void note_outcome(struct outbound_dial *d, enum err e)
{
    d->err = e;
    if (e != OK && e != ERR_AGAIN) {
        (void)snprintf(d->reason, sizeof(d->reason), "%s",
                       err_reason()[0] != 0 ? err_reason() : err_text(e));
    }
}

static void run_job(struct outbound_job *job)
{
    struct outbound_dial *d = CONTAINER_OF(job, struct outbound_dial, job);

    note_outcome(d, d->stage == RESOLVING ? resolve(d) : secure(d));
}

/* ---- on the core ---- */

static void unwatch(struct outbound_dial *d)
{
    if (d->is_watched) {
        env_unwatch(d->core->env, d->core->poller, d->socket.socket);
        d->is_watched = false;
    }
}

static void release(struct outbound_dial *d)
{
    unwatch(d);
    if (d->transport.env != NULL) {
        transport_close(&d->transport);
    }
    sasl_dialog_deinit(&d->dialog);
    outbound_security_deinit(&d->security);
    tls_context_unref(d->plan.tls);
    outbound_free_later(d->core, &d->garbage, d);
}

static enum err public_error(enum err e)
{
    if (e == ERR_UNSUPPORTED) { /* a library is missing */
        return ERR_USAGE;
    }
    return e == OK || e == ERR_USAGE || e == ERR_MALFORMED || e == ERR_NOMEM ? e : ERR_CLOSED;
}

static void finish(struct outbound_dial *d)
{
    struct outbound_dialed result = {public_error(d->err), d->reason, .tls = d->plan.tls};

    if (d->err == OK) {
        result.transport = d->transport;
        result.session_ms = d->dialog.client == NULL ? 0 : sasl_client_session_ms(d->dialog.client);
        d->transport = (struct transport){0};
    }
    d->plan.done(d->plan.owner, &result);
    release(d);
}

static void wait_for_socket(struct outbound_dial *d)
{
    d->socket.socket = d->transport.socket;
    note_outcome(
        d, env_watch(d->core->env, d->core->poller, d->socket.socket, d->waits_for, &d->socket));
    d->is_watched = d->err == OK;
    if (d->err != OK) {
        finish(d);
    }
}

static enum err begin_connecting(struct outbound_dial *d)
{
    struct env_endpoint to = {.port = d->plan.to.port};
    int socket;

    memcpy(to.host, d->address.host, sizeof(d->address.host));
    TRY(env_connect(d->core->env, &to, &socket));
    transport_open(d->core->env, socket, &d->transport);
    d->stage = CONNECTING;
    d->waits_for = ENV_WRITABLE;
    return ERR_AGAIN;
}

static void job_done(struct outbound_job *job)
{
    struct outbound_dial *d = CONTAINER_OF(job, struct outbound_dial, job);

    if (d->stage == RESOLVING && d->err == OK) {
        note_outcome(d, begin_connecting(d));
    }
    if (d->err == ERR_AGAIN && d->stage != RESOLVING) {
        wait_for_socket(d);
    } else {
        finish(d);
    }
}

static void job_abandoned(struct outbound_job *job)
{
    release(CONTAINER_OF(job, struct outbound_dial, job));
}

static void socket_ready(struct core *c, struct core_socket *s, uint32_t ready)
{
    struct outbound_dial *d = CONTAINER_OF(s, struct outbound_dial, socket);

    (void)ready;
    if (!d->is_watched) {
        return;
    }
    unwatch(d);
    if (d->stage == CONNECTING) {
        note_outcome(d, env_connect_result(c->env, s->socket));
        if (d->err != OK || (!d->security.has_tls && !d->security.has_sasl)) {
            finish(d);
            return;
        }
        d->stage = SECURING;
    }
    outbound_job_submit(c, &d->job);
}

enum err outbound_dial_start(struct core *c, const struct outbound_dial_plan *plan,
                             struct outbound_dial **out)
{
    struct outbound_dial *d = outbound_has_room(c) ? mem_zalloc(1, sizeof(*d)) : NULL;

    if (d == NULL) {
        return fail(ERR_NOMEM, "out of memory for a connection");
    }
    enum err e = outbound_security_read(&d->security, plan->properties);
    if (e != OK) {
        outbound_security_deinit(&d->security);
        mem_free(d);
        return e;
    }
    d->socket.ready = socket_ready;
    d->job.run = run_job;
    d->job.done = job_done;
    d->job.release = job_abandoned;
    d->core = c;
    d->plan = *plan;
    d->plan.tls = plan->tls == NULL ? NULL : tls_context_ref(plan->tls);
    if (plan->open != NULL) {
        d->transport = *plan->open;
        d->stage = SECURING;
    }
    outbound_job_submit(c, &d->job);
    *out = d;
    return OK;
}

void outbound_dial_cancel(struct outbound_dial *d)
{
    if (d != NULL) {
        outbound_job_abandon(&d->job);
    }
}
