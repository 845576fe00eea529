/* tools/admin/sqs_copy_ids.c: the high bits of a producer id name a range of offsets, and the epoch is the position in it.
 *
 * An epoch cannot fall, but dead letters are received in any order. So the low bits are a serial number that changes at each step back.
 */
#include "tools/admin/sqs_copy_ids.h"

#include "protocol/batch_copy_range.h"
#include "protocol/record_batch.h"

#define SERIAL_MASK ((INT64_C(1) << 20) - 1)

int sqs_copy_identify(struct sqs_copy_ids *s, struct sqs_copy *copy)
{
    const struct consumed *letter = copy->letter;
    const uint64_t numbers[] = {(uint64_t)copy->state_epoch, (uint64_t)letter->partition,
                                (uint64_t)letter->batch->leader_epoch,
                                (uint64_t)letter->offset / COPY_RANGE_POSITIONS};
    const int64_t range =
        producer_id_derived(s->sender.letters->topic.topic_id, numbers, COUNT_OF(numbers)) &
        ~SERIAL_MASK;
    const int16_t position = (int16_t)(letter->offset % COPY_RANGE_POSITIONS);
    struct describe_producers_response_active_producers all = {0};
    int exit = copy->was_received ? redrive_producers(&s->sender, &s->queue, copy->partition, &all)
                                  : CLI_OK;

    for (int32_t i = 0; i < all.len; i++) {
        if ((all.at[i].producer_id & ~SERIAL_MASK) == range &&
            all.at[i].producer_epoch == position) {
            copy->identity =
                (struct producer_identity){.id = all.at[i].producer_id, .epoch = position};
            copy->is_repeat = true;
            return CLI_OK;
        }
    }
    s->serial += (s->last.id & ~SERIAL_MASK) != range || position <= s->last.epoch;
    s->last = (struct producer_identity){.id = range | (int64_t)(s->serial & SERIAL_MASK),
                                         .epoch = position};
    copy->identity = s->last;
    copy->is_repeat = false;
    return exit;
}
