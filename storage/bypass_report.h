/* storage/bypass_report.h: a store reports its rate to the trial of the data directory (bypass_trial.h), and learns the result.
 *
 * Internal to storage. All functions run on the store's core.
 */
#pragma once

#include "base/env.h"
#include "storage/bypass_trial.h"

struct store;

/* A message that goes to the first store and returns to its sender. It belongs to the core that it has reached. */
struct bypass_report {
    struct env_job job;
    uint32_t sender; /* index in the store group */
    struct bypass_sample sample;
    struct bypass_window window; /* used by the first store */
    bool prefers_bypass;         /* its answer */
};

/* A store's own state. */
struct bypass_reporter {
    struct env_lane *lane; /* carries only reports, so that they never wait for the disk */
    struct bypass_sample unsent;
    uint64_t sent_us;
    bool is_away;        /* its report has not returned yet */
    bool prefers_bypass; /* by the last answer */

    /* The journal group in flight. */
    uint64_t began_us;
    uint64_t bytes;          /* that it makes durable, with those that bypass the journal */
    uint64_t moderate_bytes; /* of logs that would bypass the journal if that were preferred */
};

/* A journal group is about to be written. Its logs then add to `bytes` and `moderate_bytes`. */
void bypass_report_begin_group(struct store *s);
/* That group is durable. */
void bypass_report_end_group(struct store *s);
/* So many bytes were written to segments. */
void bypass_report_flushed(struct store *s, uint64_t bytes);
/* True: the event was a report, and has been handled. */
bool bypass_report_take(struct store *s, struct env_job *job);
/* Should logs with moderate traffic bypass the journal now? */
bool bypass_is_preferred(const struct store *s);
