/* tests/bench/load_reader.c: fetches batches and verifies them.
 *
 * The reader checks each batch's CRC and offsets but does not decode its records. At the tail it measures the time since the
 * stamp that an open-loop producer put into the batch.
 */
#include "tests/bench/load_reader.h"

#include "base/mem.h"
#include "protocol/record_batch.h"
#include "tests/bench/load_producer.h"

#include <inttypes.h>

enum {
    FETCH_VERSION = 17,
    WAIT_MS = 500,
    PARTITION_BYTES_MAX = 1 << 20,
    RESPONSE_BYTES_MAX = 50 << 20,
};

void load_reader_init(struct load_reader *r, struct load *l, struct load_share share)
{
    r->partitions.at = load_alloc((size_t)share.count, sizeof(*r->partitions.at));
    r->partitions.len = share.count;
    for (int i = 0; i < share.count; i++) {
        r->partitions.at[i] =
            (struct fetch_request_partition){.partition = share.partitions[i],
                                             .current_leader_epoch = -1,
                                             .last_fetched_epoch = -1,
                                             .log_start_offset = -1,
                                             .partition_max_bytes = PARTITION_BYTES_MAX,
                                             .high_watermark = INT64_MAX};
    }
    r->link = load_connect(l, share.broker, r);
    mem_free(share.partitions);
}

void load_reader_deinit(struct load_reader *r)
{
    mem_free(r->partitions.at);
}

void load_reader_send(struct load_reader *r)
{
    struct fetch_request_topic topic = {.topic_id = r->topic->id, .partitions = r->partitions};
    struct fetch_request rq;

    if (r->partitions.len == 0) {
        return;
    }
    fetch_request_init(&rq);
    rq.max_wait_ms = WAIT_MS;
    rq.min_bytes = 1;
    rq.max_bytes = RESPONSE_BYTES_MAX;
    rq.topics = (struct fetch_request_topics){&topic, 1};
    load_send(r->link, API_FETCH, FETCH_VERSION, &rq);
}

static void take_batches(struct load_reader *r, struct fetch_request_partition *p,
                         struct bytes records, uint64_t now_us)
{
    struct batch batch;
    enum err e;

    while ((e = batch_next(&records, &batch)) == OK) {
        if (batch.header.base_offset != p->fetch_offset) {
            load_fail("partition %d: expected offset %" PRId64 ", got %" PRId64, p->partition,
                      p->fetch_offset, batch.header.base_offset);
        }
        if (!batch_crc_ok(batch.bytes)) {
            load_fail("partition %d: wrong CRC at offset %" PRId64, p->partition, p->fetch_offset);
        }
        p->fetch_offset = batch_next_offset(&batch.header);
        load_window_count(r->window, LOAD_FETCHED, batch.bytes.len);
        if (r->reading == LOAD_READ_TAIL) {
            load_window_time(r->window, LOAD_FETCHED, load_batch_stamp(batch.bytes), now_us);
        }
    }
    if (e == ERR_MALFORMED) { /* a response may end inside a batch, which is ERR_AGAIN */
        load_fail("partition %d: no batch at offset %" PRId64, p->partition, p->fetch_offset);
    }
}

static struct fetch_request_partition *find_partition(struct load_reader *r, int32_t index)
{
    for (int32_t i = 0; i < r->partitions.len; i++) {
        if (r->partitions.at[i].partition == index) {
            return &r->partitions.at[i];
        }
    }
    load_fail("a fetch response has partition %d, which was not requested", index);
}

void load_reader_on_response(struct load_reader *r, const struct fetch_response *response)
{
    uint64_t now_us = env_now_us(r->link->load->env);

    if (response->error_code != KAFKA_NONE || response->responses.len != 1) {
        load_fail("fetch: %s, %d topics", kafka_error_info(response->error_code)->name,
                  response->responses.len);
    }
    for (int32_t i = 0; i < response->responses.at[0].partitions.len; i++) {
        const struct fetch_response_partition *got = &response->responses.at[0].partitions.at[i];
        struct fetch_request_partition *p = find_partition(r, got->partition_index);

        if (got->error_code != KAFKA_NONE) {
            load_fail("fetch from partition %d: %s", p->partition,
                      kafka_error_info(got->error_code)->name);
        }
        take_batches(r, p, got->records, now_us);
        if (p->fetch_offset >= got->high_watermark && r->reading == LOAD_READ_REPEAT) {
            p->fetch_offset = 0;
        } else if (p->fetch_offset >= got->high_watermark && r->reading == LOAD_READ_ONCE) {
            *p = r->partitions.at[--r->partitions.len];
        }
    }
}

bool load_reader_has_reached(const struct load_reader *r, const int64_t *end_offsets)
{
    for (int32_t i = 0; i < r->partitions.len; i++) {
        if (r->partitions.at[i].fetch_offset < end_offsets[r->partitions.at[i].partition]) {
            return false;
        }
    }
    return true;
}
