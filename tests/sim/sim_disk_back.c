/* tests/sim/sim_disk_back.c: the simulated disk's writeback, and which file descriptors see its errors.
 *
 * WHY      Writeback from the page cache can fail while no system call is waiting. Linux reports this through errseq_t: each
 *          descriptor gets the error once, at its next fsync, if it occurred after the descriptor was opened. An error
 *          that no descriptor has seen is kept for the next one opened, unless the kernel evicts the inode.
 * HOW      Errors are counted per file and per file system (syncfs). A descriptor remembers the count that it has seen.
 *          A new descriptor starts at the last count reported to any descriptor.
 */
#include "tests/sim/sim_disk_internal.h"

struct sim_heard sim_disk_heard(const struct sim_disk *d, const struct sim_inode *i)
{
    return (struct sim_heard){i->file.failures.told, d->failures.told};
}

enum err sim_failures_tell(struct sim_failures *f, uint32_t *heard)
{
    if (*heard == f->count) {
        return OK;
    }
    *heard = f->told = f->count;
    return f->err;
}

static void failed(struct sim_failures *f, enum err e)
{
    f->count++;
    f->err = e;
}

void sim_disk_lose(struct sim_disk *d, struct sim_inode *i, enum err e)
{
    if (i->syncing > 0) {
        sim_file_sync(&i->file); /* that fsync has already been decided to succeed */
    }
    if (i->file.unsynced_count == 0 && !i->file.diverged) {
        return;
    }
    sim_file_lose(&i->file, &d->random);
    if (sim_random_below(&d->random, 2) == 0) {
        sim_file_evict(&i->file);
    }
    failed(&i->file.failures, e);
    failed(&d->failures, e);
}

void sim_disk_write_back(struct sim_disk *d, struct sim_inode *i)
{
    if (sim_random_chance(&d->random, d->write_back_fail_ppm)) {
        d->failed_count++;
        sim_disk_lose(d, i, ERR_IO);
    }
}

enum err sim_disk_close_tells(struct sim_disk *d, struct sim_inode *i)
{
    enum err e = sim_disk_planned(d, SIM_DISK_CLOSE, i->path, false);

    if (e == OK && i->file.unsynced_count > 0 &&
        sim_random_chance(&d->random, d->profile->close_fail_ppm)) {
        e = sim_random_below(&d->random, 2) == 0 ? ERR_IO : ERR_NOSPACE;
    }
    if (e == OK) {
        return OK;
    }
    d->failed_count++;
    sim_disk_lose(d, i, e);
    return fail(e, "%s: close failed", i->path);
}

void sim_disk_close(struct sim_disk *d, struct sim_inode *i)
{
    struct sim_failures *f = &i->file.failures;

    if (i->opens == 1 && f->told != f->count && sim_random_below(&d->random, 4) == 0) {
        f->told = f->count; /* the inode is evicted, and its error is lost */
    }
    if (i == d->syncing) {
        sim_disk_sync_over(sim_disk_job_over(d));
    }
    sim_tree_close(&d->tree, i);
}
