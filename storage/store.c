/* storage/store.c: one core's storage as its loop sees it: group commits, finished jobs, failures, the stop.
 *
 * TURN     store_job_done() for every event, then store_commit(): the open group goes to the journal's lane if it
 *          is free, due flushes and syncs to the flush lane. Nothing here blocks. In the turn in which a
 *          group has ended the next one waits for one more turn, and longer under load: fewer and larger groups.
 * LANES    journal (width 1, the journal's own): groups, so nothing delays a commit. flush (width 1): everything else that
 *          writes, in order. The read lane is shared by all cores and brought by the caller.
 * FAILURE  journal_err and flush_err say why the core refuses appends. The journal retries in another file (commit.c); a
 *          flush_err of ERR_IO stays until the next start. A file of one log that fails concerns that log alone (failure.c).
 * STOP     The lanes are emptied and given up; what is left is done here and now by running the same jobs in
 *          place (inline_jobs). Logs outlive the store as shells that only wait for plog_free().
 */
#include "storage/store.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/memory_budget.h"
#include "storage/rollback_guard.h"
#include "storage/several_disks.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NO_MEMORY_PAUSE_US = 10 * 1000 };
enum { GATHER_US = 200, GATHER_BYTES_MAX = 64 << 10 };
enum { IDLE_US = 1000000, DRAIN_EVENTS = 64, DRAIN_WAIT_US = 10 * 1000 * 1000 };

/* -- jobs -- */

static void store_job_run(struct env_job *job)
{
    struct store_job *j = CONTAINER_OF(job, struct store_job, job);
    const uint64_t began_us = env_now_us(j->env);

    err_crumbs_reset();
    j->work(j);
    j->took_us = env_now_us(j->env) - began_us;
    if (j->err != OK) {
        (void)snprintf(j->why, sizeof(j->why), "%s", err_cause(j->err));
    }
}

void store_note_cause(struct store *s, enum err e, const char *why)
{
    if (e != OK) {
        (void)snprintf(s->cause, sizeof(s->cause), "%s", why);
        err_cause_restore(e, why);
    }
}

struct env_slice store_stage(struct store *s)
{
    size_t len =
        journal_padded((size_t)MIN(bypass_large_file_bytes(s), (uint64_t)MEM_HUGE_PAGE_BYTES));

    if (s->stage.at == NULL) {
        s->stage =
            (struct env_slice){len < MEM_HUGE_PAGE_BYTES ? mem_pages(len) : mem_table(len), len};
    }
    return s->stage;
}

void store_job_prepare(struct store *s, struct store_job *j)
{
    j->store = s;
    j->env = s->env;
    j->is_read = false;
    j->err = OK;
    j->job = (struct env_job){.run = store_job_run, .home = s->config.home};
}

void store_submit(struct store *s, struct env_lane *lane, struct store_job *j)
{
    store_job_prepare(s, j);
    if (s->inline_jobs) {
        store_job_run(&j->job);
        store_note_cause(s, j->err, j->why);
        j->done(s, j);
        return;
    }
    j->is_read = lane == s->config.read_lane;
    s->loads.lane_begun += j->is_read;
    list_add_last(&s->jobs, &j->link);
    env_job_submit(s->env, lane, &j->job);
}

bool store_job_done(struct store *s, struct env_job *job)
{
    if (job->run != store_job_run) {
        return held_space_take_request(s, job) || bypass_report_take(s, job);
    }
    struct store_job *j = CONTAINER_OF(job, struct store_job, job);
    if (j->store != s) {
        return false;
    }
    list_remove(&s->jobs, &j->link);
    s->loads.lane_ended += j->is_read;
    if (j == &s->journal_job) {
        background_note_write(s, j->took_us);
    }
    store_note_cause(s, j->err, j->why);
    j->done(s, j);
    return true;
}

/* -- tickets, limits, state -- */

uint64_t store_ticket(struct store *s)
{
    return ++s->ticket_next;
}

struct expiry_time store_now(struct store *s)
{
    return expiry_clock_read(&s->config.clock, env_now_us(s->env), env_wall_ms(s->env));
}

int64_t store_accepted_ms(struct store *s)
{
    (void)store_now(s);
    return MAX(expiry_clock_accepted_ms(&s->config.clock, env_now_us(s->env)), 0);
}

size_t store_dirty_max(const struct store *s)
{
    return (size_t)MIN((uint64_t)s->config.memory_bytes_max / 2, reserve_dirty_max(s));
}

void store_witness_starts(struct store *s)
{
    s->config.witnesses_starts = true;
}

void store_memory_set(struct store *s, size_t memory_bytes_max, size_t state_bytes_max)
{
    s->config.memory_bytes_max = memory_bytes_max;
    s->state_bytes_max = state_bytes_max;
    chunk_pool_limit(s->chunks, memory_bytes_max);
}

size_t store_state_bytes(const struct store *s)
{
    return s->state_bytes;
}

size_t store_cache_bytes(const struct store *s)
{
    return s->chunks->bytes;
}

enum err store_refusal(const struct store *s)
{
    return s->journal_err != OK ? s->journal_err : s->flush_err;
}

/* Lack of memory is retried like lack of space, but the operator must see the difference. */
static enum err reported_state(const struct store *s)
{
    return s->journal_lacks_memory ? ERR_NOMEM : reserve_refusal(s, PLOG_RECORDS);
}

bool store_journal_lacks_memory(const struct store *s)
{
    return s->journal_lacks_memory;
}

bool store_is_full(const struct store *s)
{
    return reported_state(s) == ERR_NOSPACE;
}

void store_state_changed(struct store *s, const char *what)
{
    enum err e = reported_state(s);

    if (e == s->state_told) {
        return;
    }
    s->state_told = e;
    if (e == OK) {
        log_info("accepting writes again", "core=%d", s->config.core);
    } else {
        log_error("refusing writes", "core=%d after=%s error=%s cause=\"%s\"", s->config.core, what,
                  err_name(e), s->cause);
        err_cause_restore(e, s->cause); /* for on_state */
    }
    if (s->config.on_state != NULL) {
        s->config.on_state(s->config.context, e);
    }
}

enum err store_refusal_of(enum err e)
{
    return e == ERR_NOSPACE || e == ERR_LIMIT || e == ERR_NOMEM ? ERR_NOSPACE : ERR_IO;
}

void store_flush_failed(struct store *s, enum err e, const char *what)
{
    if (e == ERR_NOMEM) {
        log_debug("out of memory for a write; will retry", "core=%d what=\"%s\"", s->config.core,
                  what);
        s->no_memory_until_us = env_now_us(s->env) + NO_MEMORY_PAUSE_US;
        return;
    }
    if (e == ERR_NOSPACE) {
        reserve_lend(s);
        journal_declare_full(&s->journal);
    }
    if (s->flush_err != ERR_IO) {
        s->flush_err = store_refusal_of(e);
        s->retry_us = s->now_us + held_space_retry_us(s);
    }
    if (s->flush_err == ERR_IO) {
        journal_declare_stuck(&s->journal);
    }
    store_state_changed(s, what);
}

/* -- the loop's side -- */

/* Does the open group wait one more turn? The core does not sleep for that. Clients that are answered in this turn often send again
 * at once. And after a group of several entries, a turn that added some is probably followed by another. */
static bool should_gather(struct store *s)
{
    const struct journal_member *j = &s->journal;

    if (j->is_awaited && !j->busy && j->open.entry_count == 0) {
        return !s->gathering &&
               !s->group_ended; /* an announced append wakes the core one turn before it is handled */
    }
    if (j->busy || j->is_queued || j->open.entry_count <= s->gathered) {
        return false;
    }
    if (!s->gathering) {
        s->gather_until_us = s->now_us + GATHER_US;
    }
    return s->group_ended || (j->flying.entry_count > 1 && j->open.len < GATHER_BYTES_MAX &&
                              s->now_us < s->gather_until_us);
}

/* The buffers have bounds of their own. They are charged so that the caches make room for them. */
static void charge_buffers(struct store *s, size_t bytes)
{
    if (s->config.memory != NULL) {
        s->config.memory[MEMORY_JOURNAL].bytes += bytes - s->buffers_charged;
        s->buffers_charged = bytes;
    }
}

void store_announce_appends(struct store *s, uint64_t cores)
{
    if (!s->has_announced) {
        s->has_announced = true;
        disk_expect_appends(s->disk, cores);
    }
}

void store_commit(struct store *s, uint64_t now_us)
{
    s->now_us = now_us;
    s->has_announced = false;
    s->no_memory_until_us = now_us < s->no_memory_until_us ? s->no_memory_until_us : 0;
    held_space_run(s);
    commit_try_again(s);
    quarantine_run(s);
    deferred_run(s);
    lost_ends_run(s);
    reserve_run(s);
    removal_run(s);
    compaction_run(s);
    scrub_run(s);
    spill_run(s);
    s->gathering = should_gather(s);
    s->gathered = s->gathering ? s->journal.open.entry_count : 0;
    s->group_ended = false;
    bypass_run(s);
    if (!s->gathering) {
        commit_start(s);
    }
    erasure_run(s);
    sync_run(s);
    if (s->journal.has_garbage) {
        trash_journals(s);
    }
    flush_run(s);
    loads_run(s);
    if (s->journal.busy || s->journal.open.entry_count > 0 || s->flushes + s->rounds.count > 0) {
        s->idle_us = now_us + IDLE_US;
    } else if (s->idle_us != 0 && now_us >= s->idle_us) {
        (void)journal_shrink(&s->journal);
        mem_free(s->stage.at);
        s->stage.at = NULL;
        s->idle_us = 0;
        bypass_idle(s);
        flush_run(s);
    }
    charge_buffers(s, journal_memory_bytes(&s->journal) + (s->stage.at == NULL ? 0 : s->stage.len));
}

uint64_t store_deadline_us(const struct store *s)
{
    const uint64_t deadlines[] = {reserve_deadline_us(s),    removal_deadline_us(s),
                                  compaction_deadline_us(s), erasure_deadline_us(s),
                                  scrub_deadline_us(s),      bypass_deadline_us(s),
                                  held_space_deadline_us(s), deferred_deadline_us(s),
                                  loads_deadline_us(s),      spill_deadline_us(s)};
    uint64_t at = s->idle_us == 0 ? UINT64_MAX : s->idle_us;

    for (size_t i = 0; i < COUNT_OF(deadlines); i++) {
        at = MIN(at, deadlines[i]);
    }
    at = s->no_memory_until_us == 0 ? at : MIN(at, s->no_memory_until_us);
    at = MIN(at, MAX(s->journal.due_us, s->now_us));
    if (s->gathering || journal_has_news(&s->journal) ||
        (s->journal.credit > 0 && s->journal.open.entry_count == 0)) {
        return s->now_us;
    }
    if (commit_will_retry(s) || s->flush_err == ERR_NOSPACE) {
        at = MIN(at, s->retry_us);
    }
    return at;
}

void store_stats(const struct store *s, struct store_stats *out)
{
    *out = s->stats;
    out->chunk_bytes = s->chunks->bytes;
    out->dirty_bytes = s->chunks->dirty_bytes;
    out->journal_files = s->journal.view.used_files + s->journal.view.spare_files;
}

/* -- life -- */

static void lists_init(struct store *s)
{
    struct list *all[] = {&s->logs,
                          &s->jobs,
                          &s->open_logs,
                          &s->flying_logs,
                          &s->failed_logs,
                          &s->told_logs,
                          &s->dirty_logs,
                          &s->stranded,
                          &s->flush_queue,
                          &s->unsynced_segments,
                          &s->files,
                          &s->indexes,
                          &s->loads.callers,
                          &s->loads.job_queue,
                          &s->loads.turn_queue,
                          &s->removals,
                          &s->spill.works,
                          &s->bypasses};

    for (size_t i = 0; i < COUNT_OF(all); i++) {
        list_init(all[i]);
    }
    deferred_init(&s->deferred);
}

void store_init_scratch(struct store *scratch, const struct store *of)
{
    *scratch = (struct store){.config = of->config,
                              .env = of->env,
                              .disk = of->disk,
                              .recovery = of->disk->recovery,
                              .state_bytes = of->state_bytes,
                              .state_bytes_max = of->state_bytes_max,
                              .files_max = STORE_FILES_MIN};
    lists_init(scratch);
    memcpy(scratch->data_dir, of->data_dir, sizeof(scratch->data_dir));
}

enum err store_new(const struct store_config *config, struct store **out)
{
    ASSERT(config->recovery != NULL && config->read_lane != NULL);
    struct store *s = mem_zalloc(1, sizeof(*s));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for a store");
    }
    lists_init(s);
    s->config = *config;
    s->env = config->env;
    s->recovery = config->recovery;
    s->state_bytes_max = SIZE_MAX;
    s->unlinked_file.file = -1;
    s->files_max = (size_t)(config->files_max > 0 ? MAX(config->files_max, (int)STORE_FILES_MIN)
                                                  : (int)STORE_FILES_DEFAULT);
    (void)snprintf(s->data_dir, sizeof(s->data_dir), "%s", s->recovery->data_dir);
    (void)snprintf(s->journal_dir, sizeof(s->journal_dir), "%s", s->recovery->journal_dir);
    reserve_init(s);
    erasure_init(s);
    scrub_init(s);
    enum err e = chunk_pool_new((uint32_t)config->core, config->memory_bytes_max, &s->chunks);
    if (e == OK) {
        e = env_lane_new(s->env, "flush", 1, &s->flush_lane);
    }
    if (e == OK) {
        e = env_lane_new(s->env, "report", 1, &s->reporter.lane);
    }
    if (e == OK) {
        e = recovery_join(s->recovery, s);
    }
    if (e != OK) {
        store_free(s);
        return e;
    }
    *out = s;
    return OK;
}

static void lanes_free(struct store *s)
{
    if (s->journal.shared != NULL) {
        shared_journal_stop(s->journal.shared);
    }
    if (s->flush_lane != NULL) {
        env_lane_free(s->env, s->flush_lane);
    }
    if (s->disk != NULL) {
        background_stop(&s->disk->background, s->env);
    }
    if (s->reporter.lane != NULL) {
        env_lane_free(s->env, s->reporter.lane);
    }
    s->flush_lane = s->reporter.lane = NULL;
}

/* Logs become shells; chunks that readers hold keep their pool alive. */
static void logs_detach(struct store *s)
{
    while (!list_empty(&s->logs)) {
        struct plog *l = CONTAINER_OF(list_first(&s->logs), struct plog, link);

        plog_detach(l);
        list_remove(&s->logs, &l->link);
        l->store = NULL;
    }
}

void store_free(struct store *s)
{
    if (s == NULL) {
        return;
    }
    lanes_free(s);
    recovery_leave(s->recovery, s);
    compaction_end(s);
    loads_drop(s);
    while (!list_empty(&s->jobs)) {
        struct store_job *j = CONTAINER_OF(list_take_first(&s->jobs), struct store_job, link);

        j->drop(j);
    }
    logs_detach(s);
    deferred_deinit(&s->deferred);
    removals_free(s);
    erasure_deinit(&s->erasure);
    ASSERT(list_empty(&s->files));
    mem_free(s->stage.at);
    charge_buffers(s, 0);
    chunk_pool_free(s->chunks);
    disk_leave(s);
    mem_free(s);
}

void stores_stop_lanes(struct store *const *stores, int count)
{
    for (int i = 0; i < count; i++) {
        if (stores[i] != NULL) {
            lanes_free(stores[i]);
        }
    }
}

static const struct store *first_with_jobs(struct store *const *stores, int count)
{
    for (int i = 0; i < count; i++) {
        if (stores[i] != NULL && !list_empty(&stores[i]->jobs)) {
            return stores[i];
        }
    }
    return NULL;
}

/* Jobs in shared lanes may still run, and use memory of their store, so there is no time limit. */
void stores_drain(struct store *const *stores, int count)
{
    struct env_event events[DRAIN_EVENTS];
    const struct store *s;
    uint64_t warn_us = 0;

    stores_stop_lanes(stores, count);
    for (int n = 0; n != ENV_POLL_ENDED && (s = first_with_jobs(stores, count)) != NULL;) {
        warn_us = warn_us == 0 ? env_now_us(s->env) + DRAIN_WAIT_US : warn_us;
        if (env_now_us(s->env) >= warn_us) {
            log_warn("the shutdown is waiting for the disk", "core=%d jobs=%zu", s->config.core,
                     s->jobs.len);
            warn_us = UINT64_MAX;
        }
        n = env_poll(s->env, s->config.home, events, DRAIN_EVENTS, DRAIN_WAIT_US);
        for (int i = 0; i < n; i++) {
            bool is_done = events[i].kind != ENV_EVENT_JOB;

            for (int k = 0; k < count && !is_done; k++) {
                is_done = stores[k] != NULL && store_job_done(stores[k], events[i].tag);
            }
        }
    }
    for (int i = 0; i < count; i++) {
        if (stores[i] != NULL) {
            stores[i]->inline_jobs = true;
        }
    }
}

static enum err close_cleanly(struct store *s)
{
    commit_start(s);
    if (s->flush_err == ERR_NOSPACE) { /* there may be space by now, so the final flush retries */
        s->flush_err = OK;
    }
    TRY(store_refusal(s));
    if (s->deferred.keeps_journals) {
        return fail(ERR_NOSPACE, "the disk is still too full to replay the journal; it is kept");
    }
    TRY(bypass_close(s));
    if (s->journal.busy || s->journal.open.entry_count > 0) {
        return fail(ERR_LIMIT, "the journal has no room for the last writes before shutdown");
    }
    TRY(flush_all_now(s));
    ASSERT(sync_oldest_needed(s) == UINT64_MAX);
    TRY(shared_journal_finish(&s->journal));
    return s->stats.failed_logs == 0
               ? OK
               : fail(
                     ERR_IO,
                     "%s (%" PRIu64
                     " partitions failed; they are recovered from the journal at the next startup)",
                     s->cause, s->stats.failed_logs);
}

enum err store_close_saving(struct store *s, bool *is_saved)
{
    stores_drain(&s, 1);
    journal_group_adopt(&s->journal);
    (void)store_take_news(s);
    scrub_close(s);
    reserve_close(s);
    enum err e = close_cleanly(s);
    *is_saved = *is_saved && e == OK && s->spill.prepares_rollback;
    store_free(s);
    return e;
}

enum err store_close(struct store *s)
{
    bool is_saved = false;

    return store_close_saving(s, &is_saved);
}
