/* tests/sim/sim_storage_states.c: puts a storage host into states that ordinary operations reach only rarely.
 *
 * The functions are declared in sim_storage.h.
 */
#include "storage/storage_internal.h"
#include "tests/sim/sim_storage.h"

#include <stdio.h>

void storage_busy_set(struct storage_host *h, size_t window_bytes)
{
    struct read_window *w = &h->stores[0]->disk->background.window;

    w->written_us = window_bytes == 0 ? 0 : env_now_us(h->env);
    w->busy_until_us = window_bytes == 0 ? 0 : UINT64_MAX;
    w->bytes = window_bytes == 0 ? w->bytes : window_bytes;
    w->is_starting = false;
    for (int i = 0; i < h->cores; i++) {
        background_refresh(h->stores[i]);
    }
}

enum err storage_hide_end(struct storage_host *h, int log, char path[ENV_PATH_BYTES])
{
    struct sim_disk *disk = sim_node_disk(h->node);
    char dir[ENV_PATH_BYTES];
    uint64_t ticket, size;

    TRY(storage_stop(h));
    TRY(storage_start(h, 1));
    struct plog *l = h->logs[log].log;
    plog_dir(l, dir);
    (void)snprintf(path, ENV_PATH_BYTES, "%.1000s/checkpoint", dir);
    TRY(env_unlink(h->stores[0]->env, path));
    TRY(env_sync_dir(h->stores[0]->env, dir));
    uint8_t note[PLOG_NOTE_BYTES_MAX];
    size_t len = plog_note(l).len;
    memcpy(note, plog_note(l).at, len);
    TRY(plog_note_set(l, (struct bytes){note, len}, &ticket));
    storage_settle(h);
    segment_path(dir, &plog_last_segment(l)->name, ".log", path);
    ASSERT(sim_disk_size(disk, path, &size) && sim_disk_flip(disk, path, size - 1, 1));
    h->expect_damage = true;
    TRY(storage_crash_and_restart(h, 1, true));
    h->logs[log].model.acked = h->logs[log].model.written = 0;
    return OK;
}
