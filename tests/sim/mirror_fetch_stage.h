/* tests/sim/mirror_fetch_stage.h: a test fixture: a cluster with one mirror topic, whose source is a scripted broker.
 *
 * The stage writes the link's and the mirror's records itself, so that a scenario tests the partitions' leaders alone. A scenario changes
 * the source by changing the fields.
 */
#pragma once

#include "broker/links/mirror_status.h"
#include "schema/fetch.h"
#include "tests/sim/mirror_source.h"
#include "tests/sim/script_client.h"
#include "tests/unit/outbound_server.h"

enum { FETCH_STAGE_BROKERS = 3, FETCH_STAGE_PARTITIONS = 3, FETCH_STAGE_BATCHES = 80 };

struct source_partition {
    struct mirror_source log;
    int available; /* batches that were written so far */
    int64_t start;
    bool lacks_epochs; /* as after its message format was lowered */
    int32_t epoch_max; /* above 0: a fetch with a later last epoch has diverged */
    /* if positive, the last stable offset to report; otherwise the log start is reported */
    int64_t stable_end;
    struct bytes instead;   /* if not empty: the records of every response */
    int64_t instead_end;    /* if positive, `instead` applies only to fetches below this offset */
    enum kafka_error error; /* every fetch gets this error */
};

struct fetch_stage {
    struct cluster_stage cluster;
    struct script_client *client;
    /* These may be set before fetch_stage_begin(). */
    bool is_tiered;
    const char *topic;
    int32_t replicas;

    struct link_record link;
    struct mirror_record mirror;

    struct server server;
    struct uuid source_id; /* zero: the topic is deleted */
    bool has_sessions;
    const struct server *stale; /* this further broker of the source knows no leaders */
    struct source_partition partitions[FETCH_STAGE_PARTITIONS];
    struct source_session {
        int32_t epoch;
        bool has[FETCH_STAGE_PARTITIONS];
        struct fetch_request_partition asked[FETCH_STAGE_PARTITIONS];
        int64_t told_end[FETCH_STAGE_PARTITIONS], told_start[FETCH_STAGE_PARTITIONS];
    } sessions[SERVER_PEERS];
    uint64_t sent_bytes; /* bytes of records that the source has sent */
};

/* Sets everything up. The source has no records yet, and the topic is no mirror until fetch_stage_write(). */
void fetch_stage_begin(struct fetch_stage *s, struct scenario_run *run);
/* Writes s->link and s->mirror to the metadata. There must be no faults. */
void fetch_stage_write(struct fetch_stage *s);
/* Returns false if the partition has no leader that reports. */
bool fetch_stage_status(struct fetch_stage *s, int32_t partition, struct mirror_status *out);
/* Waits until the partition has all that its source has, and compares every replica with the source. */
void fetch_stage_await_copy(struct fetch_stage *s, int32_t partition);
struct mirror_status fetch_stage_await_stop(struct fetch_stage *s, int32_t partition);
void fetch_stage_end(struct fetch_stage *s);

uint64_t fetch_stage_draw(const struct fetch_stage *s, uint64_t low, uint64_t high);
/* Makes this many batches available in each partition of the source. */
void fetch_stage_write_up_to(struct fetch_stage *s, int count);
/* Calls fetch_stage_await_copy() for each partition. */
void fetch_stage_await_all(struct fetch_stage *s);
/* The source has few connections, and keeps those of a machine that has lost power. */
void fetch_stage_break_connections(struct fetch_stage *s);
/* Sends one record to partition 0 of the mirror. */
struct script_ack fetch_stage_produce(struct fetch_stage *s);
/* Fails over, and checks that partition 0 becomes writable where its copying ended. */
void fetch_stage_fail_over(struct fetch_stage *s);
