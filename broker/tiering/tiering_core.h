/* broker/tiering/tiering_core.h: what the tiered partitions of a core share: turns at the store, memory, and the upload quota. */
#pragma once

#include "broker/core/collect.h"
#include "broker/tiering/store_access.h"
#include "broker/tiering/tiering.h"

struct tiered_log;

enum { TIERING_SPARES_MAX = 4 };

struct tiering {
    struct core *core;
    struct list logs;       /* struct tiered_log */
    struct list waiting;    /* logs that wait for their turn to start a job */
    struct list jobs;       /* struct remote_job */
    int64_t opened_version; /* the image's version at startup; INT64_MAX if there was none */
    size_t reserved_bytes;
    struct buf spares[TIERING_SPARES_MAX]; /* buffers of uploaded objects, kept for reuse */
    int spare_count;
    struct timer spare_timer; /* frees the spare buffers */
    int probe_count;          /* running jobs of write_gate.c */
    bool is_store_silent;     /* a probe timed out, and no job has had a response since */
    uint64_t failing_us; /* when the first probe that failed since the last response began, or 0 */
    struct timer retry;  /* runs after there was no memory for a tiered_log */
    struct remote_purge *purge; /* remote_purge.h; core 0 only, NULL until needed */
    uint64_t
        pending_us; /* pending_deletions.c: since when some deletion has awaited the store; 0: none does */

    bool knows_backup; /* see remote_job_check_backup() */

    /* For store_access.c. Cores other than 0 use only `access`. */
    enum store_access access, sent_access;
    struct core_collect access_round;
    bool is_sending_access;
};

/* The most record bytes that an object may have now. */
size_t tiering_object_bytes(const struct core *c);
/* Returns true if the log may start a job that needs this much memory. Otherwise the log is queued,
 * and woken when its turn has come. */
bool tiering_take_turn(struct tiered_log *t, size_t bytes);
/* Takes the log out of the queue, if it is there. */
void tiering_leave_queue(struct tiered_log *t);
void tiering_wake_waiter(struct core *c);
/* For a job that has reserved `bytes`: replaces its new, empty buffer with a used one if that fits. */
void tiering_reuse_buffer(struct core *c, size_t bytes, struct buf *b);
/* May keep a finished job's buffer as a spare. The caller still calls buf_deinit(). */
void tiering_keep_buffer(struct core *c, size_t bytes, struct buf *b);

/* The broker's upload quota in bytes per second; INT64_MAX if there is none. */
int64_t tiering_copy_rate(const struct core *c);
/* Counts an upload against the quota, and returns how long it must wait. */
uint64_t tiering_charge(struct core *c, size_t bytes);

/* weir.remote.request.timeout.ms, which also scales the backoffs. */
uint64_t tiering_timeout_us(const struct core *c);
uint64_t tiering_backoff_us(struct core *c, uint32_t failures);
/* A write that has failed may still take effect, so a folder is swept several times after such an incident. Returns the time of
 * the next sweep, given that the last one began at `swept_us`, or 0 if that was the final one. */
uint64_t tiering_next_sweep_us(const struct core *c, uint64_t incident_us, uint64_t swept_us);
