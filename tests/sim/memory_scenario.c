/* tests/sim/memory_scenario.c: a durable map and its coordinator on a node whose memory other state takes away.
 *
 * PROMISE  What does not fit waits, and nothing is lost.
 */
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/maps/durable_map.h"
#include "tests/sim/script_client.h"

enum { SECOND_US = 1000 * 1000 };
enum { KEYS = 40, VALUE_BYTES = 30000, MAP_BYTES = KEYS * VALUE_BYTES };

struct stage {
    struct cluster_stage cluster;
    struct script_client *client;
    struct partition *partition;
    struct memory_budget *budget;
    struct durable_map *map; /* NULL once it is lost */
    int entries;
    uint64_t next_key;
};

static enum err count_entry(void *context, struct bytes group, uint64_t key, struct bytes value)
{
    struct stage *s = context;

    (void)group;
    s->entries += key < s->next_key && value.len == VALUE_BYTES;
    return OK;
}

static void ignore_loaded(void *context, int64_t valid_end)
{
    (void)context;
    (void)valid_end;
}

static void ignore_committed(void *context, uint64_t mark)
{
    (void)context;
    (void)mark;
}

static void close_map(void *context)
{
    struct stage *s = context;

    durable_map_close(s->map);
    s->map = NULL;
}

static void run_for(struct stage *s, uint64_t us)
{
    const struct core *c = s->partition->core;

    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(s->cluster.run->sim, us);
}

static void reopen(struct stage *s)
{
    static const struct durable_map_user user = {SHARE_STATE_TOPIC, count_entry, ignore_loaded,
                                                 ignore_committed, close_map};

    (void)core_act_as(s->partition->core);
    close_map(s);
    s->entries = 0;
    SCENARIO_CHECK(durable_map_open(s->partition, &user, s, &s->map) == OK, "open");
    run_for(s, 2 * SECOND_US);
}

static void put_keys(struct stage *s)
{
    static const uint8_t value[VALUE_BYTES];

    (void)core_act_as(s->partition->core);
    for (int i = 0; i < KEYS; i++) {
        durable_map_put(s->map, BYTES("group"), s->next_key++, (struct bytes){value, VALUE_BYTES});
    }
    run_for(s, 2 * SECOND_US);
}

static bool is_committed(const struct stage *s)
{
    return s->map != NULL && durable_map_is_committed(s->map, durable_map_mark(s->map));
}

static void begin(struct stage *s)
{
    s->client = script_client_begin(&s->cluster);
    script_create(s->client, &(struct script_topic){"t", 1, {0}, 1, {NULL}});
    s->partition = (struct partition *)(uintptr_t)script_replica(s->client, 0, "t", 0);
    s->budget = &s->partition->core->node->memory;
    reopen(s);
    put_keys(s);
    SCENARIO_CHECK(is_committed(s), "the first keys are not committed");
}

static void end(struct stage *s)
{
    reopen(s);
    SCENARIO_CHECK(s->entries == (int)s->next_key, "the map has %d entries", s->entries);
    (void)core_act_as(s->partition->core);
    close_map(s);
    run_for(s, SECOND_US);
    script_client_end(s->client);
}

SCENARIO(memory_shortage_unloads_a_coordinator_and_loses_nothing, SIM_FEW_SEEDS)
{
    struct stage s = {.cluster = {.run = run, .count = 1}};
    struct memory_account others;

    begin(&s);
    reopen(&s); /* frees the buffers of the map */
    memory_account_open(&others, s.budget, MEMORY_METADATA);
    memory_charge(&others, 2 * s.budget->ceiling_bytes);
    run_for(&s, 2 * SECOND_US);
    SCENARIO_CHECK(s.partition->core->node->memory_reserve.waiting_loads == 1,
                   "only the large coordinator should wait");
    const struct memory_account *queues = &s.partition->core->memory[MEMORY_QUEUES];
    const size_t before = queues->bytes;

    put_keys(&s);
    SCENARIO_CHECK(!is_committed(&s) && queues->bytes >= before + MAP_BYTES,
                   "the waiting changes are not counted");
    memory_account_close(&others);
    run_for(&s, 15 * SECOND_US);
    SCENARIO_CHECK(is_committed(&s), "the coordinator has not returned");
    end(&s);
}

SCENARIO(memory_shortage_refuses_to_load_a_durable_map, SIM_FEW_SEEDS)
{
    struct stage s = {.cluster = {.run = run, .count = 1}};
    struct memory_account others;

    begin(&s);
    memory_account_open(&others, s.budget, MEMORY_COMPACTION);
    memory_charge(&others, s.budget->ceiling_bytes);
    reopen(&s);
    SCENARIO_CHECK(s.map == NULL && s.entries == 0, "the map was loaded without memory");
    memory_account_close(&others);
    end(&s);
}
