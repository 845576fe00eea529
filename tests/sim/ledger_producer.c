/* tests/sim/ledger_producer.c: the state machine of a transactional producer.
 *
 * LIFE     A "life" is one process: InitProducerId, then transactions, until it is fenced. After a pause a new one uses the same id.
 * TIMEOUTS A request without a response is resent unchanged, or the transaction is abandoned. Either way the request may arrive late
 *          and join the next transaction. So the next one needs a new epoch: transaction version 2 always bumps it, and
 *          otherwise the producer requests one (KIP-360).
 * JAVA     Half of the lives behave like Kafka's Java producer. They never pause, and pipeline a transaction's batches
 *          to the next partition, or always to the same one (ledger_pipeline.c). When a batch is rejected for its epoch, they abort
 *          and continue. Most start near the maximum epoch, so that the producer id is soon replaced and no partition knows it.
 *          After the faults end, they let a transaction time out and must recover.
 * FENCING  Fencing is legitimate after another process has started, a timeout, or a late InitProducerId. ledger.faults_ended
 *          rules out all three.
 */
#include "tests/sim/ledger_producer_internal.h"

#include "tests/sim/env_sim.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>

enum {
    STEP_US = 50000,
    ARENA_BYTES = 64 << 20,
    STREAM = 800, /* the random number stream */
    DROP_PPM = 2000,
    AGAIN_US_MAX = 80000,
    DEAD_US_MAX = 1500000,
    TIMEOUT_MS_MIN = 1000,
    TIMEOUT_MS_MAX = 8000,
    PEACE_TIMEOUT_MS = 30000,
    REST_MS_MIN = TIMEOUT_MS_MAX,
    REST_MS_MAX = 20000,
    RECORDS_MAX = 5,
    LAST_COMMITS = 2,
    LAST_COMMITS_JAVA = 5,
    EPOCH_LAST = INT16_MAX - 1,
    EPOCHS_LEFT_MAX = 4,
    TIMED_OUT_MS = PEACE_TIMEOUT_MS + 1000,
    UNREACHED_US = 600000,
};

enum verdict { GOOD, AGAIN, FENCED, WRONG };

static uint64_t now_us(const struct ledger_producer *p)
{
    return env_now_us(p->link.env);
}

static bool one_in(struct ledger_producer *p, uint64_t n)
{
    return sim_random_below(&p->random, n) == 0;
}

static void wait_up_to(struct ledger_producer *p, uint64_t us)
{
    p->wait_us = now_us(p) + sim_random_below(&p->random, us + 1);
}

static bool is_pipelined(const struct ledger_producer *p)
{
    return p->java && p->want == WANT_RECORDS;
}

/* ---- process lifecycle ---- */

static void life_begin(struct ledger_producer *p)
{
    p->java = one_in(p, 2);
    p->stays = one_in(p, 2);
    p->new_protocol = p->java ? !one_in(p, 4) : one_in(p, 3);
    if (p->options.ledger->steady && !p->finishing) {
        p->java = p->stays = p->new_protocol = true;
    }
    p->has_timed_out = p->times_out = false;
    p->timeout_ms = p->finishing
                        ? PEACE_TIMEOUT_MS
                        : (int32_t)sim_random_range(&p->random, TIMEOUT_MS_MIN, TIMEOUT_MS_MAX);
    p->renews = false;
    p->want = WANT_TOPIC;
}

/* The open transaction will not commit, unless a commit was requested and got no response. */
static void life_end(struct ledger_producer *p)
{
    if (p->number > 0) {
        bool asked = p->options.ledger->at[p->number].commits_requested > 0;
        ledger_end(p->options.ledger, p->number, asked ? LEDGER_UNKNOWN : LEDGER_ABORTED);
        p->number = 0;
    }
    p->steps_left = 0;
    life_begin(p);
}

/* ---- transactions ---- */

static void want_next_batch(struct ledger_producer *p)
{
    if (p->batch < p->batch_count) {
        bool added = p->new_protocol || (p->added >> p->batches[p->batch].partition & 1) != 0;
        p->want = added ? WANT_RECORDS : WANT_PARTITION;
    } else {
        p->want = p->keys == 0 ? WANT_END : p->new_protocol ? WANT_OFFSETS : WANT_GROUP;
    }
}

/* Returns the number of steps until the producer crashes or stalls, or 0 for never. */
static int32_t steps_to_stumble(struct ledger_producer *p)
{
    if (p->java && p->finishing) {
        p->times_out = !p->has_timed_out && one_in(p, p->epoch == EPOCH_LAST ? 2 : 8);
        p->has_timed_out = p->has_timed_out || p->times_out;
        return p->times_out ? 2 * LEDGER_BATCHES_MAX : 0; /* just before EndTxn */
    }
    return one_in(p, p->finishing ? 2 : 5)
               ? (int32_t)sim_random_range(&p->random, 1, 2 * LEDGER_BATCHES_MAX)
               : 0;
}

static void transaction_begin(struct ledger_producer *p)
{
    bool over = p->finishing && p->to_commit <= 0;

    p->number = over ? 0 : ledger_begin(p->options.ledger, p->options.owner);
    if (p->number == 0) {
        p->want = WANT_NOTHING;
        return;
    }
    p->batch_count = (int32_t)sim_random_range(&p->random, 1, LEDGER_BATCHES_MAX);
    for (int32_t i = 0; i < p->batch_count; i++) {
        int32_t partition = (int32_t)sim_random_below(&p->random, LEDGER_PARTITIONS);

        if (p->java && !one_in(p, LEDGER_BATCHES_MAX)) {
            partition = i == 0 ? (p->stays ? p->options.id : p->number) % LEDGER_PARTITIONS
                               : p->batches[i - 1].partition;
        }
        p->batches[i] = (struct ledger_batch){
            .partition = partition, .count = (int32_t)sim_random_range(&p->random, 1, RECORDS_MAX)};
    }
    p->keys = (uint32_t)sim_random_below(&p->random, 1 << LEDGER_KEYS);
    p->commits = p->finishing || !one_in(p, 4);
    p->falls_silent = one_in(p, 3);
    p->steps_left = steps_to_stumble(p);
    p->batch = p->ends_requested = 0;
    p->added = 0;
    p->doubts = false;
    want_next_batch(p);
}

static void transaction_end(struct ledger_producer *p, enum ledger_outcome outcome)
{
    ledger_end(p->options.ledger, p->number, outcome);
    p->to_commit -= outcome == LEDGER_COMMITTED ? 1 : 0;
    p->number = 0;
    p->times_out = false;
    if (p->doubts && !p->new_protocol) {
        p->renews = true;
        p->want = WANT_ID;
    } else if (one_in(p, 3) || (p->finishing && !p->java)) {
        p->want = WANT_COMMITTED;
    } else {
        transaction_begin(p);
    }
}

/* The coordinator has aborted the transaction. With the old protocol, only InitProducerId gives the producer its next epoch. */
static void recover(struct ledger_producer *p)
{
    p->commits = false;
    p->doubts = true;
    p->want = WANT_END;
    if (!p->new_protocol) {
        transaction_end(p, LEDGER_ABORTED);
    }
}

/* After a request times out, may end the transaction at once, while that request is still in flight. */
static void give_up_perhaps(struct ledger_producer *p)
{
    if (p->want >= WANT_PARTITION && p->want <= WANT_OFFSETS && !p->finishing && one_in(p, 3)) {
        p->commits = false;
        p->want = WANT_END;
    }
}

/* ---- responses ---- */

static enum verdict verdict_of(enum kafka_error e)
{
    if (e == KAFKA_PRODUCER_FENCED || e == KAFKA_INVALID_PRODUCER_EPOCH ||
        e == KAFKA_INVALID_PRODUCER_ID_MAPPING) {
        return FENCED;
    }
    return e == KAFKA_NONE ? GOOD : kafka_error_info(e)->retriable ? AGAIN : WRONG;
}

static void got_id(struct ledger_producer *p, const struct ledger_response *a)
{
    ledger_given(p->options.ledger, a->producer_id, a->epoch);
    p->producer_id = a->producer_id;
    p->epoch = a->epoch;
    memset(p->sequence, 0, sizeof(p->sequence));
}

static void got_committed(struct ledger_producer *p, const struct ledger_response *a)
{
    for (int32_t i = 0; i < LEDGER_KEYS; i++) {
        ledger_offset(p->options.ledger, p->options.owner, i, a->offsets[i],
                      p->committed_before[i]);
    }
}

static void wrote_batch(struct ledger_producer *p)
{
    const struct ledger_batch *b = &p->batches[p->batch++];

    p->options.ledger->at[p->number].records[b->partition] += b->count;
    p->sequence[b->partition] += b->count;
}

static void wrote_batches(struct ledger_producer *p)
{
    if (!p->java) {
        wrote_batch(p);
    }
    while (p->batch < p->batch_count && p->batches[p->batch].state == BATCH_ACKNOWLEDGED) {
        wrote_batch(p);
    }
}

static void go_on(struct ledger_producer *p, const struct ledger_response *a)
{
    switch (p->want) {
    case WANT_TOPIC:
        p->want = WANT_COORDINATORS;
        return;
    case WANT_COORDINATORS:
        p->want = WANT_GROUPS;
        return;
    case WANT_GROUPS:
        if (p->java && !one_in(p, 4)) {
            p->options.use_epochs(
                p->options.context, p->name,
                (int16_t)(EPOCH_LAST - sim_random_below(&p->random, EPOCHS_LEFT_MAX + 1)));
        }
        p->want = p->finishing && p->task == LEDGER_FETCH_OFFSETS ? WANT_COMMITTED : WANT_ID;
        return;
    case WANT_ID:
        got_id(p, a);
        p->want = WANT_COMMITTED;
        return;
    case WANT_COMMITTED:
        got_committed(p, a);
        transaction_begin(p);
        return;
    case WANT_PARTITION:
        p->added |= 1u << p->batches[p->batch].partition;
        p->want = WANT_RECORDS;
        return;
    case WANT_RECORDS:
        want_next_batch(p);
        return;
    case WANT_GROUP:
        p->want = WANT_OFFSETS;
        return;
    case WANT_OFFSETS:
        p->options.ledger->at[p->number].keys = p->keys;
        p->want = WANT_END;
        return;
    case WANT_END:
        if (p->new_protocol) {
            got_id(p, a);
        }
        transaction_end(p, p->commits ? LEDGER_COMMITTED : LEDGER_ABORTED);
        return;
    case WANT_NOTHING:
        return;
    }
}

/* True if the error guarantees that the request had no effect, so that it can be retried safely. */
static bool is_refusal(enum kafka_error e)
{
    return e == KAFKA_CONCURRENT_TRANSACTIONS || e == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ||
           e == KAFKA_COORDINATOR_NOT_AVAILABLE || e == KAFKA_NOT_ENOUGH_REPLICAS ||
           e == KAFKA_UNSTABLE_OFFSET_COMMIT;
}

static void fenced(struct ledger_producer *p, enum kafka_error e)
{
    if (p->options.ledger->faults_ended) {
        ledger_wrong(p->options.ledger, "fenced, and nothing is wrong: error, process", e,
                     p->options.id);
    }
    if (is_pipelined(p) && e == KAFKA_INVALID_PRODUCER_EPOCH) {
        recover(p);
        return;
    }
    life_end(p);
    wait_up_to(p, DEAD_US_MAX);
}

static void ask_elsewhere(struct ledger_producer *p)
{
    int *server = ledger_server(p);

    *server = (*server + 1) % p->options.server_count;
}

static void answer(void *context, const struct kafka_link_waiting *asked, struct bytes body)
{
    struct ledger_producer *p = context;
    struct ledger_response a = ledger_response_read(p, asked, body);
    /* The producer is aborting a transaction that may never have started. */
    bool nothing_there =
        p->want == WANT_END && !p->commits && p->added == 0 && a.error == KAFKA_INVALID_TXN_STATE;

    p->asked = false;
    sim_note(sim_of(p->link.env), "producer %d of id %d, epoch %d, transaction %d: %s: %s",
             p->options.id, p->options.owner, p->epoch, p->number, ledger_producer_wants(p),
             kafka_error_info(a.error)->name);
    bool goes_on =
        !is_pipelined(p) || ledger_pipeline_on_response(p, (int32_t)asked->tag, &a.error);
    if (p->want == WANT_RECORDS && (p->java || a.error == KAFKA_NONE)) {
        wrote_batches(p);
    }
    if (!goes_on) {
        return;
    }
    if (nothing_there) {
        p->doubts = true;
        transaction_end(p, LEDGER_ABORTED);
        return;
    }
    bool timed_out = p->want == WANT_END && p->new_protocol && a.error == KAFKA_INVALID_TXN_STATE;
    if (timed_out && p->number > 0) {
        ledger_end(p->options.ledger, p->number, LEDGER_ABORTED);
        p->number = 0;
    }
    switch (timed_out ? FENCED : verdict_of(a.error)) {
    case GOOD:
        wait_up_to(p, p->java ? 0 : p->options.pause_us_max);
        go_on(p, &a);
        break;
    case AGAIN:
        p->doubts = p->doubts || !is_refusal(a.error);
        wait_up_to(p, AGAIN_US_MAX);
        if (!is_refusal(a.error)) {
            ask_elsewhere(p);
        }
        break;
    case FENCED:
        fenced(p, a.error);
        break;
    case WRONG:
        ledger_wrong(p->options.ledger, "an error that may not be: error, wish", a.error, p->want);
        break;
    }
}

/* ---- connection ---- */

static void up(void *context)
{
    (void)context;
}

static void down(void *context)
{
    struct ledger_producer *p = context;

    ledger_pipeline_down(p);
    if (p->asked) {
        p->asked = false;
        p->doubts = true;
        ask_elsewhere(p);
        give_up_perhaps(p);
    }
}

/* Crashes midway, or stalls until about the transaction timeout. After the faults end, it stalls for longer than any earlier
 * producer's timeout, but less than its own. */
static void stumble(struct ledger_producer *p)
{
    if (p->times_out) {
        p->wait_us = now_us(p) + 1000 * (uint64_t)TIMED_OUT_MS;
        recover(p);
    } else if (p->finishing) {
        p->wait_us = now_us(p) + 1000 * sim_random_range(&p->random, REST_MS_MIN, REST_MS_MAX);
    } else if (p->falls_silent) {
        p->wait_us = now_us(p) + 1000 * sim_random_below(&p->random, 2 * (uint64_t)p->timeout_ms);
    } else {
        life_end(p);
        kafka_link_drop(&p->link);
        wait_up_to(p, DEAD_US_MAX);
    }
}

/* Carries out ledger_producer_finish(): ends the simulated process without waiting for
 * responses. */
static void finish(struct ledger_producer *p)
{
    p->told = false;
    p->finishing = true;
    life_end(p);
    kafka_link_drop(&p->link);
    p->wait_us = 0;
    p->to_commit = p->task != LEDGER_COMMIT ? 0 : p->java ? LAST_COMMITS_JAVA : LAST_COMMITS;
    if (p->task != LEDGER_COMMIT) {
        p->want = p->task == LEDGER_FETCH_OFFSETS ? WANT_GROUPS : WANT_NOTHING;
    }
}

/* A planned crash or stall happens at the latest just before EndTxn. */
static void go_on_asking(struct ledger_producer *p)
{
    if (is_pipelined(p) && p->batches[p->batch].state != BATCH_NEW) {
        ledger_pipeline_send(p); /* a retry does not count as a step */
        return;
    }
    if (p->number > 0 && p->steps_left > 0 && (--p->steps_left == 0 || p->want == WANT_END)) {
        p->steps_left = 0;
        stumble(p);
        return;
    }
    if (is_pipelined(p)) {
        ledger_pipeline_send(p);
        return;
    }
    ledger_request(p);
    if (!p->asked) {
        give_up_perhaps(p);
    }
}

static void go_to_server(struct ledger_producer *p)
{
    char host[ENV_HOST_BYTES];

    (void)snprintf(host, sizeof(host), "10.0.0.%d", *ledger_server(p) + 1);
    kafka_link_go(&p->link, host);
}

static bool step(void *context)
{
    struct ledger_producer *p = context;

    kafka_link_poll(&p->link, p->wait_us <= now_us(p)
                                  ? STEP_US
                                  : (int64_t)MIN(p->wait_us - now_us(p), (uint64_t)STEP_US));
    if (p->told) {
        finish(p);
    }
    if (sim_random_chance(&p->random, DROP_PPM) && p->link.connected) {
        kafka_link_drop(&p->link); /* a random disconnect */
    }
    if (p->asked && is_pipelined(p)) {
        ledger_pipeline_send(p);
    }
    if (p->asked || p->want == WANT_NOTHING || now_us(p) < p->wait_us ||
        p->options.ledger->wrong != NULL) {
        return !p->stopping;
    }
    go_to_server(p);
    if (p->link.connected) {
        p->served_us = now_us(p);
    } else if (now_us(p) > p->served_us + UNREACHED_US) {
        p->served_us = now_us(p);
        ask_elsewhere(p);
    }
    if (kafka_link_can_send(&p->link)) {
        go_on_asking(p);
    }
    return !p->stopping;
}

struct ledger_producer *ledger_producer_new(struct env *e,
                                            const struct ledger_producer_options *options)
{
    struct ledger_producer *p = sim_alloc(sizeof(*p));

    p->options = *options;
    p->random = sim_random_of(options->seed, (uint64_t)options->id + STREAM);
    (void)snprintf(p->name, sizeof(p->name), "owner-%d", options->owner);
    (void)snprintf(p->group, sizeof(p->group), "group-%d", options->owner);
    arena_init(&p->arena, ARENA_BYTES);
    kafka_link_init(&p->link, e, "10.0.0.1", options->port);
    p->link.up = up;
    p->link.down = down;
    p->link.answer = answer;
    p->link.context = p;
    life_begin(p);
    ASSERT(env_thread_start(e, "producer", step, p, &p->thread) == OK);
    return p;
}

void ledger_producer_free(struct ledger_producer *p)
{
    p->stopping = true;
    env_wake(p->link.env, p->link.poller);
    env_thread_join(p->link.env, p->thread);
    kafka_link_deinit(&p->link);
    arena_deinit(&p->arena);
    sim_release(p);
}

void ledger_producer_finish(struct ledger_producer *p, enum ledger_task task)
{
    p->told = true;
    p->task = task;
    env_wake(p->link.env, p->link.poller);
}

bool ledger_producer_done(const struct ledger_producer *p)
{
    return !p->told && p->finishing && p->want == WANT_NOTHING;
}

const char *ledger_producer_wants(const struct ledger_producer *p)
{
    static const char *const names[] = {
        [WANT_TOPIC] = "a topic",
        [WANT_COORDINATORS] = "a coordinator of transactions",
        [WANT_GROUPS] = "a coordinator of groups",
        [WANT_ID] = "a producer id",
        [WANT_COMMITTED] = "offsets",
        [WANT_PARTITION] = "a partition in its transaction",
        [WANT_RECORDS] = "to write records",
        [WANT_GROUP] = "a group in its transaction",
        [WANT_OFFSETS] = "to commit offsets",
        [WANT_END] = "the end of its transaction",
        [WANT_NOTHING] = "nothing",
    };

    return names[p->want];
}
