/* tests/sim/streams_scenario.c: a streams group in a cluster whose machines, processes and links fail.
 *
 * The members check every response (streams_app.h). When the faults end, the group must become stable. Failovers and a restart of
 * the whole cluster, from a compacted log, must then change no assignment.
 */
#include "base/log.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/script_client.h"
#include "tests/sim/streams_app.h"

enum {
    BROKERS = 3,
    SHORT_SESSION_MS = 6000,
    LONG_SESSION_MS = 60000, /* outlasts any failover */
    NO_SOURCE_US_MAX = 3 * US_PER_S,
    TROUBLE_US = 25 * US_PER_S,
    FAULT_US_MAX = 4 * US_PER_S,
    COMPACTION_US = 5 * US_PER_S,
    STABLE_US = 150 * US_PER_S,
};

struct stage {
    struct cluster_stage cluster;
    struct script_client *admin;
    struct streams_app *app;
    uint64_t since_us;
};

static void begin(struct stage *s, struct scenario_run *run, bool has_long_sessions)
{
    static const char *const long_sessions[] = {STREAMS_APP_SETTINGS,
                                                "group.streams.session.timeout.ms", "60000", NULL};
    static const char *const short_sessions[] = {STREAMS_APP_SETTINGS,
                                                 "group.streams.session.timeout.ms", "6000", NULL};

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    s->cluster =
        (struct cluster_stage){.run = run,
                               .count = BROKERS,
                               .settings = has_long_sessions ? long_sessions : short_sessions};
    s->admin = script_client_begin(&s->cluster);
    s->app = streams_app_new(&(struct streams_app_options){
        .sim = run->sim,
        .seed = run->seed,
        .server_count = BROKERS,
        .replicas = BROKERS,
        .session_ms = has_long_sessions ? LONG_SESSION_MS : SHORT_SESSION_MS});
    sim_run_for(run->sim, sim_random_below(s->cluster.random, NO_SOURCE_US_MAX));
    script_create(
        s->admin,
        &(struct script_topic){
            STREAMS_APP_SOURCE, STREAMS_APP_PARTITIONS, {SCRIPT_SPREAD}, BROKERS, {NULL}});
}

static bool is_stable(void *context)
{
    const struct stage *s = context;

    return streams_app_was_heard_since(s->app, s->since_us) && streams_app_pending(s->app) == NULL;
}

static void await_stable(struct stage *s)
{
    s->since_us = sim_now(s->cluster.run->sim);
    if (!sim_run_until(s->cluster.run->sim, is_stable, s, STABLE_US)) {
        const char *pending = streams_app_pending(s->app);

        SCENARIO_CHECK(false, "%s", pending == NULL ? "a member gets no response" : pending);
    }
}

static void end(struct stage *s)
{
    streams_app_free(s->app);
    script_client_end(s->admin);
}

SCENARIO(streams_tasks_have_one_owner_under_faults, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    const struct sim_profile drawn = *sim_profile_of(run->sim), calm = sim_profile_calm();
    struct stage *s = ARENA_NEW(run->arena, struct stage);

    begin(s, run, run->seed % 3 == 0);
    sim_profile_set(run->sim, &drawn);
    struct nemesis *m = cluster_stage_nemesis(&s->cluster, FAULT_US_MAX, FAULT_US_MAX);
    sim_run_for(run->sim, TROUBLE_US);
    sim_profile_set(run->sim, &calm);
    nemesis_calm(m);
    nemesis_free(m);
    streams_app_calm(s->app);
    await_stable(s);
    end(s);
}

SCENARIO(streams_assignments_survive_failover_and_compaction, SIM_FEW_SEEDS)
{
    struct stage *s = ARENA_NEW(run->arena, struct stage);

    begin(s, run, true);
    sim_run_for(run->sim, sim_random_below(s->cluster.random, TROUBLE_US));
    streams_app_calm(s->app);
    await_stable(s);
    sim_run_for(run->sim, COMPACTION_US);
    await_stable(s);
    const uint64_t changes = streams_app_changes(s->app);
    for (int broker = 0; broker < BROKERS; broker++) {
        cluster_stage_power_cut(&s->cluster, broker);
        await_stable(s);
    }
    cluster_stage_blackout(&s->cluster);
    await_stable(s);
    SCENARIO_CHECK(streams_app_changes(s->app) == changes, "an epoch or an assignment has changed");
    end(s);
}
