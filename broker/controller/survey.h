/* broker/controller/survey.h: a survey queries the state of each replica of some partitions. The result says which partitions need a
 * forced recovery (takeover.h), and which replica to recover from. A survey changes nothing.
 *
 * OWNER  The core that starts the survey. The node must be part of a cluster, so that the core has peers.
 */
#pragma once

#include "broker/image/image.h"
#include "broker/peers/peers.h"
#include "broker/replica/replica_takeover.h"

enum { SURVEY_WINDOW = 8 }; /* partitions that are queried at the same time */

enum survey_outcome {
    SURVEY_HAS_LEADER,
    SURVEY_ELECTS,      /* the replicas that responded can elect a leader without data loss */
    SURVEY_NEEDS_FORCE, /* the partition can get a leader only by a forced recovery from `survivor` */
    SURVEY_NO_SURVIVOR, /* no usable replica answered */
};

struct survey_replica {
    enum replica_condition condition;
    int32_t last_term;  /* -1 if the replica is unreachable */
    int64_t end_offset; /* -1 if the replica is unreachable */
};

struct survey_row {
    const struct image_topic *topic; /* the image that holds the topic must outlive the survey */
    int32_t partition;
    struct survey_replica *replicas; /* room for each replica, in the image's order */
    /* The result. */
    enum survey_outcome outcome;
    int32_t survivor; /* index of the replica to recover from, or -1 */
    uint32_t term_seen;
    /* Only new replicas that have not caught up are usable, and a replica that may have all records is unavailable. */
    bool is_unfilled;
};

/* One survey, about 50 KiB in size. Embed it in the object that waits for the result. */
struct survey {
    struct survey_row
        *rows; /* each partition may have at most PARTITION_REPLICA_COUNT_MAX replicas */
    int32_t row_count;
    void (*done)(struct survey *s); /* called once, never from inside survey_start() */
    /* Private. */
    struct core *core;
    int32_t first, waiting;
    struct survey_query {
        struct peer_call call;
        struct survey *survey;
        struct replica_state state;
    } queries[SURVEY_WINDOW][PARTITION_REPLICA_COUNT_MAX];
};

/* Starts the survey, which must have at least one row. */
void survey_start(struct core *c, struct survey *s);
/* Cancels the survey, so that done() is not called. Also safe on a zeroed or finished survey. */
void survey_cancel(struct survey *s);

/* Sets the result of a row from the states of its replicas, in the image's order. No I/O. */
void survey_evaluate(struct survey_row *row, const struct replica_state *const states[]);
