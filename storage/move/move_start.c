/* storage/move/move_start.c: keeps the log start in the unfinished copy of a log.
 *
 * WHY     If the source disk is lost, an operator may use the copy. It must not serve records that were trimmed.
 * FORMAT  A checkpoint with nothing but the start. The pause replaces it with the log's own checkpoint.
 */
#include "base/durable_file.h"
#include "storage/move/move_internal.h"

static enum err write_start(struct plog_move *m)
{
    const struct checkpoint c = {.start_offset = m->start.sent, .next_offset = m->start.sent};
    char path[ENV_PATH_BYTES];
    struct buf content;

    move_folder_path(&m->copy, path);
    buf_init(&content, CHECKPOINT_BYTES_MAX);
    enum err e = checkpoint_write(&c, &content);

    if (e == OK) {
        e = small_file_write(m->job.env, path, MOVE_CHECKPOINT, buf_view(&content));
    }
    buf_deinit(&content);
    return e;
}

static void start_written(struct plog_move *m, enum err e)
{
    if (e != OK) {
        move_fail(m, m->outcome.why);
    } else {
        m->start.saved = m->start.sent;
    }
}

static bool save(struct plog_move *m)
{
    const int64_t start = m->config.log->start;

    if (m->is_busy || m->state != MOVE_COPYING || start == m->start.saved) {
        return false;
    }
    m->start.sent = start;
    move_submit(m, m->copy.store, write_start, start_written);
    return true;
}

bool move_copy_start(struct plog_move *m)
{
    return m->work != write_start && save(m); /* a start that keeps moving must not stop the copy */
}

bool plog_move_save_start(struct plog *l, int64_t offset)
{
    struct plog_move *m = l->move.running;

    if (m == NULL || m->start.saved >= MIN(offset, l->start)) {
        return true;
    }
    m->start.is_awaited = true;
    (void)save(m);
    return false;
}

void move_notify_trims(struct plog_move *m)
{
    struct plog *l = m->config.log;

    if (m->start.is_awaited && !l->gone && l->failure == OK) {
        m->start.is_awaited = false;
        plog_tell(l, OK);
    }
}
