/* tests/unit/journal_test.c: the journal's bytes, and its files as they are filled, recycled and removed. */
#include "storage/journal/shared_journal.h"

#include "base/mem.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

/* -- bytes -- */

static struct journal_entry entry_of(int partition, struct bytes payload)
{
    return (struct journal_entry){.kind = JOURNAL_APPEND,
                                  .topic_id = uuid_random(5, 6),
                                  .partition = partition,
                                  .segment_base = 100,
                                  .position = 4000,
                                  .offset = 107,
                                  .payload = payload};
}

static size_t group_of_two(uint8_t *at)
{
    struct journal_entry a = entry_of(1, BYTES("first")), b = entry_of(2, BYTES("the second"));
    size_t len = JOURNAL_GROUP_HEADER_BYTES;
    uint32_t crc = journal_entry_write(at + len, &a, 0);

    len += journal_entry_bytes(a.payload.len);
    crc = journal_entry_write(at + len, &b, crc);
    len += journal_entry_bytes(b.payload.len);
    journal_group_seal(at,
                       &(struct journal_group){.salt = 9,
                                               .generation = 2,
                                               .sequence = 33,
                                               .core = 1,
                                               .entry_count = 2,
                                               .bytes = (uint32_t)len},
                       crc);
    return len;
}

TEST(a_group_gives_back_its_entries)
{
    uint8_t at[512];
    size_t len = group_of_two(at);
    struct journal_group g;
    struct journal_entry e;

    CHECK_OK(journal_group_read((struct bytes){at, sizeof(at)}, &g));
    CHECK_EQ(g.salt, 9);
    CHECK_EQ(g.generation, 2);
    CHECK_EQ(g.sequence, 33);
    CHECK_EQ(g.bytes, len);
    struct bytes rest = g.entries;
    CHECK_OK(journal_entry_next(&rest, &e));
    CHECK_BYTES_EQ(e.payload, BYTES("first"));
    CHECK_EQ(e.partition, 1);
    CHECK_EQ(e.segment_base, 100);
    CHECK_EQ(e.position, 4000);
    CHECK_EQ(e.offset, 107);
    CHECK_OK(journal_entry_next(&rest, &e));
    CHECK_BYTES_EQ(e.payload, BYTES("the second"));
    CHECK_ERR(journal_entry_next(&rest, &e), ERR_NOT_FOUND);
}

TEST(a_group_with_any_wrong_bit_is_none)
{
    uint8_t at[512];
    size_t len = group_of_two(at);
    struct journal_group g;

    for (size_t i = 0; i < len; i++) {
        for (int bit = 0; bit < 8; bit++) {
            at[i] ^= (uint8_t)(1 << bit);
            CHECK_ERR(journal_group_read((struct bytes){at, sizeof(at)}, &g), ERR_CORRUPT);
            at[i] ^= (uint8_t)(1 << bit);
        }
    }
    for (size_t i = 0; i < len; i++) {
        CHECK_ERR(journal_group_read((struct bytes){at, i}, &g),
                  i < JOURNAL_GROUP_HEADER_BYTES ? ERR_CORRUPT : ERR_AGAIN);
    }
}

TEST(a_file_header_is_whole_or_not_there)
{
    uint8_t block[JOURNAL_BLOCK_BYTES] = {0};
    struct journal_file_header h = {.incarnation = 1,
                                    .core = 2,
                                    .number = 3,
                                    .generation = 4,
                                    .first_sequence = 5,
                                    .durable_before = 6,
                                    .live_from = 7,
                                    .salt = 8};
    struct journal_file_header got;

    CHECK_ERR(journal_file_header_read((struct bytes){block, sizeof(block)}, &got), ERR_NOT_FOUND);
    journal_file_header_write(block, &h);
    CHECK_OK(journal_file_header_read((struct bytes){block, sizeof(block)}, &got));
    CHECK_EQ(got.incarnation, h.incarnation);
    CHECK_EQ(got.core, h.core);
    CHECK_EQ(got.number, h.number);
    CHECK_EQ(got.generation, h.generation);
    CHECK_EQ(got.first_sequence, h.first_sequence);
    CHECK_EQ(got.durable_before, h.durable_before);
    CHECK_EQ(got.live_from, h.live_from);
    CHECK_EQ(got.salt, h.salt);
    for (int i = 0; i < 72; i++) {
        block[i] ^= 4;
        CHECK(journal_file_header_read((struct bytes){block, sizeof(block)}, &got) != OK);
        block[i] ^= 4;
    }
}

TEST(entries_that_make_no_sense_are_refused)
{
    uint8_t at[JOURNAL_ENTRY_HEADER_BYTES + 8] = {0};
    struct journal_entry e = entry_of(1, BYTES("12345678")), got;
    struct bytes rest = {at, sizeof(at)};

    (void)journal_entry_write(at, &e, 0);
    at[0] = 9; /* a kind from the future */
    CHECK_ERR(journal_entry_next(&rest, &got), ERR_CORRUPT);
    at[0] = JOURNAL_TRUNCATE; /* with a payload */
    CHECK_ERR(journal_entry_next(&rest, &got), ERR_CORRUPT);
    at[0] = JOURNAL_APPEND;
    at[7] = 9; /* more payload than there is */
    CHECK_ERR(journal_entry_next(&rest, &got), ERR_CORRUPT);
    at[7] = 8;
    at[48] = 0x80; /* a negative offset */
    CHECK_ERR(journal_entry_next(&rest, &got), ERR_CORRUPT);
    at[48] = 0;
    rest.len = JOURNAL_ENTRY_HEADER_BYTES - 1;
    CHECK_ERR(journal_entry_next(&rest, &got), ERR_CORRUPT);
}

/* -- files -- */

struct bench {
    struct sim *sim;
    struct sim_node *node;
    struct shared_journal shared;
    struct journal_member member;
};

static void begin(struct bench *b)
{
    b->sim = sim_new(1, NULL);
    b->node = sim_node_add(b->sim, "10.0.0.1");
    sim_disk_put_dir(sim_node_disk(b->node), "/j");
    CHECK_OK(shared_journal_init(&b->shared, sim_node_env(b->node)));
    journal_init(&b->shared.files, sim_node_env(b->node), "/j", 0, 1);
    b->shared.files.file_bytes = 32 << 10;
    b->shared.files.bytes_max = 128 << 10;
    shared_journal_join(&b->shared, &b->member, NULL);
}

static void end(struct bench *b)
{
    shared_journal_stop(&b->shared);
    shared_journal_leave(&b->member);
    shared_journal_deinit(&b->shared);
    CHECK_EQ(sim_node_handle_count(b->node), 0);
    sim_free(b->sim);
}

static enum err add(struct bench *b, size_t len)
{
    static const uint8_t zeroes[200 << 10];
    struct journal_entry e = entry_of(1, (struct bytes){zeroes, len});

    return journal_add(&b->member, &e);
}

static bool begin_group(struct bench *b)
{
    (void)journal_hand_in(&b->member, (struct journal_offer){.is_allowed = true});
    return journal_group_begin(&b->member) != NULL;
}

static void end_group(struct bench *b, enum err expected)
{
    struct journal_news news;

    journal_group_end(&b->member, "a test");
    journal_take_news(&b->member, &news);
    CHECK(news.err == expected && news.is_durable == (expected == OK));
    if (expected != OK) {
        journal_drop(&b->member, false);
    }
}

static bool commit(struct bench *b)
{
    bool begun = begin_group(b);

    if (begun) {
        CHECK_OK(journal_write(&b->shared.files.write));
        CHECK_OK(journal_sync(&b->shared.files.write));
        end_group(b, OK);
    }
    return begun;
}

TEST(a_journal_nobody_writes_to_has_no_file_and_no_memory)
{
    struct bench b;

    begin(&b);

    CHECK(!begin_group(&b));
    CHECK_EQ(b.shared.files.bytes, 0);
    CHECK(b.member.open.at == NULL && b.shared.files.header == NULL);
    end(&b);
}

TEST(files_fill_one_after_the_other_up_to_the_limit)
{
    struct bench b;
    int groups = 0;

    begin(&b);

    while (add(&b, 8000) == OK) {
        CHECK(commit(&b));
        groups++;
    }
    CHECK_EQ(groups, 4 * 3 - 1); /* groups of two blocks in files of seven; the last room is kept */
    struct journal_entry synced = entry_of(1, BYTES(""));
    synced.kind = JOURNAL_SYNCED;
    for (int i = 0; i < 2; i++) {
        CHECK_OK(journal_add(&b.member, &synced));
        CHECK(commit(&b));
    }
    CHECK_EQ(b.shared.files.used.len, 4);
    CHECK(b.shared.files.wanted);
    /* Recycled, the oldest takes more. */
    journal_pin_set(&b.member, 3);
    CHECK_EQ(b.shared.files.spare.len, 2);
    CHECK(!b.shared.files.wanted);
    CHECK_OK(add(&b, 8000));
    CHECK(commit(&b));
    CHECK_EQ(b.shared.files.current->generation, 5);
    CHECK_EQ(b.shared.files.current->number, 1);
    CHECK_EQ(b.shared.files.used.len, 3);
    end(&b);
}

/* A replica that cannot save its vote has to restart, so a burst of records must not refuse it. */
TEST(a_full_group_still_takes_the_state_of_a_replica)
{
    struct bench b;
    struct journal_entry note = entry_of(1, BYTES("term and vote"));

    begin(&b);
    b.shared.files.bytes_max = UINT64_C(8) * JOURNAL_FILE_BYTES;
    for (size_t len = 128 << 10; len > 0; len /= 2) {
        while (add(&b, len) == OK) {
            CHECK(b.member.open.len <= JOURNAL_GROUP_BYTES_MAX);
        }
    }
    CHECK_ERR(journal_add(&b.member, &note), ERR_LIMIT);
    note.kind = JOURNAL_NOTE;
    CHECK_OK(journal_add(&b.member, &note));
    CHECK_OK(journal_add(&b.member, &(struct journal_entry){.kind = JOURNAL_TRUNCATE}));
    note.kind = JOURNAL_RESET;
    CHECK_OK(journal_add(&b.member, &note));
    CHECK(commit(&b));
    end(&b);
}

TEST(records_leave_room_in_the_last_file_for_the_state_of_a_replica)
{
    struct bench b;
    struct journal_entry note = entry_of(1, BYTES("term and vote"));

    begin(&b);
    while (journal_wants(&b.member, 100)) {
        CHECK_OK(add(&b, 100));
        CHECK(commit(&b));
    }
    note.kind = JOURNAL_NOTE;
    CHECK_OK(journal_add(&b.member, &note));
    CHECK(commit(&b));
    end(&b);
}

TEST(an_append_larger_than_a_file_gets_a_larger_file_that_is_removed_later)
{
    struct bench b;

    begin(&b);
    CHECK_OK(add(&b, 100));
    CHECK(commit(&b));
    CHECK_OK(add(&b, 80 << 10));
    CHECK(commit(&b));
    CHECK(b.shared.files.current->bytes > 80 << 10);
    CHECK_ERR(add(&b, 80 << 10), ERR_LIMIT);
    journal_recycle(&b.shared.files, UINT64_MAX);
    CHECK_EQ(b.shared.files.used.len, 0);
    CHECK_EQ(b.shared.files.gone.len, 2); /* with the older one, so that no hole is left */
    CHECK_OK(add(&b, 200 << 10));         /* alone, it may pass the limit */
    CHECK(commit(&b));
    end(&b);
}

TEST(a_failed_group_is_dropped_and_its_file_left_alone)
{
    struct bench b;

    begin(&b);

    CHECK_OK(add(&b, 100));
    CHECK(commit(&b));
    CHECK_OK(add(&b, 100));
    CHECK(begin_group(&b));
    CHECK(b.shared.files.busy);
    CHECK_OK(add(&b, 100));
    sim_disk_fault_add(sim_node_disk(b.node),
                       &(struct sim_disk_fault){.op = SIM_DISK_SYNC, .nth = 1, .err = ERR_IO});
    CHECK_OK(journal_write(&b.shared.files.write));
    CHECK_ERR(journal_sync(&b.shared.files.write), ERR_IO);
    end_group(&b, ERR_IO);
    CHECK_EQ(b.member.open.entry_count, 0);
    CHECK(!commit(&b));
    CHECK_OK(add(&b, 100));
    CHECK(commit(&b));
    CHECK_EQ(b.shared.files.current->number, 2);
    CHECK_EQ(b.shared.files.sequence_durable, 3);
    journal_recycle(&b.shared.files, UINT64_MAX);
    CHECK_EQ(b.shared.files.gone.len, 1);
    end(&b);
}

TEST(a_small_group_in_new_blocks_writes_zeroes_behind_itself_once)
{
    struct bench b;
    const size_t block = JOURNAL_BLOCK_BYTES;

    begin(&b);
    CHECK_OK(add(&b, 100));
    CHECK(commit(&b));
    CHECK_EQ(b.shared.files.write.ahead, (32 << 10) - 2 * block);
    CHECK_EQ(sim_disk_used(sim_node_disk(b.node)), 32 << 10);
    for (int i = 0; i < 6; i++) {
        CHECK_OK(add(&b, 100));
        CHECK(commit(&b));
        CHECK_EQ(b.shared.files.write.ahead, 0);
    }
    /* A file that is used again has its blocks. */
    journal_recycle(&b.shared.files, UINT64_MAX);
    CHECK_OK(add(&b, 100));
    CHECK(commit(&b));
    CHECK_EQ(b.shared.files.current->number, 1);
    CHECK_EQ(b.shared.files.write.ahead, 0);
    end(&b);
}

TEST(the_zeroes_that_a_group_waits_for_are_in_proportion_to_its_size)
{
    static const size_t payloads[] = {100, 10000, 100000, 200000};
    static const size_t zeroes[] = {96 << 10, 288 << 10, 1 << 20, 0};

    for (size_t i = 0; i < COUNT_OF(payloads); i++) {
        struct bench b;

        begin(&b);
        b.shared.files.file_bytes = b.shared.files.bytes_max = JOURNAL_FILE_BYTES;
        CHECK_OK(add(&b, payloads[i]));
        CHECK(commit(&b));
        CHECK_EQ(b.shared.files.write.ahead, zeroes[i]);
        end(&b);
    }
}

TEST(a_group_is_written_even_if_there_is_no_memory_for_zeroes)
{
    struct bench b;

    begin(&b);
    CHECK_OK(add(&b, 100));
    CHECK(begin_group(&b));
    CHECK(b.shared.files.write.ahead > 0);
    (void)mem_fail_nth(1);
    CHECK_OK(journal_write(&b.shared.files.write));
    CHECK_OK(journal_sync(&b.shared.files.write));
    (void)mem_fail_nth(0);
    end_group(&b, OK);
    CHECK_EQ(b.shared.files.sequence_durable, 1);
    end(&b);
}

TEST(a_file_for_which_there_is_no_space_is_not_left_behind)
{
    struct bench b;

    begin(&b);

    sim_disk_capacity_set(sim_node_disk(b.node), 8192);
    CHECK_OK(add(&b, 100));
    CHECK(begin_group(&b));
    CHECK_ERR(journal_write(&b.shared.files.write), ERR_NOSPACE);
    end_group(&b, ERR_NOSPACE);
    CHECK_EQ(sim_disk_used(sim_node_disk(b.node)), 0);
    end(&b);
}

TEST(idle_buffers_are_given_back)
{
    struct bench b;

    begin(&b);
    CHECK_OK(add(&b, 100));
    CHECK(!journal_shrink(&b.member));
    CHECK(commit(&b));
    CHECK(journal_shrink(&b.member));
    CHECK(!journal_shrink(&b.member));
    CHECK(b.member.open.at == NULL && b.member.flying.at == NULL);
    CHECK_OK(add(&b, 100));
    CHECK(commit(&b));
    end(&b);
}

TEST(without_memory_an_entry_is_refused_and_nothing_changes)
{
    struct bench b;

    begin(&b);
    (void)mem_fail_nth(1);
    CHECK_ERR(add(&b, 100), ERR_NOMEM);
    CHECK_EQ(b.member.open.entry_count, 0);
    CHECK_OK(add(&b, 100));
    for (uint64_t nth = 1; nth <= 2; nth++) { /* the header's page, the file's state */
        (void)mem_fail_nth(nth);
        CHECK(!begin_group(&b));
        sim_run_for(b.sim, 2000);
        (void)mem_fail_nth(0);
        mem_free(b.shared.files.header);
        b.shared.files.header = NULL;
    }
    CHECK(commit(&b));
    end(&b);
}

/* A copy-on-write file system can refuse a write into preallocated space. */
TEST(a_full_journal_has_room_for_the_retry_after_a_write_found_the_disk_full)
{
    struct bench b;

    begin(&b);
    while (b.shared.files.used.len < 4) {
        CHECK_OK(add(&b, 8000));
        CHECK(commit(&b));
    }
    sim_disk_fault_add(
        sim_node_disk(b.node),
        &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_NOSPACE});
    CHECK_OK(add(&b, 100));
    CHECK(begin_group(&b));
    CHECK_ERR(journal_write(&b.shared.files.write), ERR_NOSPACE);
    end_group(&b, ERR_NOSPACE);
    CHECK_OK(journal_add(&b.member, &(struct journal_entry){.kind = JOURNAL_TRUNCATE}));
    CHECK(commit(&b));
    end(&b);
}
