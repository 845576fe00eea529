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
    struct open_transaction *open; /* at common_end; NULL: not known */
    size_t open_count;
};

struct reversal_plan {
    /* Set by the caller. */
    struct topic_side old, new;
    const struct describe_links_response_mirror *mirror; /* as the new cluster describes it */
    /* The old cluster's mirror if it has stopped, and otherwise NULL. */
    const struct describe_links_response_mirror *stopped;
    bool can_truncate; /* feature level 5; otherwise a topic that differs is deleted */

    bool is_compacted; /* on the old cluster */
    bool can_continue; /* nothing is truncated or deleted */
    bool has_gap;      /* the new cluster has deleted records that follow a truncated partition */
    int32_t
        emptied_count; /* partitions that lose, from their start, records that both clusters have */
    bool rewinds;      /* some partition gets records again that both clusters have */
    int64_t tombstone_ms;         /* the lower delete.retention.ms of the two */
    int64_t kept_offsets;         /* how many offsets before older_end stay on the old cluster */
    struct bytes shorter_setting; /* a setting by which the new cluster keeps less; may be null */
    struct bytes local_settings;  /* overrides that no link copies, each after ", " */
    int64_t *rewritten_ends;      /* by partition; it can be truncated only above this offset */
    struct partition_reversal *partitions;
};

/* Fills in the results, which live in `arena`. */
enum err reversal_plan_make(struct reversal_plan *x, struct arena *arena);
/* True if the new cluster certainly got this record of the old one, with the same outcome. Compaction may have replaced it since. */
bool reversal_was_copied(const struct partition_reversal *p, const struct consumed *record);
