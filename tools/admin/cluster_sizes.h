/* tools/admin/cluster_sizes.h: the disk usage of topics on all brokers, and when retention next deletes records. */
#pragma once

#include "schema/metadata.h"
#include "tools/cli/cli.h"

struct cluster_size {
    struct bytes topic;
    int32_t partition;
    int64_t bytes; /* size of one replica */
    /* Time until the oldest records are deleted, and the setting that causes it (null if none does, or if not reported). */
    int64_t next_deletion_ms;
    struct bytes next_deletion_by;
};

struct cluster_sizes {
    struct cluster_size *at; /* sorted by topic */
    int32_t count;
    bool known;           /* false if a request to any broker failed */
    bool has_silent_node; /* true if `silent_node` did not respond */
    int32_t silent_node;
};

/* Gets the sizes of the topics in `m` from every broker. */
struct cluster_sizes cluster_sizes(struct cli *c, const struct metadata_response *m);
/* Gets the sizes of one topic's partitions, from their leaders only. */
struct cluster_sizes cluster_sizes_of_topic(struct cli *c, const struct metadata_response_topic *t);
/* Returns the total bytes of the topic's replicas, or -1 if unknown. */
int64_t cluster_sizes_of(const struct cluster_sizes *s, struct bytes topic);
/* Returns the replica with the earliest deletion in this partition (-1: in any partition), or NULL if none is due. */
const struct cluster_size *cluster_next_deletion(const struct cluster_sizes *s, struct bytes topic,
                                                 int32_t partition);
/* Adds two table cells: the time until the next deletion, and the setting that causes it. */
void cluster_next_deletion_cells(struct cli_table *t, const struct cluster_size *next);
