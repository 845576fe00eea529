/* tests/sim/streams_app.h: a simulated Kafka Streams application, and the model that checks its group.
 *
 * Three processes with two members each run one topology with a repartition topic and a changelog. Members leave, crash and restart
 * at random, and some are static. They commit offsets for their tasks.
 *
 * A member has a lease for half a session timeout after it sent a heartbeat that succeeded; the other half allows for a deposed
 * coordinator that still responds. The model checks every response:
 *
 *   - Members with leases never share an active task, and no process holds a task twice.
 *   - A member with a lease is not forgotten, and its epoch does not fall, across failovers, restarts and compaction.
 *   - A member with a lease may commit offsets for its tasks.
 */
#pragma once

#include "tests/sim/scenario.h"

#define STREAMS_APP_GROUP "wordcount"
/* the caller creates this topic; the broker creates the internal ones */
#define STREAMS_APP_SOURCE "lines"

enum { STREAMS_APP_PARTITIONS = 5 };

/* The brokers need these settings and the options' session timeout. */
#define STREAMS_APP_SETTINGS                                                                       \
    "group.streams.min.session.timeout.ms", "1000", "group.streams.min.heartbeat.interval.ms",     \
        "100", "group.streams.heartbeat.interval.ms", "500", "group.streams.num.standby.replicas", \
        "1", "group.streams.initial.rebalance.delay.ms", "500",                                    \
        "group.streams.assignment.interval.ms", "300"

struct streams_app_options {
    struct sim *sim;
    uint64_t seed;
    int server_count;
    int16_t replicas;     /* the replication factor of the internal topics */
    int64_t session_ms;   /* group.streams.session.timeout.ms */
    const char *user;     /* NULL: no login */
    bool may_lack_memory; /* the brokers may refuse the first commit of a partition */
};

struct streams_app;

struct streams_app *streams_app_new(const struct streams_app_options *o);
void streams_app_free(struct streams_app *app);
/* From now on no member leaves, crashes or commits. */
void streams_app_calm(struct streams_app *app);
/* Returns NULL if all members are in one epoch, and each task has one owner and its standby. Otherwise what is missing. */
const char *streams_app_pending(const struct streams_app *app);
/* Changes whenever a member's id, epoch or tasks change. */
uint64_t streams_app_changes(const struct streams_app *app);
/* True if every member has sent a successful heartbeat since that time of the simulation. */
bool streams_app_was_heard_since(const struct streams_app *app, uint64_t since_us);
