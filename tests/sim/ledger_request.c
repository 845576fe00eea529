/* tests/sim/ledger_request.c: builds the transactional producer's requests and decodes the responses.
 *
 * VERSIONS Each request uses a random version among those of the producer's transaction protocol.
 * LATE     Some requests are held back: the producer times out and continues, and the request arrives later
 *          (ledger_clients.h).
 */
#include "tests/sim/ledger_producer_internal.h"

#include "protocol/batch_builder.h"
#include "schema/add_offsets_to_txn.h"
#include "schema/add_partitions_to_txn.h"
#include "schema/create_topics.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/offset_fetch.h"
#include "schema/produce.h"
#include "schema/txn_offset_commit.h"

enum {
    LATE_PPM = 30000,
    LATE_US_MAX = 4000000,
    IN_VAIN_US_MAX = 700000,
    /* a delay so short that the late request races with the producer's next one */
    SOON_US_MAX = 50000,
    BATCH_BYTES_MAX = 1 << 20,
    FILL_BYTES = 600,
};

static int16_t version(struct ledger_producer *p, int16_t from, int16_t to)
{
    return (int16_t)sim_random_range(&p->random, (uint64_t)from, (uint64_t)to);
}

int *ledger_server(struct ledger_producer *p)
{
    switch (p->want) {
    case WANT_COMMITTED:
    case WANT_OFFSETS:
        return &p->servers[PLACE_GROUPS];
    case WANT_RECORDS:
        return &p->servers[PLACE_PARTITIONS + p->batches[p->batch].partition];
    case WANT_TOPIC:
    case WANT_COORDINATORS:
    case WANT_GROUPS:
    case WANT_ID:
    case WANT_PARTITION:
    case WANT_GROUP:
    case WANT_END:
    case WANT_NOTHING:
        break;
    }
    return &p->servers[PLACE_TRANSACTIONS];
}

/* Returns false if the request is held back. A broker cannot order an old producer's first batches if it never sees one of them. */
static bool send_tagged(struct ledger_producer *p, int16_t api, int16_t v, const void *request,
                        uint64_t tag)
{
    uint64_t now_us = env_now_us(p->link.env);
    bool in_order = api == API_PRODUCE && p->java && !p->new_protocol;

    if (!p->finishing && !in_order && sim_random_chance(&p->random, LATE_PPM)) {
        bool soon = sim_random_below(&p->random, 3) == 0;

        ledger_late_add(p->options.late[*ledger_server(p)], api, v, request,
                        now_us + sim_random_below(&p->random, soon ? SOON_US_MAX : LATE_US_MAX));
        p->wait_us = now_us + sim_random_below(&p->random, soon ? SOON_US_MAX : IN_VAIN_US_MAX);
        p->doubts = true;
        return false;
    }
    kafka_link_send(&p->link, api, v, request, tag);
    p->asked = true;
    return true;
}

static void send(struct ledger_producer *p, int16_t api, int16_t v, const void *request)
{
    (void)send_tagged(p, api, v, request, 0);
}

static void ask_topic(struct ledger_producer *p)
{
    struct create_topics_request rq;

    create_topics_request_init(&rq);
    rq.topics = create_topics_request_topics_new(&p->arena, 1);
    rq.topics.at[0].name = BYTES(LEDGER_TOPIC);
    rq.topics.at[0].num_partitions = LEDGER_PARTITIONS;
    rq.topics.at[0].replication_factor = (int16_t)MIN(MAX(p->options.server_count, 1), 3);
    send(p, API_CREATE_TOPICS, 5, &rq);
}

static void ask_coordinator(struct ledger_producer *p)
{
    struct find_coordinator_request rq;
    bool transactions = p->want == WANT_COORDINATORS;

    find_coordinator_request_init(&rq);
    rq.key = bytes_of(transactions ? p->name : p->group);
    rq.key_type = transactions ? 1 : 0;
    send(p, API_FIND_COORDINATOR, version(p, 1, 3), &rq);
}

static void ask_id(struct ledger_producer *p)
{
    struct init_producer_id_request rq;

    init_producer_id_request_init(&rq);
    rq.transactional_id = bytes_of(p->name);
    rq.transaction_timeout_ms = p->timeout_ms;
    rq.producer_id = p->renews ? p->producer_id : -1;
    rq.producer_epoch = p->renews ? p->epoch : -1;
    send(p, API_INIT_PRODUCER_ID, version(p, p->renews ? 3 : 0, 5), &rq);
}

static void ask_committed(struct ledger_producer *p)
{
    struct offset_fetch_request rq;
    int32_t *keys = ARENA_ARRAY(&p->arena, int32_t, LEDGER_KEYS);

    for (int32_t i = 0; i < LEDGER_KEYS; i++) {
        keys[i] = i;
        p->committed_before[i] = ledger_committed(p->options.ledger, p->options.owner, i);
    }
    offset_fetch_request_init(&rq);
    rq.group_id = bytes_of(p->group);
    rq.require_stable = true;
    rq.topics = offset_fetch_request_topics_new(&p->arena, 1);
    rq.topics.at[0].name = BYTES(LEDGER_TOPIC);
    rq.topics.at[0].partition_indexes = (struct int32_array){keys, LEDGER_KEYS};
    send(p, API_OFFSET_FETCH, 7, &rq);
}

static void ask_partition(struct ledger_producer *p)
{
    struct add_partitions_to_txn_request rq;

    add_partitions_to_txn_request_init(&rq);
    rq.v3_and_below_transactional_id = bytes_of(p->name);
    rq.v3_and_below_producer_id = p->producer_id;
    rq.v3_and_below_producer_epoch = p->epoch;
    rq.v3_and_below_topics = add_partitions_to_txn_request_topics_new(&p->arena, 1);
    rq.v3_and_below_topics.at[0].name = BYTES(LEDGER_TOPIC);
    rq.v3_and_below_topics.at[0].partitions =
        (struct int32_array){&p->batches[p->batch].partition, 1};
    send(p, API_ADD_PARTITIONS_TO_TXN, version(p, 0, 3), &rq);
}

/* Counts the records in earlier batches that are not yet in the ledger. */
static int32_t records_before(const struct ledger_producer *p, int32_t index)
{
    int32_t count = 0;

    for (int32_t i = p->batch; i < index; i++) {
        count += p->batches[i].count;
    }
    return count;
}

static struct bytes batch_bytes(struct ledger_producer *p, int32_t index)
{
    const struct ledger_batch *batch = &p->batches[index];
    int32_t before = records_before(p, index);
    int32_t first = p->options.ledger->at[p->number].records[batch->partition] + before;
    struct batch_builder_options o = batch_builder_options_default();
    struct batch_builder b;
    struct buf out;

    batch_builder_init(&b, BATCH_BYTES_MAX);
    for (int32_t n = first; n < first + batch->count; n++) {
        int fill = (p->number + n) % 4 == 0 ? FILL_BYTES : n;
        struct batch_builder_record r = {
            .timestamp_ms = 1000 + n,
            .value = arena_format(&p->arena, "%d:%d:%*s", p->number, n, fill, "")};
        ASSERT(batch_builder_add(&b, &r) == OK);
    }
    o.attributes = BATCH_TRANSACTIONAL;
    o.producer_id = p->producer_id;
    o.producer_epoch = p->epoch;
    o.base_sequence = p->sequence[batch->partition] + before;
    buf_init(&out, BATCH_BYTES_MAX);
    ASSERT(batch_builder_finish(&b, &o, &out) == OK);
    struct bytes copy = arena_copy(&p->arena, buf_view(&out));
    buf_deinit(&out);
    batch_builder_deinit(&b);
    return copy;
}

bool ledger_send_batch(struct ledger_producer *p, int32_t index)
{
    struct produce_request rq;

    arena_reset(&p->arena);
    produce_request_init(&rq);
    rq.transactional_id = bytes_of(p->name);
    rq.acks = -1;
    rq.timeout_ms = 5000;
    rq.topic_data = produce_request_topics_new(&p->arena, 1);
    rq.topic_data.at[0].name = BYTES(LEDGER_TOPIC);
    rq.topic_data.at[0].partition_data = produce_request_partitions_new(&p->arena, 1);
    rq.topic_data.at[0].partition_data.at[0].index = p->batches[p->batch].partition;
    rq.topic_data.at[0].partition_data.at[0].records = batch_bytes(p, index);
    return send_tagged(p, API_PRODUCE, p->new_protocol ? 12 : version(p, 3, 11), &rq,
                       (uint64_t)index);
}

static void ask_records(struct ledger_producer *p)
{
    (void)ledger_send_batch(p, p->batch);
}

static void ask_group(struct ledger_producer *p)
{
    struct add_offsets_to_txn_request rq;

    add_offsets_to_txn_request_init(&rq);
    rq.transactional_id = bytes_of(p->name);
    rq.producer_id = p->producer_id;
    rq.producer_epoch = p->epoch;
    rq.group_id = bytes_of(p->group);
    send(p, API_ADD_OFFSETS_TO_TXN, version(p, 0, 4), &rq);
}

static void ask_offsets(struct ledger_producer *p)
{
    struct txn_offset_commit_request rq;
    int32_t count = 0;

    txn_offset_commit_request_init(&rq);
    rq.transactional_id = bytes_of(p->name);
    rq.group_id = bytes_of(p->group);
    rq.producer_id = p->producer_id;
    rq.producer_epoch = p->epoch;
    rq.topics = txn_offset_commit_request_topics_new(&p->arena, 1);
    rq.topics.at[0].name = BYTES(LEDGER_TOPIC);
    rq.topics.at[0].partitions =
        txn_offset_commit_request_partitions_new(&p->arena, __builtin_popcount(p->keys));
    for (int32_t i = 0; i < LEDGER_KEYS; i++) {
        if ((p->keys >> i & 1) != 0) {
            rq.topics.at[0].partitions.at[count].partition_index = i;
            rq.topics.at[0].partitions.at[count].committed_metadata = BYTES("");
            rq.topics.at[0].partitions.at[count++].committed_offset = p->number;
        }
    }
    send(p, API_TXN_OFFSET_COMMIT, p->new_protocol ? 5 : version(p, 0, 4), &rq);
}

static void ask_end(struct ledger_producer *p)
{
    struct end_txn_request rq;

    end_txn_request_init(&rq);
    rq.transactional_id = bytes_of(p->name);
    rq.producer_id = p->producer_id;
    rq.producer_epoch = p->epoch;
    rq.committed = p->commits;
    p->ends_requested++;
    p->options.ledger->at[p->number].commits_requested += p->commits ? 1 : 0;
    send(p, API_END_TXN, p->new_protocol ? 5 : version(p, 0, 4), &rq);
}

void ledger_request(struct ledger_producer *p)
{
    static void (*const questions[])(struct ledger_producer *) = {
        [WANT_TOPIC] = ask_topic,         [WANT_COORDINATORS] = ask_coordinator,
        [WANT_GROUPS] = ask_coordinator,  [WANT_ID] = ask_id,
        [WANT_COMMITTED] = ask_committed, [WANT_PARTITION] = ask_partition,
        [WANT_RECORDS] = ask_records,     [WANT_GROUP] = ask_group,
        [WANT_OFFSETS] = ask_offsets,     [WANT_END] = ask_end,
    };

    arena_reset(&p->arena);
    questions[p->want](p);
}

/* ---- responses ---- */

static struct ledger_response read_topic(struct arena *a, int16_t v, struct bytes body)
{
    struct create_topics_response rs;

    ASSERT(create_topics_response_read(a, body, v, &rs) == OK && rs.topics.len == 1);
    enum kafka_error e = rs.topics.at[0].error_code;
    e = e == KAFKA_INVALID_REPLICATION_FACTOR ? KAFKA_COORDINATOR_NOT_AVAILABLE
                                              : e; /* some partitions are not ready yet */
    return (struct ledger_response){.error = e == KAFKA_TOPIC_ALREADY_EXISTS ? KAFKA_NONE : e};
}

static struct ledger_response read_coordinator(struct arena *a, int16_t v, struct bytes body)
{
    struct find_coordinator_response rs;

    ASSERT(find_coordinator_response_read(a, body, v, &rs) == OK);
    return (struct ledger_response){.error = rs.error_code};
}

static struct ledger_response read_id(struct arena *a, int16_t v, struct bytes body)
{
    struct init_producer_id_response rs;

    ASSERT(init_producer_id_response_read(a, body, v, &rs) == OK);
    return (struct ledger_response){
        .error = rs.error_code, .producer_id = rs.producer_id, .epoch = rs.producer_epoch};
}

/* An error in any partition is reported as the error of the response. */
static struct ledger_response read_committed(struct arena *a, int16_t v, struct bytes body)
{
    struct ledger_response out = {.error = KAFKA_NONE};
    struct offset_fetch_response rs;

    ASSERT(offset_fetch_response_read(a, body, v, &rs) == OK);
    out.error = rs.error_code;
    if (out.error == KAFKA_NONE) {
        ASSERT(rs.topics.len == 1 && rs.topics.at[0].partitions.len == LEDGER_KEYS);
        for (int32_t i = 0; i < LEDGER_KEYS; i++) {
            const struct offset_fetch_response_partition *p = &rs.topics.at[0].partitions.at[i];

            out.error = p->error_code != KAFKA_NONE ? p->error_code : out.error;
            out.offsets[p->partition_index] = p->committed_offset;
        }
    }
    return out;
}

static struct ledger_response read_partition(struct arena *a, int16_t v, struct bytes body)
{
    struct add_partitions_to_txn_response rs;

    ASSERT(add_partitions_to_txn_response_read(a, body, v, &rs) == OK);
    ASSERT(rs.results_by_topic_v3_and_below.len == 1);
    return (struct ledger_response){
        .error =
            rs.results_by_topic_v3_and_below.at[0].results_by_partition.at[0].partition_error_code};
}

static struct ledger_response read_records(struct arena *a, int16_t v, struct bytes body)
{
    struct produce_response rs;

    ASSERT(produce_response_read(a, body, v, &rs) == OK);
    ASSERT(rs.responses.len == 1 && rs.responses.at[0].partition_responses.len == 1);
    return (struct ledger_response){.error =
                                        rs.responses.at[0].partition_responses.at[0].error_code};
}

static struct ledger_response read_group(struct arena *a, int16_t v, struct bytes body)
{
    struct add_offsets_to_txn_response rs;

    ASSERT(add_offsets_to_txn_response_read(a, body, v, &rs) == OK);
    return (struct ledger_response){.error = rs.error_code};
}

static struct ledger_response read_offsets(struct arena *a, int16_t v, struct bytes body)
{
    struct ledger_response out = {.error = KAFKA_NONE};
    struct txn_offset_commit_response rs;

    ASSERT(txn_offset_commit_response_read(a, body, v, &rs) == OK && rs.topics.len == 1);
    for (int32_t i = 0; i < rs.topics.at[0].partitions.len; i++) {
        enum kafka_error e = rs.topics.at[0].partitions.at[i].error_code;
        out.error = e != KAFKA_NONE ? e : out.error;
    }
    return out;
}

static struct ledger_response read_end(struct arena *a, int16_t v, struct bytes body)
{
    struct end_txn_response rs;

    ASSERT(end_txn_response_read(a, body, v, &rs) == OK);
    return (struct ledger_response){
        .error = rs.error_code, .producer_id = rs.producer_id, .epoch = rs.producer_epoch};
}

struct ledger_response ledger_response_read(struct ledger_producer *p,
                                            const struct kafka_link_waiting *asked,
                                            struct bytes body)
{
    static struct ledger_response (*const readers[])(struct arena *, int16_t, struct bytes) = {
        [WANT_TOPIC] = read_topic,         [WANT_COORDINATORS] = read_coordinator,
        [WANT_GROUPS] = read_coordinator,  [WANT_ID] = read_id,
        [WANT_COMMITTED] = read_committed, [WANT_PARTITION] = read_partition,
        [WANT_RECORDS] = read_records,     [WANT_GROUP] = read_group,
        [WANT_OFFSETS] = read_offsets,     [WANT_END] = read_end,
    };

    arena_reset(&p->arena);
    return readers[p->want](&p->arena, asked->version, body);
}
