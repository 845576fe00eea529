/* broker/partition/near_replica.c: rack-aware choice of a read replica, on the partition's core.
 *
 * The rules are Kafka's: the leader if it is in the consumer's rack, otherwise the replica in that rack with the longest log.
 * The replica must be alive, in sync, and have the offset.
 */
#include "broker/partition/near_replica.h"

#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/peers/peers.h"
#include "broker/replica/replica_progress.h"

bool near_replica_wanted(const struct config *config)
{
    static const struct bytes known = BYTES("RackAwareReplicaSelector");
    struct bytes name = config_text(config, CONFIG_REPLICA_SELECTOR_CLASS);

    return name.len >= known.len &&
           bytes_equal(bytes_slice(name, name.len - known.len, known.len), known);
}

static bool is_in_rack(const struct partition *p, int32_t node, struct bytes rack)
{
    const struct image_broker *b = image_broker_find(p->core->image, node);

    return b != NULL && image_broker_is_live(b) && b->rack.at != NULL && bytes_equal(b->rack, rack);
}

int32_t near_replica(const struct partition *p, struct bytes rack, int64_t offset)
{
    struct replica_progress all[REPLICA_COUNT_MAX];
    int64_t since_ms =
        p->core->wall_ms - config_i64(p->core->config, CONFIG_REPLICA_LAG_TIME_MAX_MS);
    int32_t best = -1;
    int64_t best_end = -1;

    if (is_in_rack(p, p->core->node->broker_id, rack)) {
        return -1;
    }
    int count = replica_progress(&p->replica, all);
    for (int i = 0; i < count; i++) {
        int32_t node = replica_node(all[i].id);

        if (node != p->core->node->broker_id && all[i].end >= offset && all[i].end > best_end &&
            all[i].caught_up_ms >= since_ms && peers_is_alive(p->core, node) &&
            is_in_rack(p, node, rack)) {
            best = node;
            best_end = all[i].end;
        }
    }
    return best;
}
