/* broker/image/cluster_links.c: looks up links and mirrors in the image's record sets.
 *
 * Links are ordered by name. There are at most LINK_COUNT_MAX, so a lookup by id scans them.
 */
#include "broker/image/cluster_links.h"

const char *mirror_state_name(enum mirror_state state)
{
    static const char *const names[MIRROR_STATE_COUNT] = {
        [MIRROR_COPYING] = "copying",         [MIRROR_PAUSED] = "paused",
        [MIRROR_STOPPED] = "stopped",         [MIRROR_REVERSING] = "reversing",
        [MIRROR_PROMOTING] = "promoting",     [MIRROR_PROMOTED] = "promoted",
        [MIRROR_FAILED_OVER] = "failed-over",
    };

    ASSERT(state < MIRROR_STATE_COUNT);
    return names[state];
}

const char *mirror_stop_name(enum mirror_stop stop)
{
    static const char *const names[MIRROR_STOP_COUNT] = {
        [MIRROR_STOP_NONE] = "",
        [MIRROR_STOP_SOURCE_DELETED] = "source-deleted",
        [MIRROR_STOP_SOURCE_RECREATED] = "source-recreated",
        [MIRROR_STOP_DIVERGED] = "diverged",
        [MIRROR_STOP_RECORDS_LOST] = "records-lost",
        [MIRROR_STOP_EXTRA_RECORDS] = "extra-records",
        [MIRROR_STOP_INVALID] = "invalid-batch",
    };

    ASSERT(stop < MIRROR_STOP_COUNT);
    return names[stop];
}

const struct link_record *image_link_by_name(const struct image *i, struct bytes name)
{
    return i == NULL ? NULL
                     : image_record_find(i, RECORDS_LINK, &(struct link_record){.name = name});
}

const struct link_record *image_link_by_id(const struct image *i, struct uuid id)
{
    for (int32_t at = 0; i != NULL && at < image_record_count(i, RECORDS_LINK); at++) {
        const struct link_record *link = image_record_at(i, RECORDS_LINK, at);

        if (uuid_equal(link->link_id, id)) {
            return link;
        }
    }
    return NULL;
}

const struct mirror_record *image_mirror(const struct image *i, struct uuid topic_id)
{
    if (i == NULL || image_records_of(i, RECORDS_MIRROR) == NULL) {
        return NULL;
    }
    return image_record_find(i, RECORDS_MIRROR, &(struct mirror_record){.topic_id = topic_id});
}

struct mirror_record_partition mirror_partition_offsets(const struct mirror_record *m,
                                                        int32_t partition)
{
    if (partition < m->partitions.len) {
        return m->partitions.at[partition];
    }
    return (struct mirror_record_partition){
        .end_offset = -1, .source_end_offset = -1, .lost_from = -1, .lost_to = -1};
}
