/* tests/sim/everything/reassignments.c: any partition gets other replicas, or its reassignment is cancelled.
 *
 * A partition keeps at least two replicas, because disks are lost, and an internal one three, because health demands it.
 */
#include "broker/replica/raft_group_internal.h"
#include "schema/alter_partition_reassignments.h"
#include "tests/sim/everything/replicas.h"

enum { MOVE_PERCENT = 25, CANCEL_PERCENT = 15, DOWN_US_MAX = 5 * SECOND_US };

struct move {
    struct world *world;
    const char *topic;
    int32_t partition;
};

static bool is_joint(void *context)
{
    const struct move *m = context;
    const struct partition *p = replicas_leader(m->world, m->topic, m->partition);
    struct raft_view v = {.joint = false};

    if (p != NULL && p->replica.group != NULL && p->replica.group->raft != NULL) {
        raft_view(p->replica.group->raft, &v);
    }
    return v.joint;
}

/* A broker loses power just as the voters change. If it is one of two, the others need a tie-break. */
static void interrupt(struct move m)
{
    struct world *w = m.world;
    const int broker = world_any_broker(w);

    if (sim_run_until(w->sim, is_joint, &m, SECOND_US / 2) && world_is_up(w, broker)) {
        sim_node_power_off(w->cluster.brokers[broker].machine);
        nemesis_restart(w->nemesis, (uint32_t)broker, DOWN_US_MAX);
    }
}

static void act(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);
    struct alter_partition_reassignments_request rq;
    struct alter_partition_reassignments_response rs;

    (void)state;
    if (image == NULL || image_topic_count(image) == 0 || !world_chance(w, MOVE_PERCENT)) {
        return;
    }
    const struct image_topic *t =
        image_topic_at(image, (int32_t)world_below(w, (uint64_t)image_topic_count(image)));
    const int32_t count = t->internal || world_has(w, "level_0") || world_chance(w, 50) ? 3 : 2;
    const int first = world_any_broker(w);

    alter_partition_reassignments_request_init(&rq);
    rq.topics = alter_partition_reassignments_request_topics_new(&w->scratch, 1);
    rq.topics.at[0].name = arena_copy(&w->scratch, t->name);
    rq.topics.at[0].partitions =
        alter_partition_reassignments_request_partitions_new(&w->scratch, 1);
    struct alter_partition_reassignments_request_partition *to = &rq.topics.at[0].partitions.at[0];

    to->partition_index = (int32_t)world_below(w, (uint64_t)t->partition_count);
    to->replicas = int32_array_new(&w->scratch, count);
    for (int32_t i = 0; i < count; i++) {
        to->replicas.at[i] = (first + i) % w->cluster.count;
    }
    to->replicas.len = world_chance(w, CANCEL_PERCENT) ? -1 : count;
    sim_note(w->sim, "reassign %.*s[%d] to %d brokers from %d on", BYTES_ARG(t->name),
             to->partition_index, to->replicas.len, first);
    (void)script_try(w->admin, world_any_broker(w), API_ALTER_PARTITION_REASSIGNMENTS, &rq, &rs);
    if (world_has(w, "tie_breaks")) {
        interrupt((struct move){w, world_text(w, "%.*s", BYTES_ARG(rq.topics.at[0].name)),
                                to->partition_index});
    }
}

const struct part reassignments_part = {.act = act};
