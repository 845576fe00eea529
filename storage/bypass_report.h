/* storage/bypass_report.h: a store reports its rate to the trial of the data directory (bypass_trial.h), and learns the result.
 *
 * Internal to storage. All functions run on the store's core.
 */
#pragma once

#include "base/env.h"
#include "storage/bypass_trial.h"

struct store;

/* A message that a store sends to the first store of the group, which returns it. The core that currently has the message owns it. */
struct bypass_report {
    struct env_job job;
    uint32_t sender; /* index in the store group */
    struct bypass_sample sample;
    struct bypass_window window; /* used by the first store */
    bool prefers_bypass;         /* the first store's answer */
};

/* A store's own state. */
struct bypass_reporter {
    struct env_lane *lane; /* carries only reports, so that they never wait for the disk */
    struct bypass_sample unsent;
    uint64_t sent_us;
    bool is_away;        /* this store's report has not come back from the first store yet */
    bool prefers_bypass; /* the last answer from the first store */

    /* When the journal group in flight was started. */
    uint64_t began_us;
    /* Bytes that the group makes durable, including those that bypass the journal. */
    uint64_t bytes;

    /* Bytes from logs that would bypass the journal if bypassing were preferred. */
    uint64_t moderate_bytes;
};

/* Call when a journal group is about to be written. The logs in the group then add to `bytes` and `moderate_bytes`. */
void bypass_report_begin_group(struct store *s);
/* Call when the journal group in flight has become durable. */
void bypass_report_end_group(struct store *s);
/* Call when this many bytes have been written to segment files. */
void bypass_report_flushed(struct store *s, uint64_t bytes);
/* Handles the completed job and returns true if it is a bypass report. Returns false for any other job. */
bool bypass_report_take(struct store *s, struct env_job *job);
/* True if logs with moderate traffic should bypass the journal now. */
bool bypass_is_preferred(const struct store *s);
