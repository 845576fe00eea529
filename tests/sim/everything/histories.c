/* tests/sim/everything/histories.c: checks the nodes' evidence against copies.
 *
 * No fault makes a node look like an older copy, and in the end every node could expose one. A leader epoch shows reused
 * offsets (protocol/reused_offsets.h) if records were given up, and not after ordinary faults.
 */
#include "broker/image/cluster_identity.h"
#include "broker/image/leaders.h"
#include "broker/peers/peer_identity.h"
#include "protocol/reused_offsets.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/everything/world.h"

static const struct history_sighting *sighting(const struct node *witness, const struct node *of)
{
    return history_sighting_find(peers_sightings(node_core(witness, 0)), of->broker_id,
                                 &of->directory_id);
}

static void check_pair(const struct world *w, int witness, int other)
{
    if (!world_is_up(w, witness) || !world_is_up(w, other)) {
        return;
    }
    const struct node *n = w->cluster.brokers[other].node;
    const struct history_sighting *s = sighting(w->cluster.brokers[witness].node, n);

    SCENARIO_CHECK(!n->is_cut_off, "broker %d gives up", other);
    SCENARIO_CHECK(s == NULL || (s->mark.incarnation == n->incarnation
                                     ? s->mark.step <= n->history_step
                                     : !history_runs_lack(&n->history->earlier, s->mark)),
                   "broker %d has seen a step that broker %d has not saved", witness, other);
}

static void check_epochs(const struct world *w, const struct image_topic *topic)
{
    for (int32_t i = 0; i < topic->partition_count && !offset_may_be_reused(topic->id, 0); i++) {
        const struct image_takeover *t = &topic->partitions[i].takeover;
        const int32_t epoch = leader_of(topic, i).epoch;

        SCENARIO_CHECK(t->forced_term > 0
                           ? offset_may_be_reused(topic->id, t->forced_term)
                           : !offset_may_be_reused(topic->id, epoch) || world_has(w, "bit_flips"),
                       "partition %d of %.*s has epoch %d, and forced term %d", i,
                       BYTES_ARG(topic->name), epoch, t->forced_term);
    }
}

static void act(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);

    (void)state;
    for (int32_t i = 0; image != NULL && i < image_topic_count(image); i++) {
        check_epochs(w, image_topic_at(image, i));
    }
    for (int i = 0; i < w->cluster.count * w->cluster.count; i++) {
        check_pair(w, i / w->cluster.count, i % w->cluster.count);
    }
}

static const char *pending(struct world *w, void *state)
{
    (void)state;
    for (int i = 0; i < w->cluster.count; i++) {
        const struct node *witness = w->cluster.brokers[i].node;
        const struct image *image = node_core(witness, 0)->image;

        for (int k = 0; k < w->cluster.count && image_allows(image, FEATURE_LEVEL_5); k++) {
            const struct node *n = w->cluster.brokers[k].node;
            const struct history_sighting *s = sighting(witness, n);

            if (image_cluster_identity(image) == NULL ||
                (k != i && (s == NULL || s->mark.incarnation != n->incarnation))) {
                return world_text(w, "broker %d would accept a copy of broker %d", i, k);
            }
        }
    }
    return NULL;
}

const struct part histories_part = {.act = act, .pending = pending};
