/* tests/sim/ledger_pipeline.c: how Kafka's Java producer sends the batches of a transaction to one partition.
 *
 * WINDOW   Up to five batches are in flight, a short time apart. Each has its own back-off, which doubles from 100 ms to 1 s.
 * RETRIES  A batch is sent again only when all before it are acknowledged, and nothing overtakes it meanwhile. But batches that left
 *          before the error arrived are under way, and reach the broker.
 * GAPS     OUT_OF_ORDER_SEQUENCE_NUMBER is retried if an earlier batch is not acknowledged. For the oldest one it is a fault.
 * NO RETRY One healthy broker refuses no batch.
 */
#include "tests/sim/ledger_producer_internal.h"

enum {
    IN_FLIGHT_MAX = 5,
    BACKOFF_US = 100000,
    BACKOFF_US_MAX = 1000000,
    APART_US_MAX = 30000,
};

static uint64_t now_us(const struct ledger_producer *p)
{
    return env_now_us(p->link.env);
}

static void back_off(struct ledger_producer *p, struct ledger_batch *b, enum ledger_batch_state to)
{
    b->backoff_us = MIN(MAX(2 * b->backoff_us, (uint64_t)BACKOFF_US), (uint64_t)BACKOFF_US_MAX);
    b->due_us =
        now_us(p) + sim_random_range(&p->random, b->backoff_us * 4 / 5, b->backoff_us * 6 / 5);
    b->state = to;
}

static bool any_in_flight(const struct ledger_producer *p)
{
    for (int32_t i = p->batch; i < p->batch_count; i++) {
        if (p->batches[i].state == BATCH_IN_FLIGHT) {
            return true;
        }
    }
    return false;
}

/* Returns the batch that may be sent now, or -1. */
static int32_t next_to_send(struct ledger_producer *p)
{
    int32_t end = MIN(p->batch_count, p->batch + IN_FLIGHT_MAX);

    for (int32_t i = p->batch; i < end && p->failed == KAFKA_NONE; i++) {
        const struct ledger_batch *b = &p->batches[i];
        bool due = now_us(p) >= b->due_us;

        if (b->partition != p->batches[p->batch].partition) {
            break;
        }
        if (b->state == BATCH_NEW) {
            return i;
        }
        if (b->state == BATCH_REFUSED || (b->state == BATCH_LOST && due)) {
            return i == p->batch && due ? i : -1;
        }
    }
    return -1;
}

void ledger_pipeline_send(struct ledger_producer *p)
{
    int32_t i;

    while (now_us(p) >= p->wait_us && kafka_link_can_send(&p->link) && (i = next_to_send(p)) >= 0) {
        if (ledger_send_batch(p, i)) {
            p->batches[i].state = BATCH_IN_FLIGHT;
        } else {
            back_off(p, &p->batches[i], BATCH_LOST);
        }
        p->wait_us =
            now_us(p) +
            (sim_random_below(&p->random, 2) == 0 ? 0 : sim_random_below(&p->random, APART_US_MAX));
    }
}

bool ledger_pipeline_on_response(struct ledger_producer *p, int32_t index, enum kafka_error *error)
{
    struct ledger_batch *b = &p->batches[index];
    struct ledger *l = p->options.ledger;
    bool oldest = index == p->batch;
    bool gap = *error == KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER && !oldest;

    if (*error == KAFKA_NONE) {
        b->state = BATCH_ACKNOWLEDGED;
    } else {
        back_off(p, b, BATCH_REFUSED);
        if (!gap && !kafka_error_info(*error)->retriable && p->failed == KAFKA_NONE) {
            p->failed = *error;
        }
        if (l->faults_ended && p->options.server_count == 1 &&
            kafka_error_info(*error)->retriable) {
            ledger_wrong(l, "a healthy broker makes a producer retry: error, batch", *error, index);
        }
    }
    if (oldest) {
        p->oldest_error = *error;
    }
    p->asked = any_in_flight(p);
    *error = p->failed != KAFKA_NONE ? p->failed : p->oldest_error;
    if (!p->asked) {
        p->failed = p->oldest_error = KAFKA_NONE;
    }
    return !p->asked;
}

void ledger_pipeline_down(struct ledger_producer *p)
{
    for (int32_t i = 0; i < p->batch_count; i++) {
        if (p->batches[i].state == BATCH_IN_FLIGHT) {
            back_off(p, &p->batches[i], BATCH_REFUSED);
        }
    }
    p->failed = p->oldest_error = KAFKA_NONE;
}
