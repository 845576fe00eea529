/* broker/partition/machine_internal.h: what machine.c and machine_load.c share. Everything runs on the partition's core. */
#pragma once

#include "broker/partition/machine.h"

struct machine {
    const struct machine_kind *kind;
    struct partition
        *partition; /* NULL after machine_free(): the queued `step` frees the machine */
    struct core *core;
    struct list_link link; /* in core->partitions.machines */
    void *state;           /* NULL on a follower, after shutdown, or after a failed load */
    bool active, stopped;
    /* Loading. */
    struct message step;
    bool step_waits; /* `step` is in the core's queue */
    bool reading;    /* reads[current] is in use */
    bool ready;      /* reads[current] has completed */
    bool stale;      /* the state no longer matches the log and must be reloaded */
    struct timer retry;
    struct plog_read reads[2];
    int current;
    int64_t next_offset, end_offset;
    size_t loaded_bytes; /* bytes of state that this load has built */
    /* The free memory that the next load waits for, or 0 if it does not wait. */
    size_t wanted_bytes;
    size_t appended_bytes; /* since the load */
    bool is_unloaded;      /* from machines_unload_one() until the next load ends */
    int calm_retries;
    uint64_t loaded_us;              /* when the last load ended */
    uint64_t backoff_us;             /* doubles with each load whose state fails at once */
    bool must_back_off;              /* the next load waits for backoff_us */
    int32_t forced_term, copy_count; /* when the load began */
    uint64_t markers_applied;
};

/* Starts or continues the load in the next event loop iteration. Does nothing after machine_stop(). */
void machine_load_soon(struct machine *m);
/* Call when an append has failed. If the load has only just ended, the next one is delayed, because it would fail the same way. */
void machine_append_failed(struct machine *m);
/* True if the state depends on forced recoveries, and one, or a startup from copies, has become known since the load began. */
bool machine_has_missed_recovery(const struct machine *m);
/* Cancels the load and frees the state, permanently. */
void machine_stop(struct machine *m);
/* Frees a stopped machine. Its `step` must not be queued on a running core. */
void machine_destroy(struct machine *m);
