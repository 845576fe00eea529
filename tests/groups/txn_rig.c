/* tests/groups/txn_rig.c: sends requests to the coordinator as clients do.
 *
 * Markers stay pending until the test calls txn_marked().
 */
#include "tests/groups/txn_rig.h"

static struct txn_rig *rig_of(const struct fake_host *h)
{
    return h->others;
}

static void mark(void *context, struct txn_marking *m)
{
    struct txn_rig *r = rig_of(context);

    CHECK(r->marker_sender_count < TXN_MARKINGS_MAX);
    r->markings[r->marker_sender_count++] = m;
}

static void forget(void *context, struct txn_marking *m)
{
    struct txn_rig *r = rig_of(context);
    int kept = 0;

    for (int i = 0; i < r->marker_sender_count; i++) {
        if (r->markings[i] != m) {
            r->markings[kept++] = r->markings[i];
        }
    }
    CHECK_EQ(kept, r->marker_sender_count - 1);
    r->marker_sender_count = kept;
}

static int64_t restored_ms(void *context)
{
    return rig_of(context)->restored_ms;
}

static void start(struct fake_host *h, const struct coordinator_host *base)
{
    struct txn_rig *r = rig_of(h);
    struct txns_host host = {.base = *base,
                             .mark = mark,
                             .forget = forget,
                             .restored_ms = restored_ms,
                             .forced_term = r->forced_term,
                             .rebuilds = r->rebuilds};

    CHECK_OK(txns_new(&host, 0, &r->txns));
    for (int32_t i = 0; i < h->batch_count; i++) {
        CHECK_OK(txns_load(r->txns, h->batches[i].bytes));
    }
    txns_durable(r->txns, h->durable_offset);
    txns_loaded(r->txns, h->end_offset);
}

static void stop(struct fake_host *h)
{
    txns_free(rig_of(h)->txns);
    rig_of(h)->txns = NULL;
    CHECK_EQ(rig_of(h)->marker_sender_count, 0);
}

static void run(struct fake_host *h, struct coordinator_call *c)
{
    txns_run(rig_of(h)->txns, c, rig_of(h)->operation);
}

static void durable(struct fake_host *h, int64_t end_offset)
{
    txns_durable(rig_of(h)->txns, end_offset);
}

static const struct fake_other transactions = {start, stop, run, durable};

struct txn_rig *txn_rig_new(struct arena *arena)
{
    struct txn_rig *r = ARENA_NEW(arena, struct txn_rig);

    r->host = fake_host_new(arena);
    r->host->others = r;
    r->fresh_id = 1000;
    r->end_version = 5;
    r->add = txn_add_partitions;
    fake_topic(r->host, "t", 4);
    fake_topic(r->host, "__consumer_offsets", 50);
    r->host->other = &transactions;
    fake_start(r->host);
    return r;
}

void txn_rig_end(struct txn_rig *r)
{
    fake_host_end(r->host);
}

static struct fake_call *call(struct txn_rig *r, txn_operation *operation,
                              const struct fake_request *request)
{
    r->operation = operation;
    return fake_run(r->host, request);
}

/* Does the handler's work before the request reaches the coordinator. */
static void init_with_id(struct txns *t, struct coordinator_call *c)
{
    struct txn_rig *r = rig_of(t->host.base.context);

    ((struct init_producer_id_response *)c->out)->producer_id = r->fresh_id++;
    txn_init_producer(t, c);
}

static void end_with_id(struct txns *t, struct coordinator_call *c)
{
    struct txn_rig *r = rig_of(t->host.base.context);
    const struct end_txn_request *in = c->in;

    if (txn_end_needs_id(c->version, in->producer_epoch)) {
        ((struct end_txn_response *)c->out)->producer_id = r->fresh_id++;
    }
    txn_end(t, c);
}

struct fake_call *txn_init_call(struct txn_rig *r, const char *id, struct txn_given had)
{
    struct init_producer_id_request in;

    init_producer_id_request_init(&in);
    in.transactional_id = bytes_of(id);
    in.transaction_timeout_ms = 60000;
    in.producer_id = had.id;
    in.producer_epoch = had.epoch;
    return call(r, init_with_id,
                &(struct fake_request){.request = &init_producer_id_request_message,
                                       .response = &init_producer_id_response_message,
                                       .version = 5,
                                       .in = &in});
}

struct txn_given txn_init_again(struct txn_rig *r, const char *id, struct txn_given had)
{
    const struct init_producer_id_response *out = fake_answer(txn_init_call(r, id, had));

    return (struct txn_given){out->error_code, out->producer_id, out->producer_epoch};
}

struct txn_given txn_init(struct txn_rig *r, const char *id)
{
    return txn_init_again(r, id, (struct txn_given){KAFKA_NONE, -1, -1});
}

static struct fake_call *ask_call(struct txn_rig *r, const char *id, struct txn_given p,
                                  struct add_partitions_to_txn_request_topic topic, bool verify)
{
    struct add_partitions_to_txn_request_transaction one = {.transactional_id = bytes_of(id),
                                                            .producer_id = p.id,
                                                            .producer_epoch = p.epoch,
                                                            .verify_only = verify,
                                                            .topics = {&topic, 1}};
    struct add_partitions_to_txn_request in;

    add_partitions_to_txn_request_init(&in);
    in.transactions = (struct add_partitions_to_txn_request_transactions){&one, 1};
    return call(r, r->add,
                &(struct fake_request){.request = &add_partitions_to_txn_request_message,
                                       .response = &add_partitions_to_txn_response_message,
                                       .version = r->end_version >= 5 ? 5 : 4,
                                       .in = &in});
}

enum kafka_error txn_add_error(const struct fake_call *c)
{
    const struct add_partitions_to_txn_response *out = fake_answer(c);

    CHECK_EQ(out->results_by_transaction.len, 1);
    return out->results_by_transaction.at[0]
        .topic_results.at[0]
        .results_by_partition.at[0]
        .partition_error_code;
}

static enum kafka_error ask(struct txn_rig *r, const char *id, struct txn_given p,
                            struct add_partitions_to_txn_request_topic topic, bool verify)
{
    const struct fake_call *c = ask_call(r, id, p, topic, verify);

    if (!fake_answered(c)) {
        fake_wait(r->host, TXN_WAIT_MS + 1);
    }
    return txn_add_error(c);
}

struct fake_call *txn_add_call(struct txn_rig *r, const char *id, struct txn_given p,
                               int32_t partition)
{
    return ask_call(r, id, p,
                    (struct add_partitions_to_txn_request_topic){.name = BYTES("t"),
                                                                 .partitions = {&partition, 1}},
                    false);
}

enum kafka_error txn_add(struct txn_rig *r, const char *id, struct txn_given p, const char *topic,
                         int32_t partition)
{
    return ask(r, id, p,
               (struct add_partitions_to_txn_request_topic){.name = bytes_of(topic),
                                                            .partitions = {&partition, 1}},
               false);
}

enum kafka_error txn_verify(struct txn_rig *r, const char *id, struct txn_given p,
                            const char *topic, int32_t partition)
{
    return ask(r, id, p,
               (struct add_partitions_to_txn_request_topic){.name = bytes_of(topic),
                                                            .partitions = {&partition, 1}},
               true);
}

enum kafka_error txn_finish(struct txn_rig *r, const char *id, struct txn_given *p, bool commit)
{
    struct end_txn_request in = {.transactional_id = bytes_of(id),
                                 .producer_id = p->id,
                                 .producer_epoch = p->epoch,
                                 .committed = commit};
    const struct end_txn_response *out =
        fake_answer(call(r, end_with_id,
                         &(struct fake_request){.request = &end_txn_request_message,
                                                .response = &end_txn_response_message,
                                                .version = r->end_version,
                                                .in = &in}));

    if (out->error_code == KAFKA_NONE && r->end_version >= 5) {
        p->id = out->producer_id;
        p->epoch = out->producer_epoch;
    }
    return out->error_code;
}

void txn_marked(struct txn_rig *r)
{
    while (r->marker_sender_count > 0) {
        txns_marked(r->txns, r->markings[--r->marker_sender_count]);
    }
    if (!r->host->slow) {
        fake_sync(r->host);
    }
}

int txn_state_of(const struct txn_rig *r, const char *id)
{
    const struct txn *one = txn_find(r->txns, bytes_of(id));

    return one == NULL ? -1 : one->value.transaction_status;
}
