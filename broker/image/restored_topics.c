/* broker/image/restored_topics.c: looks up RECORDS_RESTORED_TOPIC.
 *
 * Every append makes a lookup, which is cheap while the set is empty.
 */
#include "broker/image/restored_topics.h"

#include "broker/image/remote_folders.h"

const struct restored_topic_record *image_restored_topic(const struct image *image,
                                                         struct uuid topic_id)
{
    return image_record_find(image, RECORDS_RESTORED_TOPIC,
                             &(struct restored_topic_record){.topic_id = topic_id});
}

struct restored_topic_record_partition
image_restored_partition(const struct image *image, struct uuid topic_id, int32_t partition)
{
    const struct restored_topic_record *r = image_restored_topic(image, topic_id);

    return r == NULL || partition < 0 || partition >= r->partitions.len
               ? (struct restored_topic_record_partition){0}
               : r->partitions.at[partition];
}

int64_t image_restored_end(const struct image *image, struct uuid topic_id, int32_t partition)
{
    const struct restored_topic_record *r = image_restored_topic(image, topic_id);
    const struct remote_folder_record *folder =
        r == NULL ? NULL : remote_folder_of(image, topic_id);

    return folder == NULL || folder->generation != r->generation
               ? 0
               : image_restored_partition(image, topic_id, partition).end_offset;
}
