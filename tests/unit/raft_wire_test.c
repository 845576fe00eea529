/* tests/unit/raft_wire_test.c: Raft messages round-trip, and malformed ones are rejected. */
#include "broker/replica/raft_wire.h"

#include "tests/harness/test.h"

static const struct raft_configuration three = {
    .count = 3,
    .members = {{.replica_id = 0x100000000, .roles = RAFT_VOTER, .priority = 2},
                {.replica_id = 0x200000007, .roles = RAFT_VOTER | RAFT_OUTGOING, .priority = 1},
                {.replica_id = 0x300000000, .roles = RAFT_LEARNER, .start_anew = true}}};

static struct raft_snapshot snapshot = {
    .bound = {900, 7}, .delta = 5, .log_start = 880, .configuration_index = 871};

static struct raft_message message_of(enum raft_message_kind kind)
{
    struct raft_message m = {.kind = kind, .term = 9, .from = 0x100000000, .to = 0x200000007};

    switch (kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
        m.vote = (struct raft_message_vote){{77, 8}, true};
        break;
    case RAFT_PRE_VOTE_REPLY:
    case RAFT_VOTE_REPLY:
        m.vote_reply.granted = true;
        break;
    case RAFT_APPEND:
        m.append = (struct raft_message_append){.prev = {10, 2},
                                                .span = {1234, 2, {{15, 2}, {40, 9}}},
                                                .commit = 12,
                                                .round = 3,
                                                .sent_bytes = 99999,
                                                .sequence = 17,
                                                .boot = 4097};
        break;
    case RAFT_APPEND_REPLY:
        m.reply = (struct raft_message_append_reply){.status = RAFT_REJECTED,
                                                     .sequence = 17,
                                                     .boot = 4097,
                                                     .round = 3,
                                                     .sent_bytes = 99999,
                                                     .prev = {10, 2},
                                                     .match = 9,
                                                     .durable = 8,
                                                     .last = 30,
                                                     .hint = {7, 1}};
        break;
    case RAFT_SNAPSHOT:
        snapshot.configuration = three;
        m.install.snapshot = &snapshot;
        m.install.sequence = 21;
        break;
    case RAFT_TIMEOUT_NOW:
        break;
    }
    return m;
}

static void check_same(const struct raft_message *a, const struct raft_message *b)
{
    uint8_t one[RAFT_WIRE_BYTES_MAX], other[RAFT_WIRE_BYTES_MAX];
    const struct raft_wire_note note = {.delta = -3};
    size_t len = raft_wire_write(a, &note, one);

    CHECK_EQ(raft_wire_write(b, &note, other), len);
    CHECK(memcmp(one, other, len) == 0);
}

TEST(every_message_arrives_as_it_was_sent)
{
    for (int kind = RAFT_PRE_VOTE; kind <= RAFT_TIMEOUT_NOW; kind++) {
        struct raft_message m = message_of((enum raft_message_kind)kind), back;
        struct raft_wire_note note = {.delta = 42, .append_ms = 43}, read;
        struct raft_snapshot install;
        uint8_t at[RAFT_WIRE_BYTES_MAX];
        size_t len = raft_wire_write(&m, &note, at);

        CHECK_OK(raft_wire_read((struct bytes){at, len}, &back, &read, &install));
        CHECK_EQ((int)back.kind, kind);
        CHECK_EQ(read.delta, kind == RAFT_APPEND ? 42 : 0);
        CHECK_EQ(read.append_ms, kind == RAFT_APPEND ? 43 : 0);
        check_same(&m, &back);
    }
}

TEST(an_append_carries_a_slowdown_with_or_without_a_time)
{
    struct raft_message m = message_of(RAFT_APPEND), back;
    struct raft_snapshot install;
    uint8_t at[RAFT_WIRE_BYTES_MAX];

    for (int64_t ms = 0; ms < 2; ms++) {
        struct raft_wire_note note = {.append_ms = ms, .slowdown = 1}, read;
        size_t plain = raft_wire_write(&m, &note, at);

        note.slowdown = RAFT_WIRE_SLOWDOWN_MAX;
        CHECK_EQ(raft_wire_write(&m, &note, at), plain + 1);
        CHECK_OK(raft_wire_read((struct bytes){at, plain + 1}, &back, &read, &install));
        CHECK_EQ(read.slowdown, RAFT_WIRE_SLOWDOWN_MAX);
        CHECK_EQ(read.append_ms, ms);
        at[plain]++;
        CHECK_ERR(raft_wire_read((struct bytes){at, plain + 1}, &back, &read, &install),
                  ERR_MALFORMED);
    }
}

TEST(a_message_names_the_last_truncation)
{
    struct raft_message m = message_of(RAFT_VOTE), back;
    struct raft_wire_note note = {.truncation = {2004, 1002, 77}}, read;
    struct raft_snapshot install;
    uint8_t at[RAFT_WIRE_BYTES_MAX];

    CHECK_OK(
        raft_wire_read((struct bytes){at, raft_wire_write(&m, &note, at)}, &back, &read, &install));
    CHECK(read.truncation.term == 2004 && read.truncation.previous_term == 1002 &&
          read.truncation.offset == 77);
    note.truncation.offset = -1;
    CHECK_ERR(
        raft_wire_read((struct bytes){at, raft_wire_write(&m, &note, at)}, &back, &read, &install),
        ERR_MALFORMED);
}

TEST(fields_of_an_append_keep_their_places)
{
    struct raft_message m = message_of(RAFT_APPEND), back;
    struct raft_wire_note note = {.delta = 1};
    struct raft_snapshot install;
    uint8_t at[RAFT_WIRE_BYTES_MAX];
    size_t len = raft_wire_write(&m, &note, at);

    CHECK_OK(raft_wire_read((struct bytes){at, len}, &back, &note, &install));
    CHECK_EQ(back.append.prev.index, 10);
    CHECK_EQ(back.append.span.runs[1].index, 40);
    CHECK_EQ(back.append.span.runs[1].term, 9);
    CHECK_EQ(back.append.commit, 12);
    CHECK_EQ(back.append.sequence, 17);
    CHECK_EQ(back.append.boot, 4097);
}

TEST(a_message_that_is_cut_short_or_too_long_is_refused)
{
    for (int kind = RAFT_PRE_VOTE; kind <= RAFT_TIMEOUT_NOW; kind++) {
        struct raft_message m = message_of((enum raft_message_kind)kind), back;
        struct raft_wire_note note = {0};
        struct raft_snapshot install;
        uint8_t at[RAFT_WIRE_BYTES_MAX + 1] = {0};
        size_t len = raft_wire_write(&m, &note, at);

        for (size_t cut = 0; cut <= len + 1; cut++) {
            enum err e = raft_wire_read((struct bytes){at, cut}, &back, &note, &install);
            CHECK_EQ(e, cut == len ? OK : ERR_MALFORMED);
        }
    }
}

TEST(a_configuration_that_cannot_be_is_refused)
{
    uint8_t at[RAFT_WIRE_BYTES_MAX];
    struct raft_configuration c = three, back;
    size_t len = raft_wire_write_configuration(&c, at);

    CHECK_OK(raft_wire_read_configuration((struct bytes){at, len}, &back));
    CHECK_EQ(back.count, 3);
    CHECK_EQ(back.members[1].replica_id, 0x200000007);
    CHECK(back.members[2].start_anew);
    c.members[1].replica_id = c.members[0].replica_id;
    len = raft_wire_write_configuration(&c, at);
    CHECK_EQ(raft_wire_read_configuration((struct bytes){at, len}, &back), ERR_MALFORMED);
    at[1] = RAFT_MEMBER_MAX + 1;
    CHECK_EQ(raft_wire_read_configuration((struct bytes){at, len}, &back), ERR_MALFORMED);
}

TEST(a_corruption_notice_may_grow_but_must_be_whole_and_of_a_known_kind)
{
    uint8_t memory[RAFT_WIRE_NOTICE_BYTES + 1] = {0};
    struct raft_wire_notice read;

    raft_wire_write_notice(&(struct raft_wire_notice){RAFT_NOTICE_INSIST, 77}, memory);
    CHECK_OK(raft_wire_read_notice((struct bytes){memory, sizeof(memory)}, &read));
    CHECK(read.kind == RAFT_NOTICE_INSIST && read.replica_id == 77);
    for (size_t len = 0; len < RAFT_WIRE_NOTICE_BYTES; len++) {
        CHECK_EQ(raft_wire_read_notice((struct bytes){memory, len}, &read), ERR_MALFORMED);
    }
    memory[0] = RAFT_NOTICE_INSIST + 1;
    CHECK_EQ(raft_wire_read_notice((struct bytes){memory, sizeof(memory)}, &read), ERR_MALFORMED);
}
