/* broker/core/acceptor.c: accepts connections, and pauses at a limit.
 *
 * WHY      A polled socket with pending connections wakes the core again and again. So the socket is polled only while a
 *          connection can be accepted.
 * OWNER    The core it was opened on.
 * FAILURE  A connection that is closed before it is accepted is ignored.
 */
#include "broker/core/acceptor.h"

#include "base/log.h"

static void watch(struct acceptor *a)
{
    bool want = a->open && !a->full && !timer_pending(&a->pause);

    if (want == a->watched) {
        return;
    }
    a->watched = want;
    if (!want) {
        env_unwatch(a->core->env, a->core->poller, a->socket.socket);
    } else if (env_watch(a->core->env, a->core->poller, a->socket.socket, ENV_READABLE,
                         &a->socket) != OK) {
        a->watched = false;
        log_error("listener failed", "port=%u reason=\"%s\"", (unsigned)a->port, err_crumb());
    }
}

static void pause_over(struct timer *t)
{
    watch(CONTAINER_OF(t, struct acceptor, pause));
}

/* Returns false if no further connection can be accepted now. */
static bool accept_one(struct acceptor *a)
{
    struct env_address peer, local;
    int socket;

    if (!a->has_room(a)) {
        a->full = true;
        a->core->stats.accepts_paused++;
        return false;
    }
    enum err e = env_accept(a->core->env, a->socket.socket, &socket, &peer, &local);
    if (e == OK) {
        a->take(a, socket, &peer, &local);
    } else if (e == ERR_LIMIT || e == ERR_NOMEM) {
        log_warn("paused accepting connections", "port=%u reason=\"%s\"", (unsigned)a->port,
                 err_crumb());
        a->core->stats.accepts_paused++;
        core_timer(a->core, &a->pause, ACCEPTOR_PAUSE_US);
        return false;
    }
    return e != ERR_AGAIN;
}

static void ready(struct core *c, struct core_socket *s, uint32_t bits)
{
    struct acceptor *a = CONTAINER_OF(s, struct acceptor, socket);

    ASSERT_ON_CORE(c);
    (void)bits;
    for (int i = 0; i < ACCEPTS_PER_TURN && a->watched && accept_one(a); i++) {
    }
    watch(a);
}

enum err acceptor_open(struct acceptor *a, struct core *c, const struct env_endpoint *at)
{
    a->core = c;
    a->socket.ready = ready;
    a->pause.fire = pause_over;
    enum err e = env_listen(c->env, at, &a->socket.socket, &a->port);
    if (e == ERR_EXISTS) {
        return fail(
            e, "port %u is taken by another program: stop that program, or choose another port",
            (unsigned)at->port);
    }
    TRY(e);
    a->open = true;
    TRY(env_watch(c->env, c->poller, a->socket.socket, ENV_READABLE, &a->socket));
    a->watched = true;
    return OK;
}

void acceptor_resume(struct acceptor *a)
{
    a->full = false;
    watch(a);
}

void acceptor_close(struct acceptor *a)
{
    if (!a->open) {
        return;
    }
    timer_wheel_cancel(&a->core->timers, &a->pause);
    a->open = false;
    watch(a);
    env_close_socket(a->core->env, a->socket.socket);
}
