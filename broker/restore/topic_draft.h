/* broker/restore/topic_draft.h: turns what was read from a topic's folder into the topic that a restore creates. No I/O. */
#pragma once

#include "broker/restore/folder_reader.h"
#include "schema/apply_restore.h"
#include "schema/restore_remote_topic.h"

/* The topic to be restored. The caller sets `arena` and zeroes the rest. */
struct topic_draft {
    struct arena *arena;
    struct apply_restore_request request;
    struct restore_remote_topic_response_partitions partitions;
    struct string_array notes;
    struct bytes cluster_id; /* from the newest manifest; null if there is none */
    int64_t missing_offsets;
    int32_t guessed_count; /* partitions that have objects but no manifest */

    /* Private. */
    int64_t revision, producer_id_max;
    int32_t response_room, request_room, replica_count;
};

/* Grows the draft to at least `partition_count` partitions, which are empty until
 * topic_draft_add(). Fails with ERR_NOMEM, or ERR_LIMIT if there are too many. */
enum err topic_draft_grow(struct topic_draft *d, int64_t partition_count);
/* Adds the reader's last result, and reorders its entries. Can fail with ERR_NOMEM or ERR_LIMIT. */
enum err topic_draft_add(struct topic_draft *d, struct folder_reader *r, int32_t partition);
/* Adapts the topic to this cluster. First set the request's topic_id and folder_id, and its topic_name if there was no manifest.
 * `source` may be NULL. `replication_factor` is -1 unless the user chose one. The draft is incomplete if the arena is exhausted. */
void topic_draft_finish(struct topic_draft *d, const struct core *c,
                        const struct other_cluster *source, int16_t replication_factor);
