/* broker/queues/share_min_bytes.c: adds up the sizes of batches for fetch.min.bytes.
 *
 * Only batch headers are looked at; no batch is decompressed.
 */
#include "broker/queues/share_min_bytes.h"

enum { BATCHES_MAX = 256 }; /* batches examined; the size of later ones is extrapolated */

/* The offset of the next record to deliver; -1 if that would need a search. */
static int64_t next_offset(struct share_partition *sp)
{
    const struct share_span *span = share_turns_oldest(&sp->state);
    struct bands_run run;

    if (bands_peek(sp->bands, share_partition_end(sp), &run) == OK) {
        return span == NULL ? run.offset : MIN(run.offset, span_first(span));
    }
    return span == NULL ? -1 : span_first(span);
}

size_t share_ready_bytes(struct share_partition *sp, size_t enough)
{
    int64_t from = next_offset(sp), offset = from, end = share_partition_end(sp), next = 0;
    size_t bytes = from < 0 ? enough : 0;

    for (int batches = 0; bytes < enough && offset < end && batches < BATCHES_MAX; batches++) {
        enum err e = share_reader_batch(&sp->reader, offset, &next);

        offset = e == OK ? batch_next_offset(&sp->reader.batch.header) : next;
        bytes += e == OK ? sp->reader.batch.bytes.len : e == ERR_NOT_FOUND ? 0 : enough;
    }
    share_reader_release(&sp->reader);
    if (bytes < enough && offset < end && offset > from) {
        double all = (double)bytes * (double)(end - from) / (double)(offset - from);

        bytes = all < (double)enough ? (size_t)all : enough;
    }
    return MIN(bytes, enough);
}
