/* storage/recovery/lost_end_file.c: remembers that a log has lost its end, after startup has replaced the checkpoint that showed it.
 *
 * The file names the remaining end, so it expires with the next record. The log's owner has until then to handle the loss, however often
 * the node restarts. The content is a version, a CRC-32C, the end offset, the count of internal entries and the lost epoch.
 * plog_mark_replaced() does not know the end, so it writes CHANGED instead. An operator who restores the folder writes another text
 * (docs/recovery.md), so a file of any other size than FILE_BYTES counts as a mark.
 */
#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/mem.h"
#include "protocol/wire.h"
#include "storage/journal/sync_set.h"
#include "storage/plog_task.h"
#include "storage/recovery/opening.h"

#define CHANGED BYTES("changed\n")

enum { VERSION = 1, CRC_AT = 4, OFFSET_AT = 8, DELTA_AT = 16, EPOCH_AT = 24, FILE_BYTES = 28 };

static uint32_t checksum(const uint8_t at[FILE_BYTES])
{
    return crc32c(0, (struct bytes){at + OFFSET_AT, FILE_BYTES - OFFSET_AT});
}

/* Sets *is_new if the file reports a loss whose end is not saved yet. */
static enum err load(const struct opening *o, bool *is_new)
{
    struct plog *l = o->log;
    uint8_t at[FILE_BYTES + 1];
    char path[ENV_PATH_BYTES];
    size_t len;

    TRY(small_file_read(o->env, o->dir, LOST_END_FILE, at, sizeof(at), &len));
    const bool is_replaced = len != FILE_BYTES;

    /* The metadata log refuses to start, which must end when its missing end is restored. */
    if (is_replaced && l->damage == OK && !o->floor.known &&
        (l->role != PLOG_METADATA || !l->end_lost)) {
        l->end_lost = l->ends_at_loss = *is_new = true;
        l->lost_epoch = MAX(l->lost_epoch, plog_epoch(l));
        return OK;
    }
    if (is_replaced) { /* it would not expire if a power failure brought it back */
        TRY(env_unlink(o->env, small_file_path(o->dir, LOST_END_FILE, path)));
        return sync_once(env_sync_dir(o->env, o->dir));
    }
    if (l->damage != OK) {
        return OK;
    }
    if (wire_load_u32(at) != VERSION || wire_load_u32(at + CRC_AT) != checksum(at) ||
        wire_load_u64(at + OFFSET_AT) != (uint64_t)l->end.offset) {
        (void)env_unlink(o->env, small_file_path(o->dir, LOST_END_FILE, path));
        return OK;
    }
    const int32_t epoch = (int32_t)wire_load_u32(at + EPOCH_AT);

    l->lost_epoch = l->end_lost ? MAX(l->lost_epoch, epoch) : epoch;
    l->end_lost = l->end_lost || wire_load_u64(at + DELTA_AT) == (uint64_t)l->end.delta;
    l->ends_at_loss = true;
    return OK;
}

static void encode(const struct plog *l, uint8_t at[FILE_BYTES])
{
    wire_store_u32(at, VERSION);
    wire_store_u64(at + OFFSET_AT, (uint64_t)l->end.offset);
    wire_store_u64(at + DELTA_AT, (uint64_t)l->end.delta);
    wire_store_u32(at + EPOCH_AT, (uint32_t)l->lost_epoch);
    wire_store_u32(at + CRC_AT, checksum(at));
}

static enum err save(const struct plog *l, const char *dir)
{
    uint8_t at[FILE_BYTES];

    encode(l, at);
    return small_file_write(l->store->env, dir, LOST_END_FILE, (struct bytes){at, sizeof(at)});
}

enum err opening_remember_lost_end(const struct opening *o)
{
    struct plog *l = o->log;
    bool is_new = l->end_lost;

    l->ends_at_loss = is_new;
    TRY(o->has_lost_end_file ? load(o, &is_new) : OK);
    return is_new && l->damage == OK && l->role != PLOG_METADATA ? save(l, o->dir) : OK;
}

enum err plog_mark_replaced(struct env *env, const char *dir)
{
    return folder_is_marked_restored(env, dir) ? OK
                                               : small_file_write(env, dir, LOST_END_FILE, CHANGED);
}

bool folder_is_marked_restored(struct env *env, const char *dir)
{
    uint8_t at[FILE_BYTES + 1];
    size_t len;

    return small_file_read(env, dir, LOST_END_FILE, at, sizeof(at), &len) == OK &&
           len != FILE_BYTES && !bytes_equal((struct bytes){at, len}, CHANGED);
}

bool folder_is_marked_replaced(struct env *env, const char *dir)
{
    uint8_t at[FILE_BYTES + 1];
    size_t len;

    return small_file_read(env, dir, LOST_END_FILE, at, sizeof(at), &len) == OK &&
           len != FILE_BYTES;
}

bool plog_folder_was_lost(const struct plog *l)
{
    return l->folder_lost && list_empty(&l->segments);
}

/* The file must be durable first, because the next entry hides the loss. */
static enum err save_with_folder(struct plog *l)
{
    char dir[ENV_PATH_BYTES];
    struct sync_set names;

    plog_dir(l, dir);
    TRY(log_dirs_make(l->store->env, dir));
    l->dir_made = true;
    TRY(save(l, dir));
    sync_set_init(&names);
    enum err e = sync_set_add(&names, -1, l, dir, true);

    if (e == OK) {
        sync_set_run(&names, l->store->env);
        e = names.files[0].err == OK ? OK : fail(ERR_IO, "cannot sync %s", dir);
    }
    sync_set_deinit(&names);
    return e;
}

static void note_result(struct plog *l, enum err e)
{
    l->owes_lost_end = e != OK && store_refusal_of(e) == ERR_NOSPACE;
    if (l->owes_lost_end) {
        l->store->deferred.lost_ends_due_us = env_now_us(l->store->env) + RETRY_US;
    } else if (e != OK) {
        plog_fail(l, err_crumb());
    }
}

void plog_save_lost_end(struct plog *l, int32_t epoch)
{
    l->end_lost = l->ends_at_loss = true;
    l->lost_epoch = MAX(l->lost_epoch, epoch);
    note_result(l, save_with_folder(l));
}

/* ---- retries ---- */

struct saving {
    struct plog_task task;
    struct plog *log;
    uint8_t content[FILE_BYTES];
};

static enum err save_on_helper(struct plog_task *t, struct env *env, const char *dir)
{
    const struct saving *x = CONTAINER_OF(t, struct saving, task);

    TRY(small_file_write(env, dir, LOST_END_FILE, (struct bytes){x->content, FILE_BYTES}));
    return plog_task_sync_names(env, dir);
}

static void end_retry(struct plog *l, enum err e)
{
    note_result(l, e);
    if (!l->owes_lost_end) {
        plog_tell(l, l->failure);
    }
}

static void saved(struct plog_task *t, enum err e)
{
    struct saving *x = CONTAINER_OF(t, struct saving, task);
    struct plog *l = x->log;

    mem_free(x);
    l->is_saving_lost_end = false;
    if (e != ERR_CLOSED && !l->gone && l->failure == OK) {
        end_retry(l, e == OK ? OK : fail(e, "cannot save the lost end of a log"));
    }
}

static void start_retry(struct plog *l)
{
    struct saving *x = mem_zalloc(1, sizeof(*x));

    if (x != NULL) {
        *x = (struct saving){.task = {save_on_helper, saved}, .log = l};
        encode(l, x->content);
        l->is_saving_lost_end = plog_task_start_writing(l, &x->task) == OK;
    }
    if (!l->is_saving_lost_end) {
        mem_free(x);
        l->store->deferred.lost_ends_due_us = l->store->now_us + RETRY_US;
    }
}

void lost_ends_run(struct store *s)
{
    if (s->deferred.lost_ends_due_us > s->now_us) {
        return;
    }
    s->deferred.lost_ends_due_us = UINT64_MAX;
    list_for_each (&s->logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, link);

        if (!l->owes_lost_end || l->is_saving_lost_end || l->gone || l->failure != OK) {
            continue;
        }
        if (s->inline_jobs) { /* the owner's callback may change the list, so the next turn continues */
            s->deferred.lost_ends_due_us = s->now_us;
            end_retry(l, save_with_folder(l));
            return;
        }
        start_retry(l);
    }
}
