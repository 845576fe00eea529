/* tests/sim/everything/connections.c: one host opens more connections to a broker than fit in its memory.
 *
 * CHECKED  Always: the connections stay within their limit. In the end: their memory is returned. The other parts check that their
 *          clients, which are on other hosts, keep working.
 */
#include "tests/sim/everything/world.h"

#include "broker/core/node.h"

enum {
    SOCKETS = 900, /* a broker with 48 MiB has room for about 600 */
    SOCKETS_PER_STEP = 30,
    STEP_US = 50 * MS_US,
    RESERVE_PERCENT = 9, /* other hosts always get 1/16 of the memory for state */
    FLOODS_MAX = 2,
    FLOOD_PERCENT = 5,
};

struct flood {
    struct env *env;
    struct env_poller *poller;
    struct env_thread *thread;
    const struct env_endpoint *target, *next_target; /* NULL: none */
    int sockets[SOCKETS];
    int socket_count, flood_count;
    bool is_stopping;
};

static bool step(void *context)
{
    struct flood *f = context;
    struct env_event events[2];

    while (f->target != f->next_target && f->socket_count > 0) {
        env_close_socket(f->env, f->sockets[--f->socket_count]);
    }
    f->target = f->next_target;
    for (int i = 0; f->target != NULL && i < SOCKETS_PER_STEP && f->socket_count < SOCKETS; i++) {
        f->socket_count += env_connect(f->env, f->target, &f->sockets[f->socket_count]) == OK;
    }
    (void)env_poll(f->env, f->poller, events, COUNT_OF(events), STEP_US);
    return !f->is_stopping || f->socket_count > 0;
}

static void start(struct world *w, void *state)
{
    struct flood *f = state;

    f->env = sim_node_env(sim_node_add(w->sim, "10.0.17.2"));
    ASSERT(env_poller_new(f->env, &f->poller) == OK);
    ASSERT(env_thread_start(f->env, "connection flood", step, f, &f->thread) == OK);
}

static void act(struct world *w, void *state)
{
    struct flood *f = state;

    if (f->flood_count == 0 || (f->flood_count < FLOODS_MAX && world_chance(w, FLOOD_PERCENT))) {
        f->flood_count++;
        f->next_target = &w->cluster.voters[world_any_broker(w)].at;
    }
}

/* Returns how much of their largest limit the connections of a broker use. */
static size_t used_percent(const struct world *w, int broker)
{
    const struct node *n = w->cluster.brokers[broker].node;

    return n == NULL ? 0
                     : memory_budget_used(&n->memory, MEMORY_CONNECTIONS) * 100 /
                           memory_budget_limit_max(&n->memory, MEMORY_CONNECTIONS);
}

static void watch(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        SCENARIO_CHECK(used_percent(w, i) <= 100 + RESERVE_PERCENT,
                       "the connections of broker %d use %zu %% of their memory", i,
                       used_percent(w, i));
    }
}

static void problems(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        if (world_is_up(w, i) && used_percent(w, i) > MEMORY_HIGH_PERCENT + 1) {
            world_problem(w, SECOND_US, "the connections of broker %d nearly fill their memory", i);
        }
    }
}

static void quiet(struct world *w, void *state)
{
    struct flood *f = state;

    (void)w;
    f->next_target = NULL;
    f->is_stopping = true;
    env_thread_join(f->env, f->thread);
    env_poller_free(f->env, f->poller);
}

/* The clients of the other parts stay connected. */
static const char *pending(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        if (used_percent(w, i) > 50) {
            return world_text(w, "broker %d still counts the connections of the flood", i);
        }
    }
    return NULL;
}

const struct part connections_part = {.state_bytes = sizeof(struct flood),
                                      .start = start,
                                      .act = act,
                                      .watch = watch,
                                      .problems = problems,
                                      .quiet = quiet,
                                      .pending = pending};
