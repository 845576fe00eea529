/* tests/sim/everything/stream.c: the idempotent producers and the consumers of cluster_stage.h, with its checks.
 *
 * Every seed has them. They create their topic themselves, while the cluster forms.
 */
#include "tests/sim/everything/world.h"

static void draw(struct world *w, void *state)
{
    (void)state;
    w->cluster.pause_us_max = (uint32_t)world_pick(w, "stream_pause_ms", 100, 600) * MS_US;
    w->cluster.value_bytes_max = (int32_t)world_pick(w, "stream_value_bytes", 50, 2000);
}

static void act(struct world *w, void *state)
{
    (void)state;
    cluster_stage_check_clients(&w->cluster);
}

static const char *pending(struct world *w, void *state)
{
    act(w, state);
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        int32_t acked = node_writer_acked(w->cluster.writers[i]);

        if (acked < CLUSTER_VALUES_EACH) {
            return world_text(w, "writer %d has only %d values acknowledged", i, acked);
        }
    }
    return NULL;
}

static void verify(struct world *w, void *state)
{
    (void)state;
    cluster_stage_check(&w->cluster);
    cluster_stage_read_again(&w->cluster);
    cluster_stage_check(&w->cluster);
}

const struct part stream_part = {.draw = draw, .act = act, .pending = pending, .verify = verify};
