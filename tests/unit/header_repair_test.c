/* tests/unit/header_repair_test.c: damage that a log repairs locally, losing no more data than necessary. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

#include <stdio.h>

enum { LOG = 1, BATCHES = 6, RECORDS = 3 };

struct stage {
    struct sim *sim;
    struct storage_host *host;
    char dir[ENV_PATH_BYTES];
};

static struct plog *log_of(const struct stage *s)
{
    return s->host->logs[LOG].log;
}

/* Creates two segments of BATCHES / 2 batches each, with everything on disk and nothing in memory. */
static struct stage stage_new(bool replica)
{
    const struct plog_internal named = {
        .kind = INTERNAL_CONFIGURATION, .payload = BYTES("members"), .term = 1};
    struct stage s = {.sim = sim_new(1, NULL)};
    struct plog_appended at;

    s.host = storage_host_new(s.sim, sim_node_add(s.sim, "10.0.0.1"));
    s.host->logs[LOG].damaged = s.host->expect_damage = true;
    CHECK_OK(storage_start(s.host, 1));
    plog_dir(log_of(&s), s.dir);
    CHECK_OK(replica ? plog_append_internal(log_of(&s), &named, &at) : OK);
    for (int i = 0; i < BATCHES; i++) {
        CHECK_OK(i == BATCHES / 2 ? plog_roll(log_of(&s)) : OK);
        CHECK_OK(
            storage_append(s.host, LOG,
                           &(struct storage_sent){
                               .records = RECORDS, .value_bytes = 50, .epoch = 1, .producer = -1}));
        storage_settle(s.host);
    }
    s.host->logs[LOG].model.acked = s.host->logs[LOG].model.written = 0;
    CHECK_OK(storage_stop(s.host));
    CHECK_OK(storage_start(s.host, 1));
    return s;
}

static void stage_free(struct stage *s)
{
    storage_host_free(s->host);
    sim_free(s->sim);
}

static void flip(const struct stage *s, int64_t base, uint64_t position)
{
    char path[ENV_PATH_BYTES];

    segment_path(s->dir, &(struct segment_name){.base = base}, ".log", path);
    CHECK(sim_disk_flip(sim_node_disk(s->host->node), path, position, 4));
}

static void read_done(struct plog_read *r)
{
    (void)r;
}

static enum err read_at(const struct stage *s, int64_t offset)
{
    struct plog_read r = {.log = log_of(s),
                          .offset = offset,
                          .offset_end = plog_end(log_of(s)),
                          .first_whole = true,
                          .done = read_done};

    if (!plog_read_start(&r)) {
        storage_settle(s->host);
    }
    enum err e = r.err;
    CHECK(e != OK || r.next_offset == offset + RECORDS);
    plog_read_release(&r);
    return e;
}

static void start_without_checkpoint(const struct stage *s)
{
    char path[ENV_PATH_BYTES];

    (void)snprintf(path, sizeof(path), "%.1000s/checkpoint", s->dir);
    CHECK_OK(env_unlink(s->host->stores[0]->env, path));
    CHECK_OK(env_sync_dir(s->host->stores[0]->env, s->dir));
    CHECK_OK(storage_crash_and_restart(s->host, 1, true));
}

TEST(a_segment_gets_its_header_again_when_a_read_finds_it_damaged)
{
    for (int replica = 0; replica < 2; replica++) {
        for (uint64_t position = 0; position < 120; position += 7) {
            struct stage s = stage_new(replica == 1);

            for (int64_t base = 0; base <= RECORDS * BATCHES / 2; base += RECORDS * BATCHES / 2) {
                flip(&s, base, position);
                enum err e = read_at(&s, base);
                CHECK(e == ERR_CORRUPT ||
                      position < 16); /* damage in these bytes may go unnoticed */
                CHECK_OK(read_at(&s, base));
            }
            start_without_checkpoint(&s);
            CHECK_EQ(s.host->stores[0]->stats.corrupt_ranges, 0);
            CHECK_EQ(s.host->stores[0]->stats.mended_ranges, 0);
            CHECK_EQ(plog_bound_last(log_of(&s)).index, (uint64_t)(RECORDS * BATCHES + replica));
            stage_free(&s);
        }
    }
}

TEST(a_segment_gets_its_header_again_at_a_start)
{
    for (int replica = 0; replica < 2; replica++) {
        struct stage s = stage_new(replica == 1);

        flip(&s, 0, 70);
        flip(&s, RECORDS * BATCHES / 2, 70);
        start_without_checkpoint(&s);
        CHECK_EQ(s.host->stores[0]->stats.corrupt_ranges, 0);
        CHECK_EQ(s.host->stores[0]->stats.mended_ranges, 2);
        CHECK_EQ(plog_bound_last(log_of(&s)).index, (uint64_t)(RECORDS * BATCHES + replica));
        CHECK_OK(read_at(&s, 0));
        CHECK_OK(read_at(&s, RECORDS * BATCHES / 2));
        stage_free(&s);
    }
}

TEST(a_damaged_batch_hides_no_good_one_behind_it)
{
    for (int replica = 0; replica < 2; replica++) {
        struct stage s = stage_new(replica == 1);
        int64_t last_file = RECORDS * BATCHES / 2;
        char path[ENV_PATH_BYTES];
        uint64_t size;

        segment_path(s.dir, &(struct segment_name){.base = last_file}, ".log", path);
        CHECK(sim_disk_size(sim_node_disk(s.host->node), path, &size));
        flip(&s, last_file, size / 2); /* in the second of three batches */
        start_without_checkpoint(&s);
        CHECK_EQ(s.host->stores[0]->stats.corrupt_ranges, 1);
        CHECK_OK(plog_state(log_of(&s)));
        CHECK_EQ(plog_end(log_of(&s)), RECORDS * BATCHES);
        CHECK_OK(read_at(&s, last_file));
        CHECK_ERR(read_at(&s, last_file + RECORDS), ERR_CORRUPT);
        CHECK_OK(read_at(&s, last_file + 2 * RECORDS));
        CHECK_OK(
            storage_append(s.host, LOG,
                           &(struct storage_sent){
                               .records = RECORDS, .value_bytes = 50, .epoch = 1, .producer = -1}));
        storage_settle(s.host);
        stage_free(&s);
    }
}
