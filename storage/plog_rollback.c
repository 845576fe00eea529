/* storage/plog_rollback.c: at shutdown, copies spilled state into the checkpoint, where release 0.2.0 finds it.
 *
 * That release reads no spill files. It can rebuild their contents from a log, but only if the log has all its records.
 * The logs take turns, so the memory must hold one log's copy.
 */
#include "base/log.h"
#include "base/mem.h"
#include "base/memory_budget.h"
#include "storage/producers/aborted_spill.h"
#include "storage/storage_internal.h"

enum { COPIES = 3 }; /* of the aborted transactions: the list, its snapshot, and the checkpoint */

struct merger {
    struct spill_reader reader;
    struct producers *copy;
    bool is_full;
};

void store_prepare_rollback(struct store *s)
{
    s->spill.prepares_rollback = true;
}

/* A log without spill files counts too, because its last checkpoint may list files that have expired since. */
bool rollback_needs_checkpoint(const struct plog *l)
{
    return l->store->spill.prepares_rollback && l->start > 0 &&
           (producers_file_count(l->producers) > 0 || producers_count(l->producers) > 0);
}

static enum err merge(struct spill_reader *r, const struct spilled_batch *b)
{
    struct merger *m = CONTAINER_OF(r, struct merger, reader);

    if (producers_count(m->copy) >= PRODUCERS_PER_LOG_MAX &&
        producers_epoch(m->copy, b->producer_id) < 0) {
        m->is_full = true;
        return OK;
    }
    return producers_merge(m->copy, b);
}

/* Reads the newest producers first. If some do not fit, the files stay listed, so that this release loses nothing. */
static enum err load_files(const struct plog *l, const struct spill_files *files,
                           struct producers *copy)
{
    const struct memory_account *memory = l->store->config.memory;
    struct merger m = {.reader.each = merge, .copy = copy};
    char dir[ENV_PATH_BYTES];

    plog_dir(l, dir);
    for (int32_t i = files->len - 1; i >= 0 && !m.is_full; i--) {
        m.reader.lost_count = 0;
        TRY(spill_file_has_aborted(&files->at[i])
                ? OK
                : spill_file_read(l->store->env, dir, &files->at[i], &m.reader));
        if (m.reader.lost_count > 0) {
            producers_lose(copy, spill_file_bounds(&files->at[i]), store_now(l->store).latest_ms);
        }
    }
    if (!m.is_full) {
        producers_forget_files(copy);
    }
    return aborted_spill_load(copy, l->store->env, dir,
                              memory == NULL || memory->budget == NULL
                                  ? CHECKPOINT_BYTES_MAX
                                  : memory_budget_headroom(memory->budget) / COPIES);
}

static enum err take_with(struct plog *l, struct producers *copy)
{
    struct producers *original = l->producers;
    struct spill_files files = {0};
    struct buf snapshot;

    buf_init(&snapshot, CHECKPOINT_BYTES_MAX);
    enum err e = producers_snapshot(original, &snapshot);

    e = e == OK ? producers_restore(copy, buf_view(&snapshot)) : e;
    buf_deinit(&snapshot);
    e = e == OK ? producers_files(original, &files) : e;
    e = e == OK ? load_files(l, &files, copy) : e;
    mem_free(files.at);
    l->producers = copy;
    e = e == OK ? checkpoint_take(l) : e;
    l->producers = original;
    return e;
}

enum err rollback_checkpoint_take(struct plog *l)
{
    struct producers *copy = NULL;
    enum err e = producers_new(env_random(l->store->env), &copy);

    e = e == OK ? take_with(l, copy) : e;
    producers_free(copy);
    if (e == OK) {
        return OK;
    }
    log_error("cannot prepare a rollback; before one, start and stop this version with more memory",
              "topic=%s partition=%d error=%s", l->topic, l->key.partition, err_name(e));
    l->store->spill.prepares_rollback = false; /* the rollback guard stays */
    return checkpoint_take(l);
}
