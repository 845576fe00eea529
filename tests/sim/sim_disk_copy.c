/* tests/sim/sim_disk_copy.c: walks the tree of names. Holes stay holes, because journals are large and mostly empty.
 *
 * The copy shares no memory with the original.
 */
#include "tests/sim/sim_disk_copy.h"

#include "tests/sim/sim_disk_internal.h"

#include <stdio.h>

static void join(char out[ENV_PATH_BYTES], const char *dir, const char *name)
{
    const int len = snprintf(out, ENV_PATH_BYTES, "%s/%s", dir, name);

    ASSERT(len < ENV_PATH_BYTES);
}

/* NOLINTNEXTLINE(misc-no-recursion): the length of a path limits the depth */
void sim_disk_remove(struct sim_disk *d, const char *path)
{
    char child[ENV_PATH_BYTES];
    struct sim_place at;

    if (!sim_tree_find(&d->tree, path, &at) || at.inode == NULL) {
        return;
    }
    ASSERT(at.dir != NULL && at.inode->opens == 0);
    while (at.inode->is_dir && at.inode->now.len > 0) {
        join(child, path, at.inode->now.at[0].name);
        sim_disk_remove(d, child);
    }
    sim_tree_remove(&d->tree, &at);
    sim_tree_sync_dir(&d->tree, at.dir);
}

static void copy_file(const struct sim_file *from, struct sim_disk *to, const char *path,
                      bool syncs)
{
    struct sim_place at;

    sim_disk_put(to, path, BYTES(""));
    ASSERT(sim_tree_find(&to->tree, path, &at));
    struct sim_file *file = &at.inode->file;

    at.inode->is_copy = true;
    sim_file_truncate(file, from->size);
    for (size_t i = 0; i < from->chunk_count && i * SIM_CHUNK_BYTES < from->size; i++) {
        const uint64_t position = i * SIM_CHUNK_BYTES;
        const size_t len = MIN(from->size - position, (uint64_t)SIM_CHUNK_BYTES);

        if (from->chunks[i].live != NULL) {
            sim_file_write(file, (struct bytes){from->chunks[i].live, len}, position);
        }
    }
    if (syncs) {
        sim_file_sync(file);
    }
    to->tree.block_count += file->block_count;
}

/* NOLINTNEXTLINE(misc-no-recursion): the length of a path limits the depth */
static void copy_inode(const struct sim_inode *from, struct sim_disk *to, const char *path,
                       bool syncs)
{
    char child[ENV_PATH_BYTES];

    if (!from->is_dir) {
        copy_file(&from->file, to, path, syncs);
        return;
    }
    sim_disk_put_dir(to, path);
    for (size_t i = 0; i < from->now.len; i++) {
        join(child, path, from->now.at[i].name);
        copy_inode(from->now.at[i].inode, to, child, syncs);
    }
}

static void replace(const struct sim_disk *from, const char *from_dir, struct sim_disk *to,
                    const char *to_dir, bool syncs)
{
    struct sim_place at;

    sim_disk_remove(to, to_dir);
    ASSERT(sim_tree_find(&from->tree, from_dir, &at) && at.inode != NULL);
    copy_inode(at.inode, to, to_dir, syncs);
}

void sim_disk_copy(const struct sim_disk *from, const char *from_dir, struct sim_disk *to,
                   const char *to_dir)
{
    replace(from, from_dir, to, to_dir, true);
}

static struct sim_inode *existing(const struct sim_disk *d, const char *path)
{
    struct sim_place at;

    ASSERT(sim_tree_find(&d->tree, path, &at) && at.inode != NULL);
    return at.inode;
}

void sim_disk_copy_into(struct sim_disk *d, const char *from_dir, const char *to_dir)
{
    const uint64_t number = existing(d, to_dir)->number;

    sim_disk_copy(d, from_dir, d, to_dir);
    existing(d, to_dir)->number = number;
}

void sim_disk_copy_unsynced(const struct sim_disk *from, const char *from_dir, struct sim_disk *to,
                            const char *to_dir)
{
    replace(from, from_dir, to, to_dir, false);
}

void sim_disk_attach(struct sim_disk *d)
{
    sim_disk_put(d, "/sys/dev/block/0:0/diskseq", BYTES("1\n"));
    sim_disk_put(d, "/proc/sys/kernel/random/boot_id", BYTES("0\n"));
}

void sim_disk_touch_one(struct sim_disk *d, const char *path)
{
    struct sim_place at;

    ASSERT(sim_tree_find(&d->tree, path, &at) && at.inode != NULL);
    at.inode->is_copy = false;
}

void sim_disk_touch(struct sim_disk *d)
{
    d->tree.modified_ns++;
    list_for_each (&d->tree.inodes, link) {
        CONTAINER_OF(link, struct sim_inode, link)->is_copy = false;
    }
}

void sim_disk_keep_times(const struct sim_disk *from, struct sim_disk *to)
{
    sim_disk_touch(to);
    to->tree.modified_ns = from->tree.modified_ns;
}

void sim_disk_keep_inode(const struct sim_disk *from, struct sim_disk *to, const char *dir)
{
    const uint64_t number = existing(from, dir)->number;

    existing(to, dir)->number = number;
    to->tree.last_number = MAX(to->tree.last_number, number);
}
