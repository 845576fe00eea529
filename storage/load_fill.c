/* storage/load_fill.c: copies batches from a segment file into a chunk, and verifies them.
 *
 * VERIFIED  A loaded batch begins with the expected offset and its checksum matches; plog_load.c checks its leader epoch. Readers
 *           are sent this copy, never the file, whose pages the kernel may drop and read again.
 * PIECES    A piece is verified right after it was read, while it is in the CPU cache. Pieces also bound the kernel's
 *           read-ahead, which grows with the size of a read.
 * JUMPS     A jump (a random-access read) reads small pieces, and only the headers of larger batches between the index's sample and
 *           the wanted batch.
 * DIRECT    Filling the page cache takes several times the CPU time of a direct read. A direct read goes straight into the chunk,
 *           whose first batch then begins as far into a block of memory as into a block of the file. No block is read twice, so
 *           verified bytes are never overwritten. The kernel writes dirty pages back before a direct read, but that can fail and
 *           leave the only good copy in the page cache. So a direct load that fails is repeated through the page cache.
 */
#include "storage/load_fill.h"

enum {
    PIECES_MAX = 4096, /* most reads from an index sample to the wanted batch */
    /* After this many pieces, a random-access read uses the normal piece size. */
    JUMP_PIECES_MAX = 48,
};

/* -- reading -- */

/* Where in the chunk's memory the byte at d->position belongs. */
static size_t start_of(const struct load *d)
{
    size_t padding = -(uintptr_t)d->chunk->memory % LOAD_BLOCK_BYTES;

    return d->direct_file < 0 ? 0 : padding + d->position % LOAD_BLOCK_BYTES;
}

/* How many bytes from d->position on the chunk's memory can hold. */
static size_t capacity_of(const struct load *d)
{
    const struct chunk *c = d->chunk;
    size_t rest = d->direct_file < 0 ? 0 : (uintptr_t)(c->memory + c->bytes) % LOAD_BLOCK_BYTES;

    return c->bytes - rest - start_of(d);
}

/* Returns how many bytes this load may read into the chunk. */
static size_t room_of(const struct load *d)
{
    return (size_t)MIN((uint64_t)capacity_of(d), d->limit - d->position);
}

/* Moves the beginning of the chunk forward in the file, and keeps what was read from there on. */
static void skip(struct load *d, size_t bytes)
{
    const uint8_t *kept = d->chunk->at + MIN(bytes, d->have);

    d->position += bytes;
    d->have -= MIN(bytes, d->have);
    d->need = 0;
    d->chunk->at = d->chunk->memory + start_of(d);
    memmove(d->chunk->at, kept, d->have);
}

/* Reads whole blocks, so *got may be more than `len`. */
static enum err read_direct(struct env *env, struct load *d, size_t len, size_t *got)
{
    uint64_t position = d->position + d->have;
    size_t head = position % LOAD_BLOCK_BYTES, all = 0;
    size_t blocks = (head + len + LOAD_BLOCK_BYTES - 1) / LOAD_BLOCK_BYTES;

    if (head == 0 || d->have == 0) { /* otherwise the last read met the end of the file */
        uint64_t began_us = env_now_us(env);

        TRY(env_read(env, d->direct_file, d->chunk->at + d->have - head, blocks * LOAD_BLOCK_BYTES,
                     position - head, &all));
        d->direct_us += env_now_us(env) - began_us;
    }
    *got = MIN(all - MIN(all, head), room_of(d) - d->have);
    return OK;
}

static enum err read_piece(struct env *env, struct load *d, size_t len, size_t *got)
{
    uint8_t *to = d->chunk->at + d->have;
    uint64_t position = d->position + d->have;

    if (d->direct_file >= 0) {
        return read_direct(env, d, len, got);
    }
    if (!d->has_missed) {
        enum err e = env_read_cached(env, d->file, to, len, position, got);

        d->has_missed = e != OK;
        if (e == OK || !d->may_block) {
            return e;
        }
    }
    return env_read(env, d->file, to, len, position, got);
}

/* Reads until the chunk has at least `len` bytes, or all that it can get. */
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

/* Sets *found to the position of the first wanted batch in the chunk, or to the end of the complete batches if none is wanted. */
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
            /* Keep the internal batches just before the wanted batch, so that this chunk follows the previous chunk without a gap. */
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

/* Measures the incomplete batch at the start of the chunk. Returns ERR_LIMIT if the chunk is too small for that batch. */
static enum err measure_first(struct load *d)
{
    struct batch_header h;

    if (d->have < BATCH_HEADER_BYTES ||
        batch_header_read((struct bytes){d->chunk->at, d->have}, &h) != OK ||
        batch_size(&h) > d->limit - d->position || batch_size(&h) <= d->have) {
        return fail(ERR_CORRUPT, "%s: incomplete batch at position %" PRIu64, d->path, d->position);
    }
    d->need = batch_size(&h);
    return d->need > capacity_of(d) ? ERR_LIMIT : OK;
}

/* Skips the incomplete batch at the start of the chunk if it precedes the wanted batch. Returns true if it was skipped. */
static bool step_over_first(struct load *d)
{
    struct batch_header h;

    if (d->have < BATCH_HEADER_BYTES ||
        batch_header_read((struct bytes){d->chunk->at, d->have}, &h) != OK ||
        h.base_offset != d->expect || is_wanted(d, &h) ||
        batch_size(&h) >= d->limit - d->position) {
        return false;
    }
    skip(d, batch_size(&h));
    d->expect = batch_next_offset(&h);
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
            skip(d, found);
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

/* Returns true if a batch that ends at this position fits into the chunk. */
static bool fits(const struct load *d, size_t end)
{
    return end <= room_of(d) && (end <= d->bytes_max || d->next_offset <= d->target);
}

/* Verifies the complete batches that were read. Returns how many bytes the chunk needs for the next batch, or SIZE_MAX if that batch
 * is corrupt. */
static size_t verify(struct load *d)
{
    struct bytes rest = {d->chunk->at + d->used, d->have - d->used};
    struct batch b;
    enum err e;

    while ((e = batch_next(&rest, &b)) == OK) {
        if (!fits(d, d->used + b.bytes.len)) {
            return d->used + b.bytes.len;
        }
        if (b.header.base_offset != d->next_offset || !batch_crc_ok(b.bytes)) {
            return SIZE_MAX;
        }
        d->epoch = d->used == 0 ? b.header.leader_epoch : d->epoch;
        d->has_other_epochs = d->has_other_epochs || b.header.leader_epoch != d->epoch;
        d->largest = MAX(d->largest, b.bytes.len);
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

/* Returns how far to read if the next batch ends at `need`. A batch that does not fit into the chunk would be read again by the next
 * load, so reading stops at its header. That position is estimated by assuming that all batches have the same size. */
static size_t next_goal(const struct load *d, size_t need)
{
    size_t size = need - d->used;
    size_t whole = d->used + (MAX(MIN(room_of(d), d->bytes_max), need) - d->used) / size * size;

    return MAX(need, MIN(whole, d->have + d->piece_bytes)) + BATCH_HEADER_BYTES;
}

/* A read error after the wanted batch only ends the chunk early. The next load, which begins at that position, reports the error. */
static enum err fill(struct env *env, struct load *d)
{
    d->position = d->from.position;
    d->expect = d->from.offset;
    d->have = d->used = d->need = d->largest = 0;
    d->has_other_epochs = false;
    d->chunk->at = d->chunk->memory + start_of(d);
    TRY(seek(env, d));
    d->next_offset = d->expect;
    for (size_t need = verify(d); fits(d, need); need = verify(d)) {
        if ((d->is_jump && load_has_wanted(d)) || read_up_to(env, d, next_goal(d, need)) != OK) {
            break;
        }
    }
    if (!load_has_wanted(d)) {
        return fail(ERR_CORRUPT, "%s: the batch at position %" PRIu64 " is corrupt", d->path,
                    d->position);
    }
    return OK;
}

/* Fills the chunk with direct I/O. Returns ERR_AGAIN if the page cache has the bytes. */
static enum err fill_directly(struct env *env, struct load *d)
{
    size_t len = (size_t)MIN((uint64_t)d->chunk->bytes, d->limit - d->from.position);
    int file;

    ASSERT(d->may_block && d->chunk->bytes > LOAD_SLACK_BYTES);
    TRY(env_open(env, d->path, ENV_OPEN_DIRECT, &file));
    enum err e = ERR_AGAIN;
    if (d->source == LOAD_DIRECT || !env_is_cached(env, file, d->from.position, len)) {
        d->source = LOAD_DIRECT;
        d->has_missed = true;
        d->direct_file = file;
        /* Faults in a new huge page. Inside the read, that would hold the process's mmap lock, and the cores would wait for it. */
        d->chunk->memory[0] = 0;
        e = fill(env, d);
        d->direct_file = -1;
    }
    (void)env_close(env, file); /* nothing was written */
    return e;
}

enum err load_fill(struct env *env, struct load *d)
{
    d->direct_file = -1;
    d->need = 0;
    if (d->source != LOAD_BUFFERED) {
        enum err e = fill_directly(env, d);

        if (e == OK || (e == ERR_LIMIT && d->need > 0)) {
            return e;
        }
        d->source = LOAD_BUFFERED;
        d->piece_bytes = LOAD_PIECE_BYTES;
    }
    if (d->file < 0) {
        TRY(env_open(env, d->path, ENV_OPEN_WRITE, &d->file));
    }
    return fill(env, d);
}
