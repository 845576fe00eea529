/* broker/image/unknown_takeovers.c: replaces the holder of each partition's grant.
 *
 * Partitions with three or more replicas are marked too, because a reassignment to two may be missing as well.
 * Earlier versions read the mark as the grant of a replica that was removed, so it does not prevent a rollback.
 */
#include "broker/image/unknown_takeovers.h"

#include "base/mem.h"
#include "broker/image/features.h"

static enum err forget_in_topic(struct image_edit *edit, struct image_topic topic)
{
    struct image_partition *all = mem_zalloc((size_t)topic.partition_count + 1, sizeof(*all));

    if (all == NULL) {
        return fail(ERR_NOMEM, "out of memory for the partitions of the rebuilt metadata");
    }
    for (int32_t i = 0; i < topic.partition_count; i++) {
        all[i] = topic.partitions[i];
        if (all[i].replica_count > 1) {
            all[i].takeover.replica_id = TAKEOVER_UNKNOWN;
        }
    }
    topic.partitions = all;
    image_edit_topic_put(edit, &topic);
    mem_free(all);
    return OK;
}

enum err image_edit_forget_takeovers(struct image_edit *edit)
{
    const struct image *image = image_edit_image(edit);

    for (int32_t i = 0; image_allows(image, FEATURE_LEVEL_1) && i < image_topic_count(image); i++) {
        TRY(forget_in_topic(edit, *image_topic_at(image, i)));
    }
    return OK;
}
