/* tests/sim/registry_scenario.c: the schema registry under all faults, with frequent metadata snapshots.
 *
 * PROMISE  See tests/sim/registry_model.h. The clients also run while a node gets its metadata again on an empty disk.
 */
#include "base/log.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/registry_model.h"

enum {
    TROUBLE_US = 12 * 1000 * 1000,
    GAP_US_MAX = 2 * 1000 * 1000,
    LAST_US_MAX = 4 * 1000 * 1000,
    SETTLED_US = 120 * 1000 * 1000,
    SOME_SCHEMAS = 5,
};

static void settle(struct cluster_stage *s)
{
    SCENARIO_CHECK(cluster_stage_wait(s, cluster_stage_is_settled, SETTLED_US),
                   "the cluster does not settle");
}

SCENARIO(acknowledged_schemas_survive_and_ids_are_never_reused, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    const char *const settings[] = {"metadata.log.max.record.bytes.between.snapshots",
                                    run->seed % 3 == 0 ? "20971520" : "2000", "weir.audit.enable",
                                    run->seed % 2 == 0 ? "true" : "false", NULL};
    struct cluster_stage s = {
        .run = run, .count = run->seed % 4 == 0 ? 4 : 3, .settings = settings};

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    cluster_stage_set(&s);
    struct registry_model *model = registry_model_new(&s);
    struct nemesis *nemesis = cluster_stage_nemesis(&s, GAP_US_MAX, LAST_US_MAX);

    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(nemesis);
    settle(&s);
    registry_model_await(model, SOME_SCHEMAS);
    cluster_stage_blackout(&s);
    settle(&s);
    cluster_stage_empty(&s, (int)sim_random_below(s.random, (uint64_t)s.count));
    settle(&s);
    registry_model_await(model, SOME_SCHEMAS);
    registry_model_stop(model);
    registry_model_verify(model);
    registry_model_free(model);
    nemesis_free(nemesis);
    cluster_stage_teardown(&s);
}
