/* tests/sim/returned_disk_stage.c: disk n is the directory /data<n> of the node's machine.
 *
 * returned_disk_scenario.c and lost_abort_scenario.c use it.
 */
#include "tests/sim/returned_disk_stage.h"

enum { SETTLED_US = 60 * 1000 * 1000 };

void disk_stage_begin(struct disk_stage *s, struct scenario_run *run)
{
    static const char *const settings[] = {"offsets.topic.num.partitions", "2",
                                           "transaction.state.log.num.partitions", "1", NULL};

    *s = (struct disk_stage){
        .cluster = {.run = run, .count = DISK_STAGE_BROKERS, .settings = settings}};
    s->client = script_client_begin(&s->cluster);
    s->broker = (int)sim_random_below(s->cluster.random, DISK_STAGE_BROKERS);
    script_create(s->client, &(struct script_topic){
                                 DISK_STAGE_TOPIC, DISK_STAGE_PARTITIONS, {s->broker}, 1, {NULL}});
}

void disk_stage_end(struct disk_stage *s)
{
    cluster_stage_check(&s->cluster);
    script_client_end(s->client);
}

int disk_stage_current(const struct disk_stage *s)
{
    return s->cluster.brokers[s->broker].disks;
}

void disk_stage_power_off(struct disk_stage *s)
{
    sim_node_power_off(s->cluster.brokers[s->broker].machine);
    cluster_stage_down(&s->cluster, s->broker);
}

void disk_stage_restart_with(struct disk_stage *s, int disk)
{
    struct cluster_broker *b = &s->cluster.brokers[s->broker];

    b->disks = disk;
    sim_note(s->cluster.run->sim, "broker %d gets disk %d", s->broker, b->disks);
    (void)sim_node_restart(b->machine);
    (void)cluster_stage_up(&s->cluster, s->broker);
}

void disk_stage_settle(struct disk_stage *s)
{
    SCENARIO_CHECK(cluster_stage_wait(&s->cluster, cluster_stage_is_settled, SETTLED_US),
                   "the node does not join with disk %d", disk_stage_current(s));
    for (int32_t p = 0; p < DISK_STAGE_PARTITIONS; p++) {
        (void)script_leader(s->client, DISK_STAGE_TOPIC, p);
    }
}
