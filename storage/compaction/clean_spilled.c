/* storage/compaction/clean_spilled.c: keeps a bitmap of offsets.
 *
 * The bitmap is exact for logs of up to BITS_MAX offsets. Every batch that a corrupt file may have listed is kept.
 */
#include "storage/compaction/clean_spilled.h"

#include "base/mem.h"

enum { BITS_MAX = 16 << 20 };

static enum err set_bit(struct spill_reader *r, const struct spilled_batch *b)
{
    const struct clean_spilled *s = CONTAINER_OF(r, struct clean_spilled, reader);
    const int64_t bit = b->last_offset % s->bit_count;

    s->bits[bit / 8] |= (uint8_t)(1U << bit % 8);
    return OK;
}

static enum err allocate(struct clean_spilled *s)
{
    for (int32_t i = 0; i < s->files.len; i++) {
        s->end = MAX(s->end, s->files.at[i].end);
    }
    s->bit_count = MIN(s->end, (int64_t)BITS_MAX);
    s->bits = mem_zalloc((size_t)s->bit_count / 8 + 1, 1);
    return s->bits == NULL ? fail(ERR_NOMEM, "out of memory for the batches of idle producers")
                           : OK;
}

enum err clean_spilled_read(struct clean_spilled *s, struct env *env, const char *dir)
{
    const struct spill_file *f = &s->files.at[s->read_count++];

    if (spill_file_has_aborted(f)) {
        return OK;
    }
    TRY(s->bits == NULL ? allocate(s) : OK);
    s->reader = (struct spill_reader){.each = set_bit};
    TRY(spill_file_read(env, dir, f, &s->reader));
    if (s->reader.lost_count > 0) {
        forgotten_add(&s->lost, spill_file_bounds(f));
    }
    return OK;
}

bool clean_spilled_has(const struct clean_spilled *s, const struct batch_header *h)
{
    const int64_t offset = batch_last_offset(h);

    if (offset < 0 || offset >= s->end) {
        return false;
    }
    const int64_t bit = offset % s->bit_count;

    return (s->bits[bit / 8] >> bit % 8 & 1) != 0 ||
           (offset < s->lost.end && forgotten_has_id(&s->lost, h->producer_id));
}

void clean_spilled_deinit(struct clean_spilled *s)
{
    mem_free(s->files.at);
    mem_free(s->bits);
}
