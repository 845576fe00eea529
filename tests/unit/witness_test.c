/* tests/unit/witness_test.c: the witness keeps the log start if the checkpoint is lost, and never hides a later record. */
#include "base/durable_file.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

#include <stdio.h>

enum { LOG = 1, BATCHES = 6, START = 4, FILE_BYTES_MAX = 1 << 16 };

struct fixture {
    struct sim *sim;
    struct storage_host *host;
    char dir[ENV_PATH_BYTES], segment[ENV_PATH_BYTES];
};

static struct plog *log_of(const struct fixture *f)
{
    return f->host->logs[LOG].log;
}

static struct env *env_of(const struct fixture *f)
{
    return sim_node_env(f->host->node);
}

static void fill(struct fixture *f)
{
    f->host->logs[LOG].model.end = plog_end(log_of(f));
    for (int i = 0; i < BATCHES; i++) {
        CHECK_OK(storage_append(
            f->host, LOG,
            &(struct storage_sent){.records = 1, .value_bytes = 50, .epoch = 7, .producer = -1}));
    }
    storage_settle(f->host);
}

static void trim_to(struct fixture *f, int64_t offset)
{
    uint64_t ticket;

    CHECK_OK(plog_start_set(log_of(f), offset, &ticket));
    storage_settle(f->host);
}

static void begin(struct fixture *f)
{
    f->sim = sim_new(1, NULL);
    f->host = storage_host_new(f->sim, sim_node_add(f->sim, "10.0.0.1"));
    f->host->expect_damage = true;
    CHECK_OK(storage_start(f->host, 1));
    f->host->logs[LOG].damaged = true; /* disables the host's model */
    fill(f);
    plog_dir(log_of(f), f->dir);
    segment_path(f->dir, &plog_last_segment(log_of(f))->name, ".log", f->segment);
}

static void end(struct fixture *f)
{
    storage_host_free(f->host);
    sim_free(f->sim);
}

static void stop(struct fixture *f)
{
    f->host->logs[LOG].model.acked = f->host->logs[LOG].model.written = 0;
    CHECK_OK(storage_stop(f->host));
}

static void remove_checkpoint(const struct fixture *f)
{
    char path[ENV_PATH_BYTES];

    CHECK_OK(env_unlink(env_of(f), small_file_path(f->dir, "checkpoint", path)));
    CHECK_OK(env_sync_dir(env_of(f), f->dir));
}

static void remove_files(const struct fixture *f)
{
    CHECK_OK(env_unlink(env_of(f), f->segment));
    remove_checkpoint(f);
}

static int64_t saved_start(const struct fixture *f)
{
    int64_t start;

    CHECK_OK(witness_read_start(env_of(f), f->dir, &start));
    return start;
}

static void fail_on_witness(const struct fixture *f, enum sim_disk_op op)
{
    sim_disk_fault_add(
        sim_node_disk(f->host->node),
        &(struct sim_disk_fault){
            .op = op, .path_part = "/replicas/", .nth = 1, .for_ever = true, .err = ERR_IO});
}

TEST(the_log_start_survives_the_loss_of_the_checkpoint)
{
    struct fixture f;

    begin(&f);
    trim_to(&f, START);
    stop(&f);
    remove_checkpoint(&f);
    for (int i = 0; i < 2; i++) {
        CHECK_OK(storage_start(f.host, 1));
        CHECK_EQ(plog_start(log_of(&f)), START);
        CHECK(!plog_end_was_lost(log_of(&f)));
        stop(&f);
    }
    end(&f);
}

TEST(a_running_log_saves_its_start_with_the_checkpoint)
{
    struct fixture f;

    begin(&f);
    trim_to(&f, START);
    flush_want(log_of(&f));
    storage_settle(f.host);
    CHECK_EQ(saved_start(&f), START);
    end(&f);
}

TEST(startup_saves_the_start_again_if_the_witness_is_corrupt)
{
    struct fixture f;
    char path[ENV_PATH_BYTES];

    begin(&f);
    trim_to(&f, START);
    stop(&f);
    const int len = (int)(strstr(f.dir, "/topics/") - f.dir);

    (void)snprintf(path, sizeof(path), "%.*s/replicas%s", len, f.dir, strrchr(f.dir, '/'));
    CHECK(sim_disk_flip(sim_node_disk(f.host->node), path, 10, 3));
    CHECK_EQ(saved_start(&f), 0);
    CHECK_OK(storage_start(f.host, 1));
    CHECK_EQ(saved_start(&f), START);
    end(&f);
}

TEST(a_log_that_ends_before_its_witnessed_start_has_lost_its_end)
{
    struct fixture f;

    begin(&f);
    const uint64_t size = plog_bytes(log_of(&f));

    fill(&f);
    trim_to(&f, BATCHES + START);
    stop(&f);
    CHECK_OK(segment_file_cut(env_of(&f), f.segment, size));
    remove_checkpoint(&f);
    CHECK_OK(storage_start(f.host, 1));
    CHECK_EQ(plog_start(log_of(&f)), BATCHES);
    CHECK(plog_end_was_lost(log_of(&f)));
    fill(&f);
    CHECK_OK(storage_crash_and_restart(f.host, 1, true));
    CHECK_EQ(plog_start(log_of(&f)), BATCHES);
    CHECK_EQ(plog_end(log_of(&f)), 2 * BATCHES);
    end(&f);
}

/* The new log has no checkpoint when the power fails. */
TEST(the_start_of_a_removed_folder_hides_no_new_records)
{
    for (int fails = 0; fails < 2; fails++) {
        struct fixture f;

        begin(&f);
        trim_to(&f, START);
        stop(&f);
        remove_files(&f);
        if (fails == 1) {
            fail_on_witness(&f, SIM_DISK_SYNC);
            f.host->logs_may_fail = true;
            CHECK_OK(storage_start(f.host, 1));
            CHECK_ERR(plog_state(log_of(&f)), ERR_IO);
            sim_disk_faults_clear(sim_node_disk(f.host->node));
            CHECK_OK(storage_crash_and_restart(f.host, 1, false));
        } else {
            CHECK_OK(storage_start(f.host, 1));
        }
        fill(&f);
        CHECK_OK(storage_crash_and_restart(f.host, 1, true));
        CHECK_EQ(plog_start(log_of(&f)), 0);
        CHECK_EQ(plog_end(log_of(&f)), BATCHES);
        end(&f);
    }
}

TEST(a_log_does_not_open_if_its_witness_cannot_be_read)
{
    struct fixture f;

    begin(&f);
    trim_to(&f, START);
    stop(&f);
    remove_checkpoint(&f);
    fail_on_witness(&f, SIM_DISK_READ);
    f.host->logs_may_fail = true;
    CHECK_OK(storage_start(f.host, 1));
    CHECK_ERR(plog_state(log_of(&f)), ERR_IO);
    end(&f);
}

TEST(a_restored_checkpoint_replaces_the_witnessed_start)
{
    struct fixture f;
    struct buf older;
    char path[ENV_PATH_BYTES];

    begin(&f);
    stop(&f);
    buf_init(&older, FILE_BYTES_MAX);
    CHECK_OK(file_read_whole(env_of(&f), small_file_path(f.dir, "checkpoint", path), &older));
    CHECK_OK(storage_start(f.host, 1));
    trim_to(&f, START);
    stop(&f);
    CHECK_OK(file_write_whole(env_of(&f), path, buf_view(&older)));
    buf_deinit(&older);
    CHECK_OK(storage_start(f.host, 1));
    CHECK_EQ(plog_start(log_of(&f)), 0);
    CHECK_EQ(saved_start(&f), 0);
    end(&f);
}

TEST(only_the_mark_of_an_operator_undoes_a_trim)
{
    for (int is_restored = 0; is_restored < 2; is_restored++) {
        struct fixture f;

        begin(&f);
        trim_to(&f, START);
        stop(&f);
        remove_checkpoint(&f);
        if (is_restored == 1) {
            CHECK_OK(small_file_write(env_of(&f), f.dir, "lost-end", BYTES("replaced\n")));
        }
        CHECK_OK(plog_mark_replaced(env_of(&f), f.dir));
        CHECK_OK(storage_start(f.host, 1));
        CHECK_EQ(plog_start(log_of(&f)), is_restored == 1 ? 0 : START);
        CHECK_EQ(saved_start(&f), plog_start(log_of(&f)));
        end(&f);
    }
}

TEST(a_new_folder_has_no_witnessed_start)
{
    struct fixture f;

    begin(&f);
    trim_to(&f, START);
    stop(&f);
    remove_files(&f);
    CHECK_OK(env_rmdir(env_of(&f), f.dir));
    CHECK_OK(log_dirs_make(env_of(&f), f.dir));
    CHECK_EQ(saved_start(&f), 0);
    end(&f);
}

TEST(no_start_is_witnessed_while_an_older_build_may_return)
{
    struct fixture f;

    begin(&f);
    f.host->stores[0]->config.witnesses_starts = false;
    trim_to(&f, START);
    stop(&f);
    CHECK_EQ(saved_start(&f), 0);
    end(&f);
}

TEST(a_reset_to_an_earlier_offset_lowers_the_witnessed_start)
{
    struct fixture f;
    uint64_t ticket;

    begin(&f);
    trim_to(&f, START);
    flush_want(log_of(&f));
    storage_settle(f.host);
    f.host->logs[LOG].model.acked = f.host->logs[LOG].model.written = 0;
    CHECK_OK(
        plog_reset(log_of(&f), &(struct plog_origin){.offset = 2, .index = 3, .term = 7}, &ticket));
    storage_settle(f.host);
    flush_want(log_of(&f));
    storage_settle(f.host);
    CHECK_EQ(saved_start(&f), 2);
    end(&f);
}
