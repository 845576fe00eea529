/* tools/admin/txn_view.c: joins the coordinators' transaction state with the open transactions that partitions report.
 *
 * HANGING  A transaction that is open in a partition but unknown to its coordinator ("Forgotten") never ends by itself. To tell it
 *          from one that has just ended, partitions are queried first, then coordinators, then partitions again. That works because
 *          a coordinator reports a transaction as complete only after every partition has written its marker.
 * FAILURE  If any coordinator does not respond, no transaction is marked Forgotten, since that coordinator may own it.
 */
#include "tools/admin/txn_view.h"

#include "base/sort.h"
#include "schema/describe_transactions.h"
#include "schema/list_transactions.h"
#include "tools/admin/cluster.h"
#include "tools/cli/cli_pattern.h"

#include <stdlib.h>

enum { IDS_AT_ONCE = 1000, POLLS_MAX = 30, POLL_INTERVAL_MS = 100 };

/* ---- ListTransactions ---- */

static enum err list_ids(struct cli *c, int32_t broker, struct list_transactions_response *rs)
{
    struct list_transactions_request rq;
    struct client_call call = {
        .broker = broker, .api = API_LIST_TRANSACTIONS, .request = &rq, .response = rs};
    struct client_retry retry = {0};
    enum err e;

    list_transactions_request_init(&rq);
    do {
        e = client_do(c->client, &call, c->arena);
    } while (e == OK && rs->error_code == KAFKA_COORDINATOR_LOAD_IN_PROGRESS &&
             client_retry(c->client, &retry));
    if (e == OK && rs->error_code != KAFKA_NONE) {
        return fail(ERR_UNSUPPORTED, "broker %d responded with %s", broker,
                    kafka_error_info(rs->error_code)->name);
    }
    return e;
}

static bool add_ids(struct cli *c, struct txn_view *v, int32_t broker,
                    const struct list_transactions_response *rs)
{
    int32_t room = v->count + rs->transaction_states.len;
    struct txn_view_one *more = ARENA_ARRAY(c->arena, struct txn_view_one, room + 1);

    if (more == NULL) {
        return false;
    }
    if (v->count > 0) {
        memcpy(more, v->at, (size_t)v->count * sizeof(*more));
    }
    v->at = more;
    v->hides_ids |= rs->weir_hides_ids;
    for (int32_t i = 0; i < rs->transaction_states.len; i++) {
        const struct list_transactions_response_transaction_state *from =
            &rs->transaction_states.at[i];

        v->at[v->count++] = (struct txn_view_one){.id = from->transactional_id,
                                                  .state = from->transaction_state,
                                                  .producer_id = from->producer_id,
                                                  .producer_epoch = -1,
                                                  .coordinator = broker,
                                                  .timeout_ms = -1,
                                                  .since_ms = -1};
    }
    return true;
}

/* Counts the partitions of __transaction_state that `broker` leads. */
static int32_t led_by(const struct metadata_response *m, int32_t broker)
{
    int32_t count = 0;

    for (int32_t i = 0; i < m->topics.len; i++) {
        for (int32_t k = 0; k < m->topics.at[i].partitions.len; k++) {
            count += m->topics.at[i].partitions.at[k].leader_id == broker;
        }
    }
    return count;
}

/* Lists the ids on every broker. An unreachable broker makes the list incomplete only if it is still a coordinator.
 * The list is also incomplete if a coordinator moves meanwhile, because neither its old nor
 * its new broker may list its ids. */
static enum err list_all_ids(struct cli *c, struct txn_view *v)
{
    struct metadata_response m;
    struct bytes topic = BYTES("__transaction_state");

    *v = (struct txn_view){0};
    TRY(client_metadata(c->client, c->arena, &topic, 1, &m));
    v->unknown = led_by(&m, CLIENT_ANY_BROKER);
    v->hides_coordinators =
        m.topics.len > 0 && m.topics.at[0].error_code == KAFKA_TOPIC_AUTHORIZATION_FAILED;
    for (int32_t i = 0; i < m.brokers.len; i++) {
        struct list_transactions_response rs;
        int32_t broker = m.brokers.at[i].node_id;
        enum err e = list_ids(c, broker, &rs);

        if (e != OK && e != ERR_CLOSED) {
            return e;
        }
        if (e == ERR_CLOSED) {
            v->unknown += led_by(&m, broker);
        } else if (!add_ids(c, v, broker, &rs)) {
            return fail(ERR_NOMEM, "out of memory for transactional ids");
        }
    }
    bool moved;
    TRY(cluster_leaders_moved(c, &m, &moved));
    v->unknown += moved;
    return OK;
}

int txn_view_ids(struct cli *c, struct txn_view *v)
{
    return cli_check(c, list_all_ids(c, v), "transactions");
}

/* ---- DescribeTransactions ---- */

static bool is_open(struct bytes state)
{
    return bytes_equal(state, BYTES("Ongoing")) || bytes_starts_with(state, BYTES("Prepare"));
}

/* Copies a transaction's state from its coordinator, and matches its partitions with the open ones. */
static void take_state(struct cli *c, struct txn_view_one *one, const struct txn_places *open,
                       const struct describe_transactions_response_transaction_state *from)
{
    int32_t count = 0;

    one->state = from->transaction_state;
    one->producer_id = from->producer_id;
    one->producer_epoch = from->producer_epoch;
    one->timeout_ms = from->transaction_timeout_ms;
    one->since_ms = is_open(one->state) ? from->transaction_start_time_ms : -1;
    for (int32_t i = 0; i < from->topics.len; i++) {
        count += from->topics.at[i].partitions.len;
    }
    one->places = ARENA_ARRAY(c->arena, struct txn_place, count + 1);
    for (int32_t i = 0; one->places != NULL && i < from->topics.len; i++) {
        for (int32_t k = 0; k < from->topics.at[i].partitions.len; k++) {
            struct txn_place *to = &one->places[one->place_count++];

            *to = (struct txn_place){.producer_id = from->producer_id,
                                     .topic = from->topics.at[i].topic,
                                     .partition = from->topics.at[i].partitions.at[k],
                                     .first_offset = -1,
                                     .written_ms = -1};
            struct txn_place *found = txn_places_get(open, to);
            if (found != NULL) {
                found->owned = true;
                *to = *found;
                one->waiting += found->waiting;
            }
        }
    }
}

/* The transactions of one DescribeTransactions request, all with the same coordinator. */
struct describe_batch {
    struct txn_view_one *at;
    int32_t count, next; /* searches start at `next`, as results usually come in request order */
};

static struct txn_view_one *find_in_batch(struct describe_batch *a, struct bytes id)
{
    for (int32_t i = 0; i < a->count; i++) {
        int32_t at = (a->next + i) % a->count;

        if (bytes_equal(a->at[at].id, id)) {
            a->next = at + 1;
            return &a->at[at];
        }
    }
    return NULL;
}

static enum err describe(struct cli *c, struct txn_view *v, struct describe_batch *a,
                         const struct txn_places *open)
{
    struct describe_transactions_request rq;
    struct describe_transactions_response rs;
    struct client_call call = {.broker = a->at[0].coordinator,
                               .api = API_DESCRIBE_TRANSACTIONS,
                               .request = &rq,
                               .response = &rs};

    describe_transactions_request_init(&rq);
    rq.transactional_ids = string_array_new(c->arena, a->count);
    for (int32_t i = 0; i < rq.transactional_ids.len; i++) {
        rq.transactional_ids.at[i] = a->at[i].id;
    }
    TRY(client_do(c->client, &call, c->arena));
    for (int32_t i = 0; i < rs.transaction_states.len; i++) {
        const struct describe_transactions_response_transaction_state *from =
            &rs.transaction_states.at[i];
        struct txn_view_one *one = find_in_batch(a, from->transactional_id);

        if (one != NULL && from->error_code == KAFKA_NONE) {
            take_state(c, one, open, from);
        } else if (from->error_code != KAFKA_TRANSACTIONAL_ID_NOT_FOUND) {
            v->unknown++;
        }
    }
    return OK;
}

static void load_states(struct cli *c, struct txn_view *v, const struct txn_places *open)
{
    struct describe_batch a;

    for (int32_t first = 0; first < v->count; first += a.count) {
        a = (struct describe_batch){.at = &v->at[first], .count = 1};
        while (first + a.count < v->count && a.count < IDS_AT_ONCE &&
               a.at[a.count].coordinator == a.at[0].coordinator) {
            a.count++;
        }
        if (describe(c, v, &a, open) != OK) {
            v->unknown += a.count;
        }
    }
}

/* ---- hanging transactions ---- */

/* Adds the transactions that no coordinator owns and that are open at the same offset in both scans, one per producer. */
static void add_forgotten(struct cli *c, struct txn_view *v, const struct txn_places *before,
                          const struct txn_places *now)
{
    struct txn_view_one *more =
        ARENA_ARRAY(c->arena, struct txn_view_one, v->count + now->count + 1);
    struct txn_view_one *one = NULL;

    if (more == NULL) {
        return;
    }
    if (v->count > 0) {
        memcpy(more, v->at, (size_t)v->count * sizeof(*more));
    }
    v->at = more;
    for (int32_t i = 0; i < now->count; i++) {
        struct txn_place *p = &now->at[i];
        const struct txn_place *old = txn_places_get(before, p);

        if (old == NULL || old->owned || old->first_offset != p->first_offset) {
            continue;
        }
        if (one == NULL || one->producer_id != p->producer_id) {
            one = &v->at[v->count++];
            *one = (struct txn_view_one){
                .state = TXN_FORGOTTEN,
                .producer_id = p->producer_id,
                .producer_epoch = p->producer_epoch,
                .coordinator = CLIENT_ANY_BROKER,
                .timeout_ms = -1,
                .since_ms = p->written_ms,
                .places = ARENA_ARRAY(c->arena, struct txn_place, now->count - i)};
        }
        if (one->places != NULL) {
            one->places[one->place_count++] = *p;
            one->since_ms = MIN(one->since_ms, p->written_ms);
            one->waiting += p->waiting;
        }
    }
}

static int load_forgotten(struct cli *c, struct txn_view *v, const struct txn_places *before)
{
    struct txn_places now;
    bool any = false;

    for (int32_t i = 0; i < before->count && !any; i++) {
        any = !before->at[i].owned;
    }
    if (!any || v->unknown > 0) {
        return CLI_OK;
    }
    CLI_TRY(txn_places_find(c, &now));
    add_forgotten(c, v, before, &now);
    return CLI_OK;
}

/* ---- loading the view ---- */

static int by_age(const void *a, const void *b)
{
    const struct txn_view_one *x = a, *y = b;
    uint64_t x_since = (uint64_t)x->since_ms, y_since = (uint64_t)y->since_ms; /* -1 sorts last */
    int order = COMPARE(x_since, y_since);

    order = order != 0 ? order : bytes_compare(x->id, y->id);
    return order != 0 ? order : COMPARE(x->producer_id, y->producer_id);
}

static int load_once(struct cli *c, struct txn_view *v, struct txn_places *open)
{
    CLI_TRY(txn_places_find(c, open));
    CLI_TRY(txn_view_ids(c, v));
    load_states(c, v, open);
    return CLI_OK;
}

static void report_unknown(struct cli *c, const struct txn_view *v, const struct txn_places *open)
{
    if (v->unknown > 0) {
        cli_note(c,
                 "some transactions are missing because a coordinator does not respond\n"
                 "  'weir cluster health' shows which nodes are down");
    }
    if (v->hides_ids) {
        cli_note(
            c, "you lack Describe on some transactional ids, so their transactions look Forgotten");
    }
    if (open->unknown > 0) {
        cli_note(c,
                 "%d partition%s did not respond, so open transactions may be missing\n"
                 "  'weir partition list --unhealthy' shows those without a leader; you also need "
                 "Read on their topics",
                 open->unknown, open->unknown == 1 ? "" : "s");
    }
}

int txn_view_load(struct cli *c, struct txn_view *out)
{
    struct txn_places open;

    CLI_TRY(load_once(c, out, &open));
    /* Retry while coordinators fail over after the loss of a broker. */
    for (int i = 0; i < POLLS_MAX && out->unknown > 0; i++) {
        if (!client_wait(c->client, POLL_INTERVAL_MS)) {
            return CLI_INTERRUPTED;
        }
        CLI_TRY(load_once(c, out, &open));
    }
    CLI_TRY(load_forgotten(c, out, &open));
    report_unknown(c, out, &open);
    out->unknown += open.unknown;
    if (out->count > 0) {
        qsort(out->at, (size_t)out->count, sizeof(*out->at), by_age);
    }
    return CLI_OK;
}

bool txn_is_named(struct cli *c, const struct txn_view_one *one)
{
    struct bytes producer = cli_value(c, CLI_OPT_PRODUCER);
    int64_t id;

    if (producer.at != NULL) {
        return bytes_to_i64(producer, &id) == OK && id == one->producer_id;
    }
    for (int i = 0; i < c->argument_count && one->id.at != NULL; i++) {
        if (bytes_equal(c->arguments[i], one->id)) {
            return true;
        }
    }
    return c->argument_count == 0 || (one->id.at != NULL && cli_arguments_match(c, one->id));
}

bool txn_matches_hanging(struct cli *c, const struct txn_view_one *one, int64_t limit_ms)
{
    /* The time of a Forgotten transaction is a record's timestamp, which may be missing or in the future. */
    const int64_t open_ms = MAX(env_wall_ms(c->env) - MAX(one->since_ms, 0), 0);

    return !cli_has(c, CLI_OPT_HANGING) || ((one->since_ms >= 0 || one->id.at == NULL) &&
                                            open_ms >= limit_ms && open_ms > one->timeout_ms);
}

struct bytes txn_name(struct cli *c, const struct txn_view_one *one)
{
    return one->id.at != NULL ? cli_plain(c->arena, one->id)
                              : arena_format(c->arena, "producer %" PRId64, one->producer_id);
}

int txn_not_found(struct cli *c)
{
    struct bytes producer = cli_value(c, CLI_OPT_PRODUCER);
    struct bytes name = producer.at != NULL ? producer : c->arguments[0];

    return cli_fail(c, CLI_NOT_FOUND,
                    "there is no %s %.*s\n"
                    "  list transactions with 'weir txn list'",
                    producer.at != NULL ? "transaction of producer" : "transactional id",
                    BYTES_ARG(cli_plain(c->arena, name)));
}
