/* tests/sim/queue_move_scenario.c: a queue that was created with one replica moves to another broker.
 *
 * Its log has no Raft group until then, so the move begins with an election, during which the queue must not be served.
 */
#include "tests/sim/bands_stage.h"

enum { POLL_US = 100 * 1000, POLLS_MAX = 600, WORK_US = 2 * 1000 * 1000 };

SCENARIO(unreplicated_queue_keeps_its_jobs_when_it_moves, SIM_FEW_SEEDS)
{
    struct bands_stage s = {.cluster = {.run = run, .count = 3},
                            .replicas = 1,
                            .record_count = BANDS_RECORDS_MAX,
                            .delay_ms_max = 3000,
                            .order = BANDS_PRIORITY,
                            .takes = run->seed % 2 == 0};

    bands_stage_begin(&s, "weir.queue.dedup.ms", "3600000");
    bands_stage_run_for(&s, WORK_US);
    const int old = script_leader(s.client, BANDS_TOPIC, 0);

    script_reassign(s.client, &(struct script_topic){BANDS_TOPIC, 1, {(old + 1) % 3}, 1, {NULL}});
    for (int i = 0; bands_stage_partition(&s, old) != NULL; i++) {
        SCENARIO_CHECK(i < POLLS_MAX, "the move does not finish");
        sim_run_for(run->sim, POLL_US);
    }
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}
