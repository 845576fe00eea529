/* tests/groups/streams_heartbeat_test.c: StreamsGroupHeartbeat: checks, reconciliation, statuses, static members and endpoints. */
#include "tests/groups/streams_rig.h"

/* Members "a" with tasks 0 and 1 and "b" with 2 and 3, at epoch 3. */
static struct fake_host *two_members(struct arena *arena)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a");
    CHECK_STREAMS(h, "3 ", .member = "b", .offsets = "23");
    CHECK_STREAMS(h, "2 01", .member = "a", .epoch = 2, .owned = "0123");
    CHECK_STREAMS(h, "3 -", .member = "b", .epoch = 3);
    CHECK_STREAMS(h, "3 -", .member = "a", .epoch = 2, .owned = "01");
    CHECK_STREAMS(h, "3 23", .member = "b", .epoch = 3);
    return h;
}

TEST(a_streams_task_moves_only_after_its_owner_has_revoked_it)
{
    struct fake_host *h = two_members(arena);
    int32_t records = fake_record_count(h);

    CHECK_SHOWN(h, "Stable 3/3 a@3 01 -> 01, b@3 23 -> 23");
    const struct streams_group_heartbeat_response *r =
        STREAMS_BEAT(h, .member = "b", .epoch = 3, .owned = "23");
    CHECK_BYTES_EQ(streams_said(h, r), BYTES("3 -"));
    CHECK_EQ(r->heartbeat_interval_ms, 5000);
    CHECK_EQ(r->task_offset_interval_ms, 60000);
    CHECK_EQ(r->acceptable_recovery_lag, 10000);
    CHECK_EQ(fake_record_count(h), records);
    CHECK_EQ(h->stats.group_members_streams, 2);
    CHECK_STREAMS(h, "-1 -", .member = "b", .epoch = -1);
    CHECK_SHOWN(h, "Assigning 4/3 a@3 01 -> 01");
    CHECK_STREAMS(h, "4 0123", .member = "a", .epoch = 3);
    fake_host_end(h);
    CHECK_EQ(h->stats.group_members_streams, 0);
}

static void check_invalid(struct fake_host *h, const struct streams_group_heartbeat_request *in,
                          const char *message)
{
    const struct streams_group_heartbeat_response *r = streams_send(h, in);

    CHECK_EQ(r->error_code, KAFKA_INVALID_REQUEST);
    CHECK_BYTES_EQ(r->error_message, bytes_of(message));
}

#define CHECK_INVALID(from_, change_, message_)              \
    do {                                                     \
        struct streams_group_heartbeat_request in = (from_); \
        in.change_;                                          \
        check_invalid(h, &in, (message_));                   \
    } while (0)

TEST(an_invalid_streams_heartbeat_creates_nothing)
{
    struct fake_host *h = streams_host(arena);
    const struct streams_group_heartbeat_request join = streams_request(
                                                     h, &(struct streams_beat){.member = "a"}),
                                                 beat = streams_request(
                                                     h, &(struct streams_beat){.member = "a",
                                                                               .epoch = 2});

    CHECK_INVALID(join, member_id = BYTES(" "), "MemberId can't be empty.");
    CHECK_INVALID(join, group_id = BYTES(""), "GroupId can't be empty.");
    CHECK_INVALID(join, instance_id = BYTES(""), "InstanceId can't be empty.");
    CHECK_INVALID(join, rack_id = BYTES(""), "RackId can't be empty.");
    CHECK_INVALID(join, rebalance_timeout_ms = -1,
                  "RebalanceTimeoutMs must be provided in first request.");
    CHECK_INVALID(join, active_tasks = beat.active_tasks,
                  "ActiveTasks must be empty when (re-)joining.");
    CHECK_INVALID(join, standby_tasks = beat.standby_tasks,
                  "StandbyTasks must be empty when (re-)joining.");
    CHECK_INVALID(join, warmup_tasks = beat.warmup_tasks,
                  "WarmupTasks must be empty when (re-)joining.");
    CHECK_INVALID(join, topology = NULL, "Topology must be non-null when (re-)joining.");
    CHECK_INVALID(join, client_tags = streams_group_heartbeat_request_key_values_new(arena, 101),
                  "A member may have at most 100 client tags of at most 1024 bytes.");
    CHECK_INVALID(beat, member_epoch = -2, "InstanceId can't be null.");
    CHECK_INVALID(beat, member_epoch = -3,
                  "MemberEpoch is -3, but must be greater than or equal to -2.");
    CHECK_INVALID(beat, standby_tasks = join.standby_tasks,
                  "If one task-type is non-null, all must be non-null.");
    CHECK_INVALID(beat, topology = join.topology,
                  "Topology can only be provided when (re-)joining.");
    join.topology->subtopologies.at[0].state_changelog_topics.at[0].partitions = 4;
    CHECK_EQ(streams_send(h, &join)->error_code, KAFKA_STREAMS_INVALID_TOPOLOGY);
    CHECK_STREAMS(h, "69 Streams group g not found.", .member = "a", .epoch = 2);
    CHECK_STREAMS(h, "69 Group g not found.", .member = "a", .epoch = -1);
    CHECK_EQ(groups_count(h->groups), 0);
    fake_host_end(h);
}

TEST(a_refused_streams_member_changes_nothing)
{
    struct fake_host *h = two_members(arena);
    int32_t records = fake_record_count(h);

    CHECK_STREAMS(h, "25 Member c is not a member of group g.", .member = "c", .epoch = 3);
    CHECK_STREAMS(h, "25 Member c is not a member of group g.", .member = "c", .epoch = -1);
    CHECK_EQ(STREAMS_BEAT(h, .member = "a", .epoch = 4)->error_code, KAFKA_FENCED_MEMBER_EPOCH);
    CHECK_EQ(STREAMS_BEAT(h, .member = "a", .epoch = 2, .owned = "012")->error_code,
             KAFKA_FENCED_MEMBER_EPOCH);
    CHECK_STREAMS(h, "42 Subtopology s1 does not exist in the topology.", .member = "a", .epoch = 3,
                  .owned = "01/a");
    CHECK_STREAMS(
        h, "42 Task 4 for subtopology s0 is invalid. Number of tasks for this subtopology: 4",
        .member = "a", .epoch = 3, .owned = "014");
    CHECK_STREAMS(h, "42 Topology updates are not supported yet.", .member = "c", .two = true);
    CHECK_STREAMS(h, "42 Topology updates are not supported yet.", .member = "c",
                  .topology_epoch = 1);
    h->memory.bytes_max = 0;
    CHECK_EQ(STREAMS_BEAT(h, .member = "c")->error_code, KAFKA_GROUP_MAX_SIZE_REACHED);
    h->memory.bytes_max = SIZE_MAX;
    fake_set(h, "group.streams.max.size", "2");
    CHECK_STREAMS(h, "81 The streams group has reached its maximum capacity of 2 members.",
                  .member = "c");
    CHECK_STREAMS(h, "3 01", .member = "a");
    CHECK_EQ(fake_record_count(h), records);
    fake_host_end(h);
}

TEST(a_streams_member_that_missed_a_response_gets_its_tasks_again)
{
    struct fake_host *h = two_members(arena);

    CHECK_STREAMS(h, "3 -", .member = "b", .epoch = 3, .owned = "");
    CHECK_STREAMS(h, "3 23", .member = "b", .epoch = 3);
    CHECK_STREAMS(h, "3 -", .member = "b", .epoch = 3);
    fake_restart(h);
    CHECK_STREAMS(h, "3 23", .member = "b", .epoch = 3);
    CHECK_STREAMS(h, "3 -", .member = "a", .epoch = 3, .owned = "01");
    CHECK_STREAMS(h, "-1 -", .member = "b", .epoch = -1);
    CHECK_STREAMS(h, "4 0123", .member = "a", .epoch = 3);
    CHECK_STREAMS(h, "4 -", .member = "a", .epoch = 3, .owned = "01");
    /* The member learns of its tasks before it is asked to revoke them. */
    CHECK_STREAMS(h, "5 ", .member = "c");
    CHECK_STREAMS(h, "4 0123", .member = "a", .epoch = 4);
    CHECK_STREAMS(h, "4 01", .member = "a", .epoch = 4, .owned = "0123");
    fake_host_end(h);
}

TEST(streams_members_that_are_silent_or_keep_their_tasks_are_removed)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a");
    CHECK_STREAMS(h, "3 ", .member = "b", .offsets = "23");
    CHECK_STREAMS(h, "2 01", .member = "a", .epoch = 2);
    fake_restart(h);
    fake_wait(h, STREAMS_REBALANCE_MS + 100);
    CHECK_STREAMS(h, "4 0123", .member = "b", .epoch = 3, .owned = "");
    fake_group_set(h, "g", "streams.session.timeout.ms", "50000");
    CHECK_STREAMS(h, "4 -", .member = "b", .epoch = 4);
    fake_wait(h, 49000);
    CHECK_SHOWN(h, "Stable 4/4 b@4 0123 -> 0123");
    fake_wait(h, 2000);
    CHECK_SHOWN(h, "Empty 5/5");
    fake_host_end(h);
}

TEST(a_streams_group_has_no_tasks_while_its_topics_are_not_ready)
{
    struct fake_host *h = streams_host(arena);

    fake_topic_remove(h, "t");
    fake_topic_remove(h, "log");
    CHECK_STREAMS(h, "2  !1", .member = "a");
    CHECK_SHOWN(h, "NotReady 2/2 a@2  -> ");
    fake_topic(h, "t", 4);
    CHECK_STREAMS(h, "3 - !3", .member = "a", .epoch = 2);
    fake_topic(h, "log", 4);
    CHECK_STREAMS(h, "4 0123", .member = "a", .epoch = 3);
    fake_topic(h, "other", 1);
    CHECK_STREAMS(h, "4 -", .member = "a", .epoch = 4);
    fake_topic(h, "t", 5);
    CHECK_STREAMS(h, "4  !2", .member = "a", .epoch = 4);
    fake_topic(h, "log", 5);
    CHECK_STREAMS(h, "6 01234", .member = "a", .epoch = 4, .owned = "");
    fake_host_end(h);
}

TEST(a_streams_member_revokes_the_tasks_that_a_recreated_topic_lacks)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a");
    fake_topic_remove(h, "t");
    fake_topic_remove(h, "log");
    fake_topic(h, "t", 2);
    fake_topic(h, "log", 2);
    CHECK_STREAMS(h, "2 01", .member = "a", .epoch = 2, .owned = "0123");
    CHECK_STREAMS(h, "2 01", .member = "a", .epoch = 2, .owned = "0123");
    CHECK_STREAMS(h, "3 -", .member = "a", .epoch = 2, .owned = "01");
    fake_host_end(h);
}

TEST(a_streams_assignment_waits_for_the_initial_delay_and_the_interval)
{
    struct fake_host *h = streams_host(arena);

    fake_set(h, "group.streams.initial.rebalance.delay.ms", "3000");
    fake_set(h, "group.streams.assignment.interval.ms", "1000");
    CHECK_STREAMS(h, "1  !5", .member = "a", .offsets = "13");
    fake_wait(h, 2000);
    CHECK_STREAMS(h, "1  !5", .member = "b", .offsets = "02");
    fake_wait(h, 1100);
    /* The tasks go where their state is. */
    CHECK_SHOWN(h, "Reconciling 3/3 a@1  -> 13, b@1  -> 02");
    CHECK_STREAMS(h, "3 13", .member = "a", .epoch = 1);
    CHECK_STREAMS(h, "-1 -", .member = "b", .epoch = -1);
    CHECK_STREAMS(h, "3 - !5", .member = "a", .epoch = 3);
    fake_wait(h, 1000);
    CHECK_STREAMS(h, "4 0123", .member = "a", .epoch = 3);
    CHECK_STREAMS(h, "-1 -", .member = "a", .epoch = -1);
    CHECK_STREAMS(h, "5  !5", .member = "c");
    CHECK_STREAMS(h, "-1 -", .member = "c", .epoch = -1);
    fake_wait(h, 4000);
    CHECK_SHOWN(h, "Empty 7/7");
    fake_host_end(h);
}

TEST(a_streams_member_changes_between_active_and_standby_without_a_gap)
{
    struct fake_host *h = streams_host(arena);

    fake_group_set(h, "g", "streams.num.standby.replicas", "1");
    CHECK_STREAMS(h, "2 0123", .member = "a");
    CHECK_STREAMS(h, "3 /01", .member = "b", .offsets = "23");
    CHECK_STREAMS(h, "2 01/23", .member = "a", .epoch = 2);
    CHECK_STREAMS(h, "3 -", .member = "a", .epoch = 2, .owned = "01/23");
    CHECK_STREAMS(h, "3 23/01", .member = "b", .epoch = 3, .owned = "/01");
    CHECK_STREAMS(h, "-1 -", .member = "a", .epoch = -1);
    CHECK_STREAMS(h, "4 0123", .member = "b", .epoch = 3, .owned = "23/01");
    /* The previous response is lost. Reporting its old standby tasks must not get the member fenced. */
    CHECK_STREAMS(h, "4 0123", .member = "b", .epoch = 3, .owned = "23/01");
    /* This response is lost too. Another member of the same process must wait until "b" has closed its standby tasks. */
    CHECK_STREAMS(h, "5 ", .member = "c", .process = "b");
    CHECK_STREAMS(h, "4 23", .member = "b", .epoch = 4, .owned = "23/01");
    CHECK_STREAMS(h, "5 -", .member = "c", .epoch = 5);
    CHECK_STREAMS(h, "5 -", .member = "b", .epoch = 4, .owned = "23");
    CHECK_STREAMS(h, "5 01", .member = "c", .epoch = 5);
    fake_host_end(h);
}

TEST(a_static_streams_member_restarts_without_a_rebalance)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a", .instance = "i", .process = "p");
    CHECK_EQ(STREAMS_BEAT(h, .member = "b", .instance = "i")->error_code,
             KAFKA_UNRELEASED_INSTANCE_ID);
    CHECK_STREAMS(h, "25 Instance id k is unknown.", .member = "a", .instance = "k", .epoch = 2);
    CHECK_STREAMS(h, "-2 -", .member = "a", .instance = "i", .epoch = -2);
    fake_restart(h);
    CHECK_STREAMS(h, "2 0123", .member = "b", .instance = "i", .process = "p", .port = 80);
    CHECK_EQ(STREAMS_BEAT(h, .member = "a", .instance = "i", .epoch = 2)->error_code,
             KAFKA_FENCED_INSTANCE_ID);
    CHECK_STREAMS(h, "-2 -", .member = "b", .instance = "i", .epoch = -2);
    CHECK_STREAMS(h, "3 0123", .member = "b", .instance = "i", .process = "another");
    CHECK_STREAMS(h, "-2 -", .member = "b", .instance = "i", .epoch = -2);
    /* The instance returns under the id of a dynamic member, whose share must not be left without an owner. */
    CHECK_STREAMS(h, "4 ", .member = "c", .process = "another");
    CHECK_STREAMS(h, "5 0123", .member = "c", .instance = "i", .process = "another");
    CHECK_STREAMS(h, "-2 -", .member = "c", .instance = "i", .epoch = -2);
    fake_wait(h, STREAMS_SESSION_MS + 100);
    CHECK_SHOWN(h, "Empty 6/6");
    fake_host_end(h);
}

TEST(a_static_member_that_leaves_while_revoking_stays_for_its_session)
{
    for (int restarts = 0; restarts <= 1; restarts++) {
        struct fake_host *h = streams_host(arena);

        CHECK_STREAMS(h, "2 0123", .member = "a", .instance = "i", .process = "p");
        CHECK_STREAMS(h, "3 ", .member = "b", .offsets = "23");
        CHECK_STREAMS(h, "2 01", .member = "a", .instance = "i", .epoch = 2);
        CHECK_STREAMS(h, "-2 -", .member = "a", .instance = "i", .epoch = -2);
        if (restarts > 0) {
            fake_restart(h);
        }
        fake_wait(h, STREAMS_REBALANCE_MS + 100);
        CHECK_STREAMS(h, "3 23", .member = "b", .epoch = 3, .owned = "");
        CHECK_STREAMS(h, "3 01", .member = "c", .instance = "i", .process = "p");
        fake_host_end(h);
    }
}

TEST(a_static_streams_member_joins_again_after_a_lost_response_or_a_crash)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a", .instance = "i", .process = "p");
    CHECK_STREAMS(h, "2 0123", .member = "a", .instance = "i", .process = "p");
    CHECK_STREAMS(h, "2 0123", .member = "b", .instance = "i", .process = "p");
    CHECK_EQ(STREAMS_BEAT(h, .member = "a", .instance = "i", .epoch = 2)->error_code,
             KAFKA_FENCED_INSTANCE_ID);
    /* A crash during a revocation releases those tasks. */
    CHECK_STREAMS(h, "3 ", .member = "x", .instance = "k", .process = "");
    CHECK_STREAMS(h, "2 01", .member = "b", .instance = "i", .epoch = 2);
    CHECK_STREAMS(h, "3 01", .member = "c", .instance = "i", .process = "p");
    CHECK_STREAMS(h, "3 23", .member = "x", .instance = "k", .epoch = 3);
    /* An empty process id proves nothing. */
    CHECK_EQ(STREAMS_BEAT(h, .member = "y", .instance = "k", .process = "")->error_code,
             KAFKA_UNRELEASED_INSTANCE_ID);
    fake_host_end(h);
}

TEST(a_shutdown_of_a_streams_application_lasts_until_all_members_have_left)
{
    struct fake_host *h = two_members(arena);

    CHECK_STREAMS(h, "-1 -", .member = "a", .epoch = -1, .shutdown = true);
    CHECK_STREAMS(h, "4 0123 !4", .member = "b", .epoch = 3);
    CHECK_STREAMS(h, "-1 -", .member = "b", .epoch = -1, .shutdown = true);
    CHECK_STREAMS(h, "6 0123", .member = "c", .instance = "i", .process = "p");
    CHECK_STREAMS(h, "6 - !4", .member = "c", .instance = "i", .epoch = 6, .shutdown = true);
    CHECK_STREAMS(h, "-2 -", .member = "c", .instance = "i", .epoch = -2, .shutdown = true);
    CHECK_STREAMS(h, "6 0123", .member = "d", .instance = "i", .process = "p");
    fake_host_end(h);
}

TEST(a_streams_member_is_told_of_an_old_topology_and_of_missing_tags)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a", .topology_epoch = 2, .tag = "zone");
    CHECK_STREAMS(h, "3  !0", .member = "b", .topology_epoch = 1, .two = true);
    fake_group_set(h, "g", "streams.rack.aware.assignment.tags", "zone");
    CHECK_STREAMS(h, "3 - !0 !6", .member = "b", .epoch = 3);
    CHECK_EQ(STREAMS_BEAT(h, .member = "a", .epoch = 2)->status.len, 0);
    fake_host_end(h);
}

/* "80: t 01 mid 0 / t 2;" for each endpoint, or "-" if the response has no map. */
static struct bytes endpoints_text(struct arena *a,
                                   const struct streams_group_heartbeat_response *r)
{
    struct bytes text = r->partitions_by_user_endpoint.len < 0 ? BYTES("-") : BYTES("");

    for (int32_t i = 0; i < r->partitions_by_user_endpoint.len; i++) {
        const struct streams_group_heartbeat_response_endpoint_assignment *e =
            &r->partitions_by_user_endpoint.at[i];
        int32_t active = e->active_partitions.len;

        text = arena_format(a, "%.*s%d:", BYTES_ARG(text), e->user_endpoint.port);
        for (int32_t k = 0; k < active + e->standby_partitions.len; k++) {
            const struct streams_group_heartbeat_response_topic_partition *p =
                k < active ? &e->active_partitions.at[k] : &e->standby_partitions.at[k - active];

            text = arena_format(a, "%.*s %s%.*s ", BYTES_ARG(text), k == active ? "/ " : "",
                                BYTES_ARG(p->topic));
            for (int32_t n = 0; n < p->partitions.len; n++) {
                text = arena_format(a, "%.*s%d", BYTES_ARG(text), p->partitions.at[n]);
            }
        }
        text = arena_format(a, "%.*s;", BYTES_ARG(text));
    }
    return text;
}

TEST(the_endpoints_of_a_streams_group_are_sent_when_they_change)
{
    struct fake_host *h = streams_host(arena);
    const struct streams_group_heartbeat_response *r;

    fake_group_set(h, "g", "streams.num.standby.replicas", "1");
    r = STREAMS_BEAT(h, .member = "a", .port = 80, .two = true);
    CHECK_BYTES_EQ(endpoints_text(arena, r), BYTES("80: t 0123 mid 0123;"));
    r = STREAMS_BEAT(h, .member = "a", .epoch = 2, .endpoint_epoch = r->endpoint_information_epoch);
    CHECK_BYTES_EQ(endpoints_text(arena, r), BYTES("-"));
    r = STREAMS_BEAT(h, .member = "b", .port = 81, .two = true, .offsets = "23");
    CHECK_BYTES_EQ(endpoints_text(arena, r), BYTES("80: t 0123 mid 0123;81: / t 01;"));
    CHECK_STREAMS(h, "-1 -", .member = "b", .epoch = -1);
    r = STREAMS_BEAT(h, .member = "a", .epoch = 2, .endpoint_epoch = r->endpoint_information_epoch);
    CHECK_BYTES_EQ(endpoints_text(arena, r), BYTES("80: t 0123 mid 0123;"));
    fake_restart(h);
    r = STREAMS_BEAT(h, .member = "a", .epoch = 4, .endpoint_epoch = r->endpoint_information_epoch);
    CHECK_BYTES_EQ(endpoints_text(arena, r), BYTES("80: t 0123 mid 0123;"));
    r = STREAMS_BEAT(h, .member = "a", .two = true);
    CHECK_BYTES_EQ(endpoints_text(arena, r), BYTES(""));
    fake_host_end(h);
}

TEST(the_threads_of_an_instance_share_one_endpoint_entry)
{
    struct fake_host *h = streams_host(arena);

    CHECK_STREAMS(h, "2 0123", .member = "a", .process = "p", .port = 80);
    CHECK_STREAMS(h, "3 ", .member = "b", .port = 81, .offsets = "2");
    CHECK_STREAMS(h, "4 ", .member = "c", .process = "p", .port = 80);
    CHECK_STREAMS(h, "2 01", .member = "a", .epoch = 2, .owned = "0123");
    CHECK_STREAMS(h, "4 -", .member = "a", .epoch = 2, .owned = "01");
    STREAMS_BEAT(h, .member = "b", .epoch = 3);
    CHECK_BYTES_EQ(endpoints_text(arena, STREAMS_BEAT(h, .member = "c", .epoch = 4)),
                   BYTES("80: t 013;81: t 2;"));
    fake_host_end(h);
}
