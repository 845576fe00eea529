/* storage/recovery/opening_start.c: finds the log start of a folder that lacks a complete checkpoint.
 *
 * The start is then in the witness (witness.h), or in the short checkpoint of an unfinished copy (storage/move/move_start.c).
 * A log that ends before that offset has lost records.
 */
#include "base/log.h"
#include "storage/recovery/opening.h"
#include "storage/recovery/witness.h"

enum err opening_read_witness(struct opening *o)
{
    if (!o->log->dir_made || o->log->role == PLOG_METADATA) {
        return OK;
    }
    return o->has_lost_end_file && folder_is_marked_restored(o->env, o->dir)
               ? witness_lower_start(o->env, o->dir, 0)
               : witness_read_start(o->env, o->dir, &o->witnessed_start);
}

void opening_take_saved_start(struct opening *o, int64_t first)
{
    struct plog *l = o->log;
    int64_t saved = 0;

    if (o->has_start && checkpoint_has_only_start(&o->checkpoint)) {
        saved = o->checkpoint.start_offset;
    } else if (!o->has_start && o->witnessed_start > MAX(MAX(o->start, l->start_said), first)) {
        log_warn("the log start is missing in the folder; using the copy in replicas/",
                 "dir=%s start_offset=%" PRId64, o->dir, o->witnessed_start);
        saved = o->start = o->witnessed_start;
    }
    l->end_lost = l->end_lost || (l->damage == OK && l->end.offset < saved);
}

enum err opening_lower_witness(const struct opening *o)
{
    const struct plog *l = o->log;

    return o->witnessed_start > l->start || l->end_lost || l->folder_lost
               ? witness_lower_start(o->env, o->dir, l->start)
               : OK;
}
