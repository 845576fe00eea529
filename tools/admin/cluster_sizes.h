/* tools/admin/cluster_sizes.h: what topics take on the disks of all brokers, and when some of it goes. */
#pragma once

#include "schema/metadata.h"
#include "tools/cli/cli.h"

struct cluster_size {
    struct bytes topic;
    int32_t partition;
    int64_t bytes; /* of one replica */
    /* Its first records go in so many milliseconds, by this setting; null: by none, or the broker does not say. */
    int64_t next_deletion_ms;
    struct bytes next_deletion_by;
};

struct cluster_sizes {
    struct cluster_size *at; /* by topic */
    int32_t count;
    bool known; /* false: a broker did not say */
};

/* Asks every broker about the topics in `m`. */
struct cluster_sizes cluster_sizes(struct cli *c, const struct metadata_response *m);
/* Asks the leaders of one topic about that. */
struct cluster_sizes cluster_sizes_of_topic(struct cli *c, const struct metadata_response_topic *t);
/* Of all partitions; -1: not known. */
int64_t cluster_sizes_of(const struct cluster_sizes *s, struct bytes topic);
/* Where records go next: of this partition, or of all when it is -1. NULL: nowhere. */
const struct cluster_size *cluster_next_deletion(const struct cluster_sizes *s, struct bytes topic,
                                                 int32_t partition);
/* Two cells: in how long, and by which setting. */
void cluster_next_deletion_cells(struct cli_table *t, const struct cluster_size *next);
