/* tools/links/partition_pair.h: reads the same partition on two clusters side by side, in the order of the offsets.
 *
 * Failures have a reason that names the cluster. Memory is that of two consumers, whatever the partition's size.
 */
#pragma once

#include "tools/admin/cluster.h"
#include "tools/client/consumer.h"

/* A topic on one cluster. */
struct topic_side {
    struct cli *cli;
    struct metadata_response_topic topic; /* partitions in order */
    const struct cluster_offset *starts, *ends;
};

/* Loads the topic and the offsets of all its partitions into `arena`. Returns ERR_NOT_FOUND if the topic does not exist. */
enum err topic_side_load(struct cli *c, struct arena *arena, struct bytes name,
                         struct topic_side *out);
enum err topic_side_refresh_ends(struct topic_side *s, struct arena *arena);
/* Lists the current last stable offsets of all partitions. */
enum err topic_side_stable_ends(const struct topic_side *s, struct arena *arena,
                                const struct cluster_offset **out);

enum partition_reading {
    READ_EVERYTHING, /* includes aborted records and transaction markers */
    READ_RECORDS,    /* includes aborted records, but no markers */
    READ_COMMITTED,  /* the range must end at or before the last stable offset */
};

/* One side of a pair. The caller sets the first four fields. */
struct partition_cursor {
    const struct topic_side *side;
    int64_t from, to; /* `to` is exclusive; the range may be empty */
    enum partition_reading reading;

    struct consumer_partition position;
    struct consumer *consumer;
    struct consumed record;
    bool has_record, has_ended;
};

/* Opens a cursor to read only one side. Close the cursor even if this fails. */
enum err partition_cursor_open(struct partition_cursor *c, int32_t partition);
/* Afterwards the cursor has a record or has ended. Clear `has_record` to get the next one. */
enum err partition_cursor_fill(struct partition_cursor *c);
void partition_cursor_close(const struct partition_cursor *c);

/* Calls visit() for each offset at which either side has a record; the other one is then NULL. The records are valid during the call.
 * An error of visit() ends the walk and is returned. */
enum err partition_pair_walk(int32_t partition, struct partition_cursor a,
                             struct partition_cursor b,
                             enum err (*visit)(void *context, const struct consumed *a,
                                               const struct consumed *b),
                             void *context);

/* Names the first field in which two records differ, such as "value". Returns NULL if they are equal. */
const char *records_difference(const struct consumed *a, const struct consumed *b);

/* The producer id with which `weir link copy-back` appends the records of `origin` to another cluster, after its offset `from`. */
int64_t copy_back_producer_id(const struct topic_side *origin, int32_t partition, int64_t from);
