/* tests/sim/script_records.h: a script writes and reads single records, commits offsets, and takes part in share groups.
 *
 * Every function makes one attempt, unless it says otherwise. NETWORK_EXCEPTION means that there was no answer.
 */
#pragma once

#include "protocol/batch_builder.h"
#include "tests/sim/script_client.h"

#define SCRIPT_MEMBER_ID "script-member-AAAAAAAA"

/* Produces one batch with acks=all and without a producer id to the current leader. The timestamps are set here. */
struct script_ack script_try_produce(struct script_client *c, const char *topic, int32_t partition,
                                     const struct batch_builder_record *records, int32_t count);

struct script_producer {
    struct bytes transactional_id; /* null: only idempotent */
    int64_t id;
    int16_t epoch;
    const char *topic; /* this field and the following ones describe the next batch */
    int32_t partition;
    int32_t sequence;     /* sequence number of the batch's first record */
    int64_t timestamp_ms; /* 0: the client's clock */
};
/* Like script_try_produce(), with a producer id. A transactional batch adds its partition to the transaction. */
struct script_ack script_try_produce_as(struct script_client *c, const struct script_producer *as,
                                        const struct batch_builder_record *records, int32_t count);

struct script_record {
    int64_t offset, timestamp_ms;
    struct bytes key, value, headers;
};
/* The last header of that name; null if there is none. */
struct bytes script_record_header(const struct script_record *r, const char *name);

struct script_reader {
    const char *topic;
    int32_t partition;
    void (*take)(void *context, const struct script_record *r);
    void *context;
    int64_t next;                  /* the offset to read from; advanced by each fetch */
    int64_t start, high_watermark; /* from the last successful fetch */
};
/* Sends one Fetch with read_uncommitted. If `next` is below the log start, moves `next` to the log start instead. */
enum kafka_error script_try_fetch(struct script_client *c, int broker, struct script_reader *r);
/* Like script_try_fetch(), with read_committed and without transaction markers. A success sets *stable to the last
 * stable offset. */
enum kafka_error script_try_fetch_committed(struct script_client *c, int broker,
                                            struct script_reader *r, int64_t *stable);
/* Reads from the leader up to the high watermark, with retries. The seed fails if that is not possible. */
void script_read_all(struct script_client *c, struct script_reader *r);

/* Sets `next` to the group's committed offset, or to 0 if it has none. Returns false after any error. */
bool script_try_load_offset(struct script_client *c, int coordinator, struct bytes group_id,
                            struct script_reader *r);
/* Commits `next` without a leader epoch, for a group without members. Returns false after any error. */
bool script_try_commit_offset(struct script_client *c, int coordinator, struct bytes group_id,
                              const struct script_reader *r);

/* A new member subscribes to the topic, and sends no further heartbeat. Tries each broker once. */
enum kafka_error script_try_join(struct script_client *c, int broker_count, const char *group,
                                 const char *topic);
/* One ShareFetch in a new session, which acknowledges nothing. `next` is ignored. */
enum kafka_error script_try_share_fetch(struct script_client *c, const char *group,
                                        struct script_reader *r);
/* Asks this broker for the group's coordinator. Returns -1 if there is no answer or no coordinator. */
int script_try_coordinator(struct script_client *c, int broker, struct bytes group);
