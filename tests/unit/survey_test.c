/* tests/unit/survey_test.c: when a partition needs a forced recovery, from which replica, and how replicas report their state. */
#include "broker/controller/survey.h"

#include "tests/harness/test.h"

enum { COUNT = 3 };

struct surveyed {
    struct image_partition partition;
    struct replica_state states[COUNT];
    struct survey_row row;
};

/* Three voters with equal logs, all ready. */
static struct surveyed three_replicas(void)
{
    static const int32_t nodes[COUNT] = {1, 2, 3};
    struct surveyed s = {.partition = {.replicas = nodes, .replica_count = COUNT}};

    for (int i = 0; i < COUNT; i++) {
        s.states[i] = (struct replica_state){.condition = REPLICA_READY,
                                             .id = replica_id_make(nodes[i], 0),
                                             .term = 4,
                                             .last = {10, 4},
                                             .voter_count = {COUNT}};
        for (int k = 0; k < COUNT; k++) {
            s.states[i].voters[0][k] = replica_id_make(nodes[k], 0);
        }
    }
    return s;
}

static enum survey_outcome outcome(struct surveyed *s)
{
    const struct image_topic topic = {.partitions = &s->partition, .partition_count = 1};
    const struct replica_state *states[COUNT] = {&s->states[0], &s->states[1], &s->states[2]};
    struct survey_replica replicas[COUNT];
    struct survey_row row = {.topic = &topic, .replicas = replicas};

    survey_evaluate(&row, states);
    s->row = (struct survey_row){.survivor = row.survivor, .term_seen = row.term_seen};
    return row.outcome;
}

TEST(a_majority_that_can_vote_is_never_forced)
{
    struct surveyed s = three_replicas();

    s.states[0] = (struct replica_state){0};
    s.states[1].last.index = 9;
    CHECK_EQ(outcome(&s), SURVEY_ELECTS);
    s.states[1].condition = REPLICA_STARTING;
    CHECK_EQ(outcome(&s), SURVEY_ELECTS);
    s.states[1].condition = REPLICA_LEADING;
    CHECK_EQ(outcome(&s), SURVEY_HAS_LEADER);
    CHECK_EQ(s.row.survivor, -1);
}

TEST(the_survivor_has_the_latest_term_and_then_the_longest_log)
{
    struct surveyed s = three_replicas();

    s.states[1].condition = s.states[2].condition = REPLICA_DAMAGED;
    s.states[1].last.index = 11;
    s.states[2].last = (struct raft_bound){20, 3};
    s.states[2].term = 9;
    CHECK_EQ(outcome(&s), SURVEY_NEEDS_FORCE);
    CHECK(s.row.survivor == 1 && s.row.term_seen == 9);
    s.states[1].condition = REPLICA_FAILED;
    CHECK(outcome(&s) == SURVEY_NEEDS_FORCE && s.row.survivor == 0);
    s.states[0].condition = s.states[2].condition = REPLICA_FAILED;
    CHECK_EQ(outcome(&s), SURVEY_NO_SURVIVOR);
}

TEST(of_equally_complete_survivors_an_intact_one_is_chosen)
{
    struct surveyed s = three_replicas();

    s.states[1].condition = REPLICA_DAMAGED;
    s.states[2] = (struct replica_state){0};
    s.states[0].is_corrupt = true;
    CHECK(outcome(&s) == SURVEY_NEEDS_FORCE && s.row.survivor == 1);
    s.states[0].last.index++;
    CHECK(outcome(&s) == SURVEY_NEEDS_FORCE && s.row.survivor == 0);
}

TEST(a_joint_configuration_needs_both_majorities)
{
    struct surveyed s = three_replicas();

    s.states[2] = (struct replica_state){0};
    for (int i = 0; i < 2; i++) {
        s.states[i].voter_count[1] = 2;
        s.states[i].voters[1][0] = s.states[0].id;
        s.states[i].voters[1][1] = replica_id_make(3, 0);
    }
    CHECK_EQ(outcome(&s), SURVEY_NEEDS_FORCE);
}

TEST(a_replica_that_can_take_over_without_loss_is_not_forced)
{
    struct surveyed s = three_replicas();

    s.states[1] = s.states[2] = (struct replica_state){0};
    s.states[0].voter_count[0] = 2;
    s.states[0].is_essential = true;
    CHECK_EQ(outcome(&s), SURVEY_ELECTS);
    s.partition.takeover = (struct image_takeover){.replica_id = replica_id_make(2, 0), .term = 5};
    CHECK_EQ(outcome(&s), SURVEY_NEEDS_FORCE);
}

TEST(a_forced_recovery_is_repeated_only_when_its_order_has_expired)
{
    struct surveyed s = three_replicas();

    s.states[1] = s.states[2] = (struct replica_state){0};
    s.partition.takeover = (struct image_takeover){s.states[0].id, 1004, 1004, 1004};
    CHECK_EQ(outcome(&s), SURVEY_ELECTS);
    s.states[0].term = 1004;
    CHECK_EQ(outcome(&s), SURVEY_NEEDS_FORCE);
}

TEST(the_state_of_a_replica_is_decoded_whole_or_not_at_all)
{
    struct replica_state state = three_replicas().states[1], read;
    uint8_t memory[REPLICA_STATE_BYTES_MAX];

    state.end_offset = 77;
    state.is_corrupt = true;
    state.voter_count[0] = state.voter_count[1] = PARTITION_REPLICA_COUNT_MAX;
    size_t len = replica_state_write(&state, memory);
    CHECK_EQ(len, REPLICA_STATE_BYTES_MAX);
    CHECK_EQ(replica_state_read((struct bytes){memory, len}, &read), OK);
    CHECK(read.id == state.id && read.end_offset == 77 && read.voters[0][1] == state.id);
    CHECK(read.is_corrupt);
    CHECK_EQ(replica_state_read((struct bytes){memory, --len}, &read), OK); /* an older version */
    CHECK(!read.is_corrupt);
    for (size_t shorter = 0; shorter < len; shorter++) {
        CHECK_EQ(replica_state_read((struct bytes){memory, shorter}, &read), ERR_MALFORMED);
        CHECK_EQ(read.condition, REPLICA_UNREACHABLE);
    }
    memory[0] = REPLICA_LEADING + 1;
    CHECK_EQ(replica_state_read((struct bytes){memory, len}, &read), ERR_MALFORMED);
}
