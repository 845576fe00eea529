/* storage/recovery/segment_scan.h: reads the batches of a segment file in order. Internal to storage. All functions block. */
#pragma once

#include "base/env.h"
#include "protocol/record_batch.h"

/* For an `offset` that the caller does not know: the first batch may have any, and the others must follow it. */
enum { SEGMENT_SCAN_ANY_OFFSET = -1 };

struct segment_scan {
    struct env *env;
    int file;                /* -1: closed */
    uint64_t position, size; /* of the next batch; of the file */
    int64_t offset;          /* the base offset that the next batch must have */
    uint8_t *piece;
    size_t piece_bytes, have, at; /* room, content, what was given out of it */
    size_t read_bytes;            /* at a time: whole blocks of 4096; the caller may change it */
    bool direct;
};
/* Begins at the batch that has this position in the file and this base offset. Errors as env_open(). */
enum err segment_scan_open(struct segment_scan *c, struct env *env, const char *path,
                           uint64_t position, int64_t offset);
/* From its beginning, past the page cache; it cannot seek. */
enum err segment_scan_open_direct(struct segment_scan *c, struct env *env, const char *path,
                                  int64_t offset);
/* Sets *out to the next batch, a view that is valid until the next call. Its checksum and base offset are verified, its leader epoch
 * is not. ERR_NOT_FOUND: the end of the file. ERR_CORRUPT: there is no valid batch at c->position. ERR_IO, ERR_NOMEM. */
enum err segment_scan_next(struct segment_scan *c, struct batch *out);
/* Reads the header of the next batch without verifying it. The scan does not advance, and the last batch stays valid. Returns false
 * if there is no readable header. Not for a direct scan. */
bool segment_scan_peek(const struct segment_scan *c, struct batch_header *out);
/* Continues the scan at the batch with this position and base offset. */
void segment_scan_seek(struct segment_scan *c, uint64_t position, int64_t offset);
void segment_scan_close(struct segment_scan *c);
