/* tests/sim/bands_stage.h: a stand-in for the share groups of one partition, which uses its queue state and its bands directly.
 *
 * On whichever broker serves the partition, it appends records, takes them from a reader, and stores the reader's position with
 * a bitmap of what it took. It also fills, empties and drops some other groups.
 *
 * CHECKED  A load gives exactly one version of the state, and none older than a version that was confirmed before. No version is
 *          confirmed with two contents. The state is never ahead of the log. No offset is yielded twice or before it is due, no
 *          duplicate is yielded, and none is passed over while it is ready and of higher priority. The backlog is counted right.
 */
#pragma once

#include "broker/maps/durable_map.h"
#include "broker/queues/bands/bands.h"
#include "tests/sim/script_client.h"

#define BANDS_TOPIC "jobs"

enum {
    BANDS_RECORDS_MAX = 14000,
    BANDS_VERSIONS_MAX = 20000,
    BANDS_SCRATCH_GROUPS = 3,
    BANDS_SCRATCH_KEYS = 600,
};

struct bands_stage;

/* The state that is stored. */
struct bands_model {
    struct {
        int64_t version, log_end;
        uint64_t sum; /* the sum of the hashes of all other entries */
    } head;
    uint64_t taken[BANDS_RECORDS_MAX / 64 + 1];
    uint32_t scratch[BANDS_SCRATCH_GROUPS][BANDS_SCRATCH_KEYS]; /* 0: no entry */
    struct bands_position position;
};

struct bands_user {
    struct bands_stage *stage;
    struct partition *partition; /* NULL while the queue state is closed */
    struct partition_observer observer;
    struct durable_map *state;
    struct bands_reader *reader; /* NULL while the queue state is loading */
    struct bands_model model;
    int64_t version_min, committed_version, valid_end;
    uint64_t marks[BANDS_VERSIONS_MAX], sums[BANDS_VERSIONS_MAX];
};

struct bands_stage {
    struct cluster_stage cluster;
    int32_t replicas;     /* 0: one on each broker */
    int64_t record_count; /* appended up to this offset */
    int64_t delay_ms_max; /* measured from bands_stage_begin() */
    enum bands_order order;
    bool takes, deletes, loses_records, loses_ids;
    bool reorders;           /* the reader changes between PRIORITY and IN ORDER */
    bool has_short_segments; /* short segments give the index many blocks */
    bool stays_open;         /* if false, the state is closed and reopened at random */

    struct script_client *client;
    struct sim_random *random;
    int64_t begin_ms, confirmed_version, deleted_to, pass_runs;
    int64_t ids_from; /* no record below this offset gets a duplicate */
    uint64_t *confirmed_sums;
    struct bands_user *users; /* by broker */
};

/* Returns the usual options. */
struct bands_stage bands_stage_of(struct scenario_run *run, int brokers);
/* Creates the topic with one more setting (may be NULL), in a world without faults. */
void bands_stage_begin(struct bands_stage *s, const char *name, const char *value);
void bands_stage_run_for(struct bands_stage *s, uint64_t us);
/* Runs until every record is taken and that is confirmed. Returns the user that saw it. */
struct bands_user *bands_stage_finish(struct bands_stage *s);
void bands_stage_end(struct bands_stage *s);

/* Returns NULL if the broker is down or has no replica. */
struct partition *bands_stage_partition(const struct bands_stage *s, int broker);
/* Returns the due time of the record at this offset, or 0 if the record has none. */
int64_t bands_stage_due_ms(const struct bands_stage *s, int64_t offset);
/* Returns the offset of the last duplicate below `end`, or 0. */
int64_t bands_stage_last_duplicate(const struct bands_stage *s, int64_t end);
/* Deletes the originals of some duplicates that no reader has passed yet. */
enum kafka_error bands_stage_trim(struct bands_stage *s, int leader);
enum kafka_error bands_stage_trim_to(struct bands_stage *s, int leader, int64_t offset);
