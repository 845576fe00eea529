/* storage/reserve.c: creates the reserve file, releases it when the disk is full, and decides which logs may still write.
 *
 * WHY      Deleting a topic needs a record in the metadata log, and startup replays the journals into the segment files. Neither
 *          works without space, so a full disk could not be emptied through the Kafka API.
 * ENOUGH   The segment files lack only what is dirty in memory, and the reserve is at least that large (store_dirty_max). So after
 *          `kill -9` on a full disk the replay has room, unless very many logs need new files (room.h).
 * PRIORITY Metadata needs only the journal, and is accepted even while flushes fail. Offset commits are refused earlier: they may
 *          not use the last RESERVE_OWN_BYTES. The state of tiered storage may use most of those, also while flushes fail, because
 *          recording an upload is what frees the disk. User topics are refused until the file exists again.
 * REPLICAS Raft's internal entries and votes are treated like metadata. Followers may use the rest of the freed space for records
 *          that the partition must commit before it can elect a leader or delete records (plog_borrow_reserve).
 * WAIT     While held space can still be freed, appends wait for the file instead of being refused (held_space.c).
 * RECREATE The file is created again when twice its size and a journal file are free. With less, the next append would find the
 *          disk full again, and producers would see errors come and go. Until then the journal frees its files: on a small disk
 *          they may take more room than deleting every topic would free.
 */
#include "storage/reserve.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 1 << 20, BESIDE_FILES = 8 };

static const char prefix[] = "reserve-";

struct reserve_job {
    struct store_job job;
    char path[ENV_PATH_BYTES];
    bool remove;
    bool only_measures; /* do not create the file: deferred logs need the space */
    bool wants_headroom, made_headroom;
    uint64_t bytes;        /* size of the file, unless share_bytes is smaller */
    uint64_t beside_bytes; /* extra space that must be free after the disk was full */
    bool was_full;
    bool could_free; /* a store held space when the job began */
    uint32_t cores;
    struct env_disk_space space;
    uint64_t share_bytes;
};

void reserve_init(struct store *s)
{
    struct reserve *r = &s->reserve;

    *r = (struct reserve){
        .share_bytes = UINT64_MAX, .free_bytes = UINT64_MAX, .scarce_bytes = RESERVE_OWN_BYTES};
    (void)snprintf(r->path, sizeof(r->path), "%.900s/%s%d", s->data_dir, prefix, s->config.core);
}

enum err reserve_remove_all(struct env *env, const char *data_dir)
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(env, data_dir, &names);
    for (size_t at = 0; at < names.len; at += strlen((const char *)names.at + at) + 1) {
        const char *name = (const char *)names.at + at;

        if (bytes_starts_with(bytes_of(name), bytes_of(prefix))) {
            (void)snprintf(path, sizeof(path), "%.700s/%.300s", data_dir, name);
            (void)env_unlink(env, path);
        }
    }
    buf_deinit(&names);
    return e;
}

void reserve_close(const struct store *s)
{
    (void)env_unlink(s->env, s->reserve.path); /* on failure the next startup removes it */
}

/* -- on a helper -- */

static enum err make(struct env *env, struct reserve_job *x)
{
    int file;

    if (x->share_bytes == 0) {
        x->share_bytes = x->space.total_bytes / RESERVE_SHARE / x->cores;
    }
    uint64_t bytes = MIN(x->bytes, x->share_bytes);
    uint64_t need = x->was_full ? 2 * bytes + x->beside_bytes : bytes;
    if (x->space.free_bytes < need) {
        return fail(ERR_NOSPACE, "%" PRIu64 " bytes are free, and %" PRIu64 " are needed",
                    x->space.free_bytes, need);
    }
    if (x->was_full) {
        TRY(room_check(env, x->job.store->data_dir, x->cores,
                       (struct room){.files = BESIDE_FILES}));
    }
    if (x->only_measures) {
        return fail(ERR_NOSPACE, "the journal of an earlier run is not replayed yet");
    }
    TRY(env_open(env, x->path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    enum err e = env_allocate(env, file, 0, bytes);
    (void)env_close(env, file);
    if (e != OK) {
        (void)env_unlink(env, x->path);
    }
    return e;
}

static void reserve_work(struct store_job *j)
{
    struct reserve_job *x = CONTAINER_OF(j, struct reserve_job, job);

    if (x->remove) {
        j->err = env_unlink(j->env, x->path);
        j->err = j->err == ERR_NOT_FOUND ? OK : j->err;
    }
    enum err e = env_space(j->env, j->store->data_dir, &x->space);
    if (e == ERR_UNSUPPORTED) { /* the size is unknown, so only a failed write shows a full disk */
        x->space = (struct env_disk_space){INT64_MAX, INT64_MAX, UINT64_MAX, 0};
        e = OK;
    }
    if (!x->remove) {
        j->err = e == OK ? make(j->env, x) : e;
        x->made_headroom = j->err == OK && x->wants_headroom &&
                           headroom_make(j->env, j->store->data_dir, x->cores) == OK;
    }
}

/* -- on the core -- */

static void reserve_drop(struct store_job *j)
{
    mem_free(CONTAINER_OF(j, struct reserve_job, job));
}

static void removed(struct store *s)
{
    struct reserve *r = &s->reserve;

    r->there = r->wanted = false;
    r->due_us = s->now_us + held_space_retry_us(s);
    s->retry_us = s->now_us; /* the writes that failed have room now */
}

static void made(struct store *s, const struct reserve_job *x)
{
    struct reserve *r = &s->reserve;

    r->there = x->job.err == OK;
    r->was_made = r->was_made || r->there;
    r->has_headroom = r->has_headroom || x->made_headroom;
    r->share_bytes = x->share_bytes == 0 ? r->share_bytes : x->share_bytes;
    if (r->there && !r->wanted) {
        r->lent = false;
    } else if (x->job.err == ERR_NOSPACE) {
        r->lent = true;
        journal_sparing_set(&s->journal, true);
        held_space_request(s);
        if (!x->could_free) {
            held_space_end_reclaim(s);
        }
    }
    r->wanted = r->wanted && r->there;
    r->due_us = s->now_us + held_space_retry_us(s);
    store_state_changed(s, "reserve");
}

static void reserve_done(struct store *s, struct store_job *j)
{
    const struct reserve_job *x = CONTAINER_OF(j, struct reserve_job, job);

    s->reserve.busy = false;
    s->reserve.free_bytes = s->held.free_bytes = x->space.free_bytes;
    s->reserve.scarce_bytes =
        room_floor_bytes(x->cores, x->space.total_bytes) + RESERVE_OWN_BYTES / 2;
    if (x->remove) {
        removed(s);
    } else {
        made(s, x);
    }
    reserve_drop(j);
}

void reserve_lend(struct store *s)
{
    struct reserve *r = &s->reserve;

    if (!r->lent && store_refusal(s) == OK) {
        held_space_begin_reclaim(s);
    }
    held_space_request(s);
    r->lent = true;
    r->wanted = r->there || r->busy;
    journal_sparing_set(&s->journal, true);
    journal_want_room(&s->journal); /* so that failed journal files are flushed and removed */
}

uint64_t reserve_dirty_max(const struct store *s)
{
    uint64_t share = s->reserve.share_bytes;

    return share - MIN(share / 2, (uint64_t)RESERVE_OWN_BYTES);
}

uint64_t reserve_deadline_us(const struct store *s)
{
    const struct reserve *r = &s->reserve;

    if (r->busy) {
        return UINT64_MAX;
    }
    return r->there ? (r->wanted ? s->now_us : UINT64_MAX) : r->due_us;
}

void reserve_run(struct store *s)
{
    struct reserve *r = &s->reserve;

    if (reserve_deadline_us(s) > s->now_us) {
        return;
    }
    struct reserve_job *x = mem_zalloc(1, sizeof(*x));
    if (x == NULL) {
        return; /* out of memory: the next turn retries */
    }
    x->job = (struct store_job){
        .work = reserve_work, .done = reserve_done, .drop = reserve_drop, .store = s};
    (void)snprintf(x->path, sizeof(x->path), "%s", r->path);
    x->remove = r->there;
    x->bytes = store_dirty_max(s) + RESERVE_OWN_BYTES;
    x->beside_bytes = s->journal.shared->files.file_bytes;
    x->was_full = r->lent;
    if (held_space_is_reclaiming(s) && r->share_bytes != UINT64_MAX) {
        x->share_bytes = r->share_bytes; /* keep the previous size */
    }
    x->could_free = held_space_exists(s);
    x->only_measures = s->deferred.keeps_journals;
    x->wants_headroom = s->config.core == 0 && !r->has_headroom && !held_space_is_reclaiming(s);
    x->cores = s->disk->count;
    r->busy = true;
    store_submit(s, s->flush_lane, &x->job);
}

/* True if the remaining journal space is only for metadata: the journal is more than half full, and no file can be recycled because
 * a flush has failed or deferred logs still need the old journals. */
static bool is_journal_scarce(const struct store *s)
{
    return (s->deferred.keeps_journals || s->flush_err != OK) &&
           s->journal.view.used_bytes > s->journal.shared->files.bytes_max / 2;
}

enum err reserve_refusal(const struct store *s, enum plog_role role)
{
    const struct reserve *r = &s->reserve;

    if (s->journal_err != OK && !s->journal_errors.switching) {
        return s->journal_err;
    }
    if (s->flush_err == ERR_IO) {
        return ERR_IO;
    }
    if (role == PLOG_METADATA || held_space_is_reclaiming(s)) {
        return OK;
    }
    if (s->flush_err != OK && (role != PLOG_REMOTE_STATE || !r->lent)) {
        return s->flush_err;
    }
    if (role == PLOG_OFFSETS || role == PLOG_REMOTE_STATE) {
        uint64_t kept = role == PLOG_OFFSETS ? RESERVE_OWN_BYTES : RESERVE_OWN_BYTES / 4;

        return r->lent && (r->free_bytes < kept || is_journal_scarce(s)) ? ERR_NOSPACE : OK;
    }
    return r->lent ? ERR_NOSPACE : OK;
}

/* Records are charged twice, because they are written to the journal and to a segment. All cores see the same free space, so each core is
 * charged as if every core had taken the same amount. The next measurement of the disk corrects the estimate. */
bool plog_borrow_reserve(struct plog *l, size_t bytes)
{
    struct store *s = l->store;
    struct reserve *r = &s->reserve;
    const uint64_t cost = 2 * (uint64_t)bytes;

    if (!r->lent || r->there) {
        return false; /* free_bytes is from before the disk was full */
    }
    if (store_refusal(s) != OK || is_journal_scarce(s) ||
        r->free_bytes < r->scarce_bytes + cost + s->chunks->dirty_bytes) {
        held_space_release_journal(s);
        return false;
    }
    r->free_bytes -= MIN(cost * s->disk->count, r->free_bytes - r->scarce_bytes);
    return true;
}
