/* tests/sim/everything/health.c: runs `weir cluster health`, and compares its result with the problems that the parts know.
 *
 * CHECKED  It never says "healthy" while a problem lasts whose grace had ended before the command began. It does say so in the end.
 * HOW      The command runs embedded, as it does for the HTTP API, and the admin's client carries its requests. Its own waits
 *          run the world.
 */
#include "tests/sim/everything/world.h"
#include "tools/cli/cli.h"

#include <stdlib.h>

int command_cluster_health(struct cli *c);

enum { CHECK_PERCENT = 8, CALL_US_MAX = 500 * MS_US };

struct health {
    struct client_relay relay;
    struct world *world;
    int bootstrap;
    struct env *env; /* of a machine that only the command uses */
    struct env_vtable functions;
    const struct env_vtable *simulated;
    struct cli cli;
};

static enum err relay_call(struct client_relay *relay, const struct client_call *call,
                           struct bytes request, int64_t timeout_ms, struct bytes *response)
{
    struct health *h = CONTAINER_OF(relay, struct health, relay);

    *response = script_try_bytes(
        h->world->admin, call->broker == CLIENT_ANY_BROKER ? h->bootstrap : call->broker,
        (struct script_request){call->api, call->version, request,
                                MIN((uint64_t)timeout_ms * MS_US, (uint64_t)CALL_US_MAX)});
    return response->at == NULL ? fail(ERR_CLOSED, "no answer") : OK;
}

static int wait_by_running(struct env *e, struct env_poller *poller, struct env_event *events,
                           int max, int64_t timeout_us)
{
    (void)poller;
    (void)events;
    (void)max;
    ASSERT(timeout_us >= 0);
    sim_run_for(sim_of(e), (uint64_t)timeout_us);
    return 0;
}

static void set_up(struct world *w, void *state)
{
    struct health *h = state;

    h->world = w;
    h->relay.call = relay_call;
    h->env = sim_node_env(sim_node_add(w->sim, "10.0.6.1"));
    h->simulated = h->env->v;
    h->functions = *h->env->v;
    h->functions.poll = wait_by_running;
}

/* NULL: healthy. Otherwise what the command has printed. */
static const char *run_command(struct world *w, struct health *h)
{
    char *printed = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&printed, &len);
    const struct cli_embedding embedding = {
        .out = out, .err = out, .relay = &h->relay, .tables = &w->scratch};

    ASSERT(out != NULL);
    h->bootstrap = world_any_broker(w);
    h->cli = (struct cli){.env = h->env,
                          .program = "weir",
                          .arena = &w->scratch,
                          .format = CLI_JSONL,
                          .embedding = &embedding};
    h->env->v = &h->functions;
    int exit = command_cluster_health(&h->cli);

    client_free(h->cli.client);
    h->env->v = h->simulated;
    h->cli.embedding = NULL;
    ASSERT(fclose(out) == 0);
    const char *text = exit == CLI_OK
                           ? NULL
                           : world_text(w, "health at broker %d exits with status %d: %s",
                                        h->bootstrap, exit, printed);

    free(printed);
    return text;
}

static const char *check(struct world *w, void *state)
{
    const uint64_t began_us = sim_now(w->sim);

    world_find_problems(w);
    const char *complaint = run_command(w, state);

    world_find_problems(w);
    const char *problem = world_overdue_problem(w, began_us);

    sim_note(w->sim, "%s", complaint == NULL ? "healthy" : complaint);
    SCENARIO_CHECK(complaint != NULL || problem == NULL, "health reports nothing, although %s",
                   problem);
    return complaint;
}

static void act(struct world *w, void *state)
{
    if (world_chance(w, CHECK_PERCENT)) {
        (void)check(w, state);
    }
}

const struct part health_part = {
    .state_bytes = sizeof(struct health), .set_up = set_up, .act = act, .pending = check};
