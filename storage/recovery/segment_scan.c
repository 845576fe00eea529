/* storage/recovery/segment_scan.c: reads a segment file from front to back, and verifies each batch.
 *
 * PIECES   The file is read in pieces of PIECE_BYTES. Only a larger batch gets a larger piece.
 * OFFSETS  A batch must begin where the previous one ended. That is the only check of its base offset, which the checksum does not
 *          cover.
 * FAILURE  The scan only reports that a position has no valid batch. The caller decides whether that is a torn write or corruption.
 */
#include "storage/recovery/segment_scan.h"

#include "base/mem.h"
#include "storage/storage_internal.h"

enum { PIECE_BYTES = 1 << 20, BLOCK_BYTES = 4096 };

static enum err begin(struct segment_scan *c, const char *path)
{
    TRY(env_open(c->env, path, ENV_OPEN_READ | (c->direct ? ENV_OPEN_DIRECT : 0U), &c->file));
    enum err e = env_size(c->env, c->file, &c->size);
    if (e != OK) {
        segment_scan_close(c);
    }
    return e;
}

enum err segment_scan_open(struct segment_scan *c, struct env *env, const char *path,
                           uint64_t position, int64_t offset)
{
    *c = (struct segment_scan){
        .env = env, .file = -1, .position = position, .offset = offset, .read_bytes = PIECE_BYTES};
    return begin(c, path);
}

enum err segment_scan_open_direct(struct segment_scan *c, struct env *env, const char *path,
                                  int64_t offset)
{
    *c = (struct segment_scan){
        .env = env, .file = -1, .offset = offset, .direct = true, .read_bytes = PIECE_BYTES};
    TRY(begin(c, path));
    c->piece = c->size < MEM_HUGE_PAGE_BYTES ? NULL : mem_table(MEM_HUGE_PAGE_BYTES);
    c->piece_bytes = c->piece == NULL ? 0 : MEM_HUGE_PAGE_BYTES;
    return OK;
}

void segment_scan_close(struct segment_scan *c)
{
    if (c->file >= 0) {
        (void)env_close(c->env, c->file);
    }
    mem_free(c->piece);
    *c = (struct segment_scan){.file = -1};
}

bool segment_scan_peek(const struct segment_scan *c, struct batch_header *out)
{
    uint8_t header[BATCH_HEADER_BYTES];
    size_t got = 0;

    ASSERT(!c->direct);
    if (c->have - c->at >= sizeof(header)) {
        return batch_header_read((struct bytes){c->piece + c->at, sizeof(header)}, out) == OK;
    }
    return c->position < c->size &&
           env_read(c->env, c->file, header, sizeof(header), c->position, &got) == OK &&
           batch_header_read((struct bytes){header, got}, out) == OK;
}

void segment_scan_seek(struct segment_scan *c, uint64_t position, int64_t offset)
{
    ASSERT(!c->direct);
    c->position = position;
    c->offset = offset;
    c->have = c->at = 0;
}

/* The piece gets room for so many bytes, and begins with what it had from `from` on. */
static enum err move_up(struct segment_scan *c, size_t from, size_t bytes)
{
    uint8_t *to = bytes > c->piece_bytes ? mem_pages(bytes) : c->piece;

    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for reading %zu bytes of a segment", bytes);
    }
    c->have -= from;
    if (c->piece != NULL) {
        memmove(to, c->piece + from, c->have);
    }
    if (to != c->piece) {
        mem_free(c->piece);
        c->piece = to;
        c->piece_bytes = bytes;
    }
    return OK;
}

/* The piece holds `want` bytes from c->position on, if the file does. No byte is read twice. */
static enum err refill(struct segment_scan *c, size_t want)
{
    size_t unit = c->direct ? BLOCK_BYTES : 1, before = (size_t)(c->position % unit), got;

    want = before + (size_t)MIN((uint64_t)MAX(want, c->read_bytes - before), c->size - c->position);
    want = (want + unit - 1) / unit * unit;
    c->have -= c->have % unit; /* the file ended there */
    TRY(move_up(c, c->at - before, want));
    c->at = before;
    while (c->have < want) {
        size_t len = MIN(want - c->have, c->read_bytes);

        TRY(env_read(c->env, c->file, c->piece + c->have, len, c->position - before + c->have,
                     &got));
        c->have += got;
        want = got < len ? c->have : want;
    }
    return c->have < c->at ? fail(ERR_CORRUPT, "a segment was truncated while it was read") : OK;
}

/* Verifies the batch at the scan's position, and advances past it. */
static enum err take(struct segment_scan *c, const struct batch *b)
{
    if (!batch_crc_ok(b->bytes)) {
        return fail(ERR_CORRUPT, "checksum mismatch at position %" PRIu64, c->position);
    }
    if (c->offset != SEGMENT_SCAN_ANY_OFFSET && b->header.base_offset != c->offset) {
        return fail(ERR_CORRUPT, "offset %" PRId64 " found, expected %" PRId64,
                    b->header.base_offset, c->offset);
    }
    c->at += b->bytes.len;
    c->position += b->bytes.len;
    c->offset = batch_next_offset(&b->header);
    return OK;
}

enum err segment_scan_next(struct segment_scan *c, struct batch *out)
{
    if (c->position >= c->size) {
        return c->position == c->size ? ERR_NOT_FOUND : ERR_CORRUPT;
    }
    for (int tries = 0; tries < 3;
         tries++) { /* what is left; a fresh piece; one as large as the batch */
        struct bytes rest = {c->piece == NULL ? NULL : c->piece + c->at, c->have - c->at};
        struct batch_header h;
        enum err e = c->have > c->at ? batch_next(&rest, out) : ERR_AGAIN;

        if (e == OK) {
            return take(c, out);
        }
        if (e != ERR_AGAIN) {
            break;
        }
        size_t want = rest.len >= BATCH_HEADER_BYTES && batch_header_read(rest, &h) == OK
                          ? batch_size(&h)
                          : BATCH_HEADER_BYTES;
        if (want > c->size - c->position) {
            break;
        }
        TRY(refill(c, want));
    }
    return fail(ERR_CORRUPT, "no valid batch at position %" PRIu64, c->position);
}
