/* tests/sim/everything/memory.c: small memory limits, and a client that floods the brokers with groups and offsets.
 *
 * FAULTS   During the flood, brokers unload coordinators as if traffic needed the memory.
 * CHECKED  What a broker has charged to its budget never exceeds its limit, also during startup. Health reports a full kind. The other
 *          parts check that their clients keep working.
 */
#include "tests/sim/everything/world.h"

#include "broker/metrics/memory_report.h"
#include "broker/partition/machine.h"
#include "schema/delete_groups.h"
#include "schema/offset_commit.h"

#define TOPIC "flooded"

enum {
    MIB = 1 << 20,
    PROGRAM_BYTES = 12 * MIB,
    PARTITIONS = 4,
    NOTE_BYTES = 30000,
    FIRST_GROUPS = 72, /* fill most of three brokers with 48 MiB */
    GROUPS_MAX = 96,
    GROUPS_PER_UNLOAD = 8,
    DELETE_TRIES_MAX = 120,
};

struct memory {
    struct script_client *client;
    int group_count;
};

static void draw(struct world *w, void *state)
{
    (void)state;
    w->floods_memory = world_option(w, "offsets_flood", 10);
    w->cluster.memory_bytes = (uint64_t)(w->floods_memory || world_has(w, "crowds")
                                             ? 48
                                             : world_pick(w, "memory_mib", 48, 64, 64, 128)) *
                              MIB;
    if (w->floods_memory) {
        world_setting(w, "offset.metadata.max.bytes", world_number(w, NOTE_BYTES));
    }
}

static struct bytes group_name(struct world *w, int number)
{
    return bytes_of(world_text(w, "flood-%d", number));
}

static void add_group(struct world *w, struct memory *m)
{
    struct offset_commit_request_partition partitions[PARTITIONS];
    struct offset_commit_request_topic topic = {.topic_id = script_topic_id(m->client, TOPIC),
                                                .partitions = {partitions, PARTITIONS}};
    const struct bytes note = arena_format(&w->scratch, "%*s", NOTE_BYTES, "");
    struct offset_commit_request in;
    struct offset_commit_response out;

    for (int i = 0; i < PARTITIONS; i++) {
        partitions[i] = (struct offset_commit_request_partition){
            .partition_index = i, .committed_leader_epoch = -1, .committed_metadata = note};
    }
    offset_commit_request_init(&in);
    in.group_id = group_name(w, m->group_count++);
    in.topics = (struct offset_commit_request_topics){&topic, 1};
    (void)script_try(m->client, script_try_coordinator(m->client, world_any_broker(w), in.group_id),
                     API_OFFSET_COMMIT, &in, &out);
}

static void set_up(struct world *w, void *state)
{
    struct memory *m = state;

    if (!w->floods_memory) {
        return;
    }
    m->client = world_client(w, "10.0.17.1", world_user(w, WORLD_ADMIN));
    (void)script_try_coordinator(m->client, 0, BYTES("any")); /* creates __consumer_offsets */
    script_create(w->admin,
                  &(struct script_topic){TOPIC, PARTITIONS, {SCRIPT_SPREAD}, w->replicas, {NULL}});
    while (m->group_count < FIRST_GROUPS) {
        add_group(w, m);
    }
}

static void unload_coordinators(struct world *w, int broker)
{
    const struct node *n = w->cluster.brokers[broker].node;

    for (int i = 0; world_is_up(w, broker) && i < n->core_count; i++) {
        struct core *c = node_core(n, i);

        (void)core_act_as(c);
        machines_unload_one(c);
        env_wake(c->env, c->poller);
        (void)core_act_as(NULL);
    }
}

static void act(struct world *w, void *state)
{
    struct memory *m = state;

    if (w->floods_memory && m->group_count < GROUPS_MAX) {
        add_group(w, m);
        if (m->group_count % GROUPS_PER_UNLOAD == 1) {
            unload_coordinators(w, world_any_broker(w));
        }
    }
}

static void watch(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        const struct node *n = w->cluster.brokers[i].node;

        SCENARIO_CHECK(n == NULL || n->memory.peak_bytes + PROGRAM_BYTES <= n->options.memory_bytes,
                       "broker %d has used %zu bytes, with a limit of %" PRIu64, i,
                       (size_t)n->memory.peak_bytes, n->options.memory_bytes);
    }
}

static void problems(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        const struct node *n = w->cluster.brokers[i].node;

        if (world_is_up(w, i) &&
            memory_budget_used(&n->memory, MEMORY_OFFSETS) >
                memory_allowed_bytes(node_core(n, 0), MEMORY_OFFSETS) / 10 * 9) {
            world_problem(w, SECOND_US, "the offsets of broker %d nearly fill their memory", i);
        }
    }
}

static bool try_delete(struct world *w, struct memory *m, struct bytes group)
{
    struct delete_groups_response out;

    return script_try(m->client, script_try_coordinator(m->client, world_any_broker(w), group),
                      API_DELETE_GROUPS,
                      &(struct delete_groups_request){.groups_names = {&group, 1}}, &out) &&
           (out.results.at[0].error_code == KAFKA_NONE ||
            out.results.at[0].error_code == KAFKA_GROUP_ID_NOT_FOUND);
}

/* A coordinator may load only after the groups of others are deleted, so each round tries all that are left. */
static void quiet(struct world *w, void *state)
{
    struct memory *m = state;
    bool is_deleted[GROUPS_MAX] = {0};

    for (int round = 0, left = m->group_count; left > 0; round++) {
        SCENARIO_CHECK(round < DELETE_TRIES_MAX, "%d groups of the flood cannot be deleted", left);
        for (int i = 0; i < m->group_count; i++) {
            if (!is_deleted[i] && try_delete(w, m, group_name(w, i))) {
                is_deleted[i] = true;
                left--;
            }
        }
        sim_run_for(w->sim, SECOND_US / 2);
    }
}

static void free_client(struct world *w, void *state)
{
    struct memory *m = state;

    (void)w;
    if (m->client != NULL) {
        script_client_free(m->client);
    }
}

const struct part memory_part = {.state_bytes = sizeof(struct memory),
                                 .draw = draw,
                                 .set_up = set_up,
                                 .act = act,
                                 .watch = watch,
                                 .problems = problems,
                                 .quiet = quiet,
                                 .free = free_client};
