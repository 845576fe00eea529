/* tests/groups/share_test.c: share groups: members, assignments, and the work for the leaders of their partitions. */
#include "broker/coordinators/groups/share/share_internal.h"
#include "schema/consumer_group_heartbeat.h"
#include "schema/delete_groups.h"
#include "schema/heartbeat.h"
#include "schema/join_group.h"
#include "schema/leave_group.h"
#include "schema/offset_delete.h"
#include "schema/share_group_describe.h"
#include "schema/share_group_heartbeat.h"
#include "schema/sync_group.h"
#include "tests/groups/offsets_rig.h"

typedef const struct share_group_heartbeat_response *beat_answer;

static struct fake_host *share_host(struct arena *arena)
{
    struct fake_host *h = fake_host_new(arena);

    fake_set(h, "group.share.assignment.interval.ms", "0");
    fake_topic(h, "t", 3);
    fake_start(h);
    return h;
}

static struct share_work *work_new(struct fake_host *h)
{
    struct share_work *work = ARENA_NEW(h->arena, struct share_work);

    *work = (struct share_work){.arena = h->arena, .group = BYTES("g")};
    return work;
}

/* `topics` has one letter for each topic; NULL: the subscription stays. */
static struct fake_call *send_beat(struct fake_host *h, const char *member, int32_t epoch,
                                   const char *topics, struct share_work *work)
{
    struct share_group_heartbeat_request in;

    share_group_heartbeat_request_init(&in);
    in.group_id = BYTES("g");
    in.member_id = bytes_of(member);
    in.member_epoch = epoch;
    if (topics != NULL) {
        in.subscribed_topic_names = string_array_new(h->arena, (int32_t)strlen(topics));
    }
    for (int32_t i = 0; i < in.subscribed_topic_names.len; i++) {
        in.subscribed_topic_names.at[i] = bytes_slice(bytes_of(topics), (size_t)i, 1);
    }
    return fake_run(h, &(struct fake_request){.operation = group_share_heartbeat,
                                              .request = &share_group_heartbeat_request_message,
                                              .response = &share_group_heartbeat_response_message,
                                              .version = 1,
                                              .in = &in,
                                              .share_work = work});
}

static beat_answer beat(struct fake_host *h, const char *member, int32_t epoch, const char *topics)
{
    return fake_answer(send_beat(h, member, epoch, topics, work_new(h)));
}

/* These operations ignore the request, so any request will do. */
static enum kafka_error run_work(struct fake_host *h, group_operation *operation,
                                 struct share_work *work)
{
    struct heartbeat_request in = {.group_id = BYTES(""), .member_id = BYTES("")};
    struct fake_call *c =
        fake_run(h, &(struct fake_request){.operation = operation,
                                           .request = &heartbeat_request_message,
                                           .response = &heartbeat_response_message,
                                           .in = &in,
                                           .share_work = work});

    return c->refused != KAFKA_NONE ? c->refused : work->error;
}

static struct share_work *work_on(struct fake_host *h, const char *topic, int32_t count)
{
    struct share_work *work = work_new(h);

    work->items = ARENA_ARRAY(h->arena, struct share_work_item, count);
    for (; work->count < count; work->count++) {
        work->items[work->count] =
            (struct share_work_item){.topic_id = fake_topic_id(h, topic), .partition = work->count};
    }
    return work;
}

static int32_t partition_count(beat_answer a)
{
    int32_t count = 0;

    CHECK_EQ(a->error_code, KAFKA_NONE);
    CHECK(a->assignment != NULL);
    for (int32_t i = 0; i < a->assignment->topic_partitions.len; i++) {
        count += a->assignment->topic_partitions.at[i].partitions.len;
    }
    return count;
}

static const struct share_group_describe_response_group *describe(struct fake_host *h)
{
    struct bytes id = BYTES("g");
    const struct share_group_describe_request in = {.group_ids = {&id, 1}};
    const struct share_group_describe_response *out =
        fake_answer(FAKE_RUN(h, group_share_describe, share_group_describe, 1, &in));

    return &out->groups.at[0];
}

static enum kafka_error delete_group(struct fake_host *h)
{
    struct bytes id = BYTES("g");
    const struct delete_groups_request in = {.groups_names = {&id, 1}};
    const struct delete_groups_response *out =
        fake_answer(FAKE_RUN(h, group_delete, delete_groups, 2, &in));

    return out->results.at[0].error_code;
}

/* Formats all state that must survive a restart. */
static struct bytes shown(struct fake_host *h)
{
    const struct group *group = group_find(h->groups, BYTES("g"));

    if (group == NULL) {
        return BYTES("none");
    }
    const struct share_group_describe_response_group *d = describe(h);
    struct bytes text = arena_format(h->arena, "%d/%d", d->group_epoch, d->assignment_epoch);
    for (int32_t i = 0; i < group->share->topics.len; i++) {
        const struct share_topic *t = &group->share->topics.at[i];

        text = arena_format(h->arena, "%.*s %.*s:%d", BYTES_ARG(text), BYTES_ARG(t->name),
                            t->partition_count);
    }
    for (int32_t i = 0; i < d->members.len; i++) {
        const struct share_group_describe_response_member *m = &d->members.at[i];

        text = arena_format(h->arena, "%.*s %.*s@%d", BYTES_ARG(text), BYTES_ARG(m->member_id),
                            m->member_epoch);
        for (int32_t t = 0; t < m->assignment.topic_partitions.len; t++) {
            const struct share_group_describe_response_topic_partition *p =
                &m->assignment.topic_partitions.at[t];

            for (int32_t k = 0; k < p->partitions.len; k++) {
                text = arena_format(h->arena, "%.*s,%.*s%d", BYTES_ARG(text),
                                    BYTES_ARG(p->topic_name), p->partitions.at[k]);
            }
        }
    }
    return text;
}

static void check_survives_restart(struct fake_host *h)
{
    struct bytes before = shown(h);

    fake_restart(h);
    CHECK_BYTES_EQ(shown(h), before);
}

TEST(the_first_share_heartbeat_brings_the_assignment)
{
    struct fake_host *h = share_host(arena);
    beat_answer a = beat(h, "a", 0, "t");

    CHECK_EQ(partition_count(a), 3);
    CHECK_EQ(a->member_epoch, 2);
    CHECK_EQ(a->heartbeat_interval_ms, 5000);
    CHECK_BYTES_EQ(shown(h), BYTES("2/2 t:3 a@2,t0,t1,t2"));
    check_survives_restart(h);
    int32_t records = fake_record_count(h);
    CHECK(beat(h, "a", 2, NULL)->assignment == NULL);
    CHECK_EQ(partition_count(beat(h, "a", 0, "t")), 3);
    CHECK_EQ(fake_record_count(h), records);
    CHECK_EQ(beat(h, "a", -1, NULL)->member_epoch, -1);
    CHECK_BYTES_EQ(describe(h)->group_state, BYTES("Empty"));
    fake_wait(h, INT64_C(8) * 24 * 3600 * 1000);
    CHECK_BYTES_EQ(shown(h), BYTES("3/3 t:3"));
    fake_host_end(h);
}

TEST(a_share_member_is_asked_back_when_its_assignment_is_due)
{
    struct fake_host *h = fake_host_new(arena);

    fake_topic(h, "t", 2);
    fake_start(h);
    (void)beat(h, "a", 0, "t");
    fake_wait(h, 300);
    beat_answer b = beat(h, "b", 0, "t");
    CHECK_EQ(partition_count(b), 0);
    CHECK_EQ(b->heartbeat_interval_ms, 700);
    fake_wait(h, 700);
    b = beat(h, "b", b->member_epoch, NULL);
    CHECK_EQ(partition_count(b), 1);
    CHECK_EQ(b->heartbeat_interval_ms, 5000);
    fake_wait(h, 1000);
    (void)beat(h, "c", 0, "x");
    b = beat(h, "b", b->member_epoch, NULL);
    CHECK(b->member_epoch == 4 && b->assignment == NULL); /* b keeps its partitions */
    fake_host_end(h);
}

TEST(share_heartbeats_are_validated)
{
    struct fake_host *h = fake_host_new(arena);
    char *many = arena_alloc(arena, 2002);

    fake_set(h, "group.share.max.size", "2");
    fake_set(h, "group.share.assignment.interval.ms", "0");
    fake_topic(h, "t", 3);
    fake_start(h);
    CHECK_EQ(beat(h, "", 0, "t")->error_code, KAFKA_INVALID_REQUEST);
    CHECK_EQ(beat(h, "a", 0, NULL)->error_code, KAFKA_INVALID_REQUEST);
    CHECK_EQ(beat(h, "a", 0, memset(many, 't', 2001))->error_code, KAFKA_INVALID_REQUEST);
    CHECK_EQ(beat(h, "a", -2, "t")->error_code, KAFKA_INVALID_REQUEST);
    CHECK_EQ(beat(h, "a", 1, NULL)->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    CHECK_EQ(describe(h)->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    (void)beat(h, "a", 0, "t");
    CHECK_EQ(beat(h, "b", 2, NULL)->error_code, KAFKA_UNKNOWN_MEMBER_ID);
    (void)beat(h, "b", 0, "t");
    CHECK_EQ(beat(h, "c", 0, "t")->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    CHECK_EQ(beat(h, "a", 3, NULL)->error_code, KAFKA_FENCED_MEMBER_EPOCH);
    CHECK_EQ(partition_count(beat(h, "a", 2, NULL)), 2);
    CHECK_EQ(partition_count(beat(h, "a", 2, NULL)), 2); /* the response was lost */
    CHECK_EQ(beat(h, "a", 1, NULL)->error_code, KAFKA_FENCED_MEMBER_EPOCH);
    (void)beat(h, "b", -1, NULL);
    h->memory.bytes_max = 1;
    CHECK_EQ(beat(h, "c", 0, "t")->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    fake_host_end(h);
}

TEST(a_silent_share_member_is_removed_also_after_a_restart)
{
    struct fake_host *h = share_host(arena);

    (void)beat(h, "a", 0, "t");
    (void)beat(h, "b", 0, "t");
    fake_restart(h);
    fake_wait(h, 44000);
    (void)beat(h, "b", 3, NULL);
    CHECK_EQ(h->stats.group_members_share, 2);
    fake_wait(h, 2000);
    CHECK_EQ(h->stats.group_members_share, 1);
    CHECK_EQ(beat(h, "a", 2, NULL)->error_code, KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_EQ(partition_count(beat(h, "b", 3, NULL)), 3);
    fake_host_end(h);
}

TEST(added_partitions_are_assigned_only_after_they_start_at_zero)
{
    struct fake_host *h = share_host(arena);
    struct share_work *work = work_new(h), *other = work_new(h);

    (void)beat(h, "a", 0, "t");
    fake_topic(h, "t", 5);
    beat_answer a = fake_answer(send_beat(h, "a", 2, NULL, work));
    CHECK(a->assignment == NULL && a->heartbeat_interval_ms == 100);
    CHECK(work->kind == SHARE_WORK_GROW && work->count == 2 && work->state_epoch == 0);
    CHECK(work->items[0].partition == 3 && work->items[0].start_offset == 0);
    work->items[1].error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    CHECK_EQ(run_work(h, group_share_finish, work), KAFKA_NONE);
    a = fake_answer(send_beat(h, "a", 2, NULL, other));
    CHECK(a->assignment == NULL && other->kind == SHARE_WORK_NONE);
    fake_wait(h, 1000);
    (void)send_beat(h, "a", 2, NULL, other);
    CHECK_EQ(run_work(h, group_share_finish, work), KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    CHECK_EQ(run_work(h, group_share_finish, other), KAFKA_NONE);
    CHECK_EQ(partition_count(beat(h, "a", 2, NULL)), 5);
    fake_topic_remove(h, "t");
    CHECK_EQ(partition_count(beat(h, "a", 3, NULL)), 0);
    CHECK_BYTES_EQ(shown(h), BYTES("4/4 a@4"));
    fake_host_end(h);
}

TEST(a_share_group_is_deleted_only_after_its_state)
{
    struct fake_host *h = share_host(arena);
    struct share_work *work = work_new(h);

    (void)beat(h, "a", 0, "t");
    CHECK_EQ(delete_group(h), KAFKA_NON_EMPTY_GROUP);
    (void)beat(h, "a", -1, NULL);
    CHECK_EQ(delete_group(h), GROUP_DELETE_HAS_SHARE_STATE);
    CHECK_EQ(run_work(h, group_share_delete, work), KAFKA_NONE);
    CHECK(work->kind == SHARE_WORK_DELETE && work->count == 3);
    CHECK_EQ(run_work(h, group_share_delete, work_new(h)), KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    work->items[2].error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    CHECK_EQ(run_work(h, group_share_finish, work), KAFKA_COORDINATOR_NOT_AVAILABLE);
    check_survives_restart(h);
    work = work_new(h);
    CHECK_EQ(run_work(h, group_share_delete, work), KAFKA_NONE);
    CHECK_EQ(work->count, 3);
    CHECK_EQ(run_work(h, group_share_finish, work), KAFKA_NONE);
    CHECK_BYTES_EQ(shown(h), BYTES("none"));
    check_survives_restart(h);
    fake_host_end(h);
}

TEST(a_member_finishes_an_interrupted_deletion_before_it_reads)
{
    struct fake_host *h = share_host(arena);
    struct share_work *work = work_on(h, "t", 3), *own = work_new(h);

    (void)beat(h, "a", 0, "t");
    (void)beat(h, "a", -1, NULL);
    CHECK_EQ(run_work(h, group_share_delete_topics, work), KAFKA_NONE);
    beat_answer a = fake_answer(send_beat(h, "a", 0, "t", own));
    CHECK(partition_count(a) == 0 && own->kind == SHARE_WORK_NONE);
    fake_restart(h);
    CHECK_EQ(run_work(h, group_share_finish, work), KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    CHECK_EQ(partition_count(fake_answer(send_beat(h, "a", 0, "t", own))), 0);
    CHECK(own->kind == SHARE_WORK_DELETE && own->count == 3);
    CHECK_EQ(run_work(h, group_share_finish, own), KAFKA_NONE);
    CHECK_EQ(partition_count(beat(h, "a", 0, "t")), 3);
    fake_host_end(h);
}

TEST(a_reset_creates_the_share_group_and_holds_members_back)
{
    struct fake_host *h = share_host(arena);
    struct share_work *first = work_on(h, "t", 1), *second = work_on(h, "t", 2), *all = work_new(h);

    CHECK_EQ(run_work(h, group_share_delete_topics, work_on(h, "t", 3)), KAFKA_GROUP_ID_NOT_FOUND);
    CHECK_EQ(run_work(h, group_share_reset, first), KAFKA_NONE);
    CHECK_EQ(run_work(h, group_share_finish, first), KAFKA_NONE);
    check_survives_restart(h);
    CHECK_EQ(run_work(h, group_share_partitions, all), KAFKA_NONE);
    CHECK_EQ(all->count, 3);
    CHECK_EQ(run_work(h, group_share_reset, second), KAFKA_NONE);
    CHECK(second->state_epoch > first->state_epoch && first->state_epoch > 0);
    CHECK_EQ(partition_count(beat(h, "a", 0, "t")), 0);
    CHECK_EQ(run_work(h, group_share_finish, second), KAFKA_NONE);
    CHECK_EQ(partition_count(beat(h, "a", 0, "t")), 3);
    CHECK_EQ(run_work(h, group_share_reset, work_on(h, "t", 1)), KAFKA_NON_EMPTY_GROUP);
    fake_host_end(h);
}

/* Sends a request with only a group id and a member id, and gives its error. */
#define ERROR_OF(h, operation, api, version, ...)                                               \
    ({                                                                                          \
        struct api##_request in;                                                                \
        api##_request_init(&in);                                                                \
        in.group_id = BYTES("g");                                                               \
        __VA_ARGS__;                                                                            \
        ((const struct api##_response *)fake_answer(FAKE_RUN(h, operation, api, version, &in))) \
            ->error_code;                                                                       \
    })

TEST(a_share_group_and_a_consumer_group_cannot_have_the_same_id)
{
    struct fake_host *h = share_host(arena);

    (void)beat(h, "a", 0, "x");
    CHECK_EQ(ERROR_OF(h, group_join, join_group, 5, in.session_timeout_ms = 10000),
             KAFKA_INCONSISTENT_GROUP_PROTOCOL);
    CHECK_EQ(ERROR_OF(h, group_sync, sync_group, 3, in.member_id = BYTES("a")),
             KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_EQ(ERROR_OF(h, group_heartbeat, heartbeat, 3, in.member_id = BYTES("a")),
             KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_EQ(ERROR_OF(h, group_leave, leave_group, 2, in.member_id = BYTES("a")),
             KAFKA_UNKNOWN_MEMBER_ID);
    CHECK_EQ(ERROR_OF(h, group_offset_delete, offset_delete, 0, in.topics.len = 0),
             KAFKA_GROUP_ID_NOT_FOUND);
    CHECK_EQ(ERROR_OF(h, group_consumer_heartbeat, consumer_group_heartbeat, 1,
                      in.member_id = BYTES("c"), in.rebalance_timeout_ms = 1000,
                      in.subscribed_topic_names.len = in.topic_partitions.len = 0),
             KAFKA_GROUP_ID_NOT_FOUND);
    CHECK(rig_commit(h, COMMIT(.group = "g", .topic = "t")) != KAFKA_NONE);
    (void)beat(h, "a", -1, NULL);
    CHECK_EQ(delete_group(h), KAFKA_NONE);
    CHECK_EQ(rig_commit(h, COMMIT(.group = "g", .topic = "t")), KAFKA_NONE);
    fake_restart(h);
    CHECK_EQ(beat(h, "a", 0, "t")->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    CHECK_EQ(describe(h)->error_code, KAFKA_GROUP_ID_NOT_FOUND);
    CHECK_EQ(run_work(h, group_share_reset, work_on(h, "t", 1)), KAFKA_GROUP_ID_NOT_FOUND);
    fake_host_end(h);
}

/* ---- random histories ---- */

enum { MEMBERS = 9, TOPICS = 3, PARTITIONS_MAX = 12 };

static const char *const member_names[MEMBERS] = {"a", "b", "c", "d", "e", "f", "g", "h", "i"};
static const char *const topic_names[TOPICS] = {"t", "u", "v"};

static struct int32_array target_in(const struct share_group_member *m, struct uuid topic)
{
    for (int32_t i = 0; i < m->target.len; i++) {
        if (uuid_equal(m->target.at[i].id, topic)) {
            return m->target.at[i].partitions;
        }
    }
    return (struct int32_array){0};
}

/* Every partition has a member, every subscriber has a partition, and their shares differ by at most one. */
static void check_division(const struct group *group, const struct share_topic *topic)
{
    int32_t readers[PARTITIONS_MAX] = {0}, least = INT32_MAX, most = 0;

    list_for_each (&group->share->members, link) {
        const struct share_group_member *m = CONTAINER_OF(link, struct share_group_member, link);
        struct int32_array own = target_in(m, topic->id);

        CHECK_EQ(own.len > 0, share_member_subscribes(m, topic->name));
        for (int32_t i = 0; i < own.len; i++) {
            CHECK(own.at[i] < topic->partition_count && (i == 0 || own.at[i] > own.at[i - 1]));
            readers[own.at[i]]++;
        }
        least = own.len > 0 ? MIN(least, own.len) : least;
        most = MAX(most, own.len);
    }
    for (int32_t p = 0; p < topic->partition_count && most > 0; p++) {
        CHECK(readers[p] > 0 && most - least <= 1);
    }
}

static void random_step(struct fake_host *h, int32_t sizes[TOPICS])
{
    static const char *const subscriptions[] = {"t", "t", "tu", "vut", "u", "x"};
    const char *member = member_names[test_random_below(MEMBERS)];
    uint64_t topic = test_random_below(TOPICS), choice = test_random_below(10);
    struct share_work *work = work_new(h);

    if (choice == 0 && sizes[topic] > 0) {
        fake_topic_remove(h, topic_names[topic]);
        sizes[topic] = 0;
    } else if (choice <= 2 && sizes[topic] + 4 <= PARTITIONS_MAX) {
        sizes[topic] += 1 + (int32_t)test_random_below(4);
        fake_topic(h, topic_names[topic], sizes[topic]);
    } else if (choice <= 4) {
        (void)send_beat(h, member, -1, NULL, work);
    } else {
        (void)send_beat(h, member, 0, subscriptions[test_random_below(COUNT_OF(subscriptions))],
                        work);
    }
    if (work->token != 0 && !h->lost) {
        (void)run_work(h, group_share_finish, work);
    }
}

TEST(share_assignments_are_complete_and_even_in_random_histories)
{
    struct fake_host *h = share_host(arena);
    int32_t sizes[TOPICS] = {3, 0, 0};

    for (int step = 0; step < 400; step++) {
        random_step(h, sizes);
        (void)beat(h, "z", 0, "t");
        const struct group *group = group_find(h->groups, BYTES("g"));
        for (int32_t i = 0; i < group->share->topics.len; i++) {
            check_division(group, &group->share->topics.at[i]);
        }
        if (step % 20 == 0) {
            check_survives_restart(h);
        }
    }
    fake_host_end(h);
}

TEST(a_joining_share_member_is_the_only_one_that_gains_partitions)
{
    struct fake_host *h = share_host(arena);
    uint32_t before[MEMBERS] = {0};

    fake_topic(h, "u", PARTITIONS_MAX);
    for (int joined = 0; joined < MEMBERS; joined++) {
        (void)beat(h, member_names[joined], 0, "u");
        for (int i = 0; i <= joined; i++) {
            struct int32_array own =
                beat(h, member_names[i], 0, "u")->assignment->topic_partitions.at[0].partitions;
            uint32_t now = 0;

            for (int32_t k = 0; k < own.len; k++) {
                now |= 1U << own.at[k];
            }
            CHECK(i == joined || (now & ~before[i]) == 0);
            before[i] = now;
        }
    }
    fake_host_end(h);
}

TEST(a_share_group_loads_again_after_any_allocation_fails)
{
    bool is_enough = false;

    for (uint64_t nth = 1; nth < 200 && !is_enough; nth++) {
        struct fake_host *h = share_host(arena);
        int32_t sizes[TOPICS] = {3, 0, 0};

        h->fail_allocation = nth;
        (void)run_work(h, group_share_reset, work_on(h, "t", 1));
        for (int step = 0; step < 20 && !h->lost; step++) {
            fake_wait(h, step == 0 ? SHARE_WORK_US / 1000 : 0);
            random_step(h, sizes);
        }
        h->fail_allocation = 0;
        is_enough = !h->lost && nth > 30;
        fake_restart(h);
        CHECK_EQ(beat(h, "z", 0, "t")->error_code, KAFKA_NONE);
        check_survives_restart(h);
        fake_host_end(h);
    }
    CHECK(is_enough);
}
