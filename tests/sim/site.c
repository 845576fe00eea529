/* tests/sim/site.c: a periodic event plays the service manager.
 *
 * Every stop ends with a power loss, so only durable files reach the next startup.
 */
#include "tests/sim/site.h"

#include "tests/sim/bucket.h"
#include "tests/sim/sim_disk_copy.h"

#include <stdio.h>

enum {
    PORT = 9092,
    TICK_US = 100 * 1000,
    RETRY_US = 2 * 1000 * 1000,
    STOP_US_MAX = 60 * 1000 * 1000,
    MEMORY_BYTES = 64 << 20,
    TWO_CORES_ONE_IN = 4,
};

static void cut_power(struct cluster_broker *b)
{
    sim_node_power_off(b->machine);
    node_free(b->node);
    b->node = NULL;
}

/* As `weir broker` does, a node with an empty directory first gets the cluster id from its seed. Returns false if
 * the seed is down. */
static bool ask_seed(struct site *s, int broker)
{
    const bool is_new = !sim_disk_exists(site_disk(s, broker), SITE_DATA "/meta.properties");
    const struct node *seed = s->stage.brokers[s->seed].node;

    cluster_stage_configure(&s->stage, broker, "cluster.id",
                            is_new && seed != NULL ? seed->cluster_id : "");
    return !is_new || seed != NULL;
}

static void start_node(struct site *s, int broker)
{
    struct cluster_broker *b = &s->stage.brokers[broker];
    const bool has_voters = !s->options.uses_seeds && s->stage.count > 1;
    const bool has_seed = s->options.uses_seeds && broker != s->seed;

    if (has_seed && !ask_seed(s, broker)) {
        return;
    }
    const struct node_options options = {
        .env = sim_node_restart(b->machine),
        .config = b->config,
        .data_dir = BYTES(SITE_DATA),
        .core_count = sim_random_below(s->stage.random, TWO_CORES_ONE_IN) == 0 ? 2 : 1,
        .memory_bytes = MEMORY_BYTES,
        .voters = s->stage.voters,
        .voter_count = has_voters ? s->stage.count : 0,
        .seeds = &s->stage.voters[s->seed].at,
        .seed_count = has_seed ? 1 : 0,
        .clustered = has_voters || has_seed,
        .object_backend = s->options.bucket == NULL ? NULL : bucket_backend(s->options.bucket)};

    sim_note(s->stage.run->sim, "%s starts", sim_node_host(b->machine));
    SCENARIO_CHECK(node_new(&options, &b->node) == OK, "node_new: %s", err_crumb());
    if (node_start(b->node) != OK) {
        (void)snprintf(s->refusal, sizeof(s->refusal), "%s", err_reason());
        sim_note(s->stage.run->sim, "it refuses: %s", s->refusal);
        site_power_cycle(s, broker, RETRY_US);
    }
}

static void supervise(void *context)
{
    struct site *s = context;
    struct sim *sim = s->stage.run->sim;

    for (int i = 0; i < s->stage.count; i++) {
        struct cluster_broker *b = &s->stage.brokers[i];

        if (b->node != NULL && node_stopped(b->node)) {
            sim_note(sim, "%s exits", sim_node_host(b->machine));
            (void)node_stop(b->node);
            sim_node_kill(b->machine);
            cut_power(b);
        }
        if (b->node == NULL && s->start_us[i] <= sim_now(sim)) {
            start_node(s, i);
        }
    }
    s->tick = sim_after(sim, TICK_US, supervise, s);
}

static void add_machine(struct site *s, int broker)
{
    struct arena *arena = s->stage.run->arena;
    struct cluster_broker *b = &s->stage.brokers[broker];
    struct node_voter *voter = &s->stage.voters[broker];
    const char *host = voter->at.host;

    *voter = (struct node_voter){.node = broker, .at.port = PORT};
    (void)snprintf(voter->at.host, sizeof(voter->at.host), "10.1.%d.%d", s->options.number,
                   broker + 1);
    b->machine = sim_node_add(s->stage.run->sim, host);
    sim_disk_attach(site_disk(s, broker));
    sim_disk_touch(site_disk(s, broker));
    SCENARIO_CHECK(config_new(&b->config) == OK, "%s", err_crumb());
    cluster_stage_configure(&s->stage, broker, "node.id",
                            (const char *)arena_format(arena, "%d", broker).at);
    cluster_stage_configure(&s->stage, broker, "listeners",
                            (const char *)arena_format(arena, "PLAINTEXT://%s:%d", host, PORT).at);
    for (const char *const *more = s->options.settings; *more != NULL; more += 2) {
        cluster_stage_configure(&s->stage, broker, more[0], more[1]);
    }
    s->addresses = (const char *)arena_format(arena, "%s%s%s:%d", s->addresses,
                                              broker == 0 ? "" : ",", host, PORT)
                       .at;
}

struct site *site_new(struct scenario_run *run, const struct site_options *options)
{
    struct site *s = ARENA_NEW(run->arena, struct site);

    *s = (struct site){.options = *options,
                       .stage = {.run = run,
                                 .count = options->count,
                                 .random = sim_random(run->sim),
                                 .voters = cluster_stage_voters(run, "")},
                       .addresses = ""};
    for (int i = 0; i < options->count; i++) {
        add_machine(s, i);
    }
    site_power_off(s, SITE_ALL);
    s->client = script_client_new(
        &s->stage, (const char *)arena_format(run->arena, "10.1.%d.100", options->number).at, NULL);
    script_client_arena_set(s->client, options->scratch);
    supervise(s);
    return s;
}

void site_free(struct site *s)
{
    site_power_off(s, SITE_ALL);
    sim_cancel(s->stage.run->sim, s->tick);
    script_client_free(s->client);
    for (int i = 0; i < s->stage.count; i++) {
        config_free(s->stage.brokers[i].config);
    }
}

void site_power_on(struct site *s, int broker)
{
    for (int i = 0; i < s->stage.count; i++) {
        if ((broker == SITE_ALL || broker == i) && s->stage.brokers[i].node == NULL) {
            s->start_us[i] = 0;
            start_node(s, i);
        }
    }
}

static bool has_stopped(void *context)
{
    const struct site *s = context;

    for (int i = 0; i < s->stage.count; i++) {
        if (s->start_us[i] == UINT64_MAX && s->stage.brokers[i].node != NULL) {
            return false;
        }
    }
    return true;
}

void site_shut_down(struct site *s, int broker)
{
    for (int i = 0; i < s->stage.count; i++) {
        if (broker != SITE_ALL && broker != i) {
            continue;
        }
        s->start_us[i] = UINT64_MAX;
        if (s->stage.brokers[i].node != NULL) {
            node_stop_begin(s->stage.brokers[i].node);
        }
    }
    SCENARIO_CHECK(sim_run_until(s->stage.run->sim, has_stopped, s, STOP_US_MAX),
                   "a node of %s does not stop", s->addresses);
}

void site_power_off(struct site *s, int broker)
{
    for (int i = 0; i < s->stage.count; i++) {
        if (broker == SITE_ALL || broker == i) {
            s->start_us[i] = UINT64_MAX;
            cut_power(&s->stage.brokers[i]);
        }
    }
}

void site_power_cycle(struct site *s, int broker, uint64_t down_us)
{
    if (s->stage.brokers[broker].node != NULL) {
        s->start_us[broker] = sim_now(s->stage.run->sim) + down_us;
        cut_power(&s->stage.brokers[broker]);
    }
}

struct sim_disk *site_disk(const struct site *s, int broker)
{
    return sim_node_disk(s->stage.brokers[broker].machine);
}

void site_cut(const struct site *a, const struct site *b)
{
    for (int i = 0; i < a->stage.count; i++) {
        for (int k = 0; k < b->stage.count; k++) {
            sim_net_cut_both(a->stage.brokers[i].machine, b->stage.brokers[k].machine);
        }
    }
}
