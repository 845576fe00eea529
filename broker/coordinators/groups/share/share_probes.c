/* broker/coordinators/groups/share/share_probes.c: finds the share groups whose partitions or leaders changed since their last probe.
 *
 * broker/coordinators/share/share_monitor.h sends the probes. Nothing is persisted, so a new coordinator probes every group that
 * has partitions.
 */
#include "broker/coordinators/groups/share/share_internal.h"
#include "broker/image/leaders.h"

enum { PROBE_RETRY_US = 10 * US_PER_S }; /* delay before a failed or unfinished probe is retried */

/* Returns a hash of the group's partitions and their leaders, or 0 without partitions. A leader's restart changes the hash. */
static uint64_t layout_of(const struct groups *g, const struct share_group *sg)
{
    const struct image *image = groups_image(g);
    uint64_t hash = 0;

    for (int32_t i = 0; i < sg->topics.len; i++) {
        const struct image_topic *t = image_topic_by_id(image, sg->topics.at[i].id);

        for (int32_t p = 0; t != NULL && p < t->partition_count; p++) {
            struct leader leader = leader_of(t, p);
            const struct image_broker *b = image_broker_find(image, leader.broker);

            hash = map_hash_u64((uint64_t)(uint32_t)leader.broker << 32 | (uint32_t)leader.epoch,
                                hash + 1);
            hash = map_hash_u64(b == NULL ? 0 : (uint64_t)b->epoch, hash);
        }
    }
    return hash;
}

size_t group_share_count(const struct groups *g)
{
    return g->share_count;
}

void group_share_probe_due(struct groups *g, bool (*probe)(void *context, struct bytes group),
                           void *context)
{
    uint64_t now_us = groups_now_us(g);

    map_for_each(&g->by_id, link)
    {
        struct group *group = CONTAINER_OF(link, struct group, link);
        struct share_group *sg = group->share;

        if (sg == NULL || now_us < sg->probe_retry_us) {
            continue;
        }
        uint64_t layout = layout_of(g, sg);

        if (layout != sg->probed_layout || sg->probe_retry_us != 0) {
            sg->probed_layout = layout;
            sg->probe_retry_us = now_us + PROBE_RETRY_US;
            if (!probe(context, group->id)) {
                return;
            }
        }
    }
}

void group_share_probe_succeeded(struct groups *g, struct bytes id)
{
    const struct group *group = group_find(g, id);

    if (group != NULL && group->share != NULL) {
        group->share->probe_retry_us = 0;
    }
}
