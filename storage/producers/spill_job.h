/* storage/producers/spill_job.h: one piece of work on a log's spill files.
 *
 * A job holds copies of all that it needs, so it can run on a helper thread while the log changes.
 */
#pragma once

#include "storage/producers/spill.h"

enum spill_job_kind {
    SPILL_WRITE,  /* appends `spill` to its file */
    SPILL_LOAD,   /* finds the newest batches of the producers `ids` */
    SPILL_EXPORT, /* adds the spilled producers to `snapshot`, as of `offset` */
};

struct spill_job {
    enum spill_job_kind kind;
    struct spill_files files;
    bool sweeps;           /* first remove the files that are not in `files` */
    struct forgotten lost; /* result: the bounds of the files that are corrupt or missing */

    struct producers_spill spill;
    bool is_aborted; /* `spill` has aborted transactions */

    int64_t ids[PRODUCERS_LOAD_MAX];
    size_t id_count;
    ARRAY_OF(struct spilled_batch) found;

    struct buf snapshot;
    int64_t offset, now_ms;
    uint64_t seed;      /* for producers_new() */
    int64_t omitted_ms; /* result: the last write of the newest producer that did not fit; or 0 */
};

/* Blocks, unless the job is an export without files. */
enum err spill_job_run(struct spill_job *j, struct env *env, const char *dir);
void spill_job_deinit(struct spill_job *j);
