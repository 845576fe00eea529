/* tests/sim/sim_keyed.h: a compacted log on a simulated machine, with a model that checks it across crashes.
 *
 * It is one of a storage_host's logs, but is excluded from the host's model. This model has every appended record. Reads must
 * return a subsequence of them that includes the newest record of each key. With transactions, the log is read as with
 * read_committed: nothing past the last stable offset, and nothing aborted.
 */
#pragma once

#include "tests/sim/sim_storage.h"

enum { KEYED_TRANSACTIONAL = 3 }; /* producers that send within transactions */

struct keyed_record {
    int key;        /* -1: the marker of a transaction */
    int producer;   /* -1: not within a transaction */
    bool committed; /* for a marker: commit or abort */
    bool tombstone;
    int64_t timestamp;
};

struct keyed_log {
    struct storage_host *host;
    int log;
    struct keyed_record *records; /* by offset */
    int64_t count, cap, acked;
    int keys;
    int32_t sequence; /* the idempotent producer's sequence number */
    int32_t sequences[KEYED_TRANSACTIONAL];
    bool transactions;       /* half of the batches are transactional */
    int64_t tombstones;      /* tombstones seen by the last check */
    int64_t first_tombstone; /* the offset of the first tombstone, or INT64_MAX */
    struct compression *compression;
};

void keyed_log_init(struct keyed_log *k, struct storage_host *h, int log, int keys);
void keyed_log_deinit(struct keyed_log *k);
/* Appends one batch of random records, with a varying codec. */
enum err keyed_log_append(struct keyed_log *k, int records, int value_bytes);
/* Appends the marker for a producer's open transaction, if there is one. */
enum err keyed_log_end(struct keyed_log *k);
/* Returns the offset up to which the log may be compacted. */
int64_t keyed_log_limit(const struct keyed_log *k);
/* Call after a restart. Acknowledged records must be present; later ones may be lost. */
void keyed_log_reopened(struct keyed_log *k);
/* Reads and checks the whole log. Returns the number of records. */
int64_t keyed_log_check(struct keyed_log *k);
/* Runs the store until no compaction is in progress. */
void keyed_log_settle(struct keyed_log *k);
