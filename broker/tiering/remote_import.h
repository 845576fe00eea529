/* broker/tiering/remote_import.h: the import job, and its steps that download records. Only their files include it. */
#pragma once

#include "base/array.h"
#include "broker/tiering/remote_scan.h"

enum log_match {
    LOG_MATCHES,    /* the objects have the log's records, as far as both reach */
    LOG_WAS_FILLED, /* the log has the empty batches of an interrupted catch-up */
    LOG_DIFFERS,    /* the log has other records, or the comparison failed */
};

/* The steps of an import, in order. The last two run only if the log must catch up. */
enum import_step {
    IMPORT_LISTING,
    IMPORT_READING_MANIFEST,
    IMPORT_MATCHING_LOG,      /* State for log_match.c. */
    IMPORT_FINDING_MARKERS,   /* cut_transactions.c */
    IMPORT_FINDING_PRODUCERS, /* uploaded_sequences.c */
};

struct remote_import {
    struct remote_scan scan;
    enum import_step step;
    ARRAY_OF(struct remote_entry) found; /* all objects in the folder */
    /* the newest manifest; if the folder record names a history, the newest of that history */
    struct listed_manifest newest;
    struct remote_state state;
    struct remote_list list; /* the objects of state.range */
    remote_step *after_step; /* the `done` of the three functions below */

    /* log_match.c */
    enum log_match match;
    int64_t common_end;        /* the end of the log or of the objects, whichever is lower */
    struct batch_header local; /* the log's last batch before common_end */

    /* State for cut_transactions.c and uploaded_sequences.c. */
    struct buf last_batches;  /* struct producer_batch */
    struct forgotten omitted; /* the uploaded batches that last_batches lacks */
    int64_t
        untimed_end; /* the timestamps of the objects below this offset must be added to `omitted` */
    int64_t skew_ms;        /* how far the clients' timestamps are ahead of the objects' */
    int64_t sequences_from; /* objects from this offset on are searched for last_batches */
    bool may_be_foreign;    /* another cluster may have uploaded those objects */
    ARRAY_OF(struct batch_end_transaction) open; /* the transactions without a marker so far */
    size_t entry; /* the index in `list` of the next object to search */
    enum err err;
};

/* Returns the import of a job that must be at this step. */
static inline struct remote_import *import_at(struct remote_job *j, enum import_step step)
{
    ASSERT(((struct remote_import *)j)->step == step);
    return (struct remote_import *)j;
}

/* Compares the local log with im->list, and sets im->match. */
void log_match_start(struct remote_import *im, remote_step *done);
/* Fills the session's `markers` for the transactions that have records in im->list, but no marker. */
void cut_transactions_find(struct remote_import *im, remote_step *done);
/* Fills the session's `sequences` for a log that ends at im->common_end. */
void uploaded_sequences_find(struct remote_import *im, remote_step *done);
