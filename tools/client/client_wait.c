/* tools/client/client_wait.c: the pauses between a client's attempts.
 *
 * Each pause waits on the client's poller, so that a signal ends it at once.
 */
#include "tools/client/client_internal.h"

#include "base/backoff.h"

enum {
    RETRY_MAX_MS = 640,
    SETTLE_ATTEMPTS_MAX = 9,  /* 3 s in all */
    HURRIED_ATTEMPTS_MAX = 3, /* 140 ms in all */
};

bool client_is_stopped(const struct client *c)
{
    return (c->setup.is_stopped != NULL && c->setup.is_stopped()) ||
           (client_is_relayed(c) && c->options.relay->is_over);
}

void client_ignore_stop(struct client *c)
{
    c->setup.is_stopped = NULL;
}

bool client_retry(struct client *c, struct client_retry *r)
{
    struct env_event events[CLIENT_EVENTS];
    uint64_t now = env_now_us(c->env);

    if (r->count == 0) {
        r->deadline_us = now + (uint64_t)c->options.timeout_ms * US_PER_MS;
    }
    uint64_t until = now + backoff(CLIENT_RETRY_FIRST_MS, RETRY_MAX_MS, r->count) * US_PER_MS;
    r->count++;
    while (now < until) {
        if (now >= r->deadline_us || client_is_stopped(c)) {
            return false;
        }
        (void)env_poll(c->env, c->setup.poller, events, CLIENT_EVENTS, (int64_t)(until - now));
        now = env_now_us(c->env);
    }
    return true;
}

bool client_wait(struct client *c, int64_t ms)
{
    struct env_event events[CLIENT_EVENTS];
    uint64_t now = env_now_us(c->env), until = now + (uint64_t)ms * US_PER_MS;

    for (; now < until; now = env_now_us(c->env)) {
        if (client_is_stopped(c)) {
            return false;
        }
        (void)env_poll(c->env, c->setup.poller, events, CLIENT_EVENTS, (int64_t)(until - now));
    }
    return true;
}

bool client_settle(struct client *c)
{
    bool is_hurried = client_is_relayed(c) && c->options.relay->is_hurried;

    return c->settling.count < (is_hurried ? HURRIED_ATTEMPTS_MAX : SETTLE_ATTEMPTS_MAX) &&
           client_retry(c, &c->settling);
}

void client_settled(struct client *c)
{
    c->settling = (struct client_retry){0};
}
