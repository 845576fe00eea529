/* storage/journal/last_group.c: at startup, makes the last group of each old journal durable.
 *
 * WHY      Every group but the last was synced before the next one was written. After a crash of the process, the last one may
 *          exist only in the page cache. Startup replays it, and clients then see its records. If the old journals cannot be
 *          removed, a power failure could lose the group, and replaying the rest of the journal would truncate those records.
 * COPY     Rewriting it in place proves nothing: a block whose writeback failed may stay marked as unwritten (plog_redo.c). So it
 *          is copied to a separate journal file with a pseudo core number (CORE_LAST | core). Every startup, even of an earlier
 *          release, replays that file after the core's journal.
 * TWICE    If both exist, the group is replayed twice. For each of its logs it holds all entries since the previous group, so the
 *          second replay has the same result.
 * FULL     Without room for the copy, the journal file itself is synced. That suffices if the journal uses direct I/O, because the
 *          group was then read from the device.
 * ATOMIC   The copy has a temporary name until it is synced, so a copy that is found is complete.
 */
#include "base/crc32c.h"
#include "base/durable_file.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { TRIES_MAX = 3 }; /* each attempt uses a new file */

struct group_copy {
    struct env *env;
    const struct journal_file_header *header;
    const struct journal_group *group;
};

static enum err write_copy(void *context, int file)
{
    const struct group_copy *c = context;
    const struct journal_file_header *h = c->header;
    const struct journal_group *g = c->group;
    uint8_t header[JOURNAL_BLOCK_BYTES], group[JOURNAL_GROUP_HEADER_BYTES];
    static const uint8_t zeroes[JOURNAL_BLOCK_BYTES];

    journal_file_header_write(header, h);
    journal_group_seal(group,
                       &(struct journal_group){.salt = h->salt,
                                               .generation = h->generation,
                                               .sequence = h->first_sequence,
                                               .core = h->core,
                                               .entry_count = g->entry_count,
                                               .bytes = g->bytes},
                       crc32c(0, g->entries));
    const struct env_slice slices[] = {
        {header, sizeof(header)},
        {group, sizeof(group)},
        {(uint8_t *)(uintptr_t)g->entries.at, g->entries.len},
        {(uint8_t *)(uintptr_t)zeroes, journal_padded(g->bytes) - g->bytes}};
    return env_write(c->env, file, slices, COUNT_OF(slices), 0);
}

/* Copies the group to a new journal file. The file is registered before it is written, so that after a failure it is removed with the
 * other journal files. */
static enum err copy_group(struct store_recovery *r, const struct recovered_file *of,
                           const struct journal_group *g)
{
    char path[ENV_PATH_BYTES], unfinished[ENV_PATH_BYTES];
    const struct journal_file_header h = {.incarnation = of->incarnation,
                                          .core = CORE_LAST | of->core,
                                          .number = 1,
                                          .generation = 1,
                                          .first_sequence = 1,
                                          .live_from = 1,
                                          .salt = env_random(r->env)};
    struct recovered_file *copy;
    enum err e = ERR_IO;

    (void)snprintf(unfinished, sizeof(unfinished),
                   "%.900s/%" PRIu64 "-%" PRIu32 "-%" PRIu64 JOURNAL_UNFINISHED, r->journal_dir,
                   h.incarnation, h.core, h.number);
    (void)snprintf(path, sizeof(path), "%.*s",
                   (int)(strlen(unfinished) - strlen(JOURNAL_UNFINISHED) + strlen(".journal")),
                   unfinished);
    TRY(recovery_add_file(r, strrchr(path, '/') + 1, &h, &copy));
    for (int tries = 0; e != OK && tries < TRIES_MAX; tries++) {
        e = durable_file_write(r->env, unfinished, write_copy, &(struct group_copy){r->env, &h, g});
    }
    TRY(e);
    TRY(durable_file_publish(r->env, unfinished, path, r->journal_dir));
    copy->generation = h.generation;
    return OK;
}

static enum err sync_in_place(const struct store_recovery *r, const char *name)
{
    char path[ENV_PATH_BYTES];
    int file;

    (void)snprintf(path, sizeof(path), "%.900s/%.100s", r->journal_dir, name);
    TRY(env_open(r->env, path, ENV_OPEN_WRITE, &file));
    enum err e = sync_once(env_sync(r->env, file));
    (void)env_close(r->env, file);
    return e;
}

static bool has_copy(const struct store_recovery *r, const struct recovered_file *of)
{
    for (uint32_t i = 0; i < r->file_count; i++) {
        if (r->files[i].incarnation == of->incarnation &&
            r->files[i].core == (CORE_LAST | of->core)) {
            return true;
        }
    }
    return false;
}

/* Saves the newest group of the journal whose last file is r->files[last]. */
static enum err save_last(struct store_recovery *r, uint32_t last)
{
    const struct recovered_file of = r->files[last];
    enum err e = ERR_NOT_FOUND;
    struct journal_group g;
    struct buf bytes;
    uint32_t found = last;

    buf_init(&bytes, SIZE_MAX / 2);
    for (uint32_t i = last + 1; e == ERR_NOT_FOUND && i > 0; i--) {
        const struct recovered_file *f = &r->files[i - 1];

        if (f->incarnation != of.incarnation || f->core != of.core) {
            break;
        }
        found = i - 1;
        e = recovery_last_group(r, found, &bytes, &g);
    }
    if (e == OK) {
        e = room_check(r->env, r->data_dir, 1, (struct room){JOURNAL_BLOCK_BYTES + g.bytes, 1});
        e = e == OK ? copy_group(r, &of, &g) : e;
        e = e == ERR_NOSPACE ? sync_in_place(r, r->files[found].name) : e;
    }
    buf_deinit(&bytes);
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err recovery_save_last(struct store_recovery *r)
{
    uint32_t count =
        r->file_count; /* copies are appended to the array, and must not be copied again */
    enum err first = OK;

    for (uint32_t i = 0; i < count; i++) {
        const struct recovered_file *f = &r->files[i], *after = i + 1 == count ? NULL : f + 1;

        if (f->core >= CORE_ASIDE || has_copy(r, f) ||
            (after != NULL && after->incarnation == f->incarnation && after->core == f->core)) {
            continue;
        }
        enum err e = save_last(r, i);
        if (e == ERR_NOMEM) {
            return e;
        }
        first = first == OK ? e : first;
    }
    return first;
}
