/* tools/client/aborted.c: one pass over the batches and the list of aborted transactions.
 *
 * LIMITS   The cost per batch is the number of aborted transactions that are open at its offset.
 */
#include "tools/client/aborted.h"

#include "base/sort.h"

#include <stdlib.h>

static int by_first_offset(const void *a, const void *b)
{
    const struct fetch_response_aborted_transaction *x = a, *y = b;

    return COMPARE(x->first_offset, y->first_offset);
}

void aborted_filter_init(struct aborted_filter *f, struct fetch_response_aborted_transactions list)
{
    *f = (struct aborted_filter){.list = list};
    if (list.len > 0) {
        qsort(list.at, (size_t)list.len, sizeof(*list.at), by_first_offset);
    }
}

bool aborted_filter_drops(struct aborted_filter *f, const struct batch_header *h)
{
    struct fetch_response_aborted_transaction *list = f->list.at;

    while (f->next < f->list.len && list[f->next].first_offset < batch_next_offset(h)) {
        list[f->open++] = list[f->next++];
    }
    for (int32_t i = f->open - 1; i >= 0 && batch_is_transactional(h); i--) {
        if (list[i].producer_id != h->producer_id) {
            continue;
        }
        if (!batch_is_control(h)) {
            return true;
        }
        list[i] = list[--f->open];
    }
    return false;
}
