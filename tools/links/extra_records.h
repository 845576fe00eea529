/* tools/links/extra_records.h: finds and saves the records that only the old cluster has, before a link is reversed.
 *
 * These are the records that a read_committed consumer gets from the old cluster but not from the new one, and those of transactions
 * that are still open on the old cluster. So they include a transaction that the failover aborted and the old cluster then committed.
 * The records of open transactions are kept apart, because their producers have probably sent them again.
 */
#pragma once

#include "schema/describe_links.h"
#include "tools/links/partition_pair.h"

struct extra_records {
    struct topic_side old, new;
    const struct describe_links_response_mirror *mirror; /* as the new cluster describes it */
};

/* Sets *out to whether the old cluster's partitions end where the copying did, and end with the same records. Only then can they
 * continue as mirrors. */
enum err extra_records_can_continue(const struct extra_records *x, bool *out);

enum extra_kind { EXTRA_COMMITTED, EXTRA_UNFINISHED, EXTRA_KINDS };

enum err extra_records_count(const struct extra_records *x, int64_t counts[EXTRA_KINDS]);
/* Writes them durably to files below `directory`, in the form of `weir consume -o jsonl`, and sets the paths, which live in the old
 * cluster's command arena. It creates no file for no records. A file of an earlier run is kept, because retention may have deleted
 * some of its records since. */
enum err extra_records_save(const struct extra_records *x, struct bytes directory,
                            int64_t counts[EXTRA_KINDS], struct bytes paths[EXTRA_KINDS]);
