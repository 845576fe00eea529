/* tests/sim/everything/full_disks.c: another program fills a broker's disk, up to little or nothing, and frees it again.
 *
 * CHECKED  Health reports the disk. Once there is space again, the cluster converges without a restart. The exception is a
 *          file system that refuses the fsync instead of the write, because a failed fsync is never retried.
 *          A broker that has no room to recover its metadata log exits, and must start once there is space.
 */
#include "tests/sim/everything/world.h"

enum {
    FILL_PERCENT = 8,
    FREE_PERCENT = 10,
    SHIFT_MAX = 12,  /* from 1 KiB to 2 MiB stay free */
    LOW_ONE_IN = 50, /* health reports less than 5 % */
    GRACE_US = 2 * SECOND_US,
};

struct full_disks {
    uint64_t capacity[CLUSTER_BROKERS_MAX]; /* 0: no limit */
    bool needs_restart[CLUSTER_BROKERS_MAX];
};

static void limit(struct world *w, struct full_disks *f, int broker, uint64_t capacity)
{
    sim_note(w->sim, "the disk of broker %d is limited to %" PRIu64 " bytes", broker, capacity);
    f->capacity[broker] = capacity;
    f->needs_restart[broker] |= capacity != 0 && sim_profile_of(w->sim)->full_at_sync;
    sim_disk_capacity_set(world_disk(w, broker), capacity == 0 ? UINT64_MAX : capacity);
}

static void act(struct world *w, void *state)
{
    struct full_disks *f = state;
    const int broker = world_any_broker(w);

    if (f->capacity[broker] != 0) {
        if (world_chance(w, FREE_PERCENT * (uint32_t)w->cluster.count)) {
            limit(w, f, broker, 0);
        }
    } else if (world_is_up(w, broker) && !w->has_damage && world_chance(w, FILL_PERCENT)) {
        limit(w, f, broker,
              sim_disk_used(world_disk(w, broker)) + ((uint64_t)1024 << world_below(w, SHIFT_MAX)));
    }
}

static void free_space(struct world *w, void *state, int broker)
{
    limit(w, state, broker, 0);
}

static void problems(struct world *w, void *state)
{
    const struct full_disks *f = state;

    for (int i = 0; i < w->cluster.count; i++) {
        if (f->capacity[i] != 0 &&
            sim_disk_used(world_disk(w, i)) > f->capacity[i] - f->capacity[i] / LOW_ONE_IN) {
            world_problem(w, GRACE_US, "the disk of broker %d is almost full", i);
        }
    }
}

static void calm(struct world *w, void *state)
{
    struct full_disks *f = state;

    for (int i = 0; i < w->cluster.count; i++) {
        limit(w, f, i, 0);
        if (f->needs_restart[i]) {
            cluster_stage_power_cut(&w->cluster, i);
        }
    }
}

const struct part full_disks_part = {.state_bytes = sizeof(struct full_disks),
                                     .free_space = free_space,
                                     .act = act,
                                     .problems = problems,
                                     .calm = calm};
