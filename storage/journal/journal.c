/* storage/journal/journal.c: the files of a journal, and how a group gets into them.
 *
 * WHY      64 logs with a sync each cost 64 times the latency of one; and a sync of a file that neither grows
 *          nor changes its extents is nearly twice as fast. So everything of a turn goes into one group
 *          of one file, which is reserved as a whole when it is made and written over later.
 * ORDER    A file's header is synced before its first group is written: what a scan finds is an old use,
 *          whole, or the new one. Each group begins in a fresh block, so that no acknowledged sector is ever
 *          written again.
 * AHEAD    The first write into a block of a file changes the file's size or its extents, so the sync must write
 *          those as well. Small groups would pay that each time: one that comes into new blocks writes
 *          zeroes behind itself, and the next ones only write over them. A scan takes zeroes for the end. That group
 *          waits for the zeroes, some milliseconds per MiB, so their number is in proportion to its size.
 * FILES    used (oldest first, the last is the current one) -> journal_recycle() -> spare -> used. A file made
 *          larger for one huge group, and one that failed, is removed instead.
 *          Older spare files go before one that is removed, and each header says which generations still
 *          matter, so a scan never finds a hole between two files that do.
 * ROOM     journal_wants() promises that journal_begin() will find a file: what is added always fits
 *          into the rest of the current file, a spare one, or one that may still be made.
 *          journal_kept_bytes() of that are for SYNCED entries alone: only they let bypassing logs give old files back.
 * FAILURE  A group whose write failed may be on disk or not. Its sequence number is not used again, and the
 *          next file's header says which number was the last durable one. A group that is kept goes into the next
 *          file under a new number; where both are found, the same entries are redone twice.
 * FULL     A new file finds no space: `makes_way` is removed, and the file is made smaller. Nothing has failed then.
 */
#include "storage/journal/journal.h"

#include "base/crc32c.h"
#include "base/mem.h"

#include <stdio.h>

enum {
    BUFFER_BYTES_MIN = 16 << 10,
    BUFFER_BYTES_SMALL =
        256 << 10,     /* a larger one is a huge page, which the disk gets in one piece */
    AHEAD_GROUPS = 24, /* of the same size fit into the zeroes after a group */
    AHEAD_BYTES_MAX = 1 << 20,
    AHEAD_GROUP_BYTES_MAX = 128 << 10,
    ZEROES_BYTES = 64 << 10,
};

void journal_init(struct journal *j, struct env *env, const char *dir, uint32_t core,
                  uint64_t incarnation)
{
    *j = (struct journal){.env = env,
                          .core = core,
                          .incarnation = incarnation,
                          .bytes_max = (uint64_t)8 * JOURNAL_FILE_BYTES,
                          .file_bytes = JOURNAL_FILE_BYTES,
                          .number_next = 1,
                          .generation_next = 1,
                          .sequence_next = 1};
    (void)snprintf(j->dir, sizeof(j->dir), "%s", dir);
    list_init(&j->used);
    list_init(&j->spare);
    list_init(&j->gone);
}

static struct journal_file *file_of(struct list_link *link)
{
    return link == NULL ? NULL : CONTAINER_OF(link, struct journal_file, link);
}

void journal_close(struct journal *j)
{
    struct list *all[] = {&j->used, &j->spare, &j->gone};

    for (size_t i = 0; i < COUNT_OF(all); i++) {
        list_for_each (all[i], link) {
            struct journal_file *f = file_of(link);

            if (f->file >= 0) {
                (void)env_close(j->env, f->file);
                f->file = -1;
            }
        }
    }
}

void journal_deinit(struct journal *j)
{
    list_for_each (&j->used, link) {
        mem_free(file_of(link));
    }
    list_for_each (&j->spare, link) {
        mem_free(file_of(link));
    }
    list_for_each (&j->gone, link) {
        mem_free(file_of(link));
    }
    mem_free(j->header);
    *j = (struct journal){0};
}

void journal_path(const struct journal *j, uint64_t number, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%" PRIu64 "-%" PRIu32 "-%" PRIu64 ".journal",
                   j->dir, j->incarnation, j->core, number);
}

/* -- room -- */

static struct journal_file *spare_for(const struct journal *j, uint64_t need)
{
    list_for_each (&j->spare, link) {
        if (file_of(link)->bytes - JOURNAL_BLOCK_BYTES >= need) {
            return file_of(link);
        }
    }
    return NULL;
}

static uint64_t bytes_of_small(const struct journal *j, uint64_t need)
{
    return MAX(MIN(j->file_bytes, (uint64_t)JOURNAL_SMALL_FILE_BYTES), JOURNAL_BLOCK_BYTES + need);
}

static uint64_t bytes_of_new(const struct journal *j, uint64_t need)
{
    return j->sparing ? bytes_of_small(j, need) : MAX(j->file_bytes, JOURNAL_BLOCK_BYTES + need);
}

static bool next_file_fits(const struct journal *j, uint64_t need)
{
    return spare_for(j, need) != NULL || journal_used(j) + bytes_of_new(j, need) <= j->bytes_max ||
           list_empty(&j->used);
}

bool journal_fits(const struct journal *j, uint64_t need)
{
    return (j->current != NULL && j->position + need <= j->current->bytes) ||
           next_file_fits(j, need);
}

enum err journal_buffer_reserve(struct journal_buffer *b, size_t need, bool is_lasting)
{
    if (need <= b->room) {
        return OK;
    }
    size_t room = MAX(b->room, (size_t)BUFFER_BYTES_MIN);
    while (room < need) {
        room *= 2;
    }
    const bool is_huge = is_lasting && room > BUFFER_BYTES_SMALL;
    room = is_huge ? MAX(room, (size_t)MEM_HUGE_PAGE_BYTES) : room;
    uint8_t *at = is_huge ? mem_table(room) : mem_pages(room);
    if (at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a journal buffer of %zu bytes", room);
    }
    if (b->len > 0) {
        memcpy(at, b->at, b->len);
    }
    mem_free(b->at);
    b->at = at;
    b->room = room;
    return OK;
}

void journal_buffer_free(struct journal_buffer *b)
{
    mem_free(b->at);
    *b = (struct journal_buffer){0};
}

/* -- a group's way to the disk -- */

static void discard(struct journal *j, struct journal_file *f)
{
    j->bytes -= f->bytes;
    list_add_last(&j->gone, &f->link);
}

/* Files are removed oldest first, so that a scan never misses one between two others. */
void journal_discard_spares(struct journal *j)
{
    while (!list_empty(&j->spare)) {
        discard(j, file_of(list_take(&j->spare)));
    }
}

/* Spare files make way for it. */
static struct journal_file *file_new(struct journal *j, uint64_t bytes)
{
    struct journal_file *f = mem_zalloc(1, sizeof(*f));

    while (f != NULL && j->bytes + bytes > j->bytes_max && !list_empty(&j->spare)) {
        discard(j, file_of(list_take(&j->spare)));
    }

    if (f != NULL) {
        f->number = j->number_next++;
        f->bytes = bytes;
        f->file = -1;
        j->bytes += bytes;
    }
    return f;
}

/* Makes a file the current one that takes `need` bytes; its header is to be written. */
static enum err next_file(struct journal *j, uint64_t need)
{
    struct journal_file *f = spare_for(j, need);

    if (j->header == NULL && (j->header = mem_pages(JOURNAL_BLOCK_BYTES)) == NULL) {
        return fail(ERR_NOMEM, "out of memory for a page for journal headers");
    }
    if (f != NULL) {
        list_remove(&j->spare, &f->link);
    } else {
        f = file_new(j, bytes_of_new(j, need));
    }
    if (f == NULL) {
        return fail(ERR_NOMEM, "out of memory for a journal file's state");
    }
    f->generation = j->generation_next++;
    f->salt = env_random(j->env);
    f->durable = 0;
    list_add_last(&j->used, &f->link);
    j->current = f;
    j->position = JOURNAL_BLOCK_BYTES;

    struct list_link *oldest = list_first(&j->used);

    ASSERT(oldest != NULL);
    journal_file_header_write(
        j->header, &(struct journal_file_header){.incarnation = j->incarnation,
                                                 .core = j->core,
                                                 .number = f->number,
                                                 .generation = f->generation,
                                                 .first_sequence = j->sequence_next,
                                                 .durable_before = j->sequence_durable,
                                                 .live_from = file_of(oldest)->generation,
                                                 .salt = f->salt});
    return OK;
}

/* Zeroes to write behind a group of `len` that ends at `end`. */
static size_t ahead_of(const struct journal_file *f, uint64_t end, size_t len)
{
    uint64_t upto = MIN(end + MIN(AHEAD_GROUPS * len, (size_t)AHEAD_BYTES_MAX), f->bytes);

    return end <= f->written || len > AHEAD_GROUP_BYTES_MAX ? 0 : (size_t)(upto - end);
}

void journal_leave_retired(struct journal *j)
{
    uint64_t need = MAX(j->promised, (uint64_t)JOURNAL_BLOCK_BYTES) + journal_kept_bytes(j);

    if (j->current != NULL && j->current->retired && !j->busy &&
        journal_used(j) + bytes_of_new(j, need) <= j->bytes_max) {
        j->current = NULL;
    }
}

enum err journal_begin(struct journal *j, size_t len, const char *makes_way)
{
    const size_t need = journal_padded(len);
    const bool fresh = j->current == NULL || j->position + need > j->current->bytes;

    ASSERT(!j->busy && need <= j->promised);
    if (fresh) {
        uint64_t wanted = j->promised + (j->sparing ? 0 : journal_spared_bytes(j));

        /* It may be the last file that can be made, so the room for SYNCED and urgent entries must be in it. */
        if (!j->sparing && !next_file_fits(j, wanted)) {
            wanted = j->promised + journal_kept_bytes(j);
        }
        wanted = next_file_fits(j, wanted) ? wanted : j->promised;
        TRY(next_file(j, next_file_fits(j, wanted) ? wanted : need));
    }
    ASSERT(!j->current->abandoned && j->position + need <= j->current->bytes);
    ASSERT(j->position % JOURNAL_BLOCK_BYTES == 0 && j->position >= j->current->durable);
    j->write = (struct journal_write){.env = j->env,
                                      .file = j->current->file,
                                      .create = j->current->file < 0 ? &j->paths : NULL,
                                      .header = fresh ? j->header : NULL,
                                      .reserve = j->current->bytes,
                                      .reserve_least = bytes_of_small(j, need),
                                      .group = {.salt = j->current->salt,
                                                .generation = j->current->generation,
                                                .sequence = j->sequence_next++,
                                                .core = j->core,
                                                .bytes = (uint32_t)len},
                                      .len = need,
                                      .ahead = ahead_of(j->current, j->position + need, need),
                                      .position = j->position};
    if (j->write.create != NULL) {
        (void)snprintf(j->paths.dir, sizeof(j->paths.dir), "%s", j->dir);
        (void)snprintf(j->paths.makes_way, sizeof(j->paths.makes_way), "%s",
                       makes_way == NULL ? "" : makes_way);
        journal_path(j, j->current->number, j->paths.path);
    }
    j->position += need;
    j->current->written = MAX(j->current->written, j->position + j->write.ahead);
    j->busy = true;
    return OK;
}

/* A file that cannot be made whole is not left behind: its space may be what is missing. */
static enum err create(struct journal_write *w)
{
    TRY(env_open(w->env, w->create->path,
                 ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCLUSIVE | ENV_OPEN_DIRECT,
                 &w->file));
    enum err e = env_allocate(w->env, w->file, 0, w->reserve);
    if (e != OK) {
        (void)env_close(w->env, w->file);
        w->file = -1;
        (void)env_unlink(w->env, w->create->path);
    }
    return e;
}

/* Returns the sealed and padded group. A single part is written from its own buffer. */
static uint8_t *assemble(const struct journal_write *w)
{
    const bool is_single = w->part_count == 1;
    struct journal_group g = w->group;
    uint8_t *at = is_single ? w->parts[0]->at : w->merged;
    size_t len = JOURNAL_GROUP_HEADER_BYTES;
    uint32_t crc = 0;

    for (uint32_t i = 0; i < w->part_count; i++) {
        const struct journal_buffer *b = w->parts[i];
        const struct bytes entries = {b->at + JOURNAL_GROUP_HEADER_BYTES,
                                      b->len - JOURNAL_GROUP_HEADER_BYTES};

        crc = is_single ? b->entries_crc : crc32c_copy_away(crc, at + len, entries);
        len += entries.len;
        g.entry_count += b->entry_count;
    }
    ASSERT(len == g.bytes);
    memset(at + len, 0, w->len - len);
    journal_group_seal(at, &g, crc);
    return at;
}

/* The group, and zeroes behind it as far as there is memory for them. */
static enum err write_group(const struct journal_write *w)
{
    struct env_slice slices[1 + AHEAD_BYTES_MAX / ZEROES_BYTES] = {{assemble(w), w->len}};
    size_t ahead = w->ahead;
    uint8_t *zeroes = ahead == 0 ? NULL : mem_pages(ZEROES_BYTES);
    int count = 1;

    if (zeroes != NULL) {
        memset(zeroes, 0, ZEROES_BYTES);
        for (; ahead > 0; count++) {
            slices[count] = (struct env_slice){zeroes, MIN(ahead, (size_t)ZEROES_BYTES)};
            ahead -= slices[count].len;
        }
    }
    enum err e = env_write(w->env, w->file, slices, count, w->position);
    mem_free(zeroes);
    return e;
}

/* Nothing of the group is written yet, so a full disk is no failure as long as something makes way. */
static enum err create_somehow(struct journal_write *w)
{
    enum err e = create(w);

    if (e != ERR_NOSPACE || w->create->makes_way[0] == '\0') {
        return e;
    }
    w->was_full = true;
    (void)env_unlink(w->env, w->create->makes_way);
    w->reserve = w->reserve_least;
    w->ahead = 0;
    return create(w);
}

static enum err write_steps(struct journal_write *w)
{
    if (w->create != NULL) {
        TRY(create_somehow(w));
    }
    if (w->header != NULL) {
        TRY(env_write(w->env, w->file, &(struct env_slice){w->header, JOURNAL_BLOCK_BYTES}, 1, 0));
        TRY(env_sync(w->env, w->file));
    }
    if (w->create != NULL) {
        TRY(env_sync_dir(w->env, w->create->dir));
    }
    return write_group(w);
}

enum err journal_write(struct journal_write *w)
{
    w->err = write_steps(w);
    return w->err;
}

enum err journal_sync(struct journal_write *w)
{
    if (w->err == OK) {
        w->err = env_sync(w->env, w->file);
        w->is_synced = w->err == OK;
    }
    return w->err;
}

void journal_end(struct journal *j)
{
    ASSERT(j->busy && j->write.err == OK && j->write.file >= 0);
    ASSERT(j->write.position + j->write.len == j->position);
    j->busy = false;
    j->current->file = j->write.file;
    if (j->write.was_full) {
        j->bytes -= j->current->bytes - j->write.reserve;
        j->current->bytes = j->write.reserve;
    }
    j->current->durable = j->position;
    j->sequence_durable = j->sequence_next - 1;
}

void journal_abandon(struct journal *j)
{
    if (j->current != NULL) {
        j->current->abandoned = true;
    }
}

size_t journal_abandoned_count(const struct journal *j)
{
    size_t count = 0;

    list_for_each (&j->used, link) {
        count += file_of(link)->abandoned;
    }
    return count;
}

void journal_fail(struct journal *j)
{
    ASSERT(j->busy);
    j->current->file = j->write.file;
    j->current->retired = true;
    if (j->current->file < 0) { /* it was never made: a full disk must not use up the journal */
        list_remove(&j->used, &j->current->link);
        discard(j, j->current);
    }
    j->current = NULL;
    j->busy = j->wanted = false;
}

/* -- reuse -- */

void journal_recycle(struct journal *j, uint64_t below)
{
    j->wanted = false;
    list_for_each (&j->used, link) {
        struct journal_file *f = file_of(link);

        if (f->generation >= below) {
            break;
        }
        ASSERT(f != j->current || !j->busy);
        ASSERT(link == list_first(&j->used)); /* a scan must never find a hole */
        list_remove(&j->used, link);
        j->recycled = f->generation;
        if (f == j->current) {
            j->current = NULL;
        }
        if (f->retired || f->file < 0 || f->bytes != j->file_bytes) {
            journal_discard_spares(j);
            discard(j, f);
        } else {
            list_add_last(&j->spare, link);
        }
    }
}

void journal_retire_all(struct journal *j)
{
    journal_discard_spares(j);
    list_for_each (&j->used, link) {
        file_of(link)->retired = true;
    }
}

bool journal_is_draining(const struct journal *j)
{
    return !list_empty(&j->used) && file_of(list_first(&j->used))->retired;
}

uint64_t journal_used(const struct journal *j)
{
    uint64_t sum = 0;

    list_for_each (&j->used, link) {
        sum += file_of(link)->abandoned ? 0 : file_of(link)->bytes;
    }
    return sum;
}
