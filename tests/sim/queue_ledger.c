/* tests/sim/queue_ledger.c: generates the jobs and checks the guarantees of a work queue.
 *
 * TIMES    A client sees an event later than it happened. So each check compares the time at which a request was sent with
 *          the time at which an earlier response arrived.
 */
#include "tests/sim/queue_ledger.h"

enum {
    KEYS = 5,
    PRIORITIES = 3,
    ABORTED_ONE_IN = 5,
    ID_DISTANCE_MAX = 8,
    DELAYED_ONE_IN = 4,
    DELAY_MS_MAX = 6000,
    CLOCK_SLACK_US = 20 * 1000, /* clocks drift, and brokers count in milliseconds */
};

static enum job_kind draw_kind(const struct queue_ledger *l, struct sim_random *r)
{
    static const enum job_kind kinds[] = {JOB_FLAKY,    JOB_FLAKY,     JOB_POISON, JOB_INVALID,
                                          JOB_FILTERED, JOB_DUPLICATE, JOB_EXPIRED};
    uint64_t at = sim_random_below(r, 2 * COUNT_OF(kinds));
    enum job_kind kind = at < COUNT_OF(kinds) ? kinds[at] : JOB_GOOD;
    uint32_t needs = kind == JOB_FILTERED    ? QUEUE_FILTER
                     : kind == JOB_DUPLICATE ? QUEUE_IDS
                     : kind == JOB_EXPIRED   ? QUEUE_EXPIRY
                                             : 0;

    return (l->features & needs) == needs ? kind : JOB_GOOD;
}

static struct job draw_job(const struct queue_ledger *l, struct sim_random *r, bool is_first)
{
    struct job j = {.kind = is_first ? JOB_GOOD : draw_kind(l, r),
                    .key = (int32_t)sim_random_below(r, KEYS),
                    .offset = -1};

    if (is_first || (j.kind == JOB_DUPLICATE && (l->features & QUEUE_TRANSACTION_IDS) == 0)) {
        /* in order, and not in a transaction */
        j.key -= j.key % l->producer_count;
    }
    j.producer = j.key % l->producer_count;
    j.is_uncommitted = (l->features & QUEUE_TRANSACTIONS) != 0 && j.producer == 1;
    j.is_aborted = j.is_uncommitted && sim_random_below(r, ABORTED_ONE_IN) == 0;
    if ((l->features & QUEUE_PRIORITIES) != 0 && j.kind != JOB_EXPIRED) {
        j.priority = (int32_t)sim_random_below(r, PRIORITIES);
    }
    if ((l->features & QUEUE_DELAYS) != 0 && j.kind != JOB_EXPIRED &&
        sim_random_below(r, DELAYED_ONE_IN) == 0) {
        j.delay_ms = (int32_t)sim_random_range(r, 1, DELAY_MS_MAX);
    }
    return j;
}

/* Only the jobs of one producer have a known order. An aborted job takes the id of a nearby job of any producer. */
static void draw_transaction_id(const struct queue_ledger *l, struct job *jobs, int32_t n)
{
    const int32_t distance = (int32_t)sim_random_range(sim_random(l->sim), 1, ID_DISTANCE_MAX);
    struct job *j = &jobs[n];

    if (j->is_aborted) {
        j->id = n + distance;
    } else if (j->kind == JOB_DUPLICATE) {
        int32_t first = n - distance;

        while (first >= 0 && (jobs[first].producer != j->producer || jobs[first].is_aborted)) {
            first--;
        }
        j->id = first < 0 ? n : jobs[first].id;
        j->kind = first < 0 ? JOB_GOOD : JOB_DUPLICATE;
    }
}

void queue_ledger_fill(struct queue_ledger *l)
{
    struct sim_random *r = sim_random(l->sim);

    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        for (int n = 0; n < l->job_count; n++) {
            l->jobs[p][n] = draw_job(l, r, n == 0);
            l->jobs[p][n].id = l->jobs[p][n].kind == JOB_DUPLICATE ? 0 : n;
            if ((l->features & QUEUE_TRANSACTION_IDS) != 0) {
                draw_transaction_id(l, l->jobs[p], n);
            }
        }
    }
}

static bool is_skipped(const struct queue_ledger *l, const struct job *j)
{
    return j->kind == JOB_FILTERED || j->kind == JOB_DUPLICATE ||
           (j->is_aborted && (l->features & (QUEUE_READ_COMMITTED | QUEUE_TRANSACTION_IDS)) != 0);
}

static uint64_t expiry_us(const struct queue_ledger *l, const struct job *j)
{
    if (j->kind == JOB_EXPIRED) {
        return 0;
    }
    return l->ttl_ms == 0 ? INT64_MAX : j->due_us + (uint64_t)l->ttl_ms * US_PER_MS;
}

static struct job *job_at(struct queue_ledger *l, int64_t partition, int64_t n)
{
    SCENARIO_CHECK(partition >= 0 && partition < QUEUE_PARTITIONS && n >= 0 && n < l->job_count,
                   "there is no job %" PRId64 "/%" PRId64, partition, n);
    return &l->jobs[partition][n];
}

int32_t queue_ledger_epoch(const struct queue_ledger *l, int32_t partition)
{
    int32_t epoch = 0;

    for (int i = 0; i < CLUSTER_BROKERS_MAX; i++) {
        epoch = MAX(epoch, l->epochs[partition][i]);
    }
    return epoch;
}

void queue_ledger_stored(struct queue_ledger *l, int64_t partition, int64_t job, int64_t offset)
{
    struct job *j = job_at(l, partition, job);

    SCENARIO_CHECK(j->offset < 0 || j->offset == offset,
                   "job %" PRId64 "/%" PRId64 " is at offsets %" PRId64 " and %" PRId64, partition,
                   job, j->offset, offset);
    j->offset = offset;
}

/* A job may exhaust its attempts unobserved, so an overtaken job is checked only at the end. */
static void check_key_order(struct queue_ledger *l, const struct delivery *d)
{
    struct job *jobs = l->jobs[d->partition];

    for (int64_t n = 0; n < l->job_count; n++) {
        struct job *other = &jobs[n];

        if (n == d->job || other->key != jobs[d->job].key || is_skipped(l, other)) {
            continue;
        }
        if (n < d->job) {
            other->overtaken = other->overtaken || (other->accepts == 0 && !other->rejected);
        } else {
            SCENARIO_CHECK(other->ended_us == 0 || d->fetch_sent_us <= other->ended_us,
                           "job %d/%" PRId64 " is delivered after job %" PRId64 " of its key",
                           d->partition, d->job, n);
        }
    }
}

void queue_ledger_delivered(struct queue_ledger *l, const struct delivery *d)
{
    struct job *j = job_at(l, d->partition, d->job);
    uint64_t now_us = sim_now(l->sim);
    const char *wrong = NULL;

    queue_ledger_stored(l, d->partition, d->job, d->offset);
    if (is_skipped(l, j) || j->kind == JOB_EXPIRED) {
        wrong = "although it is filtered, a duplicate, aborted or expired";
    } else if (j->is_uncommitted &&
               (l->features & (QUEUE_READ_COMMITTED | QUEUE_TRANSACTION_IDS)) != 0) {
        wrong = "before its transaction is committed";
    } else if (d->fetch_sent_us > expiry_us(l, j) + CLOCK_SLACK_US) {
        wrong = "after its time to live";
    } else if (l->epochs[d->partition][d->broker] < d->fetch_epoch) {
        wrong = "by a leader that had been replaced";
    } else if (j->ended_us != 0 && (l->is_calm || d->fetch_sent_us > j->ended_us)) {
        wrong = "after its end was confirmed";
    } else if (now_us + CLOCK_SLACK_US < j->due_us) {
        wrong = "before it is due";
    } else if (now_us + CLOCK_SLACK_US < j->retry_us && d->fetch_sent_us > j->released_us) {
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
                   d->job, d->count, wrong);
    if ((l->features & QUEUE_KEY_ORDER) != 0) {
        check_key_order(l, d);
    }
    j->delivery_count = d->count;
    j->holder = d->worker;
    j->fetch_sent_us = MAX(j->fetch_sent_us, d->fetch_sent_us);
    j->held_until_us = d->fetch_sent_us + (uint64_t)QUEUE_LOCK_MS * US_PER_MS;
}

void queue_ledger_ack_sent(struct queue_ledger *l, const struct delivery *d)
{
    struct job *j = job_at(l, d->partition, d->job);

    j->accepts += d->ack_type == JOB_ACCEPT;
    j->rejected = j->rejected || d->ack_type == JOB_REJECT;
    j->held_until_us = d->count == j->delivery_count ? 0 : j->held_until_us;
}

void queue_ledger_ack_confirmed(struct queue_ledger *l, const struct delivery *d)
{
    struct job *j = job_at(l, d->partition, d->job);

    if (d->ack_type != JOB_RELEASE) {
        /* As in Kafka, a late acknowledgement of a job that has already ended succeeds without effect. */
        bool in_time = sim_now(l->sim) < d->fetch_sent_us + (uint64_t)QUEUE_LOCK_MS * US_PER_MS &&
                       l->locks_ended_us[d->partition] < d->fetch_sent_us;

        j->is_accepted = j->is_accepted || (in_time && d->ack_type == JOB_ACCEPT);
        j->ended_us = j->ended_us == 0 ? sim_now(l->sim) : j->ended_us;
    } else if (l->backoff_ms > 0) {
        j->released_us = sim_now(l->sim);
        j->retry_us = d->ack_sent_us + (uint64_t)l->backoff_ms * US_PER_MS;
    }
}

void queue_ledger_ack_refused(struct queue_ledger *l, const struct delivery *d)
{
    job_at(l, d->partition, d->job)->accepts -= d->ack_type == JOB_ACCEPT;
}

void queue_ledger_session_ended(struct queue_ledger *l, int32_t worker)
{
    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        for (int n = 0; n < l->job_count; n++) {
            struct job *j = &l->jobs[p][n];

            j->held_until_us = j->holder == worker ? 0 : j->held_until_us;
        }
    }
}

/* Were more jobs than the limit unfinished at some time between the job's due time and `until_us`? */
static bool may_overflow(const struct queue_ledger *l, int64_t partition, const struct job *j,
                         uint64_t until_us)
{
    int32_t count = 0;

    for (const struct job *o = l->jobs[partition]; o < l->jobs[partition] + l->job_count; o++) {
        count += !is_skipped(l, o) && o->due_us <= until_us &&
                 (o->ended_us == 0 || o->ended_us + CLOCK_SLACK_US >= j->due_us);
    }
    return l->overflow_depth > 0 && j->due_us <= until_us && count > l->overflow_depth;
}

static bool has_true_cause(const struct queue_ledger *l, const struct job *j,
                           const struct dead_letter *letter)
{
    if (bytes_starts_with(letter->message, BYTES("The queue was at its depth limit"))) {
        return may_overflow(l, letter->partition, j, letter->written_us + CLOCK_SLACK_US);
    }
    if (bytes_starts_with(letter->message, BYTES("Offset rejected"))) {
        return j->rejected;
    }
    if (bytes_starts_with(letter->message, BYTES("Offset delivery count"))) {
        return letter->delivery_count == QUEUE_DELIVERY_LIMIT &&
               (!l->is_calm || j->delivery_count == QUEUE_DELIVERY_LIMIT);
    }
    return letter->written_us + CLOCK_SLACK_US >= expiry_us(l, j) ||
           j->offset < l->trimmed[letter->partition];
}

/* Only a record that was deleted may lack its copy. */
static int64_t job_without_copy(const struct queue_ledger *l, const struct dead_letter *letter)
{
    for (int64_t n = 0; n < l->job_count; n++) {
        if (l->jobs[letter->partition][n].offset == letter->offset &&
            letter->offset < l->trimmed[letter->partition]) {
            return n;
        }
    }
    scenario_fail(__FILE__, __LINE__,
                  "the dead letter of offset %" PRId64 " in partition %" PRId64 " has no copy",
                  letter->offset, letter->partition);
}

void queue_ledger_dead_letter(struct queue_ledger *l, const struct dead_letter *letter)
{
    const int64_t n = letter->job >= 0 ? letter->job : job_without_copy(l, letter);
    struct job *j = job_at(l, letter->partition, n);
    const char *wrong = NULL;

    queue_ledger_stored(l, letter->partition, n, letter->offset);
    if (is_skipped(l, j)) {
        wrong = "although it is filtered, a duplicate or aborted";
    } else if (!has_true_cause(l, j, letter)) {
        wrong = "with a false cause";
    } else if (j->fetch_sent_us > letter->written_us + CLOCK_SLACK_US) {
        wrong = "and was delivered afterwards";
    } else if (j->is_dead && (l->is_calm || !l->may_repeat_letters)) {
        wrong = "twice";
    }
    SCENARIO_CHECK(wrong == NULL, "job %" PRId64 "/%" PRId64 " has a dead letter %s: %.*s",
                   letter->partition, n, wrong, BYTES_ARG(letter->message));
    j->is_dead = true;
}

void queue_ledger_close(const struct queue_ledger *l)
{
    for (int p = 0; p < QUEUE_PARTITIONS; p++) {
        uint64_t missing = 0;

        for (int n = 0; n < l->job_count; n++) {
            const struct job *j = &l->jobs[p][n];

            /* An accept without a response may have arrived after the job was dropped. */
            bool is_missing = !is_skipped(l, j) && j->accepts == 0 && !j->is_dead;
            bool is_trimmed = j->offset < l->trimmed[p];
            bool may_be_dropped =
                is_trimmed || (!j->is_accepted && (l->features & QUEUE_DROPS) != 0);

            missing += is_missing;
            SCENARIO_CHECK(!is_missing || (may_be_dropped && missing <= l->dropped[p]),
                           "job %d/%d at offset %" PRId64 " is lost after %d attempts; %" PRIu64
                           " were counted as dropped",
                           p, n, j->offset, j->delivery_count, l->dropped[p]);
            SCENARIO_CHECK(!j->is_dead || !j->is_accepted || is_trimmed,
                           "job %d/%d was accepted and has a dead letter", p, n);
            SCENARIO_CHECK(!j->overtaken || j->is_dead || may_be_dropped,
                           "job %d/%d was overtaken by a later job of its key", p, n);
        }
    }
}
