/* storage/producers/aborted_spill.c: stores aborted transactions as the records of spill files.
 *
 * FORMAT   In a record, last_offset is the marker's offset, last_end the first offset, and timestamp is next_first. The newest transaction
 *          comes first, because files are read backwards. In the struct spill_file, id_max is -1 and id_min is the lowest first offset.
 */
#include "storage/producers/aborted_spill.h"

#include "storage/producers/producers_internal.h"

enum { FILE_RECORDS_MAX = 8192, FILE_RECORDS_STEP = 4 };

size_t aborted_spill_count(const struct producers *p)
{
    const size_t count = aborted_count(transactions_aborted_list(p->transactions));

    /* The minimum grows with each file, so that TRANSACTIONS_REMEMBERED_MAX needs fewer than 1,000 files. */
    return count >= FILE_RECORDS_STEP * ((size_t)p->aborted_files.len + 1) ? count : 0;
}

enum err aborted_spill_begin(struct producers *p, uint64_t random, struct producers_spill *out)
{
    *out = (struct producers_spill){0};
    for (size_t i = MIN(aborted_spill_count(p), (size_t)FILE_RECORDS_MAX); i > 0; i--) {
        const struct aborted_transaction a =
            aborted_at(transactions_aborted_list(p->transactions), i - 1);
        struct spilled_batch *to = ARRAY_ADD(ARRAY_HEAP, &out->batches);

        if (to == NULL) {
            return fail(ERR_NOMEM, "out of memory for spilling aborted transactions");
        }
        *to = (struct spilled_batch){.producer_id = a.producer_id,
                                     .last_end = a.first_offset,
                                     .last_offset = a.last_offset,
                                     .timestamp = a.next_first};
    }
    return out->batches.len == 0 ? ERR_NOT_FOUND
                                 : spill_file_new(&p->aborted_files, random, &out->file);
}

size_t aborted_spill_end(struct producers *p, const struct producers_spill *spill)
{
    struct spill_file file = spill->file;

    ASSERT(file.count == spill->batches.len && file.end == spill->batches.at[0].last_offset + 1);
    ASSERT(p->aborted_files.len < p->aborted_files.capacity);
    file.id_max = -1;
    file.id_min = INT64_MAX;
    for (int32_t i = 0; i < spill->batches.len; i++) {
        file.id_min = MIN(file.id_min, spill->batches.at[i].last_end);
    }
    p->aborted_files.at[p->aborted_files.len++] = file;
    aborted_files_keep(p, 0, INT64_MAX);
    transactions_drop_aborted(p->transactions, file.end);
    return (size_t)file.count;
}

void aborted_files_keep(struct producers *p, int64_t start, int64_t end)
{
    struct spill_files *files = &p->aborted_files;
    int32_t kept = 0;
    size_t count = 0;

    for (int32_t i = 0; i < files->len; i++) {
        struct spill_file f = files->at[i];

        if (aborted_file_overlaps(&f, start, end)) {
            f.end = MIN(f.end, end);
            files->at[kept++] = f;
            count += (size_t)f.count;
        }
    }
    p->generation += kept < files->len;
    files->len = kept;
    transactions_set_spilled(p->transactions, count);
}

void aborted_spill_drop(struct producers *p, int64_t end)
{
    if (p->aborted_files.len > 0 && p->aborted_files.at[0].end <= end) {
        aborted_files_keep(p, end, INT64_MAX);
    }
}

void aborted_spill_compacted(struct producers *p, int64_t end)
{
    aborted_spill_drop(p, end);
    p->generation++;
}

const struct spill_files *aborted_spill_files(const struct producers *p)
{
    return &p->aborted_files;
}

/* ---- lookups ---- */

bool aborted_file_overlaps(const struct spill_file *f, int64_t from, int64_t end)
{
    return spill_file_has_aborted(f) && f->end > from && f->id_min < end;
}

int64_t aborted_files_step(const struct spill_files *files, int64_t from)
{
    for (int32_t i = 0; i < files->len; i++) {
        if (aborted_file_overlaps(&files->at[i], from, INT64_MAX)) {
            return files->at[i].end;
        }
    }
    return INT64_MAX;
}

struct range_reader {
    struct spill_reader reader;
    int64_t from, end;
    struct buf *out;
};

static enum err collect(struct spill_reader *reader, const struct spilled_batch *b)
{
    const struct range_reader *r = CONTAINER_OF(reader, struct range_reader, reader);
    const struct aborted_transaction a = {b->producer_id, b->last_end, b->last_offset,
                                          b->timestamp};

    reader->is_done = a.next_first >= r->end;
    return a.last_offset >= r->from && a.first_offset < r->end
               ? buf_add(r->out, (struct bytes){(const uint8_t *)&a, sizeof(a)})
               : OK;
}

enum err aborted_files_read(struct env *env, const char *dir, const struct spill_files *files,
                            int64_t from, int64_t end, struct buf *out)
{
    for (int32_t i = 0; i < files->len; i++) {
        const struct spill_file *f = &files->at[i];
        struct range_reader r = {{.each = collect}, from, end, out};

        TRY(aborted_file_overlaps(f, from, end) ? spill_file_read(env, dir, f, &r.reader) : OK);
        if (r.reader.lost_count > 0) {
            /* Startup rebuilds only a missing file, so the removal must survive a power cut. */
            spill_file_remove(env, dir, f->number);
            (void)env_sync_dir(env, dir);
            return fail(ERR_CORRUPT,
                        "a file of aborted transactions is corrupt or missing; restart the broker "
                        "to rebuild it");
        }
    }
    return OK;
}

enum err aborted_spill_load(struct producers *p, struct env *env, const char *dir, size_t bytes_max)
{
    struct buf all;

    if (p->aborted_files.len == 0) {
        return OK;
    }
    buf_init(&all, bytes_max);
    enum err e = aborted_files_read(env, dir, &p->aborted_files, 0, INT64_MAX, &all);

    e = e == OK ? transactions_prepend_aborted(p->transactions, &all) : e;
    if (e == OK) {
        aborted_spill_drop(p, INT64_MAX);
    }
    buf_deinit(&all);
    return e;
}
