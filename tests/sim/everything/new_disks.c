/* tests/sim/everything/new_disks.c: a broker loses power and comes back with an empty disk, while the others have all its data.
 *
 * The other faults go on while the disk is filled again.
 */
#include "tests/sim/everything/replicas.h"

enum { REPLACE_PERCENT = 8, DOWN_US_MAX = 3 * SECOND_US };

struct new_disks {
    bool is_filling;
};

static void act(struct world *w, void *state)
{
    struct new_disks *n = state;

    if (n->is_filling && replicas_are_redundant(w)) {
        n->is_filling = w->has_damage = false;
    }
    if (!w->has_damage && world_chance(w, REPLACE_PERCENT) && replicas_are_redundant(w)) {
        const int broker = world_any_broker(w);

        sim_note(w->sim, "broker %d gets an empty disk", broker);
        n->is_filling = w->has_damage = true;
        sim_node_power_off(w->cluster.brokers[broker].machine);
        nemesis_restart(w->nemesis, (uint32_t)broker, DOWN_US_MAX);
        sim_disk_wipe(world_disk(w, broker));
    }
}

const struct part new_disks_part = {.state_bytes = sizeof(struct new_disks), .act = act};
