/* storage/compaction/clean_transactions.c: tracks transactions during compaction. A pass reads the log from its start, so at each
 * marker it knows whether batches of that transaction were kept. It needs one entry for each transaction open at that offset.
 */
#include "storage/compaction/clean_transactions.h"

#include "base/mem.h"

enum { ABORTED_BYTES_MAX = 1 << 30 };

struct left_producer {
    struct map_link link;
    int64_t id;
};

void clean_transactions_init(struct clean_transactions *x)
{
    *x = (struct clean_transactions){0};
    buf_init(&x->aborted, ABORTED_BYTES_MAX);
    buf_init(&x->spilled, ABORTED_BYTES_MAX);
    buf_init(&x->gone, ABORTED_BYTES_MAX);
}

void clean_transactions_deinit(struct clean_transactions *x)
{
    map_for_each(&x->left, link)
    {
        mem_free(CONTAINER_OF(link, struct left_producer, link));
    }
    map_deinit(&x->left);
    buf_deinit(&x->aborted);
    buf_deinit(&x->spilled);
    buf_deinit(&x->gone);
}

enum err clean_transactions_seek(struct clean_transactions *x, struct env *env, const char *dir,
                                 const struct spill_files *files, int64_t offset)
{
    if (offset >= x->spilled_from && offset < x->spilled_end) {
        return OK;
    }
    x->spilled_from = offset;
    x->spilled_end = aborted_files_step(files, offset);
    buf_reset(&x->spilled);
    const enum err e = aborted_files_read(env, dir, files, offset, x->spilled_end, &x->spilled);

    return e == ERR_CORRUPT ? ERR_IO : e; /* the segments are intact */
}

static bool has_batch(const struct buf *list, const struct batch_header *h)
{
    for (size_t i = aborted_find(list, h->base_offset); i < aborted_count(list); i++) {
        struct aborted_transaction a = aborted_at(list, i);

        if (a.producer_id == h->producer_id && a.first_offset <= h->base_offset) {
            return true;
        }
        if (a.next_first > h->base_offset) {
            return false;
        }
    }
    return false;
}

static bool has_marker(const struct buf *list, int64_t offset)
{
    const size_t i = aborted_find(list, offset);

    return i < aborted_count(list) && aborted_at(list, i).last_offset == offset;
}

bool clean_is_aborted(const struct clean_transactions *x, const struct batch_header *h)
{
    return batch_is_transactional(h) && !batch_is_control(h) &&
           (has_batch(&x->spilled, h) || has_batch(&x->aborted, h));
}

static bool has_id(const struct map_link *link, const void *id)
{
    return CONTAINER_OF(link, const struct left_producer, link)->id == *(const int64_t *)id;
}

/* The ids come from the log and their number is limited, so the hash needs no random seed. */
static uint64_t hash_of(int64_t id)
{
    return map_hash_u64((uint64_t)id, 0);
}

enum err clean_kept(struct clean_transactions *x, const struct batch_header *h)
{
    if (!batch_is_transactional(h) || batch_is_control(h) ||
        map_find(&x->left, hash_of(h->producer_id), has_id, &h->producer_id) != NULL) {
        return OK;
    }
    struct left_producer *one = mem_zalloc(1, sizeof(*one));
    if (one == NULL) {
        return fail(ERR_NOMEM, "out of memory for a transaction during compaction");
    }
    one->id = h->producer_id;
    map_add(&x->left, hash_of(one->id), &one->link);
    return OK;
}

enum err clean_marker(struct clean_transactions *x, const struct batch_header *h, bool *needed)
{
    struct map_link *link = map_find(&x->left, hash_of(h->producer_id), has_id, &h->producer_id);
    bool aborted =
        has_marker(&x->spilled, h->base_offset) || has_marker(&x->aborted, h->base_offset);

    *needed = link != NULL || aborted || x->keeps_markers;
    if (link != NULL) {
        map_remove(&x->left, link);
        mem_free(CONTAINER_OF(link, struct left_producer, link));
        return OK;
    }
    return aborted ? buf_add(&x->gone, (struct bytes){(const uint8_t *)&h->base_offset,
                                                      sizeof(h->base_offset)})
                   : OK;
}
