/* tools/links/reversal_plan.h: decides how much of a topic the old cluster keeps when a link is reversed. */
#pragma once

#include "schema/describe_links.h"
#include "tools/links/partition_pair.h"

struct open_transaction {
    int64_t producer_id, first_offset;
};

/* Offsets in a partition of the old cluster. */
struct partition_reversal {
    int64_t older_end; /* below this offset, the new cluster may have deleted or skipped records */
    int64_t
        differs_from; /* from this offset on, a consumer may see other records on the new cluster */
    int64_t common_end;   /* a group that has read further must go back to this offset */
    int64_t new_end;      /* the log's end after the reversal; 0: it is emptied */
    int64_t removed_from; /* the first offset that the reversal may remove */
    int64_t kept_end;     /* records below this offset stay, whatever the new cluster deletes */
    struct open_transaction *open; /* transactions that are open at common_end; NULL if unknown */
    size_t open_count;
};

struct reversal_plan {
    /* Set by the caller. */
    struct topic_side old, new;
    const struct describe_links_response_mirror *mirror; /* as the new cluster describes it */
    /* The old cluster's mirror if it has stopped, and otherwise NULL. */
    const struct describe_links_response_mirror *stopped;
    bool can_truncate; /* true from feature level 5 on; if false, a topic that differs is deleted */

    bool is_compacted; /* the old cluster compacts the topic */
    bool can_continue; /* nothing is truncated or deleted */
    bool has_gap;      /* the new cluster has deleted records that follow a truncated partition */
    /* Number of partitions that are emptied although their first records are on both clusters. */
    int32_t emptied_count;
    bool rewinds; /* some partition must copy records again that both clusters already have */
    int64_t tombstone_ms;         /* the lower delete.retention.ms of the two clusters */
    int64_t kept_offsets;         /* how many offsets before older_end stay on the old cluster */
    struct bytes shorter_setting; /* a setting by which the new cluster keeps less; may be null */
    /* Topic overrides that links do not copy; each item begins with ", ". */
    struct bytes local_settings;
    int64_t *rewritten_ends; /* per partition: truncation is possible only above this offset */
    struct partition_reversal *partitions;
};

/* Fills in the results, which live in `arena`. */
enum err reversal_plan_make(struct reversal_plan *x, struct arena *arena);
/* True if the new cluster certainly got this record of the old one, with the same outcome. Compaction may have replaced it since. */
bool reversal_was_copied(const struct partition_reversal *p, const struct consumed *record);
