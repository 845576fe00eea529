/* tests/sim/log_dirs_stage.h: three brokers with three disks each. Broker 0 has the unreplicated topic SOLE, and its disk /a gets the faults.
 *
 * MODEL    The end and the disk of each unreplicated partition. It takes writes if and only if its disk works, and always continues
 *          at its end. The stage checks the records and votes of replicated partitions.
 */
#pragma once

#include "tests/sim/script_records.h"

#define ALL_DIRS "/data0,/a,/b"
#define SOLE     "sole"
#define IDLE     "idle"

enum { BROKERS = 3, PARTITIONS = 9, SECOND_US = 1000 * 1000, PATIENCE_US = 60 * SECOND_US };

struct disks {
    struct cluster_stage stage;
    struct script_client *client;
    struct sim_disk *a[BROKERS], *b[BROKERS];
    const char *list; /* log.dirs at the next startup */
    int64_t ends[PARTITIONS];
    bool is_on_a[PARTITIONS];
    int32_t read_epochs[PARTITIONS],
        seen_epochs[PARTITIONS]; /* of IDLE: its record's, and the highest in Metadata */
};

struct disks disks_of(struct scenario_run *run);
/* Starts the cluster and creates SOLE and IDLE. IDLE has `replicas` replicas, and one record in each partition. */
void disks_begin(struct disks *d, int32_t replicas);
/* The same without random delays, for scenarios with time limits. */
void disks_begin_steady(struct disks *d, int32_t replicas);
/* Starts the stopped broker 0 with `list` as log.dirs. */
void disks_start(struct disks *d, const char *list);

/* Is the replica in the log directory at `path`? */
bool disks_is_in(const struct partition *p, const char *path);
/* Returns the first partition of SOLE that is on /a. */
int32_t disks_first_on_a(const struct disks *d);
/* Writes one record. The caller updates `ends`. */
struct script_ack disks_write_to(struct disks *d, int broker, const char *topic, int32_t partition);

/* Writes to each partition of SOLE, and compares the result and each broker's Metadata with the model. */
void disks_check_sole(struct disks *d, bool a_works);
/* Waits for `us` microseconds, and checks that each partition has a leader that is not on broker 0's /a. */
void disks_check_leaders_move_in(struct disks *d, const char *topic, uint64_t us);
/* The same with the promised 2 s. */
void disks_check_leaders_move(struct disks *d, const char *topic);
/* Waits until broker 0 has all its replicas, and consumers of IDLE can resume. */
void disks_wait_until_whole(struct disks *d);
