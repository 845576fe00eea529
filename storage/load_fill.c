/* storage/load_fill.c: copies batches from a segment file into a chunk, and verifies them.
 *
 * VERIFIED  A loaded batch begins with the expected offset and its checksum matches; plog_load.c checks its leader epoch. Readers
 *           are sent this copy, never the file, whose pages the kernel may drop and read again.
 * PIECES    A piece is verified right after it was read, while it is in the processor's cache. Pieces also bound the kernel's
 *           read-ahead, which grows with the size of a read.
 * JUMPS     A jump reads small pieces, and only the headers of larger batches between the index's sample and the wanted batch.
 * DIRECT    A journal write waits for all reads that the disk has already been given. A direct read gives it one piece and no
 *           read-ahead, and needs no fresh pages of the page cache. It goes through a staging buffer, because chunks are not aligned.
 */
#include "storage/load_fill.h"

#include "base/mem.h"

enum {
    BLOCK_BYTES = 4096,
    PIECES_MAX = 4096,    /* most reads from an index sample to the wanted batch */
    JUMP_PIECES_MAX = 48, /* after so many, a jump reads pieces of the usual size */
};

/* -- reading -- */

/* How many bytes the chunk can get. */
static size_t room_of(const struct load *d)
{
    return (size_t)MIN((uint64_t)d->chunk->bytes, d->limit - d->position);
}

/* Without memory or a second descriptor, the load uses the page cache. */
static void direct_begin(struct env *env, struct load *d)
{
    uint8_t last;
    size_t got;

    /* A miss starts a read through the page cache. Asking for one byte keeps that small. */
    if (!d->has_missed &&
        env_read_cached(env, d->file, &last, 1, d->position + room_of(d) - 1, &got) == OK) {
        return;
    }
    d->has_missed = true;
    if (*d->stage == NULL) {
        *d->stage = d->wants_huge_stage ? mem_table(MEM_HUGE_PAGE_BYTES)
                                        : mem_pages(LOAD_PIECE_BYTES + BLOCK_BYTES);
    }
    if (*d->stage == NULL || env_open(env, d->path, ENV_OPEN_DIRECT, &d->direct_file) != OK) {
        d->direct_file = -1;
    }
}

static enum err read_direct(struct env *env, struct load *d, size_t len, size_t *got)
{
    uint64_t position = d->position + d->have;
    size_t head = position % BLOCK_BYTES, all;
    size_t blocks = (head + len + BLOCK_BYTES - 1) / BLOCK_BYTES;

    ASSERT(len <= LOAD_PIECE_BYTES);
    TRY(env_read(env, d->direct_file, *d->stage, blocks * BLOCK_BYTES, position - head, &all));
    *got = MIN(all - MIN(all, head), len);
    memcpy(d->chunk->at + d->have, *d->stage + head, *got);
    return OK;
}

static enum err read_piece(struct env *env, struct load *d, size_t len, size_t *got)
{
    uint8_t *to = d->chunk->at + d->have;
    uint64_t position = d->position + d->have;

    if (!d->has_missed) {
        enum err e = env_read_cached(env, d->file, to, len, position, got);

        d->has_missed = e != OK;
        if (e == OK || !d->may_block) {
            return e;
        }
    }
    return d->direct_file >= 0 ? read_direct(env, d, len, got)
                               : env_read(env, d->file, to, len, position, got);
}

/* Reads until the chunk has `len` bytes, or all that it can get. */
static enum err read_up_to(struct env *env, struct load *d, size_t len)
{
    for (len = MIN(len, room_of(d)); d->have < len;) {
        size_t piece = MIN(len - d->have, MAX(d->piece_bytes, (size_t)LOAD_PIECE_BYTES)), got;

        TRY(read_piece(env, d, piece, &got));
        d->have += got;
        if (got < piece) {
            return fail(ERR_CORRUPT, "%s is truncated at position %" PRIu64, d->path,
                        d->position + d->have);
        }
    }
    return OK;
}

/* -- finding and verifying -- */

/* Does this batch end after the wanted offset or index? */
static bool is_wanted(const struct load *d, const struct batch_header *h)
{
    if (d->entries && batch_is_internal(h)) {
        return batch_internal_ordinal(h) > 0 &&
               (uint64_t)(h->base_offset + batch_internal_ordinal(h)) > d->after;
    }
    return batch_next_offset(h) > d->target;
}

/* *found: the position in the chunk of the first wanted batch or, without one, the end of the complete batches. */
static enum err find_target(struct load *d, size_t *found)
{
    struct bytes rest = {d->chunk->at, d->have};
    int64_t expect = d->expect;
    struct batch b;

    *found = 0;
    for (;;) {
        enum err e = batch_next(&rest, &b);

        if (e != OK) {
            d->expect = expect;
            return e == ERR_MALFORMED ? ERR_CORRUPT : e;
        }
        if (b.header.base_offset != expect) {
            return fail(ERR_CORRUPT, "%s: offset %" PRId64 " where %" PRId64 " must be", d->path,
                        b.header.base_offset, expect);
        }
        if (is_wanted(d, &b.header)) {
            /* Keep the internal batches just before it, so that the chunk follows the previous one without a gap. */
            *found = expect == d->expect ? 0 : *found;
            d->expect = expect;
            return OK;
        }
        expect = batch_next_offset(&b.header);
        *found += b.bytes.len;
    }
}

/* Internal entries take no offset, so a Raft read must look at the batches themselves. */
bool load_has_wanted(const struct load *d)
{
    struct bytes all = {d->chunk->at, d->used};
    struct batch b;

    if (d->next_offset > d->target || !d->entries) {
        return d->next_offset > d->target;
    }
    while (batch_next(&all, &b) == OK) {
        if (is_wanted(d, &b.header)) {
            return true;
        }
    }
    return false;
}

/* The chunk begins with an incomplete batch. ERR_LIMIT: the chunk is too small for it. */
static enum err measure_first(struct load *d)
{
    struct batch_header h;

    if (d->have < BATCH_HEADER_BYTES ||
        batch_header_read((struct bytes){d->chunk->at, d->have}, &h) != OK ||
        batch_size(&h) > d->limit - d->position || batch_size(&h) <= d->have) {
        return fail(ERR_CORRUPT, "%s: incomplete batch at position %" PRIu64, d->path, d->position);
    }
    d->need = batch_size(&h);
    return d->need > d->chunk->bytes ? ERR_LIMIT : OK;
}

/* The chunk begins with an incomplete batch. True: it comes before the wanted one, and the load now begins after it. */
static bool step_over_first(struct load *d)
{
    struct batch_header h;

    if (d->have < BATCH_HEADER_BYTES ||
        batch_header_read((struct bytes){d->chunk->at, d->have}, &h) != OK ||
        h.base_offset != d->expect || is_wanted(d, &h) ||
        batch_size(&h) >= d->limit - d->position) {
        return false;
    }
    d->position += batch_size(&h);
    d->expect = batch_next_offset(&h);
    d->have = d->need = 0;
    return true;
}

/* Reads until the chunk begins with the wanted batch. */
static enum err seek(struct env *env, struct load *d)
{
    for (int i = 0; i < PIECES_MAX; i++) {
        size_t found;

        if (i == JUMP_PIECES_MAX) {
            d->piece_bytes = MAX(d->piece_bytes, (size_t)LOAD_PIECE_BYTES);
        }
        TRY(read_up_to(env, d, MAX(d->need, d->piece_bytes)));
        enum err e = find_target(d, &found);
        if (e != OK && e != ERR_AGAIN && e != ERR_NOT_FOUND) {
            return e;
        }
        if (found > 0) {
            d->position += found;
            d->have -= found;
            d->need = 0;
            memmove(d->chunk->at, d->chunk->at + found, d->have);
        }
        if (e == OK) {
            return OK;
        }
        if (found == 0 && !(d->piece_bytes < LOAD_PIECE_BYTES && step_over_first(d))) {
            TRY(measure_first(d));
        }
    }
    return fail(ERR_CORRUPT, "%s: offset %" PRId64 " was not found", d->path, d->target);
}

/* Verifies the complete batches that were read. Returns how many bytes the chunk needs for the next one; SIZE_MAX: it is
 * corrupt. */
static size_t verify(struct load *d)
{
    struct bytes rest = {d->chunk->at + d->used, d->have - d->used};
    struct batch b;
    enum err e;

    while ((e = batch_next(&rest, &b)) == OK) {
        if (b.header.base_offset != d->next_offset || !batch_crc_ok(b.bytes)) {
            return SIZE_MAX;
        }
        d->epoch = d->used == 0 ? b.header.leader_epoch : d->epoch;
        d->has_other_epochs = d->has_other_epochs || b.header.leader_epoch != d->epoch;
        d->used += b.bytes.len;
        d->next_offset = batch_next_offset(&b.header);
    }
    if (rest.len < BATCH_HEADER_BYTES) {
        return d->used + BATCH_HEADER_BYTES;
    }
    return e == ERR_AGAIN && batch_header_read(rest, &b.header) == OK
               ? d->used + batch_size(&b.header)
               : SIZE_MAX;
}

/* A read error after the wanted batch ends the chunk early. The load that begins there reports it. */
static enum err fill(struct env *env, struct load *d)
{
    TRY(seek(env, d));
    d->next_offset = d->expect;
    for (size_t need = verify(d); need <= room_of(d); need = verify(d)) {
        if ((d->is_jump && load_has_wanted(d)) ||
            read_up_to(env, d, MAX(need, d->have + d->piece_bytes)) != OK) {
            break;
        }
    }
    if (!load_has_wanted(d)) {
        return fail(ERR_CORRUPT, "%s: the batch at position %" PRIu64 " is corrupt", d->path,
                    d->position);
    }
    return OK;
}

enum err load_fill(struct env *env, struct load *d)
{
    d->direct_file = -1;
    if (d->stage != NULL) {
        direct_begin(env, d);
    }
    enum err e = fill(env, d);
    if (d->direct_file >= 0) {
        (void)env_close(env, d->direct_file); /* nothing was written */
        d->direct_file = -1;
    }
    return e;
}
