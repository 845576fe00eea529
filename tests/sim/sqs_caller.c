/* tests/sim/sqs_caller.c: an actor with one sqs_link.
 *
 * Each request has a connection of its own, so a late response is never taken for that of the next request.
 */
#include "tests/sim/sqs_caller.h"

#include "tests/sim/sim_mem.h"
#include "tests/sim/sqs_link.h"

enum { CALL_US = 2 * 1000 * 1000, HTTP_OK = 200, RESPONSE_BYTES_MAX = 1 << 20 };

struct sqs_caller {
    struct sim *sim;
    struct arena *arena;
    struct sqs_link link;
    struct env_thread *thread;
    bool has_ended, is_stopping;
};

static bool step(void *context)
{
    struct sqs_caller *c = context;
    struct env_event events[2];

    if (env_poll(c->link.env, c->link.poller, events, COUNT_OF(events), CALL_US) > 0) {
        c->has_ended |= sqs_link_ready(&c->link);
    }
    return !c->is_stopping;
}

static bool has_ended(void *caller)
{
    return ((const struct sqs_caller *)caller)->has_ended;
}

struct sqs_caller *sqs_caller_new(struct sim *sim, const char *host, struct arena *arena)
{
    struct sqs_caller *c = sim_alloc(sizeof(*c));
    struct env *env = sim_node_env(sim_node_add(sim, host));
    struct env_poller *poller = NULL;

    c->sim = sim;
    c->arena = arena;
    ASSERT(env_poller_new(env, &poller) == OK);
    sqs_link_init(&c->link, env, poller);
    ASSERT(env_thread_start(env, "sqs caller", step, c, &c->thread) == OK);
    return c;
}

void sqs_caller_free(struct sqs_caller *c)
{
    struct env *env = c->link.env;
    struct env_poller *poller = c->link.poller;

    c->is_stopping = true;
    env_wake(env, poller);
    env_thread_join(env, c->thread);
    sqs_link_deinit(&c->link);
    env_poller_free(env, poller);
    sim_release(c);
}

const struct json_node *sqs_caller_try(struct sqs_caller *c, const char *host, const char *action,
                                       const char *json)
{
    const struct json_tree_options options = {.bytes_max = RESPONSE_BYTES_MAX, .depth_max = 8};
    const struct json_node *response = NULL;
    const size_t len = strlen(json);
    uint8_t *body = arena_alloc(c->arena, len);

    for (size_t i = 0; i < len; i++) {
        body[i] = (uint8_t)(json[i] == '\'' ? '"' : json[i]);
    }
    c->has_ended = false;
    if (sqs_link_send(&c->link, host, action, (struct bytes){body, len}) &&
        sim_run_until(c->sim, has_ended, c, CALL_US) && c->link.status != 0) {
        sim_note(c->sim, "sqs caller: %s %s: %d %.*s", action, json, c->link.status,
                 BYTES_ARG(c->link.body));
        ASSERT(c->link.status != HTTP_OK ||
               json_tree_parse(c->arena, arena_copy(c->arena, c->link.body), &options, &response) ==
                   OK);
    }
    sqs_link_close(&c->link);
    return response;
}
