/* broker/tiering/remote_import.h: the import job, and its steps that download records. Only their files include it. */
#pragma once

#include "broker/tiering/manifest_download.h"
#include "broker/tiering/remote_scan.h"

enum log_match {
    LOG_MATCHES,    /* the objects have the log's records, as far as both reach */
    LOG_WAS_FILLED, /* an interrupted TIERED_RESUMING has found that before */
    LOG_DIFFERS,    /* or it is unknown */
};

struct remote_import {
    struct remote_scan scan;
    struct buf found; /* struct remote_entry */
    struct manifest_download
        newest; /* of the history that the folder record names, if it has one */
    struct remote_state state;
    struct remote_list list; /* of `state` */
    remote_step *after_step;

    /* log_match.c */
    enum log_match match;
    int64_t common_end;
    struct plog_read read;
    bool has_read;
    struct batch_header local;

    /* cut_transactions.c and uploaded_sequences.c */
    struct buf last_batches; /* struct producer_batch */
    int64_t sequences_from;  /* the offset from which objects are searched for them */
    struct buf open;         /* struct batch_end_transaction */
    size_t entry;
    enum err err;
};

/* Compares the local log with im->list, and sets im->match. */
void log_match_start(struct remote_import *im, remote_step *done);
/* Releases its read of the log, if there is one. */
void log_match_release(struct remote_job *j);
/* Fills the session's `markers` for the transactions that have records in im->list, but no marker. */
void cut_transactions_find(struct remote_import *im, remote_step *done);
/* Fills the session's `sequences` for a log that ends at im->common_end. */
void uploaded_sequences_find(struct remote_import *im, remote_step *done);
