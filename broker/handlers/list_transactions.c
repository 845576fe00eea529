/* broker/handlers/list_transactions.c: ListTransactions: collects from all cores the transactional ids that this node coordinates.
 *
 * FILTERS  State, producer id, duration (KIP-994), and a regular expression that must match the whole id (KIP-1152).
 *          Unknown state names match nothing and are returned in unknown_state_filters.
 * ERRORS   While any coordinator is loading its log, the response is COORDINATOR_LOAD_IN_PROGRESS with no ids, so that a partial
 *          list is not mistaken for a complete one.
 */
#include "schema/list_transactions.h"
#include "broker/handlers/handler.h"

#include "base/sort.h"
#include "broker/controller/names.h"
#include "broker/coordinators/groups/topic_pattern.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/core/collect.h"
#include "broker/handlers/listing_memory.h"

#include <stdlib.h>

/* A response entry takes less than half the memory of its stored transactional id. */
enum { LISTED_PART = 2 };

struct found {
    struct found *next;
    struct list_transactions_response_transaction_state state;
};

struct listing {
    struct core_collect collect;
    struct request *rq;
    struct memory_account loan;
    const struct list_transactions_request *in;
    struct list_transactions_response *out;
    struct found *found;
    int32_t count;
    bool hides_ids;
    int64_t now_ms;
    unsigned states;                 /* one bit per requested state */
    struct int64_array producer_ids; /* sorted in ascending order */
};

static bool passes(const struct listing *l, const struct txn_listing *one)
{
    const struct int64_array *ids = &l->producer_ids;

    return (l->states >> one->state & 1) != 0 &&
           (ids->len <= 0 || bsearch(&one->producer_id, ids->at, (size_t)ids->len, sizeof(*ids->at),
                                     sort_compare_i64) != NULL) &&
           (l->in->duration_filter < 0 || l->now_ms - one->start_ms > l->in->duration_filter);
}

static void each(void *context, const struct txn_listing *one)
{
    struct listing *l = context;
    struct arena *a = l->rq->arena;

    if (!caller_allowed(&l->rq->caller, l->rq->image, ACL_DESCRIBE, ACL_TRANSACTIONAL_ID,
                        one->transactional_id)) {
        l->hides_ids = true;
        return;
    }
    struct found *f = passes(l, one) ? ARENA_NEW(a, struct found) : NULL;

    if (f == NULL) {
        return; /* filtered out, or out of memory, which closes the connection */
    }
    f->state = (struct list_transactions_response_transaction_state){
        .transactional_id = arena_copy(a, one->transactional_id),
        .transaction_state = txn_state_name(one->state),
        .producer_id = one->producer_id,
    };
    f->next = l->found;
    l->found = f;
    l->count++;
}

static bool visit(struct core *on, struct core_collect *collect)
{
    struct listing *l = CONTAINER_OF(collect, struct listing, collect);

    for (const struct machine *m = machine_next(on, &transaction_machine, NULL); m != NULL;
         m = machine_next(on, &transaction_machine, m)) {
        if (transaction_machine_txns(m) != NULL) {
            txns_list(transaction_machine_txns(m), each, l);
        } else if (!machine_is_elsewhere(m)) {
            l->out->error_code = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
        }
    }
    return false;
}

/* Copies the transactions whose id matches `pattern` to the response. A NULL pattern matches all. */
static enum err keep_matching(struct listing *l, struct topic_pattern *pattern)
{
    struct list_transactions_response_transaction_states *states = &l->out->transaction_states;
    int32_t count = 0;

    *states = list_transactions_response_transaction_states_new(l->rq->arena, l->count);
    for (const struct found *f = l->found; f != NULL && states->len > 0; f = f->next) {
        bool matches = true;

        if (pattern != NULL) {
            TRY(topic_pattern_match(pattern, f->state.transactional_id, &matches));
        }
        if (matches) {
            states->at[count++] = f->state;
        }
    }
    states->len = count;
    return OK;
}

static enum kafka_error select_found(struct listing *l)
{
    struct topic_pattern *pattern = NULL;
    enum err e = OK;

    if (l->in->transactional_id_pattern.len > 0) {
        e = topic_pattern_new(l->in->transactional_id_pattern, &pattern);
        if (e == ERR_MALFORMED || e == ERR_LIMIT) {
            return KAFKA_INVALID_REGULAR_EXPRESSION;
        }
    }
    e = e == OK ? keep_matching(l, pattern) : e;
    topic_pattern_free(pattern);
    return e == OK ? KAFKA_NONE : KAFKA_UNKNOWN_SERVER_ERROR;
}

static void done(struct core_collect *collect)
{
    struct listing *l = CONTAINER_OF(collect, struct listing, collect);

    if (l->out->error_code == KAFKA_NONE) {
        l->out->error_code = select_found(l);
    }
    if (l->out->error_code != KAFKA_NONE) {
        l->out->transaction_states.len = l->out->unknown_state_filters.len = 0;
    }
    l->out->weir_hides_ids = l->hides_ids && (access_whole_cluster(l->rq, ACL_ALTER) ||
                                              access_whole_cluster(l->rq, ACL_CLUSTER_ACTION));
    memory_account_close(&l->loan);
    request_release(l->rq);
}

/* Parses the state filter. Each unknown state name is added to the response once. */
static void read_states(struct listing *l)
{
    struct arena *a = l->rq->arena;
    struct string_array *unknown = &l->out->unknown_state_filters;
    int32_t requested = MAX(l->in->state_filters.len, 0), count = 0;
    struct name_at *names = ARENA_ARRAY(a, struct name_at, requested);

    l->states = requested == 0 ? (1U << TXN_STATES) - 1 : 0;
    *unknown = string_array_new(a, requested);
    if (names == NULL || unknown->len < requested) {
        return;
    }
    for (int32_t i = 0; i < requested; i++) {
        names[i] = (struct name_at){.name = l->in->state_filters.at[i], .at = i};
    }
    names_find_doubles(names, requested);
    for (int32_t i = 0; i < requested; i++) {
        int state = txn_state_find(names[i].name);

        if (state >= 0) {
            l->states |= 1U << state;
        } else if (!names[i].again) {
            unknown->at[count++] = names[i].name;
        }
    }
    unknown->len = count;
}

static void read_producers(struct listing *l)
{
    const struct int64_array *in = &l->in->producer_id_filters;

    l->producer_ids = int64_array_new(l->rq->arena, MAX(in->len, 0));
    if (l->producer_ids.len > 0) {
        memcpy(l->producer_ids.at, in->at, (size_t)in->len * sizeof(*in->at));
        qsort(l->producer_ids.at, (size_t)in->len, sizeof(*in->at), sort_compare_i64);
    }
}

void handle_list_transactions(struct request *rq, const struct list_transactions_request *in,
                              struct list_transactions_response *out)
{
    struct listing *l = ARENA_NEW(rq->arena, struct listing);

    if (l == NULL) {
        return;
    }
    *l = (struct listing){.collect = {.visit = visit, .done = done},
                          .rq = rq,
                          .in = in,
                          .out = out,
                          .now_ms = rq->core->wall_ms};
    read_states(l);
    read_producers(l);
    listing_memory_borrow(rq, &l->loan, MEMORY_TRANSACTIONS, LISTED_PART);
    request_hold(rq);
    core_collect_start(rq->core, &l->collect);
}
