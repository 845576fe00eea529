/* tests/unit/erasure_test.c: deleted records disappear from the journal directory, and nothing else does. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/unit/store_work.h"

enum { SECOND_US = 1000 * 1000, DELAY_S = 5, FILE_BYTES_MAX = 64 << 20, DELETED = 1, KEPT = 2 };

static void pass_seconds(struct storage_host *h, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        sim_run_for(h->sim, SECOND_US);
        storage_settle(h);
    }
}

static void append(struct storage_host *h, int log, int value_bytes)
{
    CHECK_OK(storage_append(
        h, log,
        &(struct storage_sent){
            .records = 1, .value_bytes = value_bytes, .timestamp = 1000 + log, .producer = -1}));
    storage_settle(h);
}

static struct storage_host *started(struct sim **sim)
{
    struct sim_profile profile = work_forgetful();
    struct storage_host *h = work_host(sim, 4, &profile);

    CHECK_OK(storage_start(h, 1));
    h->stores[0]->config.erase_delay_us = (uint64_t)DELAY_S * SECOND_US;
    return h;
}

/* How many files hold the value of the log's first record. */
static int copies_of(const struct storage_host *h, int log)
{
    const struct model *m = &h->logs[log].model;
    const struct bytes value = {m->bytes.at + BATCH_HEADER_BYTES,
                                m->batches[0].len - BATCH_HEADER_BYTES};
    struct buf files, content;
    int count = 0;

    buf_init(&files, FILE_BYTES_MAX);
    buf_init(&content, FILE_BYTES_MAX);
    CHECK_OK(sim_disk_files(sim_node_disk(h->node), &files));
    for (size_t at = 0; at < files.len; at += strlen((const char *)files.at + at) + 1) {
        buf_reset(&content);
        CHECK_OK(sim_disk_peek(sim_node_disk(h->node), (const char *)files.at + at, &content));
        count += content.len > 0 && memmem(content.at, content.len, value.at, value.len) != NULL;
    }
    buf_deinit(&content);
    buf_deinit(&files);
    return count;
}

static void delete_log(struct storage_host *h, int log)
{
    plog_delete(h->logs[log].log);
    h->logs[log].log = NULL;
    h->logs[log].damaged = true; /* disables the host's model for this log */
}

static void check_kept_after_power_loss(struct storage_host *h, struct sim *sim)
{
    CHECK_OK(storage_crash_and_restart(h, 1, true));
    storage_check_log(h, KEPT);
    work_end(h, sim);
}

TEST(a_quiet_store_erases_its_journal_and_then_sleeps)
{
    struct sim *sim;
    struct storage_host *h = started(&sim);

    append(h, DELETED, 100);
    for (int i = 0; i < 40; i++) { /* several files, of which some are spare */
        append(h, KEPT, 4000);
    }
    pass_seconds(h, 2 * DELAY_S);
    CHECK(work_has_file(h, ".journal")); /* nothing was deleted */
    delete_log(h, DELETED);
    pass_seconds(h, DELAY_S - 2);
    CHECK(work_has_file(h, ".journal"));
    pass_seconds(h, DELAY_S);
    CHECK_EQ(copies_of(h, DELETED), 0);
    CHECK(!work_has_file(h, ".journal"));
    CHECK_EQ(store_deadline_us(h->stores[0]), UINT64_MAX);
    check_kept_after_power_loss(h, sim);
}

TEST(a_corrupt_journal_file_is_kept_until_records_are_deleted)
{
    struct sim *sim;
    struct storage_host *h = started(&sim);

    append(h, DELETED, 100);
    append(h, KEPT, 100);
    sim_disk_put(sim_node_disk(h->node), "/data/journal/0-0-1.journal.damaged",
                 buf_view(&h->logs[DELETED].model.bytes));
    pass_seconds(h, 2 * DELAY_S);
    CHECK_EQ(copies_of(h, DELETED), 2);
    delete_log(h, DELETED);
    pass_seconds(h, 2 * DELAY_S);
    CHECK_EQ(copies_of(h, DELETED), 0);
    check_kept_after_power_loss(h, sim);
}

TEST(a_deleted_log_is_erased_from_a_quarantine_file_that_others_need)
{
    for (int both = 0; both < 2; both++) {
        struct sim *sim;
        struct storage_host *h = started(&sim);

        append(h, DELETED, 100);
        append(h, KEPT, 100);
        plog_fail(h->logs[DELETED].log, "a test");
        plog_fail(h->logs[KEPT].log, "a test");
        storage_settle(h);
        CHECK_EQ(copies_of(h, DELETED), 2);
        sim_disk_fault_add(sim_node_disk(h->node), /* the first round fails */
                           &(struct sim_disk_fault){.op = SIM_DISK_LIST, .nth = 1, .err = ERR_IO});
        delete_log(h, DELETED);
        if (both) {
            delete_log(h, KEPT);
        }
        pass_seconds(h, 3 * DELAY_S);
        CHECK_EQ(copies_of(h, DELETED), 0);
        CHECK_EQ(copies_of(h, KEPT), both ? 0 : 1);
        check_kept_after_power_loss(h, sim);
    }
}

/* An old journal file that is left alone would be replayed over newer records. */
TEST(no_journal_file_is_removed_before_an_older_one)
{
    struct sim *sim;
    struct storage_host *h = started(&sim);

    append(h, DELETED, 100);
    append(h, KEPT, 100);
    sim_disk_fault_add(sim_node_disk(h->node), &(struct sim_disk_fault){.op = SIM_DISK_UNLINK,
                                                                        .path_part = "-0-1.journal",
                                                                        .nth = 1,
                                                                        .for_ever = true,
                                                                        .err = ERR_IO});
    delete_log(h, DELETED);
    pass_seconds(h, 2 * DELAY_S);
    append(h, KEPT, 100);
    erasure_schedule(h->stores[0]);
    pass_seconds(h, 2 * DELAY_S);
    CHECK(work_has_file(h, "-0-1.journal") && work_has_file(h, "-0-2.journal"));
    sim_disk_faults_clear(sim_node_disk(h->node));
    pass_seconds(h, DELAY_S);
    CHECK(!work_has_file(h, ".journal"));
    check_kept_after_power_loss(h, sim);
}

TEST(erasure_continues_after_a_journal_error)
{
    for (int in_sync = 0; in_sync < 2; in_sync++) {
        struct sim *sim;
        struct storage_host *h = started(&sim);

        append(h, DELETED, 100);
        append(h, KEPT, 100);
        sim_disk_fault_add(sim_node_disk(h->node),
                           &(struct sim_disk_fault){.op = in_sync ? SIM_DISK_SYNC : SIM_DISK_WRITE,
                                                    .path_part = ".journal",
                                                    .nth = 1,
                                                    .err = ERR_IO});
        append(h, DELETED, 100);
        CHECK_EQ(h->stores[0]->journal_errors.count, 1);
        CHECK(copies_of(h, DELETED) > 0);
        delete_log(h, DELETED);
        pass_seconds(h, 2 * DELAY_S);
        CHECK_EQ(copies_of(h, DELETED), 0);
        check_kept_after_power_loss(h, sim);
    }
}

TEST(restarts_do_not_postpone_the_erasure_of_a_trimmed_segment)
{
    enum { SEGMENT_MIB = 4, RESTARTS_MAX = 3 * SEGMENT_MIB, VALUE_BYTES = 1 << 16 };
    enum { LONG_DELAY_S = 600, UPTIME_S = 500 };
    struct sim *sim;
    struct storage_host *h = started(&sim);
    struct plog *l = h->logs[DELETED].log;

    l->settings.segment_bytes = FILE_BYTES_MAX;
    while (plog_bytes(l) < SEGMENT_MIB << 20) {
        append(h, DELETED, VALUE_BYTES);
    }
    CHECK_OK(storage_start_set(h, DELETED, 1));
    for (int i = 0; l->trimmed.erased_to == 0; i++) {
        CHECK(i < RESTARTS_MAX);
        CHECK_OK(storage_stop(h));
        CHECK_OK(storage_start(h, 1));
        struct store *s = h->stores[0];

        s->config.erase_delay_us = (uint64_t)LONG_DELAY_S * SECOND_US;
        s->config.erases_trimmed = true;
        erasure_deinit(&s->erasure);
        erasure_init(s);
        pass_seconds(h, UPTIME_S);
        l = h->logs[DELETED].log;
    }
    work_end(h, sim);
}
