/* tests/sim/everything/settings.c: broker settings that belong to no single feature, from the extreme to the default.
 *
 * No value here may keep the cluster from converging within a minute.
 */
#include "tests/sim/everything/world.h"

static void draw(struct world *w, void *state)
{
    (void)state;
    world_pick_setting(w, "weir.stream.bytes", 1, 2000,
                       524288); /* small values mean direct writes */
    world_pick_setting(w, "weir.fill.rate", 0, 300000, 104857600);
    world_pick_setting(w, "leader.imbalance.check.interval.seconds", 1, 1, 5, 300);
    world_pick_setting(w, "broker.session.timeout.ms", 2000, 9000, 9000);
    world_pick_setting(w, "log.roll.ms", 300, 1500, 5000, 604800000);
    world_pick_setting(w, "log.cleaner.backoff.ms", 50, 1000, 5000);
    world_pick_setting(w, "log.retention.check.interval.ms", 50, 1000, 5000);
    world_pick_setting(w, "log.segment.delete.delay.ms", 0, 500, 5000);
    world_pick_setting(w, "log.index.interval.bytes", 1, 4096);
    world_pick_setting(w, "weir.erase.delay.ms", 100, 3000, 60000);
    world_pick_setting(w, "metadata.log.max.record.bytes.between.snapshots", 500, 20971520);
    world_pick_setting(w, "min.insync.replicas", 1, 1, 2);
}

const struct part settings_part = {.draw = draw};
