/* tests/sim/queue_ledger.c: draws the jobs and checks the promises of a work queue.
 *
 * TIMES    A client sees an event later than it happened. So each check compares the moment at which a request was sent with
 *          the moment at which an earlier answer had arrived.
 */
#include "tests/sim/queue_ledger.h"

enum {
    KEYS = 5,
    PRIORITIES = 3,
    DELAY_MS_MAX = 6000,
    CLOCK_SLACK_US = 20 * 1000, /* clocks drift, and brokers count in milliseconds */
};

static enum job_kind draw_kind(const struct queue_ledger *l, struct sim_random *r)
{
    static const enum job_kind kinds[] = {JOB_FLAKY,    JOB_FLAKY,     JOB_POISON, JOB_INVALID,
                                          JOB_FILTERED, JOB_DUPLICATE, JOB_EXPIRED};
    uint64_t at = sim_random_below(r, 2 * COUNT_OF(kinds));
    enum job_kind kind = at < COUNT_OF(kinds) ? kinds[at] : JOB_GOOD;
    uint32_t needs = kind == JOB_FILTERED ? QUEUE_FILTER : kind > JOB_FILTERED ? QUEUE_HEADERS : 0;

    return (l->features & needs) == needs ? kind : JOB_GOOD;
}

void queue_ledger_fill(struct queue_ledger *l)
{
    struct sim_random *r = sim_random(l->sim);

    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        for (int n = 0; n < QUEUE_JOBS; n++) {
            struct job *j = &l->jobs[p][n];

            *j = (struct job){.kind = n == 0 ? JOB_GOOD : draw_kind(l, r),
                              .key = (int32_t)sim_random_below(r, KEYS)};
            if ((l->features & QUEUE_HEADERS) != 0 && j->kind != JOB_EXPIRED) {
                j->priority = (int32_t)sim_random_below(r, PRIORITIES);
                j->delay_ms =
                    sim_random_below(r, 4) == 0 ? (int32_t)sim_random_range(r, 1, DELAY_MS_MAX) : 0;
            }
        }
    }
}

static bool is_skipped(const struct job *j)
{
    return j->kind == JOB_FILTERED || j->kind == JOB_DUPLICATE;
}

static struct job *job_at(struct queue_ledger *l, int64_t partition, int64_t offset)
{
    SCENARIO_CHECK(partition >= 0 && partition < QUEUE_PARTITIONS && offset >= 0 &&
                       offset < QUEUE_JOBS,
                   "there is no job %" PRId64 "/%" PRId64, partition, offset);
    return &l->jobs[partition][offset];
}

/* A job may run out of attempts unseen, so one that is overtaken is judged in the end. */
static void check_key_order(struct queue_ledger *l, const struct delivery *d)
{
    struct job *jobs = l->jobs[d->partition];

    for (int64_t n = 0; n < QUEUE_JOBS; n++) {
        struct job *other = &jobs[n];

        if (n == d->offset || other->key != jobs[d->offset].key || is_skipped(other)) {
            continue;
        }
        if (n < d->offset) {
            other->overtaken = other->overtaken || (other->accepts == 0 && !other->rejected);
        } else {
            SCENARIO_CHECK(other->ended_us == 0 || d->asked_us <= other->ended_us,
                           "job %d/%" PRId64 " is delivered after job %" PRId64 " of its key",
                           d->partition, d->offset, n);
        }
    }
}

void queue_ledger_delivered(struct queue_ledger *l, const struct delivery *d)
{
    struct job *j = job_at(l, d->partition, d->offset);
    uint64_t now_us = sim_now(l->sim);
    const char *wrong = NULL;

    if (is_skipped(j) || j->kind == JOB_EXPIRED) {
        wrong = "although it is filtered, a duplicate or expired";
    } else if (j->ended_us != 0 && (l->is_calm || d->asked_us > j->ended_us)) {
        wrong = "after its end was confirmed";
    } else if (now_us + CLOCK_SLACK_US < j->due_us) {
        wrong = "before it is due";
    } else if (now_us + CLOCK_SLACK_US < j->retry_us && d->asked_us > j->released_us) {
        wrong = "during its back-off";
    } else if (d->count < 1 || d->count > QUEUE_DELIVERY_LIMIT) {
        wrong = "more often than the limit";
    } else if (l->is_calm && now_us + CLOCK_SLACK_US < j->held_until_us) {
        wrong = "while another member holds it";
    } else if (l->is_calm && d->count != j->delivery_count + 1) {
        wrong = "with a wrong delivery count";
    } else if (l->is_calm && j->overtaken) {
        wrong = "after a later job of its key";
    }
    SCENARIO_CHECK(wrong == NULL, "job %d/%" PRId64 " (attempt %d) is delivered %s", d->partition,
                   d->offset, d->count, wrong);
    if ((l->features & QUEUE_KEY_ORDER) != 0) {
        check_key_order(l, d);
    }
    j->delivery_count = d->count;
    j->holder = d->worker;
    j->held_until_us = d->asked_us + (uint64_t)QUEUE_LOCK_MS * US_PER_MS;
}

void queue_ledger_verdict_sent(struct queue_ledger *l, const struct delivery *d)
{
    struct job *j = job_at(l, d->partition, d->offset);

    j->accepts += d->verdict == JOB_ACCEPT;
    j->rejected = j->rejected || d->verdict == JOB_REJECT;
    j->held_until_us = d->count == j->delivery_count ? 0 : j->held_until_us;
}

void queue_ledger_verdict_confirmed(struct queue_ledger *l, const struct delivery *d)
{
    struct job *j = job_at(l, d->partition, d->offset);

    if (d->verdict != JOB_RELEASE) {
        /* As with Kafka, a late verdict on a job that has ended otherwise succeeds without effect. */
        bool in_time = sim_now(l->sim) < d->asked_us + (uint64_t)QUEUE_LOCK_MS * US_PER_MS;

        j->is_accepted = j->is_accepted || (in_time && d->verdict == JOB_ACCEPT);
        j->ended_us = j->ended_us == 0 ? sim_now(l->sim) : j->ended_us;
    } else if ((l->features & QUEUE_BACKOFF) != 0) {
        j->released_us = sim_now(l->sim);
        j->retry_us = d->verdict_us + (uint64_t)QUEUE_BACKOFF_MS * US_PER_MS;
    }
}

void queue_ledger_verdict_refused(struct queue_ledger *l, const struct delivery *d)
{
    job_at(l, d->partition, d->offset)->accepts -= d->verdict == JOB_ACCEPT;
}

void queue_ledger_session_ended(struct queue_ledger *l, int32_t worker)
{
    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        for (int n = 0; n < QUEUE_JOBS; n++) {
            struct job *j = &l->jobs[p][n];

            j->held_until_us = j->holder == worker ? 0 : j->held_until_us;
        }
    }
}

void queue_ledger_dead_letter(struct queue_ledger *l, int64_t partition, int64_t offset)
{
    struct job *j = job_at(l, partition, offset);
    bool is_exhausted = j->delivery_count == QUEUE_DELIVERY_LIMIT;

    SCENARIO_CHECK(!is_skipped(j), "skipped job %" PRId64 "/%" PRId64 " has a dead letter",
                   partition, offset);
    SCENARIO_CHECK(!l->is_calm ||
                       (!j->is_dead && (is_exhausted || j->rejected || j->kind == JOB_EXPIRED)),
                   "job %" PRId64 "/%" PRId64 " has a dead letter too many", partition, offset);
    j->is_dead = true;
}

const struct job *queue_ledger_unfinished(const struct queue_ledger *l)
{
    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        for (int n = 0; n < QUEUE_JOBS; n++) {
            const struct job *j = &l->jobs[p][n];

            if (!is_skipped(j) && j->accepts == 0 && !j->is_dead) {
                return j;
            }
        }
    }
    return NULL;
}

void queue_ledger_close(const struct queue_ledger *l)
{
    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        for (int n = 0; n < QUEUE_JOBS; n++) {
            const struct job *j = &l->jobs[p][n];

            SCENARIO_CHECK(!j->is_dead || !j->is_accepted,
                           "job %d/%d was accepted and has a dead letter", p, n);
            SCENARIO_CHECK(!j->overtaken || j->is_dead,
                           "job %d/%d was overtaken by a later job of its key", p, n);
        }
    }
}
