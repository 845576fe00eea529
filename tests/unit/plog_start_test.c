/* tests/unit/plog_start_test.c: a log's start is set by its own entries, and its end by truncation. */
#include "base/mem.h"
#include "protocol/wire.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { LOG = 1, OTHER = 3, RECORDS = 5, START = 3 };

static void append(struct storage_host *h)
{
    CHECK_OK(storage_append(
        h, LOG,
        &(struct storage_sent){
            .records = 1, .value_bytes = 50, .timestamp = 1000, .epoch = 1, .producer = -1}));
}

static struct storage_host *host_or_die(struct sim **sim)
{
    *sim = sim_new(1, NULL);
    struct storage_host *h = storage_host_new(*sim, sim_node_add(*sim, "10.0.0.1"));

    CHECK_OK(storage_start(h, 1));
    h->logs[LOG].log->chunk_bytes =
        CHUNK_BYTES_MIN; /* entries_of() reads one chunk, so the whole log must fit in it */
    for (int i = 0; i < RECORDS; i++) {
        append(h);
    }
    h->logs[LOG].damaged = h->logs[OTHER].damaged =
        true; /* disables the host's models, which lack internal entries */
    return h;
}

static void end(struct storage_host *h, struct sim *sim)
{
    storage_host_free(h);
    sim_free(sim);
}

/* Returns the whole log without the segment header. */
static struct bytes entries_of(const struct plog *l)
{
    const struct chunk *c = CONTAINER_OF(list_first(&l->chunks), const struct chunk, in_log);
    struct bytes rest = {c->at, c->used};
    struct batch header;

    CHECK_OK(batch_next(&rest, &header));
    return rest;
}

TEST(a_start_holds_on_each_replica_and_after_each_start)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_appended out;

    CHECK_OK(plog_append_start(h->logs[LOG].log, START, 1, 5, &out));
    CHECK_EQ(plog_start_said(h->logs[LOG].log), START);
    CHECK_OK(plog_append_copy(h->logs[OTHER].log, entries_of(h->logs[LOG].log), 5, &out));
    CHECK_EQ(plog_start(h->logs[LOG].log),
             0); /* the entry that moves the start is not durable yet */
    CHECK_EQ(plog_start(h->logs[OTHER].log), 0);
    storage_settle(h);
    for (int i = 0; i < 4; i++) {
        CHECK_EQ(plog_start(h->logs[LOG].log), START);
        CHECK_EQ(plog_start(h->logs[OTHER].log), START);
        if (i % 2 == 0) {
            CHECK_OK(storage_crash_and_restart(h, 1, i == 0));
        } else {
            CHECK_OK(storage_stop(h));
            CHECK_OK(storage_start(h, 1));
        }
    }
    end(h, sim);
}

TEST(a_start_is_as_durable_as_its_entry)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog_appended out;

    CHECK_OK(plog_append_start(h->logs[LOG].log, START, 1, 5, &out));
    while (!plog_is_durable(h->logs[LOG].log, out.ticket)) {
        (void)storage_turn(h);
        sim_run_for(h->sim, 100);
    }
    CHECK_OK(storage_crash_and_restart(
        h, 1, true)); /* the crash interrupts the entry that moves the start */
    CHECK_EQ(plog_start(h->logs[LOG].log), START);
    end(h, sim);
}

static enum err append_payload(struct plog *l, struct bytes payload)
{
    struct plog_appended out;

    return plog_append_internal(l, &(struct plog_internal){INTERNAL_LOG_START, payload, 1, 0},
                                &out);
}

TEST(a_start_that_cannot_be_is_refused)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;
    static const int64_t wrong[] = {-1, RECORDS + 1, INT64_MAX, INT64_MIN};
    uint8_t at[sizeof(uint64_t) + 1] = {0};

    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        wire_store_u64(at, (uint64_t)wrong[i]);
        CHECK_ERR(append_payload(l, (struct bytes){at, sizeof(uint64_t)}), ERR_MALFORMED);
    }
    memset(at, 0, sizeof(at));
    CHECK_ERR(append_payload(l, (struct bytes){at, sizeof(at)}), ERR_MALFORMED);
    CHECK_ERR(append_payload(l, BYTES("")), ERR_MALFORMED);
    CHECK_EQ(plog_bound_last(l).index, RECORDS);
    CHECK_EQ(plog_start_said(l), 0);
    end(h, sim);
}

TEST(a_start_without_memory_changes_nothing)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;
    struct plog_appended out;
    enum err e = ERR_NOMEM;

    for (uint64_t n = 1; e == ERR_NOMEM; n++) {
        (void)mem_fail_nth(n);
        e = plog_append_start(l, START, 1, 5, &out);
        (void)mem_fail_nth(0);
        CHECK_EQ(plog_start_said(l), e == OK ? START : 0);
        CHECK(n < 100);
    }
    CHECK_OK(e);
    end(h, sim);
}

TEST(a_cut_back_to_what_files_have_pins_no_memory)
{
    struct sim *sim;
    struct storage_host *h = host_or_die(&sim);
    struct plog *l = h->logs[LOG].log;
    uint64_t ticket;

    storage_settle(h);
    flush_want(l);
    storage_settle(h);
    CHECK_EQ(l->flushed_at, l->end.at);
    CHECK_EQ(l->store->chunks->dirty_bytes, 0);
    append(h); /* into the same chunk */
    CHECK(l->store->chunks->dirty_bytes > 0);
    CHECK_OK(plog_truncate_index(l, RECORDS, &ticket));
    CHECK_EQ(l->store->chunks->dirty_bytes, 0);
    end(h, sim);
}
