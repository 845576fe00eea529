/* storage/plog_entries.c: reads a log by Raft index, for followers.
 *
 * READS    plog_read.c does the work, with the same chunks, loads and ranges. The differences are where a read begins, and that
 *          internal entries are returned. Segment headers are skipped, because each replica writes its own.
 * HOLES    Compaction merges emptied batches into one. A follower whose log ends inside such a batch gets the remainder as a new
 *          empty batch, which is built here.
 */
#include "storage/storage_internal.h"

enum err entries_judge(const struct plog_read *r)
{
    const struct plog *l = r->log;
    uint64_t end = mark_index(&l->end);

    if (l->blind) {
        return ERR_IO;
    }
    if (r->next_index < raft_first_index(l) || r->next_index > end) {
        return ERR_NOT_FOUND;
    }
    return r->next_index == end ? OK : ERR_AGAIN;
}

struct segment *entries_segment(const struct plog_read *r)
{
    return plog_segment_of_index(r->log, r->next_index);
}

/* The position in the chunk at which to start searching: an index sample before all entries at this offset, or 0. */
static size_t first_look(const struct plog *l, const struct chunk *c, int64_t offset)
{
    const struct segment *g = plog_segment_at(l, c->log_at);
    const struct index_sample *sample =
        g == NULL || !g->index_loaded ? NULL : index_find_offset(&g->index, offset - 1);

    return sample == NULL || g->at + sample->position < c->log_at ||
                   g->at + sample->position >= c->log_at + c->used
               ? 0
               : (size_t)(g->at + sample->position - c->log_at);
}

/* Finds the cached chunk with the entry after r->next_index, and sets *from to the entry's position in it. Returns NULL if the entry is
 * not cached. */
static struct chunk *chunk_of(const struct plog *l, const struct plog_read *r, size_t *from)
{
    int64_t offset = plog_offset_at(l, r->next_index);
    struct list_link *link = list_last(&l->chunks);

    for (; link != NULL; link = link->prev == &l->chunks.head ? NULL : link->prev) {
        struct chunk *c = CONTAINER_OF(link, struct chunk, in_log);

        if (c->base_offset > offset || c->next_offset < offset) {
            continue;
        }
        size_t at = first_look(l, c, offset);
        struct bytes rest = {c->at + at, c->used - at};
        struct plog_entry entry;
        struct batch b;

        while (batch_next(&rest, &b) == OK) {
            if (!plog_entry_of(l, &b.header, &entry) || entry.end <= r->next_index) {
                continue;
            }
            if (entry.begin <= r->next_index) {
                *from = (size_t)(b.bytes.at - c->at);
                return c;
            }
            break;
        }
    }
    return NULL;
}

/* Adds an empty batch for the part of `hole` after r->next_index. */
static bool add_rest_of_hole(struct plog_read *r, const struct batch_header *hole)
{
    struct chunk *c = chunk_new(r->log->store->chunks, BATCH_HEADER_BYTES);
    struct batch_header h = *hole;

    if (c == NULL) {
        return false;
    }
    h.base_offset = plog_offset_at(r->log, r->next_index);
    h.last_offset_delta = (int32_t)(batch_last_offset(hole) - h.base_offset);
    batch_header_write(c->at, &h);
    h.crc = batch_crc((struct bytes){c->at, BATCH_HEADER_BYTES});
    batch_header_write(c->at, &h);
    c->used = BATCH_HEADER_BYTES;
    bool added = read_add_range(r, c, (struct bytes){c->at, c->used});
    chunk_unref(c);
    return added;
}

static bool add_entry(struct plog_read *r, struct chunk *c, const struct batch *b,
                      const struct plog_entry *entry)
{
    if (r->bytes + b->bytes.len > r->bytes_max && !(r->first_whole && r->bytes == 0)) {
        return false;
    }
    if (entry->begin < r->next_index && b->header.record_count == 0 &&
        b->bytes.len == BATCH_HEADER_BYTES) {
        return add_rest_of_hole(r, &b->header);
    }
    return read_add_range(r, c, b->bytes);
}

/* Adds as many entries of one chunk to the read as fit. Returns true if the read should continue with the next chunk. */
static bool collect_chunk(struct plog_read *r, struct chunk *c, size_t from)
{
    struct bytes rest = {c->at + from, c->used - from};
    struct plog_entry entry;
    struct batch b;

    chunk_touch(c);
    while (batch_next(&rest, &b) == OK) {
        if (!plog_entry_of(r->log, &b.header, &entry) || entry.end <= r->next_index) {
            continue;
        }
        if (!add_entry(r, c, &b, &entry)) {
            return false;
        }
        r->next_index = entry.end;
        r->next_offset = batch_next_offset(&b.header);
    }
    return rest.len == 0;
}

bool entries_collect(struct plog_read *r)
{
    size_t from = 0;
    struct chunk *c = chunk_of(r->log, r, &from);
    bool found = c != NULL;

    while (c != NULL) {
        chunk_ref(c); /* allocating a chunk for the rest of an emptied batch may evict this chunk */
        struct chunk *next =
            collect_chunk(r, c, from) && c->log != NULL ? read_chunk_after(r->log, c) : NULL;

        chunk_unref(c);
        c = next;
        from = 0;
    }
    return found;
}
