/* tests/unit/plog_entries_test.c: many internal entries at one offset, read from files. */
#include "storage/plog_raft.h"

#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { LOG = 1, COUNT = 6000, SETTLED_EACH = 100 };

/* Fills the log and restarts the process, so that nothing is cached. */
static void fill(struct storage_host *h)
{
    struct plog *l = h->logs[LOG].log;
    const struct plog_internal entry = {.kind = INTERNAL_TERM_START,
                                        .payload = BYTES("as long as the names of members"),
                                        .term = 1};
    struct plog_appended out;

    h->logs[LOG].settings.segment_bytes = 10 << 20;
    plog_settings_set(l, &h->logs[LOG].settings);
    for (int i = 0; i < COUNT; i++) {
        CHECK_OK(plog_append_internal(l, &entry, &out));
        if (i % SETTLED_EACH == 0) {
            storage_settle(h);
        }
    }
    CHECK_OK(storage_stop(h));
    CHECK_OK(storage_start(h, 1));
}

static void read_ended(struct plog_read *r)
{
    *(bool *)r->context = true;
}

static void read_one(struct storage_host *h, uint64_t after)
{
    bool done = false;
    struct plog_read r = {.log = h->logs[LOG].log,
                          .entries = true,
                          .after = after,
                          .bytes_max = 1,
                          .first_whole = true,
                          .done = read_ended,
                          .context = &done};

    done = plog_read_start(&r);
    for (int i = 0; i < 1000 && !done; i++) {
        (void)storage_turn(h);
        sim_run_for(h->sim, 1000);
    }
    CHECK(done);
    CHECK_OK(r.err);
    CHECK_EQ(r.next_index, after + 1);
    plog_read_release(&r);
}

TEST(earlier_entries_of_an_offset_are_found_behind_later_ones)
{
    struct sim *sim = sim_new(1, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));

    CHECK_OK(storage_start(h, 1));
    fill(h);
    read_one(h, COUNT / 2); /* a piece from the middle of the file is in memory now */
    read_one(h, COUNT / 100);
    CHECK_EQ(h->logs[LOG].log->chunks.len, 2); /* no other chunk was loaded */
    storage_host_free(h);
    sim_free(sim);
}
