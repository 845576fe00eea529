/* broker/coordinators/transactions/transaction_call.c: AddPartitionsToTxn between nodes, as a peer message (txn_add_for_batch).
 *
 * FORMAT   Request: a 2-byte version, then the Kafka request. Response: the 4-byte coordinator epoch, then the Kafka response in the
 *          same version. An empty response means that the request could not be parsed.
 * LATE     A request that arrives after its sender timed out is harmless. A verify-only request changes nothing. A late request that
 *          adds partitions cannot affect the next transaction, because the producer has a higher epoch in that transaction.
 * DEPOSED  A coordinator may have been replaced without knowing it. It then lacks the partitions that were added since. The error
 *          "not in the transaction" is fatal to producers, so a quorum confirms the leadership before a partition error is returned.
 * OWNER    The sending side runs on the caller's core. The receiving side runs on the core of the coordinator's partition.
 */
#include "broker/coordinators/transactions/transaction_call.h"

#include "base/mem.h"
#include "broker/coordinators/transactions/transaction_machine.h"

enum { ANSWER_US = 10 * 1000 * 1000, INCOMING_BYTES_MAX = 64 << 20, ONE_OF_MANY_FROM = 4 };

/* ---- the sending node ---- */

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes answer)
{
    struct transaction_call *t = CONTAINER_OF(call, struct transaction_call, call);
    struct wire_reader r = wire_reader_of(answer);
    struct bytes kept = arena_copy(t->arena, bytes_slice(answer, sizeof(t->epoch), SIZE_MAX));

    (void)on;
    t->epoch = wire_i32(&r);
    if (e != OK || r.err != OK ||
        add_partitions_to_txn_response_read(t->arena, kept, t->version, t->out) != OK) {
        add_partitions_to_txn_response_init(t->out);
        t->out->error_code = KAFKA_COORDINATOR_NOT_AVAILABLE;
    }
    t->done(t);
}

void transaction_call_start(struct core *c, const struct transaction_place *to,
                            struct transaction_call *t)
{
    /* `body` is null if the arena is exhausted. The peer then rejects the request, and this node closes the client's connection. */
    struct bytes body = add_partitions_to_txn_request_bytes(t->arena, t->in, t->version);
    uint8_t version[sizeof(uint16_t)];

    wire_store_u16(version, (uint16_t)t->version);
    t->call = (struct peer_call){.done = answered};
    peers_call(c, &t->call,
               &(struct peer_message){.node = to->node,
                                      .kind = PEER_TRANSACTION,
                                      .group = to->topic_id,
                                      .partition = to->partition,
                                      .head = {version, sizeof(version)},
                                      .body = &body,
                                      .body_count = 1},
               ANSWER_US);
}

/* ---- the coordinator's node ---- */

struct incoming {
    struct list_link link; /* in core->transactions_asked */
    struct core *core;
    struct peer_request *request;
    struct arena arena;
    struct coordinator_call call;
    struct partition *at; /* the coordinator's partition; NULL if it is not on this node */
    struct replica_confirmation confirmation;
    int32_t epoch;
    struct add_partitions_to_txn_request in;
    struct add_partitions_to_txn_response out;
};

static void incoming_free(struct incoming *a)
{
    list_remove(&a->core->transactions_asked, &a->link);
    arena_deinit(&a->arena);
    mem_free(a);
}

static void refuse(struct coordinator_call *c, enum kafka_error error)
{
    struct add_partitions_to_txn_response *out = c->out;

    add_partitions_to_txn_response_init(out);
    out->error_code = error;
}

static void send_response(struct incoming *a)
{
    const struct coordinator_call *c = &a->call;
    size_t len = sizeof(a->epoch) + add_partitions_to_txn_response_size(&a->out, c->version);
    uint8_t *at = a->arena.exhausted ? NULL : arena_alloc(&a->arena, len);

    if (at != NULL) {
        struct wire_writer w = wire_writer_of(at, len);
        wire_put_i32(&w, a->epoch);
        add_partitions_to_txn_response_write(&w, &a->out, c->version);
    }
    peers_respond(a->core, a->request, at == NULL ? BYTES("") : (struct bytes){at, len});
    if (a->at != NULL) {
        partition_leave(a->at);
    }
    incoming_free(a);
}

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct incoming *a = CONTAINER_OF(c, struct incoming, confirmation);

    if (!leads) {
        refuse(&a->call, KAFKA_NOT_COORDINATOR);
    }
    send_response(a);
}

/* True if the response has an error for any partition. */
static bool denies(const struct incoming *a)
{
    const struct add_partitions_to_txn_response_topic_results *topics =
        &a->out.results_by_transaction.at[0].topic_results;

    for (int32_t i = 0; i < topics->len; i++) {
        for (int32_t k = 0; k < topics->at[i].results_by_partition.len; k++) {
            if (topics->at[i].results_by_partition.at[k].partition_error_code != KAFKA_NONE) {
                return true;
            }
        }
    }
    return false;
}

static void answer(struct coordinator_call *c)
{
    struct incoming *a = CONTAINER_OF(c, struct incoming, call);

    if (a->at != NULL && replica_is_replicated(&a->at->replica) &&
        a->out.results_by_transaction.len > 0 && denies(a)) {
        a->confirmation.done = confirmed;
        replica_confirm(&a->at->replica, &a->confirmation);
    } else {
        send_response(a);
    }
}

/* Decodes the request. Returns false if it is malformed, or if out of memory. */
static bool read_request(struct incoming *a, const struct peer_message *m)
{
    struct wire_reader head = wire_reader_of(m->head);
    struct bytes body = m->body_count == 0 ? BYTES("") : arena_copy(&a->arena, m->body[0]);
    int16_t version = wire_i16(&head);

    if (head.err != OK || version < ONE_OF_MANY_FROM ||
        add_partitions_to_txn_request_read(&a->arena, body, version, &a->in) != OK ||
        a->in.transactions.len != 1) {
        return false;
    }
    add_partitions_to_txn_response_init(&a->out);
    a->out.results_by_transaction =
        add_partitions_to_txn_response_transactions_new(&a->arena, a->in.transactions.len);
    a->call = (struct coordinator_call){.arena = &a->arena,
                                        .in = &a->in,
                                        .out = &a->out,
                                        .version = version,
                                        .client_id = BYTES(""),
                                        .client_host = BYTES(""),
                                        .refuse = refuse,
                                        .answer = answer};
    return !a->arena.exhausted;
}

void transaction_call_serve(struct core *on, const struct peer_message *m, struct peer_request *q)
{
    struct partition *p = partition_find(on, &m->group, m->partition);
    struct incoming *a = mem_zalloc(1, sizeof(*a));

    if (a == NULL) {
        peers_respond(on, q, BYTES(""));
        return;
    }
    a->core = on;
    a->request = q;
    arena_init(&a->arena, INCOMING_BYTES_MAX);
    list_add_last(&on->transactions_asked, &a->link);
    if (!read_request(a, m)) {
        peers_respond(on, q, BYTES(""));
        incoming_free(a);
    } else if (p == NULL || p->machine == NULL) {
        refuse(&a->call, KAFKA_NOT_COORDINATOR);
        answer(&a->call);
    } else {
        a->at = p;
        partition_enter(p);
        a->epoch = machine_epoch(p->machine);
        transaction_machine_run(p->machine, &a->call, txn_add_for_batch);
    }
}

void transaction_calls_free(struct core *c)
{
    while (!list_empty(&c->transactions_asked)) {
        incoming_free(CONTAINER_OF(list_first(&c->transactions_asked), struct incoming, link));
    }
}
