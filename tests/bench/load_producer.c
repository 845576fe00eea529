/* tests/bench/load_producer.c: sends batches and checks their acknowledgements.
 *
 * A request has one batch, and a connection takes its partitions in turn. The batch is built once and is not copied, so a request
 * costs little beside the system call. The stamp is the end of the last record's value.
 */
#include "tests/bench/load_producer.h"

#include "base/mem.h"
#include "protocol/batch_builder.h"

#include <inttypes.h>

enum {
    ACKS_ALL = -1,
    TIMEOUT_MS = 30000,
    BATCH_BYTES_MAX = 64 << 20,
    RECORD_OVERHEAD_BYTES_MAX = 16,
    STAMP_FROM_END = LOAD_STAMP_BYTES + 1, /* the count of headers follows the value */
};

void load_batch_build(struct buf *out, int64_t timestamp_ms, size_t record_bytes,
                      size_t batch_bytes)
{
    struct batch_builder b;
    struct batch_builder_options options = batch_builder_options_default();
    uint8_t *value = load_alloc(record_bytes, 1);
    struct batch_builder_record record = {.timestamp_ms = timestamp_ms,
                                          .value = {value, record_bytes}};
    uint64_t noise = 0;
    enum err e;

    ASSERT(record_bytes >= LOAD_STAMP_BYTES);
    buf_init(out, BATCH_BYTES_MAX);
    batch_builder_init(&b, BATCH_BYTES_MAX);
    do {
        for (size_t i = 0; i < record_bytes - LOAD_STAMP_BYTES; i++) {
            value[i] = (uint8_t)bytes_hash(BYTES("value"), noise++);
        }
        e = batch_builder_add(&b, &record);
    } while (e == OK &&
             batch_builder_size(&b) + record_bytes + RECORD_OVERHEAD_BYTES_MAX <= batch_bytes);
    if (e != OK || batch_builder_finish(&b, &options, out) != OK) {
        load_fail("cannot build a batch: %s", err_crumb());
    }
    batch_builder_deinit(&b);
    mem_free(value);
}

uint64_t load_batch_stamp(struct bytes batch)
{
    uint64_t due_us;

    memcpy(&due_us, batch.at + batch.len - STAMP_FROM_END, sizeof(due_us));
    return due_us;
}

static struct bytes stamp(struct buf *batch, uint64_t due_us)
{
    struct batch_header header;

    memcpy(batch->at + batch->len - STAMP_FROM_END, &due_us, sizeof(due_us));
    enum err e = batch_header_read(buf_view(batch), &header);
    ASSERT(e == OK);
    header.crc = batch_crc(buf_view(batch));
    batch_header_write(batch->at, &header);
    return buf_view(batch);
}

void load_producer_init(struct load_producer *p, struct load *l, struct load_production *production,
                        int index)
{
    *p = (struct load_producer){
        .production = production,
        .index = index,
        .share = load_topic_share(production->topic, index, production->connections),
        .requests = load_alloc((size_t)production->depth, sizeof(*p->requests))};
    p->end_offsets =
        load_alloc((size_t)production->topic->partition_count, sizeof(*p->end_offsets));
    p->link = load_connect(l, p->share.broker, p);
    buf_init(&p->stamped, BATCH_BYTES_MAX);
    if (production->rate > 0 && buf_add(&p->stamped, production->batch) != OK) {
        load_fail("no memory");
    }
}

void load_producer_deinit(struct load_producer *p)
{
    buf_deinit(&p->stamped);
    mem_free(p->share.partitions);
    mem_free(p->requests);
    mem_free(p->end_offsets);
}

static void send_batch(struct load_producer *p, struct bytes batch, uint64_t start_us)
{
    const struct load_production *all = p->production;
    struct produce_request_partition partition = {
        .index = p->share.partitions[p->sent % (uint64_t)p->share.count], .records = batch};
    struct produce_request_topic topic = {.topic_id = all->topic->id,
                                          .partition_data = {&partition, 1}};

    p->requests[p->sent++ % (uint64_t)all->depth] =
        (struct load_request){start_us, partition.index};
    load_send(p->link, API_PRODUCE, LOAD_PRODUCE_VERSION,
              &(struct produce_request){
                  .acks = ACKS_ALL, .timeout_ms = TIMEOUT_MS, .topic_data = {&topic, 1}});
}

uint64_t load_producer_send(struct load_producer *p)
{
    const struct load_production *all = p->production;

    while (p->share.count > 0 && load_can_send(p->link) && p->link->in_flight < all->depth) {
        uint64_t now_us = env_now_us(p->link->load->env);
        uint64_t number = p->sent * (uint64_t)all->connections + (uint64_t)p->index;
        uint64_t due_us = all->rate == 0 ? now_us : all->start_us + number * 1000000 / all->rate;

        if (all->window->phase == LOAD_DRAIN && due_us >= all->window->end_us) {
            break;
        }
        if (due_us > now_us) {
            return due_us;
        }
        send_batch(p, all->rate == 0 ? all->batch : stamp(&p->stamped, due_us), due_us);
    }
    return UINT64_MAX;
}

/* The producer with the fewest partitions among those that are connected to this node, or NULL. */
static struct load_producer *producer_for(const struct load_production *all,
                                          const struct produce_response_node_endpoint *node)
{
    struct load_producer *best = NULL;

    for (int i = 0; i < all->connections; i++) {
        struct load_producer *p = &all->producers[i];

        if (p->share.broker->port == node->port &&
            bytes_equal(bytes_of(p->share.broker->host), node->host) &&
            (best == NULL || p->share.count < best->share.count)) {
            best = p;
        }
    }
    return best;
}

static void follow_leader(struct load_producer *p, const struct produce_response *r,
                          const struct produce_response_partition *got)
{
    for (int32_t i = 0; i < r->node_endpoints.len; i++) {
        const struct produce_response_node_endpoint *node = &r->node_endpoints.at[i];
        struct load_producer *next = node->node_id == got->current_leader.leader_id
                                         ? producer_for(p->production, node)
                                         : NULL;

        if (next != NULL) {
            load_share_move(&p->share, &next->share, got->index);
        }
    }
}

void load_producer_on_response(struct load_producer *p, const struct produce_response *r)
{
    struct load_production *all = p->production;
    struct load_request request = p->requests[p->answered++ % (uint64_t)all->depth];
    int32_t index = request.partition;
    struct batch_header header;

    if (r->responses.len != 1 || r->responses.at[0].partition_responses.len != 1 ||
        r->responses.at[0].partition_responses.at[0].index != index) {
        load_fail("the response to a produce request is not for partition %d", index);
    }
    const struct produce_response_partition *got = r->responses.at[0].partition_responses.at;
    if (all->topic->broker_count > 1 && kafka_error_info(got->error_code)->retriable) {
        load_window_count(all->window, LOAD_REFUSED, all->batch.len);
        follow_leader(p, r, got);
        return;
    }
    if (got->error_code != KAFKA_NONE) {
        load_fail("produce to partition %d: %s", index, kafka_error_info(got->error_code)->name);
    }
    if (got->base_offset < p->end_offsets[index]) {
        load_fail("partition %d acknowledged offset %" PRId64 " after %" PRId64, index,
                  got->base_offset, p->end_offsets[index] - 1);
    }
    enum err e = batch_header_read(all->batch, &header);
    ASSERT(e == OK);
    p->end_offsets[index] = got->base_offset + header.record_count;
    all->end_offsets[index] = MAX(all->end_offsets[index], p->end_offsets[index]);
    load_window_count(all->window, LOAD_PRODUCED, all->batch.len);
    load_window_time(all->window, LOAD_PRODUCED, request.start_us, env_now_us(p->link->load->env));
}
