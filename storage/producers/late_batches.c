/* storage/producers/late_batches.c: merges batches into the producer state out of order.
 *
 * A late batch is merged like a record of a spill file, by the rules of producers_add() and producers_end(). The producer is loaded, so
 * its entry keeps its newest batches, and the next spill writes them in order.
 */
#include "storage/producers/late_batches.h"

#include "storage/producers/producers_internal.h"

enum err late_batches_add(struct producers *p, const struct batch *b, int64_t append_time_ms)
{
    const struct batch_header *h = &b->header;
    struct batch_end_transaction marker = {.coordinator_epoch = -1};

    if (!batch_has_producer(h) || h->producer_id == FORGOTTEN_PRODUCER_ID) {
        return producers_add(p, h, append_time_ms); /* these only widen bounds */
    }
    if (batch_is_control(h) ? batch_end_transaction_parse(b, &marker) != OK
                            : h->base_sequence < 0 && !batch_is_transactional(h)) {
        return OK;
    }
    const bool has_sequence = !batch_is_control(h) && h->base_sequence >= 0;
    const struct producer_entry *known = producer_find(p, h->producer_id);
    const int64_t spilled_end = known == NULL ? 0 : MIN(known->spilled_end, h->base_offset);

    TRY(producers_merge(p, &(struct spilled_batch){
                               .producer_id = h->producer_id,
                               .append_time_ms = append_time_ms,
                               .last_end = batch_is_control(h) ? h->base_offset : -1,
                               .last_offset = batch_last_offset(h),
                               .timestamp = h->max_timestamp,
                               .last_sequence = has_sequence ? batch_last_sequence(h) : ANY_FOLLOWS,
                               .offset_delta = has_sequence ? h->last_offset_delta : 0,
                               .coordinator_epoch = marker.coordinator_epoch,
                               .epoch = h->producer_epoch}));
    struct producer_entry *one = producer_find(p, h->producer_id);

    one->spilled_end = spilled_end; /* no spill file has this batch */
    one->is_spilling = false;
    return OK;
}

enum err late_batches_add_transaction(struct transactions *t, const struct batch *b)
{
    const struct batch_header *h = &b->header;
    struct batch_end_transaction marker;

    if (!batch_has_producer(h)) {
        return OK;
    }
    if (!batch_is_control(h)) {
        return batch_is_transactional(h) ? transactions_add(t, h) : OK;
    }
    return batch_end_transaction_parse(b, &marker) == OK ? transactions_end(t, h, marker.commit)
                                                         : OK;
}

void late_batches_swap_transactions(struct producers *p, struct transactions **t)
{
    struct transactions *old = p->transactions;

    p->transactions = *t;
    *t = old;
    p->aborted_files.len = 0;
    p->generation++;
}
