/* tests/unit/raft_takeover_test.c: which replica may lead without an election, and what it writes first. */
#include "raft/raft.h"
#include "tests/harness/test.h"
#include "tests/raft/single.h"

enum { TERM = 3, ORDER = 7 };

static struct single *started(struct arena *arena, const struct raft_configuration *c, bool damaged)
{
    static const struct raft_bound run = {5, 2};
    struct single *s = ARENA_NEW(arena, struct single);

    single_init(s, &(struct raft_start){.configuration = c, .term = TERM, .damaged = damaged}, &run,
                1);
    return s;
}

static void order(struct single *s, uint32_t term, bool forced)
{
    single_step(s, &(struct raft_in){.kind = RAFT_IN_TAKE_OVER,
                                     .takeover = {.term = term, .forced = forced}});
}

TEST(one_of_two_takes_over_once_its_vote_is_durable)
{
    struct raft_configuration c = single_voters(2);
    struct single *s = started(arena, &c, false);

    order(s, ORDER, false);
    CHECK(s->view.role == RAFT_CANDIDATE && s->view.term == ORDER && s->view.vote == 1);
    CHECK_EQ(single_count(s, RAFT_OUT_SEND) + single_count(s, RAFT_OUT_APPEND), 0);
    CHECK(raft_deadline(s->raft) == UINT64_MAX); /* a slow disk must not end the takeover */
    single_do(s, RAFT_IN_CAMPAIGN);
    CHECK(s->view.role == RAFT_CANDIDATE && s->view.term == ORDER);

    single_durable(s, s->ticket);
    const struct raft_out *first = single_find(s, RAFT_OUT_APPEND);
    CHECK(s->view.role == RAFT_LEADER && first != NULL);
    CHECK(first->append.source == RAFT_ENTRY_CONFIGURATION && first->append.last.term == ORDER);
    raft_configuration_get(s->raft, &c);
    CHECK(c.count == 2 && c.members[0].roles == RAFT_VOTER && c.members[1].roles == RAFT_LEARNER);
    CHECK(s->view.commit < s->view.last.index);
    single_durable(s, s->ticket);
    CHECK_EQ(s->view.commit, s->view.last.index);
}

TEST(an_order_expires_when_the_term_is_reached)
{
    struct raft_configuration c = single_voters(2);
    struct single *s = started(arena, &c, false);

    order(s, TERM, false);
    CHECK_EQ(s->out_count, 0);
    order(s, TERM, true);
    CHECK_EQ(s->out_count, 0);
}

TEST(a_replica_that_is_not_essential_only_lets_the_order_expire)
{
    enum { V = RAFT_VOTER, O = RAFT_OUTGOING, L = RAFT_LEARNER };
    static const struct {
        uint8_t roles[3]; /* this replica's role comes first */
        bool damaged, essential;
    } cases[] = {
        {{V, V, L}, false, true},         {{V | O, O, V}, false, true},
        {{V | O, V, L}, false, true},     {{V, V, V}, false, false},
        {{L, V, L}, false, false},        {{V, V, L}, true, false},
        {{V, V | O, L}, false, false},    {{O, V | O, V}, false, false},
        {{V | O, V | O, V}, true, false}, {{V | O, V | O, O}, true, false},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct raft_configuration c = single_voters(3);

        for (uint32_t k = 0; k < c.count; k++) {
            c.members[k].roles = cases[i].roles[k];
        }
        struct single *s = started(arena, &c, cases[i].damaged);
        CHECK_EQ(s->view.essential, cases[i].essential);
        order(s, ORDER, false);
        single_durable(s, s->ticket);
        CHECK_EQ(s->view.term, ORDER);
        CHECK_EQ(s->view.role, cases[i].essential ? RAFT_LEADER : RAFT_FOLLOWER);
    }
}

TEST(a_leader_of_a_later_term_ends_a_takeover)
{
    struct raft_configuration c = single_voters(2);
    struct single *s = started(arena, &c, false);

    order(s, ORDER, false);
    single_receive(s,
                   &(struct raft_message){
                       .kind = RAFT_APPEND, .term = ORDER + 1, .from = 2, .append.prev = {5, 2}});
    single_durable(s, s->ticket);
    CHECK(s->view.role == RAFT_FOLLOWER && s->view.leader == 2);
}

TEST(a_forced_takeover_drops_the_others_and_needs_no_configuration)
{
    for (uint32_t voters = 0; voters <= 3; voters += 3) {
        struct raft_configuration c = single_voters(voters);
        struct single *s = started(arena, &c, true);

        order(s, ORDER, true);
        CHECK(single_find(s, RAFT_OUT_UNFENCED) != NULL);
        single_durable(s, s->ticket);
        CHECK(s->view.role == RAFT_LEADER && single_count(s, RAFT_OUT_SEND) == 0);
        raft_configuration_get(s->raft, &c);
        CHECK(c.count == 1 && c.members[0].replica_id == 1 && c.members[0].roles == RAFT_VOTER);
        single_durable(s, s->ticket);
        CHECK_EQ(s->view.commit, s->view.last.index);
    }
}

/* ---- tie-breaks ---- */

static void vote(struct single *s, enum raft_message_kind kind, uint32_t term, uint64_t from,
                 bool granted)
{
    single_receive(s, &(struct raft_message){
                          .kind = kind, .term = term, .from = from, .vote_reply.granted = granted});
}

/* Replicas 1 and 2 are the pair. Replica 3 is being added or removed. */
static struct single *started_in_change(struct arena *arena, bool grows)
{
    struct raft_configuration c = single_voters(3);

    c.members[0].roles = c.members[1].roles = RAFT_VOTER | RAFT_OUTGOING;
    c.members[2].roles = grows ? RAFT_VOTER : RAFT_OUTGOING;
    return started(arena, &c, false);
}

TEST(a_tie_break_needs_a_majority_of_three_and_ends_with_three_voters)
{
    for (int grows = 0; grows < 2; grows++) {
        struct single *s = started_in_change(arena, grows);
        struct raft_configuration c;

        single_do(s, RAFT_IN_CAMPAIGN);
        vote(s, RAFT_PRE_VOTE_REPLY, TERM, 2, false);
        CHECK(!s->view.essential && !s->view.wins_tie_break);
        vote(s, RAFT_PRE_VOTE_REPLY, TERM + 1, 3, true);
        CHECK(s->view.wins_tie_break && s->view.term == TERM);
        order(s, ORDER, false);
        single_durable(s, s->ticket);
        CHECK(s->view.role == RAFT_CANDIDATE && s->view.term == ORDER);
        vote(s, RAFT_VOTE_REPLY, ORDER, 3, true);
        single_durable(s, s->ticket);
        CHECK(s->view.role == RAFT_LEADER && s->view.joint && s->view.commit < s->view.last.index);
        single_acked(s, 3);
        raft_configuration_get(s->raft, &c);
        CHECK(!s->view.joint && c.count == 3 && c.members[2].roles == RAFT_VOTER);
    }
}

TEST(a_tie_break_is_valid_for_one_election_only)
{
    struct single *s = started_in_change(arena, true);

    order(s, ORDER, false);
    single_durable(s, s->ticket);
    single_time(s, raft_deadline(s->raft));
    vote(s, RAFT_PRE_VOTE_REPLY, ORDER + 1, 3, true);
    CHECK(s->view.role == RAFT_PRE_CANDIDATE && s->view.term == ORDER);
}

TEST(a_removed_replica_wins_a_tie_break_but_commits_nothing)
{
    static const struct raft_bound run = {5, 2};
    struct raft_configuration joint = single_voters(3), pair = single_voters(2);
    struct single *s = ARENA_NEW(arena, struct single);

    joint.members[0].roles = RAFT_OUTGOING;
    joint.members[1].roles = joint.members[2].roles = RAFT_VOTER | RAFT_OUTGOING;
    pair.members[0].replica_id = 3;
    single_init(s,
                &(struct raft_start){.configuration = &pair,
                                     .configuration_index = 5,
                                     .previous = &joint,
                                     .previous_index = 4,
                                     .commit = 4,
                                     .term = TERM},
                &run, 1);
    order(s, ORDER, false);
    single_durable(s, s->ticket);
    vote(s, RAFT_VOTE_REPLY, ORDER, 2, true);
    single_durable(s, s->ticket);
    single_acked(s, 2);
    CHECK(s->view.role == RAFT_LEADER && s->view.commit == 4 && !s->view.wins_tie_break);
}

TEST(a_foreign_order_only_raises_the_term)
{
    struct raft_configuration c = single_voters(2);
    struct single *s = started(arena, &c, false);

    single_step(s, &(struct raft_in){.kind = RAFT_IN_TAKE_OVER,
                                     .takeover = {.term = ORDER, .is_foreign = true}});
    single_durable(s, s->ticket);
    CHECK(s->view.role == RAFT_FOLLOWER && s->view.term == ORDER && s->view.vote == 0);
}
