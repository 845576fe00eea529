/* broker/coordinators/transactions/transaction_machine.c: adapts the transaction coordinator to struct machine_kind, and
 * connects it to marker_sender.c.
 *
 * EPOCH    The coordinator epoch in markers is this partition's leader epoch, which increases with every failover.
 * DEPOSED  A coordinator that was replaced without knowing it may still hold the producer's previous transaction, in the same producer
 *          epoch. It would report a partition as already added, and write no record. So if an operation wrote no record, a quorum
 *          must confirm the leadership before the response is sent.
 * OWNER    The partition's core.
 */
#include "broker/coordinators/transactions/transaction_machine.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/topic_plan.h"
#include "broker/coordinators/host.h"
#include "broker/coordinators/transactions/marker_sender.h"
#include "broker/core/node.h"
#include "broker/peers/peer_history.h"
#include "broker/peers/quorum_term.h"

/* The machine's state. */
struct hosted_txns {
    struct machine *machine;
    struct txns *txns;
};

/* ---- markers ---- */

static void all_marked(void *context, struct txn_marking *m)
{
    const struct hosted_txns *h = machine_state(context);

    txns_marked(h->txns, m);
}

static void mark(void *context, struct txn_marking *m)
{
    const struct marker_sender_order order = {
        .coordinator_epoch = machine_epoch(context), .done = all_marked, .context = context};

    if (!marker_sender_start(machine_core(context), m, &order)) {
        log_warn("out of memory for transaction markers, reloading the coordinator",
                 "transactional_id=%.*s", BYTES_ARG(m->transactional_id));
        machine_reload(context);
    }
}

static void forget(void *context, struct txn_marking *m)
{
    (void)context;
    marker_sender_forget(m);
}

static bool holds_commits(void *context)
{
    return machine_core(context)->commits_held_until_us != 0;
}

static int64_t restored_ms(void *context)
{
    const struct peer_history *history = machine_core(context)->node->history;

    return history == NULL ? 0 : history->restored_ms;
}

void transaction_machines_resume(struct core *c)
{
    for (const struct machine *m = NULL; (m = machine_next(c, &transaction_machine, m)) != NULL;) {
        if (machine_is_active(m)) {
            txns_resume_commits(((struct hosted_txns *)machine_state(m))->txns);
        }
    }
}

/* ---- machine_kind callbacks ---- */

static enum err create(struct machine *m, void **state)
{
    const struct node *n = machine_core(m)->node;
    const struct txns_host host = {.base = coordinator_host_of(m),
                                   .mark = mark,
                                   .forget = forget,
                                   .holds_commits = holds_commits,
                                   .restored_ms = restored_ms,
                                   .forced_term = machine_forced_term(m),
                                   .rebuilds = (int32_t)quorum_generation(n->quorum_term)};
    struct hosted_txns *h = mem_zalloc(1, sizeof(*h));

    if (h == NULL) {
        return fail(ERR_NOMEM, "out of memory for transaction coordinator of partition %d",
                    machine_partition(m));
    }
    h->machine = m;
    enum err e = txns_new(&host, machine_partition(m), &h->txns);
    if (e != OK) {
        mem_free(h);
        return e;
    }
    *state = h;
    return OK;
}

static enum err load(void *state, struct bytes batch)
{
    return txns_load(((struct hosted_txns *)state)->txns, batch);
}

static void loaded(void *state, int64_t end_offset)
{
    const struct hosted_txns *h = state;

    txns_loaded(h->txns, end_offset);
    if (txns_count(h->txns) > 0) {
        log_info("transactional ids loaded", "partition=%d ids=%zu end_offset=%" PRId64,
                 machine_partition(h->machine), txns_count(h->txns), end_offset);
    }
}

static void committed(void *state, int64_t end_offset)
{
    txns_durable(((struct hosted_txns *)state)->txns, end_offset);
}

static void lost(void *state)
{
    txns_append_lost(((struct hosted_txns *)state)->txns);
}

static void destroy(void *state)
{
    struct hosted_txns *h = state;

    if (machine_core(h->machine)->node->closing) {
        txns_forget_calls(h->txns);
    }
    txns_free(h->txns);
    mem_free(h);
}

const struct machine_kind transaction_machine = {
    .topic = TRANSACTIONS_TOPIC,
    .role = PLOG_OFFSETS,
    .follows_recoveries = true,
    .create = create,
    .load = load,
    .loaded = loaded,
    .committed = committed,
    .lost = lost,
    .destroy = destroy,
};

/* ---- requests ---- */

void transaction_machine_run(struct machine *m, struct coordinator_call *call,
                             txn_operation *operation)
{
    const struct hosted_txns *h = coordinator_state_for(m, call);

    if (h != NULL) {
        txns_run(h->txns, call, operation);
    }
}

struct transaction_request {
    struct coordinator_request request;
    txn_operation *operation;
};

static void run(struct machine *m, struct coordinator_request *r)
{
    transaction_machine_run(m, &r->call,
                            CONTAINER_OF(r, struct transaction_request, request)->operation);
}

struct coordinator_request *transaction_request_new(struct request *rq, const void *in, void *out,
                                                    txn_operation *operation)
{
    struct transaction_request *r = ARENA_NEW(rq->arena, struct transaction_request);

    if (r == NULL) {
        return NULL;
    }
    coordinator_request_init(&r->request, rq, in, out);
    r->request.topic = TRANSACTIONS_TOPIC;
    r->request.run = run;
    r->request.confirms = true;
    r->operation = operation;
    return &r->request;
}

const struct txns *transaction_machine_txns(const struct machine *m)
{
    return machine_is_active(m) ? ((const struct hosted_txns *)machine_state(m))->txns : NULL;
}
