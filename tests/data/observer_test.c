/* tests/data/observer_test.c: observers that do not belong to a queue. */
#include "tests/data/rig.h"

static enum kafka_error refuse(struct partition_observer *o, const char **message)
{
    (void)o;
    *message = "The topic is read-only.";
    return KAFKA_POLICY_VIOLATION;
}

static const struct partition_hooks refusing = {.admit = refuse};

TEST(an_observers_message_reaches_the_producer_on_any_topic)
{
    for (int core = 0; core < 2; core++) {
        struct rig *rig = rig_new(arena, 2);
        struct partition_observer o;

        rig_topic(rig, "t", 1, NULL);
        partition_observe(rig_partition(rig, "t", 0), &o, &refusing);
        struct served *s = rig_produce(
            rig, core, 9,
            rig_produce_one(rig, "t", 0, -1, rig_batch(rig, (struct rig_batch){.records = 1})));
        rig_run(rig);
        CHECK_EQ(served_produced(s)->error_code, KAFKA_POLICY_VIOLATION);
        CHECK_BYTES_EQ(served_produced(s)->error_message, BYTES("The topic is read-only."));
        served_end(s);
        rig_end(rig);
    }
}

TEST(a_queue_keeps_its_records_until_an_observer_knows_their_due_times)
{
    static const struct partition_hooks indexing = {.knows = OBSERVER_KNOWS_DUE_TIMES};
    struct rig *rig = rig_new(arena, 1);
    struct partition_observer other, index;

    rig_topic(rig, "t", 1, NULL);
    struct partition *p = rig_partition(rig, "t", 0);
    partition_observe(p, &other, &refusing);
    CHECK_EQ(observers_retained_from(p), INT64_MAX);
    p->settings.queue.enabled = true;
    CHECK_EQ(observers_retained_from(p), 0);
    partition_observe(p, &index, &indexing);
    CHECK_EQ(observers_retained_from(p), INT64_MAX);
    rig_end(rig);
}
