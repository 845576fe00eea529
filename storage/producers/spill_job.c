/* storage/producers/spill_job.c: searches the spill files from the newest record backwards.
 *
 * COST     A load reads only the files whose range of ids has a wanted producer. Ids are given out in rising blocks, so a new producer
 *          needs the newest files at most.
 */
#include "storage/producers/spill_job.h"

#include "base/mem.h"
#include "base/sort.h"
#include "storage/producers/aborted_spill.h"

#include <stdlib.h>

enum {
    MARKERS_FOUND_MAX = PRODUCER_BATCHES_KEPT, /* limit per producer */
    EXPORT_PRODUCERS_MAX = 15000,              /* bounds the memory of an export */
};

static enum err read_file(struct spill_job *j, struct env *env, const char *dir,
                          const struct spill_file *f, struct spill_reader *r)
{
    r->lost_count = 0;
    TRY(spill_file_read(env, dir, f, r));
    if (r->lost_count > 0) {
        forgotten_add(&j->lost, spill_file_bounds(f));
    }
    return OK;
}

/* ---- loads ---- */

struct search {
    struct spill_reader reader;
    struct spill_job *job;
    size_t finished_count;
    struct search_progress {
        int64_t oldest_offset; /* lowest offset of the batches found so far */
        int batches, markers;
    } of[PRODUCERS_LOAD_MAX];
};

static enum err collect(struct spill_reader *r, const struct spilled_batch *b)
{
    struct search *s = CONTAINER_OF(r, struct search, reader);
    struct spill_job *j = s->job;
    const size_t at = LOWER_BOUND(i, j->id_count, j->ids[i] < b->producer_id);

    if (at == j->id_count || j->ids[at] != b->producer_id) {
        return OK;
    }
    struct search_progress *p = &s->of[at];

    if (p->batches == PRODUCER_BATCHES_SENT ||
        (p->batches > 0 && b->last_offset >= p->oldest_offset) ||
        (b->last_sequence < 0 && p->markers++ >= MARKERS_FOUND_MAX)) {
        return OK;
    }
    if (b->last_sequence >= 0) {
        p->oldest_offset = b->last_offset;
        s->finished_count += ++p->batches == PRODUCER_BATCHES_SENT;
        r->is_done = s->finished_count == j->id_count;
    }
    return ARRAY_APPEND(ARRAY_HEAP, j->found.at, j->found.len, j->found.capacity, *b)
               ? OK
               : fail(ERR_NOMEM, "out of memory for reading spilled producers");
}

static bool needs_file(const struct search *s, const struct spill_file *f)
{
    for (size_t i = 0; i < s->job->id_count; i++) {
        if (s->of[i].batches < PRODUCER_BATCHES_SENT && spill_file_may_hold(f, s->job->ids[i])) {
            return true;
        }
    }
    return false;
}

static enum err run_load(struct spill_job *j, struct env *env, const char *dir)
{
    struct search s = {.reader.each = collect, .job = j};

    qsort(j->ids, j->id_count, sizeof(j->ids[0]), sort_compare_i64);
    for (int32_t i = j->files.len - 1; i >= 0; i--) {
        if (needs_file(&s, &j->files.at[i])) {
            TRY(read_file(j, env, dir, &j->files.at[i], &s.reader));
        }
    }
    return OK;
}

/* ---- exports ---- */

struct merger {
    struct spill_reader reader;
    struct spill_job *job;
    struct producers *producers;
    struct forgotten omitted;
};

static enum err merge(struct spill_reader *r, const struct spilled_batch *b)
{
    struct merger *m = CONTAINER_OF(r, struct merger, reader);

    if (b->last_offset >= m->job->offset) {
        return OK;
    }
    if (producers_count(m->producers) >= EXPORT_PRODUCERS_MAX &&
        producers_epoch(m->producers, b->producer_id) < 0) {
        forgotten_add(&m->omitted,
                      forgotten_producer(b->producer_id, b->last_offset + 1, 0, b->append_time_ms));
        return OK;
    }
    return producers_merge(m->producers, b);
}

static enum err export_with(struct merger *m, struct env *env, const char *dir)
{
    struct spill_job *j = m->job;

    TRY(producers_restore(m->producers, buf_view(&j->snapshot)));
    producers_forget_files(m->producers);
    (void)producers_truncate(m->producers, j->offset);
    aborted_spill_drop(m->producers, INT64_MAX); /* the copy has no records below the offset */
    for (int32_t i = j->files.len - 1; i >= 0; i--) {
        const struct spill_file *f = &j->files.at[i];

        if (spill_file_has_aborted(f)) {
            continue;
        }
        /* Once the export is full, a file's bounds are enough. Those of a file with copies would include all ids. */
        if (m->omitted.end > 0 && !spill_file_bounds(f).has_copies) {
            forgotten_add(&m->omitted, spill_file_bounds(f));
        } else {
            TRY(read_file(j, env, dir, f, &m->reader));
        }
    }
    j->omitted_ms = m->omitted.append_ms;
    forgotten_add(&m->omitted, j->lost);
    m->omitted.end = MIN(m->omitted.end, j->offset);
    producers_lose(m->producers, m->omitted, j->now_ms);
    buf_reset(&j->snapshot);
    return producers_snapshot(m->producers, &j->snapshot);
}

static enum err run_export(struct spill_job *j, struct env *env, const char *dir)
{
    struct merger m = {.reader.each = merge, .job = j};

    TRY(producers_new(j->seed, &m.producers));
    const enum err e = export_with(&m, env, dir);

    producers_free(m.producers);
    return e;
}

enum err spill_job_run(struct spill_job *j, struct env *env, const char *dir)
{
    if (j->sweeps) {
        spill_files_sweep(env, dir, &j->files);
    }
    switch (j->kind) {
    case SPILL_WRITE:
        return spill_file_append(env, dir, &j->spill.file, j->spill.batches.at,
                                 (size_t)j->spill.batches.len);
    case SPILL_LOAD:
        return run_load(j, env, dir);
    case SPILL_EXPORT:
        break;
    }
    return run_export(j, env, dir);
}

void spill_job_deinit(struct spill_job *j)
{
    mem_free(j->files.at);
    mem_free(j->spill.batches.at);
    mem_free(j->found.at);
    buf_deinit(&j->snapshot);
}
