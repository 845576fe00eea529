/* broker/image/cluster_links.h: cluster links and their mirror topics, as the image has them.
 *
 * A link (struct link_record) says how to reach a source cluster and what to copy. A mirror (struct mirror_record) ties a local topic
 * to the source's topic of the same name. protocol/schema/metadata_records.json describes their fields.
 *
 * EPOCH    A topic can be a mirror more than once, and a leader's image may be older than its log. So a log stores the `epoch` of the
 *          mirror that it follows. If the log is a mirror, and image_version() is not above that epoch, the image is too old to say
 *          anything about it. Otherwise a missing or writable record of the topic means that the log must be promoted. A log that was
 *          promoted becomes a mirror again only for a higher epoch.
 * LIFETIME Everything returned lives as long as the image. Any core may read.
 */
#pragma once

#include "broker/image/image_records.h"

enum { LINK_COUNT_MAX = 64 };

/* These numbers are stored in metadata records, and must not change. */
enum mirror_state {
    MIRROR_COPYING = 0,
    MIRROR_PAUSED = 1,
    MIRROR_STOPPED = 2, /* copying cannot go on; see enum mirror_stop */
    /* An existing topic that is read-only; copying starts once its end offsets are checked. */
    MIRROR_REVERSING = 3,
    MIRROR_PROMOTING = 4, /* copying continues until the source is idle and fully copied */
    MIRROR_PROMOTED = 5,
    MIRROR_FAILED_OVER = 6,
    MIRROR_STATE_COUNT,
};

/* These numbers are stored in metadata records, and must not change. */
enum mirror_stop {
    MIRROR_STOP_NONE = 0,
    MIRROR_STOP_SOURCE_DELETED = 1,
    MIRROR_STOP_SOURCE_RECREATED = 2,
    MIRROR_STOP_DIVERGED = 3,      /* the source lost or replaced records that were copied */
    MIRROR_STOP_RECORDS_LOST = 4,  /* the source deleted records that were not copied yet */
    MIRROR_STOP_EXTRA_RECORDS = 5, /* a reversed topic has records that the new source lacks */
    MIRROR_STOP_INVALID = 6,       /* the source has a batch that cannot be stored */
    MIRROR_STOP_COUNT,
};

/* The names in responses and metrics, such as "failed-over" and "source-deleted". MIRROR_STOP_NONE has the empty name. */
const char *mirror_state_name(enum mirror_state state);
const char *mirror_stop_name(enum mirror_stop stop);

/* These return NULL if there is no such link or mirror, or if `i` is NULL. A promoted topic keeps its record as long as the link exists. */
const struct link_record *image_link_by_name(const struct image *i, struct bytes name);
const struct link_record *image_link_by_id(const struct image *i, struct uuid id);
const struct mirror_record *image_mirror(const struct image *i, struct uuid topic_id);

/* Returns true if the mirror's state lets clients write to the topic, or if the mirror is NULL. */
static inline bool mirror_is_writable(const struct mirror_record *m)
{
    return m == NULL || m->state == MIRROR_PROMOTED || m->state == MIRROR_FAILED_OVER;
}

/* Returns true if the mirror's partitions should fetch from the source. The link's owner also needs the ACLs
 * (broker/links/link_access.h). */
static inline bool mirror_is_copying(const struct link_record *link, const struct mirror_record *m)
{
    return !link->paused && (m->state == MIRROR_COPYING || m->state == MIRROR_PROMOTING);
}

/* The stored offsets of a partition, which are all -1 if the record has none. */
struct mirror_record_partition mirror_partition_offsets(const struct mirror_record *m,
                                                        int32_t partition);

/* Returns true while the mirror's partitions are being truncated to their stored end offsets (broker/links/link_truncation.h).
 * Returns false for NULL. */
static inline bool mirror_is_truncating(const struct mirror_record *m)
{
    return m != NULL && m->truncating_replicas.len > 0;
}

/* The offset before which a reversed topic keeps its records, whatever its source deletes. 0 for NULL and for other mirrors. */
static inline int64_t mirror_kept_end(const struct mirror_record *m, int32_t partition)
{
    return m != NULL && partition < m->kept_ends.len ? m->kept_ends.at[partition] : 0;
}
