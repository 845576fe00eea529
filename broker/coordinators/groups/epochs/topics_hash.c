/* broker/coordinators/groups/epochs/topics_hash.c: collects the input of subscription_hash.h from the metadata image.
 *
 * The hash covers each topic's id, name and partition count, and the racks of its replicas.
 */
#include "broker/coordinators/groups/epochs/topics_hash.h"

#include "broker/coordinators/groups/subscription_hash.h"

/* Returns NULL if no broker has a rack, or if the arena is exhausted. */
static const struct subscription_racks *racks_of(struct arena *a, const struct image *image,
                                                 const struct image_topic *t)
{
    struct subscription_racks *racks = NULL;
    bool any = false;

    for (int32_t i = 0; i < image_broker_count(image); i++) {
        any = any || image_broker_at(image, i)->rack.at != NULL;
    }
    racks = any ? ARENA_ARRAY(a, struct subscription_racks, t->partition_count) : NULL;
    for (int32_t p = 0; racks != NULL && p < t->partition_count; p++) {
        const struct image_partition *partition = &t->partitions[p];
        struct bytes *at = ARENA_ARRAY(a, struct bytes, partition->replica_count);
        int32_t len = 0;

        for (int32_t i = 0; at != NULL && i < partition->replica_count; i++) {
            const struct image_broker *b = image_broker_find(image, partition->replicas[i]);

            if (b != NULL && b->rack.at != NULL) {
                at[len++] = b->rack;
            }
        }
        racks[p] = (struct subscription_racks){at, len};
    }
    return racks;
}

int64_t group_topics_hash(struct groups *g, const struct image_topic *const *topics, int32_t count)
{
    int64_t *hashes = ARENA_ARRAY(&g->base.scratch, int64_t, count);

    for (int32_t i = 0; hashes != NULL && i < count; i++) {
        const struct image_topic *t = topics[i];
        const struct subscription_topic topic = {
            .id = t->id,
            .name = t->name,
            .partition_count = t->partition_count,
            .racks = racks_of(&g->base.scratch, groups_image(g), t),
        };

        if (subscription_topic_hash(&g->base.scratch, &topic, &hashes[i]) != OK) {
            hashes = NULL;
        }
    }
    if (hashes == NULL) {
        groups_break(g);
        return 0;
    }
    return subscription_hash(hashes, count);
}
