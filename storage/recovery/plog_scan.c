/* storage/recovery/plog_scan.c: reads the batches of an open log from its files, at startup.
 *
 * The place of a corrupt batch is kept in the log, for its repair.
 */
#include "storage/plog.h"
#include "storage/storage_internal.h"

static enum err scan_to(struct plog *l, const struct segment *g, int64_t offset,
                        enum err (*fn)(void *context, struct bytes batch), void *context)
{
    const struct index_sample *sample =
        g->index_loaded ? index_find_offset(&g->index, offset) : NULL;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    struct segment_scan c;
    struct batch b;

    plog_dir(l, dir);
    segment_path(dir, &g->name, ".log", path);
    TRY(segment_scan_open(&c, l->store->env, path, sample == NULL ? 0 : sample->position,
                          sample == NULL ? g->summary.base_offset : sample->offset));
    enum err e = OK;
    while (e == OK && c.position < g->summary.bytes) {
        e = segment_scan_next(&c, &b);
        if (e == ERR_CORRUPT || e == ERR_IO) {
            l->met = (struct damage_met){.scanned = true,
                                         .segment = g->name,
                                         .place = {.position = c.position, .offset = c.offset}};
        }
        if (e == OK && !batch_is_internal(&b.header) && c.offset > offset) {
            e = fn(context, b.bytes);
        }
    }
    segment_scan_close(&c);
    return e == ERR_NOT_FOUND ? ERR_CORRUPT : e;
}

enum err plog_scan(struct plog *l, int64_t offset,
                   enum err (*fn)(void *context, struct bytes batch), void *context)
{
    const struct segment *from = plog_segment_of(l, offset);

    if (l->blind) {
        return fail(ERR_IO, "%s-%" PRId32 " could not be opened", l->topic, l->key.partition);
    }
    ASSERT(l->flushed_at == l->end.at);
    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, struct segment, link);

        if (offset < l->end.offset &&
            (from == NULL || g->summary.base_offset >= from->summary.base_offset)) {
            TRY(scan_to(l, g, offset, fn, context));
        }
    }
    return l->damage;
}
