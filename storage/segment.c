/* storage/segment.c: the files of a log, as objects: names, descriptors, loaded indexes.
 *
 * WHY      Ten thousand logs must not mean ten thousand descriptors: a file is opened by the job that needs it,
 *          its descriptor stays in a list of recently used ones and is closed when there are too many. One
 *          that was written and not synced yet stays open in a list of its own, because the kernel reports a
 *          lost write to the descriptors that are open then (sync_set.c). When all are of that kind, a flush waits
 *          for the next sync.
 * LIFE     segment_new -> in its log -> segment_drop (cut off, too old, log closed) -> freed with its last
 *          user, which closes the descriptor.
 * LIMITS   files_max: FILES_BESIDE_MAX of them are for cold reads that open a file and for closings on their way,
 *          the rest for what is kept. INDEXES_LOADED_MAX per core.
 */
#include "storage/segment.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NAME_DIGITS = 20, GENERATION_DIGITS = 10 };

enum err segment_new(struct plog *l, const struct segment_summary *summary, uint64_t at,
                     struct segment **out)
{
    struct segment *g = mem_zalloc(1, sizeof(*g));

    if (g == NULL) {
        return fail(ERR_NOMEM, "out of memory for a segment's state");
    }
    g->log = l;
    g->summary = *summary;
    g->name.base = summary->base_offset;
    g->at = at;
    g->file = -1;
    list_init(&g->index_waiters);
    list_add_last(&l->segments, &g->link);
    g->node = (struct ordered_node){.major = summary->base_offset, .minor = l->segments_made++};
    ordered_add(&l->segment_tree, &g->node);
    *out = g;
    return OK;
}

static void index_forget(struct segment *g, struct store *s)
{
    if (list_linked(&g->index_lru)) {
        list_remove(&s->indexes, &g->index_lru);
    }
    index_deinit(&g->index);
    g->index_loaded = false;
}

static void destroy(struct segment *g, struct store *s)
{
    ASSERT(g->log == NULL && g->users == 0 && list_empty(&g->index_waiters));
    ASSERT(!list_linked(&g->unsynced_link)); /* what it was needed for is settled */
    if (g->file >= 0) {
        list_remove(&s->files, &g->file_lru);
        store_close_file(s, g->file);
    }
    index_forget(g, s);
    mem_free(g);
}

/* What it got and no sync covers is needed until the cut that drops it is durable. */
static void leave_need(const struct segment *g)
{
    struct plog *l = g->log;

    if (list_linked(&g->unsynced_link) && l->unflushed_from != 0) {
        l->unflushed_from = MIN(l->unflushed_from, g->needed_from);
        l->after_flush = l->after_flush == 0 ? 0 : MIN(l->after_flush, g->needed_from);
    }
}

void segment_drop(struct segment *g)
{
    struct store *s = g->log->store;

    leave_need(g);
    list_remove(&g->log->segments, &g->link);
    ordered_remove(&g->log->segment_tree, &g->node);
    segment_settled(g, s);
    g->log = NULL;
    if (g->users == 0) {
        destroy(g, s);
    }
}

void segment_unuse(struct segment *g, struct store *s)
{
    ASSERT(g->users > 0);
    if (--g->users == 0 && g->log == NULL) {
        destroy(g, s);
    }
}

void segment_path(const char *dir, const struct segment_name *name, const char *suffix,
                  char out[ENV_PATH_BYTES])
{
    if (name->end == 0) {
        (void)snprintf(out, ENV_PATH_BYTES, "%s/%020" PRId64 "%s", dir, name->base, suffix);
    } else {
        (void)snprintf(out, ENV_PATH_BYTES, "%s/%020" PRId64 "-%020" PRId64 "-%010" PRIu32 "%c%s",
                       dir, name->base, name->end, name->generation, name->part ? 'p' : 'c',
                       suffix);
    }
}

/* A number of so many digits at `at`, which moves behind it. */
static bool take_digits(const char **at, size_t count, int64_t *out)
{
    for (size_t i = 0; i < count; i++) {
        if ((*at)[i] < '0' || (*at)[i] > '9') {
            return false;
        }
    }
    if (bytes_to_i64((struct bytes){(const uint8_t *)*at, count}, out) != OK) {
        return false;
    }
    *at += count;
    return true;
}

enum err segment_parse_name(const char *text, const char *suffix, struct segment_name *out)
{
    struct segment_name name = {0};
    int64_t generation;

    if (!take_digits(&text, NAME_DIGITS, &name.base)) {
        return ERR_NOT_FOUND;
    }
    if (*text == '-') {
        text++;
        if (!take_digits(&text, NAME_DIGITS, &name.end) || *text++ != '-' ||
            !take_digits(&text, GENERATION_DIGITS, &generation) || generation > UINT32_MAX ||
            (*text != 'c' && *text != 'p') || name.end <= name.base) {
            return ERR_NOT_FOUND;
        }
        name.generation = (uint32_t)generation;
        name.part = *text++ == 'p';
    }
    *out = name;
    return strcmp(text, suffix) == 0 ? OK : ERR_NOT_FOUND;
}

/* Closes the descriptor not used for longest that no job needs. */
static bool close_one(struct store *s)
{
    list_for_each (&s->files, link) {
        struct segment *g = CONTAINER_OF(link, struct segment, file_lru);

        if (g->users == 0) {
            list_remove(&s->files, link);
            store_close_file(s, g->file);
            g->file = -1;
            return true;
        }
    }
    return false;
}

static size_t open_count(const struct store *s)
{
    return s->files.len + s->unsynced_segments.len + s->opening + (size_t)store_direct_files(s) - 1;
}

bool segment_room(struct store *s)
{
    return open_count(s) + FILES_BESIDE_MAX < s->files_max || close_one(s);
}

void segment_opened(struct segment *g, struct store *s, int file)
{
    if (file < 0 || file == g->file) {
        return;
    }
    if (g->file >= 0 || g->opening || !segment_room(s)) {
        store_close_file(s, file);
        return;
    }
    segment_keep(g, s, file);
}

void segment_keep(struct segment *g, struct store *s, int file)
{
    ASSERT(g->file < 0 && file >= 0);
    g->file = file;
    list_add_last(&s->files, &g->file_lru);
    ASSERT(open_count(s) + FILES_BESIDE_MAX <= s->files_max);
}

void segment_written(struct segment *g, struct store *s, uint64_t generation)
{
    ASSERT(g->file >= 0);
    if (list_linked(&g->unsynced_link)) {
        g->needed_from = MIN(g->needed_from, generation);
        return;
    }
    list_remove(&s->files, &g->file_lru);
    list_add_last(&s->unsynced_segments, &g->unsynced_link);
    g->needed_from = generation;
}

void segment_settled(struct segment *g, struct store *s)
{
    if (list_linked(&g->unsynced_link)) {
        list_remove(&s->unsynced_segments, &g->unsynced_link);
        list_add_last(&s->files, &g->file_lru);
    }
}

void segment_file_touch(struct segment *g, struct store *s)
{
    if (list_linked(&g->file_lru)) {
        list_remove(&s->files, &g->file_lru);
        list_add_last(&s->files, &g->file_lru);
    }
}

void segment_index_loaded(struct segment *g, struct store *s, struct index *taken)
{
    if (taken != NULL) {
        ASSERT(!g->index_loaded);
        g->index = *taken;
        *taken = (struct index){0};
        g->index_loaded = true;
    }
    if (list_linked(&g->index_lru)) {
        list_remove(&s->indexes, &g->index_lru);
    }
    list_add_last(&s->indexes, &g->index_lru);
    if (s->indexes.len > INDEXES_LOADED_MAX) {
        struct segment *oldest = CONTAINER_OF(list_first(&s->indexes), struct segment, index_lru);

        if (oldest != g) {
            index_forget(oldest, s);
        }
    }
}

void segment_reopen(struct segment *g, struct store *s)
{
    if (g->sealed) {
        index_forget(g, s);
        g->sealed = false;
        g->index_loaded = true;
    }
}
