/* storage/producers/forgotten.c: combines and tests the bounds.
 *
 * FORMAT   In a batch header, the base timestamp holds id_max, the epoch holds has_copies, and the sequence holds timestamp_max in
 *          units of TIME_UNIT_MS, rounded up. The highest sequence stands for any time.
 */
#include "storage/producers/forgotten.h"

#include "protocol/batch_copy_range.h"

enum { TIME_UNIT_MS = 2000 };

struct forgotten forgotten_producer(int64_t producer_id, int64_t end, int64_t timestamp_max,
                                    int64_t append_ms)
{
    const bool is_copy = producer_id >= COPY_RANGE_PRODUCER_MIN;

    return (struct forgotten){end, is_copy ? -1 : producer_id, timestamp_max, append_ms, is_copy};
}

void forgotten_add(struct forgotten *f, struct forgotten more)
{
    if (more.end <= 0) {
        return;
    }
    f->id_max = f->end == 0 ? more.id_max : MAX(f->id_max, more.id_max);
    f->end = MAX(f->end, more.end);
    f->timestamp_max = MAX(f->timestamp_max, more.timestamp_max);
    f->append_ms = MAX(f->append_ms, more.append_ms);
    f->has_copies = f->has_copies || more.has_copies;
}

bool forgotten_has_id(const struct forgotten *f, int64_t producer_id)
{
    return f->end > 0 && producer_id >= 0 &&
           (producer_id >= COPY_RANGE_PRODUCER_MIN ? f->has_copies : producer_id <= f->id_max);
}

bool forgotten_may_repeat(const struct forgotten *f, const struct batch_header *header)
{
    return forgotten_has_id(f, header->producer_id) &&
           (header->producer_id >= COPY_RANGE_PRODUCER_MIN ||
            MIN(header->base_timestamp, header->max_timestamp) <= f->timestamp_max);
}

void forgotten_to_header(const struct forgotten *f, struct batch_header *header)
{
    header->producer_id = FORGOTTEN_PRODUCER_ID;
    header->producer_epoch = f->has_copies;
    header->base_sequence = (int32_t)MIN(f->timestamp_max / TIME_UNIT_MS + 1, (int64_t)INT32_MAX);
    header->base_timestamp = f->id_max;
}

struct forgotten forgotten_from_header(const struct batch_header *header, int64_t append_ms)
{
    const int64_t units = header->base_sequence;

    return (struct forgotten){.end = batch_next_offset(header),
                              .id_max = header->base_timestamp,
                              .timestamp_max =
                                  units == INT32_MAX ? INT64_MAX : units * TIME_UNIT_MS,
                              .append_ms = append_ms,
                              .has_copies = header->producer_epoch != 0};
}
