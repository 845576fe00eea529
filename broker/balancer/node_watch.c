/* broker/balancer/node_watch.c: builds the list of brokers from each image, and carries the times over from the previous list.
 *
 * A broker that has registered again was up in between, even if no image has shown that.
 */
#include "broker/balancer/node_watch.h"

#include "base/sort.h"
#include "broker/image/balancer_intents.h"
#include "broker/image/broker_loads.h"

#include <stdlib.h>

enum { OUTAGE_NODES_MIN = 2, OUTAGE_ONE_IN = 3 };

int32_t node_watch_find(const struct node_watch *w, int32_t id)
{
    const int32_t at = LOWER_BOUND(i, w->count, w->nodes[i].id < id);

    return at < w->count && w->nodes[at].id == id ? at : -1;
}

static bool has_replicas(const struct image *image, int32_t id)
{
    return broker_replica_count(image, id) > 0;
}

static void list_nodes(struct node_watch *w, const struct image *image)
{
    const struct broker_loads *loads = image_broker_loads(image);

    for (int32_t i = 0; i < image_broker_count(image) && w->count < REPLICA_COUNT_MAX; i++) {
        const struct image_broker *b = image_broker_at(image, i);

        if (!b->only_controls) {
            w->nodes[w->count++] = (struct watched_node){
                .id = b->id, .epoch = b->epoch, .is_down = !image_broker_is_live(b)};
        }
    }
    for (int32_t i = 0; loads != NULL && i < loads->count && w->count < REPLICA_COUNT_MAX; i++) {
        const int32_t id = loads->at[i].node;

        if ((i == 0 || id != loads->at[i - 1].node) && image_host_find(image, id) == NULL &&
            has_replicas(image, id)) {
            w->nodes[w->count++] = (struct watched_node){.id = id, .epoch = -1, .is_down = true};
        }
    }
    qsort(w->nodes, (size_t)w->count, sizeof(w->nodes[0]), sort_compare_i32);
}

static void detect_outage(struct node_watch *w, const struct image *image)
{
    int32_t up_count = 0;

    for (const struct watched_node *n = w->nodes; n < w->nodes + w->count; n++) {
        up_count += !n->is_down;
        w->down_count += n->is_down && has_replicas(image, n->id) &&
                         !image_in_maintenance(image, n->id) &&
                         image_node_intent(image, BALANCER_DRAIN, n->id) == NULL;
    }
    w->is_outage = w->down_count >= OUTAGE_NODES_MIN &&
                   w->down_count * OUTAGE_ONE_IN >= w->down_count + up_count;
}

/* Such a node may still serve the old quorum, and have records that the others lack. Only an operator may give it up. */
static bool is_absent_since_rebuild(const struct image *image, int32_t id)
{
    const struct image_broker *b = image_broker_find(image, id);

    return b != NULL && uuid_is_zero(b->incarnation);
}

bool node_watch_update(struct node_watch *w, const struct image *image, uint64_t now_us)
{
    const struct node_watch old = *w;
    const struct watched_node unknown = {.is_down = true, .is_excused = true};

    w->count = w->down_count = 0;
    list_nodes(w, image);
    detect_outage(w, image);
    bool has_changed = w->count != old.count;

    for (struct watched_node *n = w->nodes; n < w->nodes + w->count; n++) {
        const int32_t at = node_watch_find(&old, n->id);
        const struct watched_node *was = at < 0 ? &unknown : &old.nodes[at];
        const bool stays_down = was->is_down && !was->is_excused && n->epoch <= was->epoch;
        const bool joins = was->is_down && !n->is_down && !has_replicas(image, n->id) &&
                           image_partition_count(image) > 0;

        n->down_since_us = stays_down ? was->down_since_us : now_us;
        n->is_excused = w->is_outage || image_in_maintenance(image, n->id) ||
                        is_absent_since_rebuild(image, n->id);
        n->has_joined =
            (joins || was->has_joined) && image_node_intent(image, BALANCER_ADD, n->id) == NULL;
        w->joined_us = joins ? now_us : w->joined_us;
        has_changed = has_changed || n->is_down != was->is_down;
    }
    return has_changed;
}
