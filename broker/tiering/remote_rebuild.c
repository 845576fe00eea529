/* broker/tiering/remote_rebuild.c: follows the chain of ids backward from the manifest's last object.
 *
 * COST  Sorting, and a pass over all entries for each missing object.
 */
#include "broker/tiering/remote_rebuild.h"

#include "base/sort.h"

#include <stdlib.h>

/* The search for the object before `end`. */
struct link {
    int64_t end;
    uint32_t id, history;
};

static int by_id(const void *a, const void *b)
{
    const struct remote_entry *x = a, *y = b;

    return COMPARE(x->id, y->id);
}

/* Prefers the entry that ends closest to link.end, then one of the link's history, then the smaller, rewritten version. */
static bool is_better(const struct remote_entry *e, const struct remote_entry *best,
                      struct link link)
{
    if (e->summary.base_offset >= link.end || best == NULL) {
        return e->summary.base_offset < link.end;
    }
    if (MIN(e->end, link.end) != MIN(best->end, link.end)) {
        return e->end > best->end;
    }
    if ((e->history == link.history) != (best->history == link.history)) {
        return e->history == link.history;
    }
    return e->end - e->summary.base_offset < best->end - best->summary.base_offset;
}

static const struct remote_entry *find(const struct remote_entry *found, size_t count,
                                       struct link link)
{
    const struct remote_entry *best = NULL;
    size_t low = LOWER_BOUND(i, count, found[i].id < link.id);

    for (size_t i = low; i < count && found[i].id == link.id; i++) {
        best = is_better(&found[i], best, link) ? &found[i] : best;
    }
    /* If the predecessor is missing, another upload may replace it, but only one of the same history. */
    for (size_t i = best == NULL ? 0 : count; i < count; i++) {
        best =
            found[i].history == link.history && is_better(&found[i], best, link) ? &found[i] : best;
    }
    return best;
}

enum err remote_rebuild(struct remote_entry *found, size_t count, const struct remote_range *range,
                        struct remote_list *out)
{
    struct link link = {range->end, range->last_id, range->history};
    struct buf backward;
    enum err e = OK;

    if (count > 0) {
        qsort(found, count, sizeof(*found), by_id);
    }
    buf_init(&backward, SIZE_MAX / 2);
    while (e == OK && link.end > range->start) {
        const struct remote_entry *best = find(found, count, link);

        if (best == NULL || best->end <= range->start) {
            break;
        }
        struct remote_entry entry = *best;

        entry.end = MIN(entry.end, link.end);
        e = buf_add(&backward, (struct bytes){(const uint8_t *)&entry, sizeof(entry)});
        link = (struct link){entry.summary.base_offset, entry.previous_id, entry.history};
    }
    for (size_t i = backward.len / sizeof(*found); e == OK && i > 0; i--) {
        e = remote_list_add(out, (const struct remote_entry *)(void *)backward.at + i - 1);
    }
    buf_deinit(&backward);
    return e;
}

struct remote_range remote_rebuild_guess(const struct remote_entry *found, size_t count)
{
    const struct remote_entry *last = found;
    int64_t start = INT64_MAX;

    for (const struct remote_entry *e = found; e < found + count; e++) {
        start = MIN(start, e->summary.base_offset);
        if (e->history == last->history ? e->end > last->end : e->append_ms > last->append_ms) {
            last = e;
        }
    }
    return (struct remote_range){.start = start,
                                 .end = last->end,
                                 .producer_id_max = BATCH_NO_PRODUCER_ID,
                                 .last_id = last->id,
                                 .history = last->history};
}

void remote_rebuild_extend(const struct remote_entry *found, size_t count, int64_t end,
                           struct remote_range *range)
{
    int64_t base = range->end;
    uint32_t previous_id = range->last_id;

    for (size_t i = 0; i < count && range->end < end; i++) {
        const struct remote_entry *e = &found[i];
        /* A trim may have moved the range into an object that was being uploaded. */
        const int64_t from = MAX(e->summary.base_offset, range->start);
        bool follows = from == range->end && e->previous_id == range->last_id;
        bool is_longer = from == base && e->previous_id == previous_id;

        if (e->history == range->history && from < e->end && (follows || is_longer)) {
            base = from;
            previous_id = e->previous_id;
            range->end = e->end;
            range->last_id = e->id;
        }
    }
}
