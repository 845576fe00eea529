/* tests/sim/sqs_scenario.c: HTTP clients use SQS queues through all brokers, while these fail.
 *
 * PROMISE  tests/sim/sqs_model.h. Seeds differ in the redrive policy, the number of brokers, and whether partitions are added.
 */
#include "base/log.h"
#include "schema/create_partitions.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/script_client.h"
#include "tests/sim/sqs_clients.h"

enum {
    SECOND_US = 1000 * 1000,
    TROUBLE_SECONDS = 16,
    FINISH_SECONDS = 120,
    GAP_US_MAX = 2 * SECOND_US,
    LAST_US_MAX = 4 * SECOND_US,
    PARTITIONS = 3,
};

static const char *const settings[] = {"share.coordinator.state.topic.num.partitions", "2", NULL};

/* The request may fail, or take effect without a response. */
static void add_partitions(struct script_client *admin, int broker, const char *queue)
{
    struct create_partitions_request_topic topic = {
        .name = bytes_of(queue), .count = PARTITIONS, .assignments.len = -1};
    const struct create_partitions_request in = {.topics = {&topic, 1}};
    struct create_partitions_response out;

    (void)script_try(admin, broker, API_CREATE_PARTITIONS, &in, &out);
}

static void wait_until_drained(struct sim *sim, struct sqs_clients *clients)
{
    const char *pending;

    for (int seconds = 0; (pending = sqs_clients_pending(clients)) != NULL; seconds++) {
        SCENARIO_CHECK(seconds < FINISH_SECONDS, "%s", pending);
        sim_run_for(sim, SECOND_US);
    }
}

SCENARIO(sqs_queues_lose_nothing_and_keep_receipts_in_trouble, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    static const char *const queues[] = {SQS_CLIENTS_QUEUES};
    const struct sim_profile drawn = *sim_profile_of(run->sim), calm = sim_profile_calm();
    const enum log_level level = log_level();
    struct cluster_stage *s = ARENA_NEW(run->arena, struct cluster_stage);

    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    *s = (struct cluster_stage){.run = run,
                                .count = run->seed % 5 == 0 ? 1 : 3,
                                .settings = settings,
                                .starting = sqs_clients_configure};

    struct script_client *admin = script_client_begin(s);
    struct sqs_clients *clients = sqs_clients_new(s, (int32_t)(run->seed % 3));

    sim_profile_set(run->sim, &drawn);
    /* Visibility timeouts are wall-clock times, so no clock faults are injected. */
    struct nemesis *m = cluster_stage_nemesis_of(s, NEMESIS_ALL & ~(1U << NEMESIS_WALL_JUMP),
                                                 GAP_US_MAX, LAST_US_MAX);

    for (int i = 0; i < TROUBLE_SECONDS; i++) {
        if (run->seed % 2 == 0 && i % 4 == 3) {
            add_partitions(admin, i % s->count, queues[sim_random_below(s->random, 2)]);
        }
        sim_run_for(run->sim, SECOND_US);
    }
    nemesis_calm(m);
    nemesis_free(m);
    sim_profile_set(run->sim, &calm);

    /* Messages that are hidden for an hour must stay so. After the second restart, nothing that was deleted may be back. */
    cluster_stage_blackout(s);
    sim_run_for(run->sim, LAST_US_MAX);
    sqs_clients_finish(clients);
    wait_until_drained(run->sim, clients);
    cluster_stage_blackout(s);
    sqs_clients_recount(clients);
    wait_until_drained(run->sim, clients);
    sqs_clients_free(clients);
    script_client_end(admin);
    log_level_set(level);
}
