/* storage/move/plog_move.c: the states of a move.
 *
 * ROUNDS   A round copies what the log had at its beginning. The log is paused after a round that leaves little.
 * PAUSE    Votes and truncations cannot wait, and are still written. The last pass is then repeated. A pause that takes too long is
 *          given up, and the next one may take twice as long.
 * FORGET   It is written twice, in separate groups, so that one corrupt block cannot hide it.
 * RETURN   Without FORGET, old entries would truncate a log that has returned with more records. So a log that has moved before
 *          waits until the target's journal files from before this move are removed.
 */
#include "storage/move/plog_move.h"

#include "base/mem.h"
#include "base/memory_budget.h"
#include "storage/move/move_internal.h"
#include "storage/recovery/witness.h"

#include <stdio.h>

enum { PAUSED_PIECES_MAX = 4, FIRST_PAUSE_US = 500 * 1000, PAUSES_MAX = 5 };
enum { FORGET_COUNT = 2, PERIOD_US = 10 * 1000 * 1000, SLOW_PERIODS_MAX = 180 };
enum { OLD_JOURNAL_WAIT_US = 60 * 1000 * 1000 };

static const char source_is_full[] =
    "the source is too full to complete the replica's files: free some space there first";

bool plog_move_has_ended(const struct plog_move *m)
{
    return m->state >= MOVE_DONE;
}

/* The folder that an operator could mistake for a current copy, or NULL. */
static struct move_folder *unused_folder(struct plog_move *m)
{
    return m->removes == REMOVE_COPY ? &m->copy : m->removes == REMOVE_SOURCE ? &m->source : NULL;
}

static enum err retire(struct plog_move *m)
{
    (void)move_folder_retire(unused_folder(m)); /* the removal tries again */
    return OK;
}

/* Trims wait for the unused folder, so it is first renamed in a quick lane, without allocating memory. */
static void destroy(struct plog_move *m)
{
    struct move_folder *unused = unused_folder(m);

    if (unused != NULL && m->work != retire && move_folder_is_reachable(unused)) {
        move_submit(m, unused->store, retire, NULL);
        return;
    }
    if (m->removes == REMOVE_COPY || m->removes == REMOVE_BOTH) {
        move_folder_discard(&m->copy);
    }
    if (m->removes == REMOVE_SOURCE || m->removes == REMOVE_BOTH) {
        move_folder_discard(&m->source);
    }
    move_piece_free(m);
    buf_deinit(&m->pass.names);
    mem_free(m);
}

static void end(struct plog_move *m, enum plog_move_state state, const char *why)
{
    struct plog *l = m->config.log;

    (void)snprintf(m->error, sizeof(m->error), "%s", why);
    m->state = state;
    if (state == MOVE_UNSURE) { /* it becomes a placeholder, which never touches a file */
        l->failure = ERR_IO;
        l->blind = true;
        l->dir_made = l->folder_lost = false;
    }
    move_hold_set(m, HOLD_NOTHING);
    move_notify_trims(m);
}

void move_fail(struct plog_move *m, const char *why)
{
    m->removes = REMOVE_COPY;
    end(m, MOVE_FAILED, why);
}

/* ---- jobs ---- */

static void job_work(struct store_job *j)
{
    struct plog_move *m = CONTAINER_OF(j, struct plog_move, job);

    m->outcome.err = m->work(m);
    (void)snprintf(m->outcome.why, sizeof(m->outcome.why), "%s",
                   err_reason()[0] != '\0' ? err_reason() : err_text(m->outcome.err));
}

static void job_done(struct store *s, struct store_job *j)
{
    struct plog_move *m = CONTAINER_OF(j, struct plog_move, job);

    (void)s;
    m->is_busy = false;
    if (m->config.log == NULL) {
        destroy(m);
        return;
    }
    if (plog_move_check(m) < MOVE_DONE) {
        m->then(m, m->outcome.err);
        move_notify_trims(m);
    }
    m->config.wake(m->config.context);
}

static void job_drop(struct store_job *j)
{
    struct plog_move *m = CONTAINER_OF(j, struct plog_move, job);

    ASSERT(m->config.log == NULL);
    m->removes = REMOVE_NOTHING;
    destroy(m);
}

void move_submit(struct plog_move *m, struct store *on, enum err (*work)(struct plog_move *m),
                 void (*then)(struct plog_move *m, enum err e))
{
    ASSERT(!m->is_busy);
    m->is_busy = true;
    m->work = work;
    m->then = then;
    m->job = (struct store_job){.work = job_work, .done = job_done, .drop = job_drop};
    store_submit(on, on->config.read_lane, &m->job);
}

/* ---- preparing ---- */

/* What an earlier process left in the copy may not be synced, so it is removed. */
static enum err make_copy(struct plog_move *m)
{
    const struct store *s = m->copy.store;
    struct move_folder live = m->copy;
    char path[ENV_PATH_BYTES];

    TRY(room_check(s->env, s->data_dir, s->disk->count,
                   (struct room){(uint64_t)2 * ROOM_BLOCK_BYTES, 2}));
    /* The witness may have the start of a lost folder, and an operator may make the copy live before it has a checkpoint. */
    live.kind = FOLDER_LIVE;
    move_folder_path(&live, path);
    TRY(witness_lower_start(s->env, path, 0));
    TRY(move_folder_make(&m->copy));
    return move_prune_copy(m);
}

static void copy_made(struct plog_move *m, enum err e)
{
    m->state = MOVE_READY;
    if (e != OK) {
        move_fail(m, m->outcome.why);
    }
}

/* Startup takes a copy without a source for a sign of lost data. */
static enum err make_source(struct plog_move *m)
{
    char path[ENV_PATH_BYTES];

    TRY(move_folder_make(&m->source)); /* this clears the start in the witness */
    move_folder_path(&m->source, path);
    witness_raise_start(m->job.env, path, m->log_start);
    return OK;
}

static void source_made(struct plog_move *m, enum err e)
{
    if (e != OK) {
        move_fail(m, m->outcome.why);
        return;
    }
    m->config.log->dir_made = true;
    move_submit(m, m->copy.store, make_copy, copy_made);
}

/* ---- committing ---- */

static enum err make_live(const struct plog_move *m, struct move_folder f)
{
    char path[ENV_PATH_BYTES];

    TRY(move_folder_rename(&f, FOLDER_LIVE));
    f.kind = FOLDER_LIVE;
    move_folder_path(&f, path);
    if (m->needs_witness) {
        witness_make(m->job.env, path);
        witness_raise_start(m->job.env, path, m->log_start);
    }
    return OK;
}

static enum err go_back(struct plog_move *m)
{
    return make_live(m, m->source);
}

static void gone_back(struct plog_move *m, enum err e)
{
    if (e == OK) {
        move_fail(m, "the target directory is full or cannot be written");
    } else {
        end(m, MOVE_UNSURE, m->outcome.why);
    }
}

static enum err arrive(struct plog_move *m)
{
    return make_live(m, m->copy);
}

static void arrived(struct plog_move *m, enum err e)
{
    struct plog *l = m->config.log;

    if (e == ERR_NOSPACE) {
        move_submit(m, m->source.store, go_back, gone_back);
    } else if (e != OK) {
        end(m, MOVE_UNSURE, m->outcome.why);
    } else if (l->gone) {
        m->copy.kind = FOLDER_LIVE;
        m->removes = l->delete_files ? REMOVE_BOTH : REMOVE_SOURCE;
        end(m, MOVE_FAILED, "the replica was removed");
    } else {
        move_hand_over(l, m->copy.store);
        m->removes = REMOVE_SOURCE;
        end(m, MOVE_DONE, "");
    }
}

/* The witness stays, in case the target is later replaced with an older copy. Its start would become outdated. */
static enum err leave(struct plog_move *m)
{
    char path[ENV_PATH_BYTES];

    move_folder_path(&m->source, path);
    TRY(witness_lower_start(m->job.env, path, 0));
    return move_folder_rename(&m->source, FOLDER_LEFT);
}

static void left(struct plog_move *m, enum err e)
{
    if (e == ERR_NOSPACE) {
        move_fail(m, m->outcome.why);
    } else if (e != OK) {
        end(m, MOVE_UNSURE, m->outcome.why);
    } else {
        m->source.kind = FOLDER_LEFT;
        move_submit(m, m->copy.store, arrive, arrived);
    }
}

static void commit(struct plog_move *m)
{
    const struct plog *l = m->config.log;

    if (m->pass.segment_files != l->segments.len) {
        move_fail(m, "a segment file is missing");
        return;
    }
    if (reserve_refusal(m->copy.store, PLOG_RECORDS) != OK || m->copy.store->loads.is_stalled) {
        move_fail(m, "the target directory is full or cannot be written");
        return;
    }
    m->state = MOVE_COMMITTING;
    m->needs_witness = witness_is_needed(l) || l->folder_lost;
    m->log_start = witness_start_of(l, l->checkpoint_start);
    move_hold_set(m, HOLD_WRITES);
    move_submit(m, m->source.store, leave, left);
}

/* ---- copying ---- */

static void step_paused(struct plog_move *m)
{
    struct plog *l = m->config.log;
    const bool is_settled = move_settle(l);

    m->forgets = l->move.is_forgotten ? m->forgets : 0;
    if (is_settled && m->forgets < FORGET_COUNT) {
        m->pass.state = PASS_NONE;
        m->forgets += plog_journal(l, &(struct journal_entry){.kind = JOURNAL_FORGET,
                                                              .topic_id = l->key.topic_id,
                                                              .partition = l->key.partition}) == OK;
    } else if (m->pass.state == PASS_RUNNING) {
        move_copy_files(m, PLOG_MOVE_PIECE_BYTES);
    } else if (!move_copy_segments(m, PLOG_MOVE_PIECE_BYTES) && is_settled) {
        if (m->pass.state == PASS_DONE) {
            commit(m);
        } else {
            move_copy_files(m, PLOG_MOVE_PIECE_BYTES);
        }
    }
}

static bool has_file_below(const struct list *files, uint64_t number)
{
    list_for_each (files, link) {
        if (CONTAINER_OF(link, const struct journal_file, link)->number < number) {
            return true;
        }
    }
    return false;
}

/* True if the target's journal has no entry of the log. Otherwise has its files replaced, which also serves the queued moves, or
 * fails the move. */
static bool clear_old_journal(struct plog_move *m, uint64_t now_us)
{
    struct store *to = m->copy.store;
    const struct journal *j = journal_lock(&to->journal);
    const bool has_old = to->deferred.keeps_journals ||
                         has_file_below(&j->used, m->old_journal_below) ||
                         has_file_below(&j->spare, m->old_journal_below) ||
                         has_file_below(&j->gone, m->old_journal_below);

    journal_unlock(&to->journal);
    if (has_old && m->old_journal_until_us == 0) {
        m->old_journal_until_us = now_us + OLD_JOURNAL_WAIT_US;
        erasure_release_journal(to);
    } else if (has_old && now_us >= m->old_journal_until_us) {
        move_fail(m,
                  "the target cannot remove its old journal files: see the node's log, and check "
                  "that disk");
    }
    return !has_old;
}

static void step_copying(struct plog_move *m, size_t piece_bytes, uint64_t now_us)
{
    struct plog *l = m->config.log;
    const uint64_t at = move_copied_at(l);

    if (m->pass.state != PASS_RUNNING && at < MIN(m->round_end_at, l->stable.at)) {
        if (!move_copy_segments(m, piece_bytes)) {
            flush_want(l);
        }
    } else if (m->pass.state != PASS_DONE) {
        move_copy_files(m, piece_bytes);
    } else if (l->stable.at > at + PAUSED_PIECES_MAX * piece_bytes) {
        m->round_end_at = l->stable.at;
        m->config.wake(m->config.context);
    } else if (now_us >= m->pause_after_us && clear_old_journal(m, now_us)) {
        m->state = MOVE_PAUSED;
        m->pause_until_us = now_us + ((uint64_t)FIRST_PAUSE_US << m->pauses++);
        l->move.is_forgotten = false;
        move_hold_set(m, HOLD_JOBS);
    }
}

static void give_up_pause(struct plog_move *m, uint64_t now_us)
{
    if (m->pauses > 1 && m->source.store->flush_err == ERR_NOSPACE) {
        move_fail(m, source_is_full);
        return;
    }
    if (m->pauses == PAUSES_MAX) {
        move_fail(m, "a disk is too slow to finish the move within a short pause");
        return;
    }
    m->state = MOVE_COPYING;
    m->pause_after_us = now_us + ((uint64_t)FIRST_PAUSE_US << m->pauses);
    move_hold_set(m, HOLD_COMPACTION);
}

/* ---- the owner's side ---- */

enum plog_move_state plog_move_check(struct plog_move *m)
{
    const struct plog *l = m->config.log;
    const char *why = m->copy.store->flush_err == ERR_IO     ? "the target directory is offline"
                      : m->source.store->flush_err == ERR_IO ? "the source directory is offline"
                                                             : NULL;

    if (m->state == MOVE_COMMITTING && why != NULL) {
        end(m, MOVE_UNSURE, why);
    } else if (m->state >= MOVE_COMMITTING) {
        return m->state;
    } else if (why != NULL || l->gone) {
        move_fail(m, why != NULL ? why : "the replica was removed");
    } else if (l->failure != OK || l->damage != OK) {
        move_fail(m, "the replica has failed, or its end is corrupt");
    }
    return m->state;
}

uint64_t plog_move_take_written(struct plog_move *m)
{
    const uint64_t written = m->written_bytes - m->taken_bytes;

    m->taken_bytes = m->written_bytes;
    return written;
}

bool plog_move_yields(struct plog_move *m)
{
    const struct plog *l = m->config.log;
    const uint64_t now_us = env_now_us(l->store->env);

    if (m->state != MOVE_COPYING || now_us < m->period.until_us) {
        return false;
    }
    if (m->period.until_us == 0) {
        m->period = (struct move_period){now_us + PERIOD_US, l->end.at, m->written_bytes};
        return false;
    }
    const bool is_slow =
        l->end.at > m->period.end_at + (m->written_bytes - m->period.written_bytes);

    m->period.until_us = 0;
    m->slow_periods = is_slow ? m->slow_periods + 1 : 0;
    if (l->store->flush_err == ERR_NOSPACE && move_copied_at(l) >= l->flushed_at &&
        l->flushed_at < l->stable.at) {
        move_fail(m, source_is_full);
    } else if (m->slow_periods == SLOW_PERIODS_MAX) {
        move_fail(m, "the replica is written faster than it is copied: raise the throttle");
    }
    return is_slow;
}

void plog_move_step(struct plog_move *m, size_t piece_bytes)
{
    struct plog *l = m->config.log;
    const uint64_t now_us = env_now_us(l->store->env);

    if (plog_move_check(m) == MOVE_PAUSED && now_us >= m->pause_until_us) {
        give_up_pause(m, now_us);
    }
    if (m->is_busy || plog_move_has_ended(m)) {
        return;
    }
    if (m->state == MOVE_READY && piece_bytes > 0) {
        m->state = MOVE_COPYING;
        m->round_end_at = l->stable.at;
        move_hold_set(m, HOLD_COMPACTION);
    }
    if (m->state == MOVE_PREPARING) {
        m->log_start = witness_start_of(m->config.log, m->config.log->checkpoint_start);
        move_submit(m, m->source.store, make_source, source_made);
    } else if (m->state == MOVE_PAUSED) {
        step_paused(m);
    } else if (piece_bytes > 0 && !l->compacting && !move_copy_start(m)) {
        step_copying(m, piece_bytes, now_us);
    }
}

enum err plog_move_new(const struct plog_move_config *config, struct plog_move **out)
{
    struct plog_move *m = mem_zalloc(1, sizeof(*m));
    struct plog *l = config->log;
    struct memory_account *accounts = l->store->config.memory;

    if (m == NULL) {
        return fail(ERR_NOMEM, "out of memory for moving a replica");
    }
    ASSERT(l->move.running == NULL && l->store != config->to);
    m->config = *config;
    m->memory = accounts == NULL ? NULL : &accounts[MEMORY_JOURNAL];
    m->source = (struct move_folder){.store = l->store, .key = l->key, .id = config->id};
    memcpy(m->source.topic, l->topic, sizeof(m->source.topic));
    m->copy = m->source;
    m->copy.store = config->to;
    m->copy.kind = FOLDER_FUTURE;
    if (l->move.durable_ticket != 0) { /* it has moved since startup */
        m->old_journal_below = journal_lock(&config->to->journal)->number_next;
        journal_unlock(&config->to->journal);
    }
    list_init(&m->held_reads);
    list_init(&m->held_tasks);
    l->move.copied_at = 0;
    l->move.idle_users++;
    l->users++;
    *out = m;
    return OK;
}

const char *plog_move_error(const struct plog_move *m)
{
    return m->error;
}

void plog_move_progress(const struct plog_move *m, int64_t *bytes, int64_t *lag)
{
    const struct plog *l = m->config.log;
    const uint64_t all = plog_bytes(l), lacking = l->end.at - MIN(move_copied_at(l), l->end.at);
    const int64_t offsets = l->end.offset - l->start;
    const double part = all == 0 ? 0 : (double)(all - lacking) / (double)all;

    *bytes = (int64_t)(all - lacking);
    *lag = lacking == 0 ? 0 : offsets - (int64_t)(part * (double)offsets);
}

static void release(struct plog_move *m)
{
    m->config.log->move.idle_users--;
    plog_unuse(m->config.log);
    m->config.log = NULL;
    if (!m->is_busy) {
        destroy(m);
    }
}

void plog_move_free(struct plog_move *m)
{
    ASSERT(m->state != MOVE_COMMITTING);
    if (!plog_move_has_ended(m)) {
        move_fail(m, "");
    }
    release(m);
}

static const struct plog_move *freed_move_of(const struct store_job *j)
{
    const struct plog_move *m =
        j->work == job_work ? CONTAINER_OF(j, const struct plog_move, job) : NULL;

    return m != NULL && m->config.log == NULL ? m : NULL;
}

bool store_is_discarding(const struct store *s)
{
    list_for_each (&s->jobs, link) {
        const struct store_job *j = CONTAINER_OF(link, const struct store_job, link);

        if (freed_move_of(j) != NULL || move_folder_discarded_by(j) != NULL) {
            return true;
        }
    }
    return false;
}

bool store_has_unused_copy(const struct store *s, const struct plog *l)
{
    list_for_each (&s->jobs, link) {
        const struct store_job *j = CONTAINER_OF(link, const struct store_job, link);
        const struct plog_move *m = freed_move_of(j);
        const struct move_folder *f = m != NULL ? &m->copy : move_folder_discarded_by(j);

        if (f != NULL && (m != NULL || f->kind != FOLDER_DELETE) && s->flush_err != ERR_IO &&
            f->key.partition == l->key.partition && uuid_equal(f->key.topic_id, l->key.topic_id)) {
            return true;
        }
    }
    return s->has_stuck_copy && s->flush_err != ERR_IO;
}

void plog_move_close(struct plog_move *m)
{
    if (!plog_move_has_ended(m)) {
        end(m, m->state == MOVE_COMMITTING ? MOVE_UNSURE : MOVE_FAILED, "");
    }
    m->removes = REMOVE_NOTHING;
    release(m);
}
