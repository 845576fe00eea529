/* tests/sim/node_trouble.c: random faults for a simulated machine.
 *
 * RATES    Low error rates are as likely as high ones: an occasional failure finds different bugs than a nearly dead disk.
 */
#include "tests/sim/node_trouble.h"

enum {
    PAUSE_US_MAX = 3000000,
    SLEEP_US_MAX = 8000000,
    CRASH_OPS_MAX = 40,
    DISK_CRASH_OPS_MAX = 60,
    FAULT_OPS_MAX = 30,
    ROOM_BYTES_MAX = 1 << 20,
    RATE_PPM_MAX = 100000,
    LAST_US_MIN = 2500000, /* long enough for the broker to start */
    LAST_US_MAX = 8000000,
};

void node_trouble(struct node_stage *s)
{
    struct sim_disk *disk = sim_node_disk(s->machine);

    if (s->node == NULL) {
        return;
    }
    switch (sim_random_below(s->random, 7)) {
    case 0:
        node_stage_kill(s);
        break;
    case 1:
        node_stage_power_off(s);
        break;
    case 2:
        node_stage_stop(s);
        break;
    case 3:
        sim_disk_crash_in(disk, sim_random_range(s->random, 1, CRASH_OPS_MAX));
        break;
    case 4:
        sim_disk_kill_in(disk, sim_random_range(s->random, 1, CRASH_OPS_MAX));
        break;
    case 5:
        sim_node_suspend(s->machine, sim_random_below(s->random, SLEEP_US_MAX));
        break;
    default:
        sim_node_pause(s->machine, sim_random_below(s->random, PAUSE_US_MAX));
        break;
    }
}

static uint32_t rate(struct node_stage *s)
{
    uint64_t most = RATE_PPM_MAX >> (2 * sim_random_below(s->random, 5));

    return sim_random_below(s->random, 2) == 0 ? 0 : (uint32_t)sim_random_below(s->random, most);
}

/* Gives each kind of disk operation its own error rate, which may be zero. */
static void errors_change(struct node_stage *s)
{
    struct sim_profile p = *sim_profile_of(s->sim);

    sim_note(s->sim, "other disk errors");
    p.open_fail_ppm = rate(s);
    p.read_fail_ppm = rate(s);
    p.write_fail_ppm = rate(s);
    p.sync_fail_ppm = rate(s);
    p.names_fail_ppm = rate(s);
    p.close_fail_ppm = rate(s);
    p.evict_ppm = rate(s);
    sim_profile_set(s->sim, &p);
    sim_disk_write_back_fail_set(sim_node_disk(s->machine), rate(s));
}

static void fault_plan(struct node_stage *s)
{
    static const char *const parts[] = {NULL, "/journal/", "/topics/", "-0/", "-3/", ".log"};
    static const enum err errors[] = {ERR_IO, ERR_NOSPACE};
    struct sim_disk_fault f = {
        .op = (enum sim_disk_op)sim_random_below(s->random, SIM_DISK_OP_COUNT + 1),
        .path_part = parts[sim_random_below(s->random, COUNT_OF(parts))],
        .nth = sim_random_range(s->random, 1, FAULT_OPS_MAX),
        .for_ever = sim_random_below(s->random, 4) == 0,
        .err = errors[sim_random_below(s->random, COUNT_OF(errors))],
    };

    sim_note(s->sim, "operation %d of %s will fail", (int)f.op,
             f.path_part == NULL ? "any file" : f.path_part);
    sim_disk_fault_add(sim_node_disk(s->machine), &f);
}

static void capacity_change(struct node_stage *s)
{
    struct sim_disk *d = sim_node_disk(s->machine);
    bool full = sim_random_below(s->random, 2) == 0;

    sim_note(s->sim, full ? "the disk is nearly full" : "the disk has room");
    sim_disk_capacity_set(d, full ? sim_disk_used(d) + sim_random_below(s->random, ROOM_BYTES_MAX)
                                  : sim_profile_of(s->sim)->capacity_bytes);
}

void node_trouble_restart(struct node_stage *s)
{
    switch (sim_random_below(s->random, 3)) {
    case 0:
        node_stage_kill(s);
        break;
    case 1:
        node_stage_power_off(s);
        break;
    default:
        node_stage_stop(s);
        break;
    }
}

void node_trouble_disk(struct node_stage *s)
{
    struct sim_disk *disk = sim_node_disk(s->machine);

    switch (sim_random_below(s->random, 10)) {
    case 0:
    case 1:
    case 2:
        node_trouble_restart(s);
        break;
    case 3:
        sim_disk_crash_in(disk, sim_random_range(s->random, 1, DISK_CRASH_OPS_MAX));
        break;
    case 4:
        sim_disk_kill_in(disk, sim_random_range(s->random, 1, DISK_CRASH_OPS_MAX));
        break;
    case 5:
        capacity_change(s);
        break;
    case 6:
    case 7:
        errors_change(s);
        break;
    default:
        fault_plan(s);
        break;
    }
}

void node_trouble_heal(struct node_stage *s)
{
    struct sim_profile p = *sim_profile_of(s->sim);
    struct sim_disk *d = sim_node_disk(s->machine);

    p.open_fail_ppm = p.read_fail_ppm = p.write_fail_ppm = p.sync_fail_ppm = 0;
    p.names_fail_ppm = p.close_fail_ppm = p.evict_ppm = 0;
    sim_profile_set(s->sim, &p);
    sim_disk_write_back_fail_set(d, 0);
    sim_disk_faults_clear(d);
    sim_disk_crash_in(d, 0);
    sim_disk_capacity_set(d, p.capacity_bytes);
    if (sim_random_below(s->random, 2) == 0) {
        node_stage_stop(s);
    } else {
        node_stage_kill(s);
    }
    s->start_may_fail = s->stop_may_fail = false;
    /* What the restarted broker rewrote must be durable. */
    sim_run_for(s->sim, sim_random_range(s->random, LAST_US_MIN, LAST_US_MAX));
    node_stage_power_off(s);
}
