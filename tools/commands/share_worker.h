/* tools/commands/share_worker.h: the loop that `weir share work` and `weir share push` have in common.
 *
 * It takes records of arguments[1] as a member of the share group arguments[0], runs a job for each on a helper thread, and
 * acknowledges the outcome. It reads --concurrency, --count, --idle-timeout and --from. It waits for unavailable brokers for as
 * long as it takes. SIGINT or SIGTERM lets the running jobs finish; a second signal ends them and the process.
 */
#pragma once

#include "tools/cli/cli.h"
#include "tools/client/share_consumer.h"

enum { SHARE_SLOTS_MAX = 64, SHARE_WHY_BYTES = 320 };

enum share_outcome {
    SHARE_ACCEPT,
    SHARE_RELEASE,
    SHARE_REJECT,
    SHARE_POSTPONE, /* keep the lock and run the job again later, which uses no delivery attempt */
};

struct share_job {
    const struct share_record *record;
    int32_t slot;              /* below SHARE_SLOTS_MAX; unique among the running jobs */
    char why[SHARE_WHY_BYTES]; /* finish() may explain the outcome here; "" prints nothing */
};

struct share_limits {
    int32_t running; /* maximum number of running jobs */
    int32_t held;    /* maximum number of records held, running or not */
};

/* The callbacks of a worker command. run() is called on a helper thread, and all others on the main thread. */
struct share_handler {
    /* An error from start() ends the command, and the record is released. */
    enum err (*start)(void *context, struct share_job *job);
    void (*run)(void *context, struct share_job *job);
    enum err (*finish)(void *context, struct share_job *job, enum share_outcome *out);
    /* Optional. Called several times a second for each running job; with `abandon`, the process is about to exit. */
    void (*watch)(void *context, struct share_job *job, bool abandon);
    /* Optional. Changes the limits, which both start at --concurrency. */
    void (*limit)(void *context, struct share_limits *limits);
    void *context;
    int32_t concurrency; /* the default of --concurrency */
};

/* Connects and runs until a signal or a limit stops it. Prints its errors and a summary, and returns the exit code. */
int share_worker_run(struct cli *c, const struct share_handler *handler);

/* Sets *out to the record's value (borrowed), or with --whole-record to the record as a line of JSON. Fails with ERR_NOMEM. */
enum err share_job_payload(const struct cli *c, struct arena *arena, const struct share_job *job,
                           struct bytes *out);
