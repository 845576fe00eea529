/* tests/unit/share_turns_test.c: jobs that always fail delay the others only by a bounded factor, in every kind of queue. */
#include "tests/unit/share_receipt_stage.h"

enum {
    BAD = 12,
    GOOD = 30,
    JOB_COUNT = BAD + GOOD,
    FLAKY = JOB_COUNT - 1, /* the offset of a good job that needs FLAKY_ATTEMPTS */
    FLAKY_ATTEMPTS = 5,
    JOB_MS = 20,
    /* Three attempts of each bad job, and then one for each good job. A batch may need twice that. */
    FIRST_ATTEMPTS_BY = 2 * (3 * BAD + 2 * GOOD),
    FLAKY_DONE_BY = FIRST_ATTEMPTS_BY + FLAKY_ATTEMPTS * 2 * BAD,
};

struct kind {
    const char *const *topic, *const *group;
    struct stage_batch bad, good;
    bool has_receipts, restarts;
};

struct progress {
    int attempts[JOB_COUNT];
    int deliveries, reached, done;
};

static void work(struct trio *t, const struct kind *k, int batch, struct progress *p)
{
    struct receive *r = k->has_receipts ? receive(t, batch, HOUR_MS) : NULL;
    const struct stage_call *c = r != NULL ? &r->c : stage_fetch(t, "a", batch, 1000);

    CHECK(c->count > 0);
    for (int i = 0; i < c->count; i++) {
        const int64_t at = c->offsets[i];
        const int attempt = ++p->attempts[at];
        const bool fails = at < BAD || (at == FLAKY && attempt < FLAKY_ATTEMPTS);

        p->deliveries++;
        p->reached += at >= BAD && attempt == 1;
        p->done += !fails;
        if (r != NULL) {
            CHECK_EQ(fails ? hide(t, r->receipts[i], 0) : erase(t, r->receipts[i]),
                     SHARE_RECEIPT_DONE);
        } else {
            CHECK_EQ(stage_ack(t, "a", at, at, fails ? SHARE_ACK_RELEASE : SHARE_ACK_ACCEPT),
                     KAFKA_NONE);
        }
    }
    stage_run_ms(t, JOB_MS);
    check_invariants(t);
}

static void check_progress(struct arena *arena, struct kind k)
{
    k.bad.count = BAD;
    k.good.count = GOOD;
    for (int batch = 1; batch <= 4; batch += 3) {
        struct trio t = {.seed = (uint64_t)batch, .count = 1, .arena = arena};
        struct progress p = {0};

        stage_start(&t, k.topic, k.group);
        stage_produce(&t, k.bad);
        stage_produce(&t, k.good);
        for (int round = 1; p.done < GOOD; round++) {
            CHECK_SAYS(p.deliveries < (p.reached < GOOD ? FIRST_ATTEMPTS_BY : FLAKY_DONE_BY),
                       "%d good jobs are done after %d deliveries", p.done, p.deliveries);
            work(&t, &k, batch, &p);
            if (k.restarts && round % 40 == 0) {
                crash_leader(&t);
            }
        }
        for (int i = 0; i < BAD; i++) {
            CHECK_SAYS(p.attempts[i] > 3, "job %d is not retried", i);
        }
        trio_free(&t);
    }
}

TEST(failing_jobs_do_not_stop_a_share_group)
{
    check_progress(arena, (struct kind){.group = PAIRS(UNLIMITED)});
    check_progress(arena, (struct kind){.group = PAIRS("weir.share.attempts.max", "1000")});
    check_progress(arena, (struct kind){.group = PAIRS(UNLIMITED, "weir.share.backoff.ms", "1",
                                                       "weir.share.backoff.max.ms", "5")});
}

TEST(failing_jobs_do_not_stop_lower_priorities_or_delayed_jobs)
{
    check_progress(arena, (struct kind){QUEUE_TOPIC, PAIRS(UNLIMITED),
                                        .bad.headers = PAIRS("weir-priority", "9")});
    check_progress(arena, (struct kind){QUEUE_TOPIC, PAIRS(UNLIMITED),
                                        .good.headers = PAIRS("weir-delay-ms", "200")});
}

TEST(failing_jobs_do_not_stop_other_keys)
{
    check_progress(arena, (struct kind){QUEUE_TOPIC, PAIRS(UNLIMITED, FIFO), .bad.keys = BAD});
    check_progress(arena, (struct kind){QUEUE_TOPIC, PAIRS(UNLIMITED, FIFO), .bad.keys = BAD,
                                        .good.key = "good", .has_receipts = true});
}

TEST(failing_messages_do_not_stop_a_standard_queue_across_restarts)
{
    check_progress(arena, (struct kind){QUEUE_TOPIC, PAIRS(UNLIMITED), .has_receipts = true,
                                        .restarts = true});
}

TEST(a_failing_job_does_not_overtake_a_higher_priority)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};

    stage_start(&t, QUEUE_TOPIC, PAIRS(UNLIMITED));
    stage_produce(&t, (struct stage_batch){0});
    for (int i = 0; i < 4; i++) {
        CHECK_RECEIVED(receive(&t, 1, 0), 0);
    }
    stage_produce(&t, (struct stage_batch){.count = 3, .headers = PAIRS("weir-priority", "1")});
    stage_run_ms(&t, 100);
    for (int i = 1; i <= 4; i++) {
        CHECK_RECEIVED(receive(&t, 1, HOUR_MS), i % 4);
    }
    trio_free(&t);
}

TEST(a_group_with_only_kafka_settings_retries_in_offset_order)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};

    stage_start(&t, NULL, PAIRS("share.delivery.count.limit", "10"));
    stage_produce(&t, (struct stage_batch){.count = 2});
    for (int i = 0; i < 10; i++) {
        CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 1000), 0);
        CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_RELEASE), KAFKA_NONE);
    }
    trio_free(&t);
}
