/* tests/sim/tiered_model.h: a tiered topic on a simulated cluster, what its clients were told, and what the bucket must hold.
 *
 * PROMISES  An acknowledged record stays readable until it is trimmed, and a trimmed one never comes back, not even from the
 *           bucket. Whatever a replica has deleted locally can be restored from the bucket alone. In the end the bucket has nothing else.
 */
#pragma once

#include "broker/tiering/tiering.h"
#include "schema/metadata_records.h"
#include "tests/sim/bucket.h"
#include "tests/sim/script_records.h"

#define TIERED_TOPIC "archive"
/* Broker settings. The timeout scales the sweeps, the last of which comes after 20 s. */
#define TIERED_SETTINGS                                                               \
    "weir.remote.url", "file:///simulated", "weir.remote.request.timeout.ms", "1000", \
        "weir.remote.state.topic.num.partitions", "2", "weir.remote.heartbeat.interval.ms", "0"

enum { TIERED_PARTITIONS_MAX = 2, TIERED_OFFSETS_MAX = 8192 };

struct tiered_model {
    struct cluster_stage *stage;
    struct script_client *client; /* its arena must be reset now and then */
    struct bucket *bucket;
    int32_t partition_count;
    bool expires; /* retention may delete acknowledged records */
    bool
        awaits_trims; /* and deletions, for longer than the broker's timeout; a leader must be serving */

    int32_t serial; /* the serial number of the last record sent */
    struct tiered_partition {
        /* serial numbers of the acknowledged records, by offset; 0 for none */
        int32_t serials[TIERED_OFFSETS_MAX];
        int64_t acked_end;
        /* the highest trim offsets that were sent and acknowledged */
        int64_t trim_sent, trim_acked;
        int64_t read_at;
        int64_t restored_end; /* objects below this offset are valid even without a manifest */
    } partitions[TIERED_PARTITIONS_MAX];
};

/* Faults whose late writes end before the last sweep. */
struct bucket_faults tiered_faults(void);

/* These make one attempt each. tiered_write() returns true if the batch was acknowledged. */
bool tiered_write(struct tiered_model *m, int32_t partition, int32_t records);
enum kafka_error tiered_trim(struct tiered_model *m, int32_t partition, int64_t offset);
/* Changes the settings of any topic. `settings` is name, value, ..., NULL. */
enum kafka_error tiered_alter(struct tiered_model *m, const char *name,
                              const char *const *settings);
enum kafka_error tiered_delete(struct tiered_model *m, const char *name);
/* Writes, reads and sometimes trims, and then calls tiered_check_bucket(). Any node may be down. */
void tiered_act(struct tiered_model *m);

/* Checks that the bucket has every untrimmed record that a replica has deleted locally. */
void tiered_check_bucket(const struct tiered_model *m);
/* Reads the whole partition from its leader. */
void tiered_check_records(struct tiered_model *m, int32_t partition);
/* Returns NULL if all records are uploaded, no work is left, and the bucket has nothing that is not needed.
 * Otherwise what is missing. */
const char *tiered_pending(const struct tiered_model *m);
/* Does any object contain the acknowledged record with this offset? */
bool tiered_bucket_has(const struct tiered_model *m, int32_t partition, int64_t offset);
/* The folder of any tiered topic, without its arrays; zeroed if no running broker knows one. `name` must outlive the result. */
struct remote_folder_record tiered_copy_folder(const struct tiered_model *m, const char *name);
/* True if a manifest of partition 0 in the folder has records, and no copy of a heartbeat says that it is deleted. */
bool tiered_is_restorable(const struct tiered_model *m, const struct remote_folder_record *folder);

/* The serving replica, or NULL. */
const struct partition *tiered_leader(const struct tiered_model *m, int32_t partition);
/* Returns the leader's tiering status, or a zeroed struct if no replica serves. */
struct tiering_status tiered_status(const struct tiered_model *m, int32_t partition);
/* The topic's folder according to any running broker, or NULL. */
const struct remote_folder_record *tiered_folder(const struct tiered_model *m);
