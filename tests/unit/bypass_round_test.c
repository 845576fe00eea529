/* tests/unit/bypass_round_test.c: several logs that bypass the journal in shared rounds, and the padding of their files. */
#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

/* One batch is moderate traffic for a log. Log 0 holds metadata, and never bypasses the journal. */
enum { BYPASS_BYTES = 16000, FIRST = 1, LAST = 3, WARM_ROUNDS = 6, SEGMENT_BYTES = 64 << 20 };
enum { TURNS_MAX = 1000, TURN_US = 20, OPERATIONS_MAX = 1000, IDLE_US = 1100 * 1000 };

static const struct storage_sent batch = {
    .records = 5, .value_bytes = 1000, .timestamp = 1000, .producer = -1};

static struct storage_host *started(struct sim **sim, uint64_t seed, int64_t segment_bytes)
{
    struct sim_profile profile = work_rough();

    profile.direct_refused = false;
    struct storage_host *h = work_host(sim, seed, &profile);
    h->bypass_bytes = BYPASS_BYTES;
    h->journal_file_bytes = 256 << 10;
    h->memory_bytes = 16 << 20;
    for (int i = FIRST; i <= LAST; i++) {
        h->logs[i].settings.segment_bytes = segment_bytes;
    }
    CHECK_OK(storage_start(h, 1));
    return h;
}

/* Sets the preferred way of writing as a trial would, and prevents further trials. */
static void prefer(struct storage_host *h, bool bypass)
{
    struct bypass_trial *t = &h->stores[0]->disk->trial;

    t->prefers_bypass = bypass;
    t->pause = UINT32_MAX;
}

/* Ends early if the machine crashes. */
static void rounds(struct storage_host *h, int count, int last_log)
{
    for (int n = 0; n < count && !sim_node_crashed(h->node); n++) {
        for (int i = FIRST; i <= last_log; i++) {
            enum err e = storage_append(h, i, &batch);

            CHECK(e == OK || h->logs_may_fail);
        }
        storage_settle(h);
    }
}

static struct storage_host *bypassing(struct sim **sim, uint64_t seed, int64_t segment_bytes)
{
    struct storage_host *h = started(sim, seed, segment_bytes);

    prefer(h, true);
    rounds(h, WARM_ROUNDS, LAST);
    for (int i = FIRST; i <= LAST; i++) {
        CHECK_EQ(h->logs[i].log->bypass.way, BYPASS_FLOWS);
    }
    return h;
}

/* By how much the files of a log are longer than its segments. */
static int64_t padding_of(struct storage_host *h, int log)
{
    const struct plog *l = h->logs[log].log;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    int64_t sum = 0;

    plog_dir(l, dir);
    list_for_each (&l->segments, link) {
        const struct segment *g = CONTAINER_OF(link, struct segment, link);
        struct buf content;

        buf_init(&content, SEGMENT_BYTES);
        segment_path(dir, &g->name, ".log", path);
        CHECK_OK(sim_disk_peek(sim_node_disk(h->node), path, &content));
        CHECK(!g->sealed || content.len == g->summary.bytes);
        sum += (int64_t)content.len - (int64_t)g->summary.bytes;
        buf_deinit(&content);
    }
    return sum;
}

TEST(logs_that_share_a_large_load_are_written_once_and_synced_in_their_round)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, SEGMENT_BYTES);
    struct store_stats before = h->stores[0]->stats;

    rounds(h, 10, LAST);
    CHECK_EQ(h->stores[0]->stats.groups - before.groups, 10);
    CHECK_EQ(h->stores[0]->stats.group_bytes - before.group_bytes, 10 * JOURNAL_BLOCK_BYTES);
    CHECK_EQ(h->stores[0]->stats.syncs, before.syncs);
    storage_check(h);
    work_end(h, sim);
}

TEST(the_same_logs_stay_in_the_journal_if_that_is_preferred)
{
    struct sim *sim;
    struct storage_host *h = started(&sim, 1, SEGMENT_BYTES);

    prefer(h, false);
    rounds(h, WARM_ROUNDS, LAST);
    CHECK_EQ(h->logs[FIRST].log->bypass.way, BYPASS_NOT);
    work_end(h, sim);
}

TEST(a_bypass_removes_its_padding_before_it_returns_to_the_journal)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, SEGMENT_BYTES);

    CHECK(padding_of(h, FIRST) > 0);
    prefer(h, false);
    rounds(h, 3, FIRST);
    CHECK_EQ(h->logs[FIRST].log->bypass.way, BYPASS_NOT);
    CHECK(padding_of(h, FIRST) <= 0);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    work_end(h, sim);
}

TEST(an_idle_store_has_no_padding_and_bypasses_the_journal_again_later)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, SEGMENT_BYTES);

    sim_run_for(sim, IDLE_US);
    storage_settle(h);
    CHECK_EQ(padding_of(h, LAST), 0);
    CHECK(h->stores[0]->stage.at == NULL);
    rounds(h, 1, LAST);
    CHECK(padding_of(h, LAST) > 0);
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
    CHECK_EQ(padding_of(h, LAST), 0);
    storage_check(h);
    work_end(h, sim);
}

TEST(a_silent_bypass_removes_its_padding_before_its_journal_file_is_reused)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, SEGMENT_BYTES);

    for (int i = 0; i < TURNS_MAX && h->logs[LAST].log->bypass.way != BYPASS_NOT; i++) {
        const struct storage_sent large = {.records = 40, .value_bytes = 1000, .producer = -1};

        CHECK_OK(storage_append(h, 0, &large));
        storage_settle(h);
    }
    CHECK_EQ(h->logs[LAST].log->bypass.way, BYPASS_NOT);
    CHECK_EQ(padding_of(h, LAST), 0);
    work_end(h, sim);
}

static void turn_until_durable(struct storage_host *h, int log, int64_t offset)
{
    for (int i = 0; i < TURNS_MAX * 10 && plog_durable_end(h->logs[log].log) < offset; i++) {
        sim_run_for(h->sim, TURN_US);
        (void)storage_turn(h);
    }
    CHECK_EQ(plog_durable_end(h->logs[log].log), offset);
}

/* One batch is acknowledged while a second one waits. */
static const struct plog *half_acknowledged(struct storage_host *h)
{
    const struct plog *l = h->logs[FIRST].log;

    CHECK_OK(storage_append(h, FIRST, &batch));
    int64_t first_end = plog_end(l);
    (void)storage_turn(h);
    CHECK_OK(storage_append(h, FIRST, &batch));
    turn_until_durable(h, FIRST, first_end);
    CHECK(!l->flush_busy && l->flushed_at == l->stable.at);
    return l;
}

TEST(a_round_waits_briefly_for_the_producers_that_were_just_answered)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, SEGMENT_BYTES);
    const struct plog *l = half_acknowledged(h);

    CHECK_OK(storage_append(h, FIRST, &batch));
    (void)storage_turn(h);
    CHECK(l->flush_busy && l->bypass.goal.at == l->end.at);
    storage_settle(h);

    l = half_acknowledged(h); /* this time the producers send nothing more */
    CHECK(store_deadline_us(h->stores[0]) <= env_now_us(h->env) + 2000);
    turn_until_durable(h, FIRST, plog_end(l));
    work_end(h, sim);
}

TEST(logs_that_are_out_of_step_join_one_round)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, SEGMENT_BYTES);
    const struct plog *first = half_acknowledged(h), *last = h->logs[LAST].log;

    CHECK_OK(storage_append(h, LAST, &batch));
    (void)storage_turn(h);
    CHECK(!last->flush_busy);
    CHECK_OK(storage_append(h, FIRST, &batch));
    (void)storage_turn(h);
    CHECK(first->flush_busy && last->flush_busy);
    storage_settle(h);

    (void)half_acknowledged(h); /* a log with much to write does not wait */
    for (int i = 0; i < 4; i++) {
        CHECK_OK(storage_append(h, LAST, &batch));
    }
    (void)storage_turn(h);
    CHECK(last->flush_busy);
    work_end(h, sim);
}

/* The rounds fill and roll segments, and the pause removes the padding. */
static void busy_then_idle(struct storage_host *h)
{
    h->logs_may_fail = true;
    rounds(h, 4, LAST);
    sim_run_for(h->sim, IDLE_US);
    storage_settle(h);
    rounds(h, 1, LAST);
    prefer(h, false);
    rounds(h, 3, LAST);
}

TEST(a_kill_or_a_power_loss_at_any_step_of_padded_rounds_loses_nothing)
{
    bool crashed = true;

    for (uint64_t n = 1; crashed; n++) {
        struct sim *sim;
        struct storage_host *h = bypassing(&sim, n, 43000);

        CHECK(n < OPERATIONS_MAX);
        (n % 3 == 0 ? sim_disk_kill_in : sim_disk_crash_in)(sim_node_disk(h->node), n);
        busy_then_idle(h);
        crashed = sim_node_crashed(h->node);
        sim_disk_crash_in(sim_node_disk(h->node), 0);
        CHECK_OK(storage_crash_and_restart(h, 1, n % 3 != 0));
        storage_check(h);
        CHECK_EQ(padding_of(h, FIRST) + padding_of(h, LAST), 0);
        work_end(h, sim);
    }
}

/* Returns whether the fault was reached. */
static bool fail_once(uint64_t nth, enum err e)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, nth, 43000);
    struct sim_disk *disk = sim_node_disk(h->node);
    int failed = 0;

    sim_disk_fault_add(disk, &(struct sim_disk_fault){
                                 .op = SIM_DISK_ANY, .path_part = ".log", .nth = nth, .err = e});
    busy_then_idle(h);
    bool reached = sim_disk_fault_count(disk) > 0;
    for (int i = FIRST; i <= LAST; i++) {
        failed += h->logs[i].log->failure != OK;
    }
    CHECK(failed <= 1);
    sim_disk_faults_clear(disk);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    work_end(h, sim);
    return reached;
}

TEST(an_error_at_any_step_of_a_round_fails_one_log_at_most_and_loses_nothing)
{
    for (uint64_t nth = 1; fail_once(nth, ERR_IO) && fail_once(nth, ERR_NOSPACE); nth++) {
        CHECK(nth < OPERATIONS_MAX);
    }
}

static const struct storage_sent huge_batch = {
    .records = 300, .value_bytes = 1000, .timestamp = 1000, .producer = -1};

static bool ends_in_huge_chunk(const struct plog *l)
{
    return CONTAINER_OF(l->chunks.head.prev, const struct chunk, in_log)->is_huge;
}

TEST(a_power_loss_or_an_error_at_any_step_of_writes_from_a_huge_chunk_loses_nothing)
{
    bool reached = true;

    for (uint64_t n = 2; reached || n % 2 == 1; n++) {
        struct sim *sim;
        struct storage_host *h = bypassing(&sim, n, SEGMENT_BYTES);
        struct sim_disk *disk = sim_node_disk(h->node);

        CHECK(n < OPERATIONS_MAX);
        store_memory_set(h->stores[0], 32 << 20, SIZE_MAX);
        CHECK_OK(storage_append(h, FIRST, &huge_batch));
        CHECK(ends_in_huge_chunk(h->logs[FIRST].log));
        h->logs_may_fail = true;
        if (n % 2 == 0) {
            sim_disk_fault_add(
                disk, &(struct sim_disk_fault){
                          .op = SIM_DISK_ANY, .path_part = ".log", .nth = n / 2, .err = ERR_IO});
        } else {
            sim_disk_crash_in(disk, n / 2);
        }
        rounds(h, 2, LAST);
        reached = sim_node_crashed(h->node);
        sim_disk_crash_in(disk, 0);
        sim_disk_faults_clear(disk);
        CHECK_OK(storage_crash_and_restart(h, 1, true));
        storage_check(h);
        work_end(h, sim);
    }
}

TEST(huge_chunks_need_plenty_of_memory_and_stay_aligned_through_reuse_cuts_and_rolls)
{
    struct sim *sim;
    struct storage_host *h = bypassing(&sim, 1, 5 << 20);
    const struct plog *l = h->logs[FIRST].log;

    CHECK_OK(storage_append(h, FIRST, &huge_batch));
    CHECK(!ends_in_huge_chunk(l));
    store_memory_set(h->stores[0], 32 << 20, SIZE_MAX);
    for (uint64_t nth = 1; nth <= 2; nth++) {
        (void)mem_fail_nth(nth);
        CHECK(chunk_huge_new(h->stores[0]->chunks, 0) == NULL);
    }
    for (int i = 0; i < 14; i++) {
        CHECK_OK(storage_append(h, FIRST, &huge_batch));
        const int64_t middle = plog_end(l);

        CHECK_OK(storage_append(h, FIRST, &huge_batch));
        storage_settle(h);
        if (i % 5 == 4) {
            CHECK_OK(storage_truncate(h, FIRST, middle));
        }
    }
    CHECK(ends_in_huge_chunk(l) && l->segments.len > 1);
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check(h);
    work_end(h, sim);
}
