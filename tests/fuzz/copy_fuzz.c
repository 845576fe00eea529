/* tests/fuzz/copy_fuzz.c: arbitrary bytes as log entries replicated from another node.
 *
 * FORMAT   A sequence of batches, each after a kind byte and two length bytes. Unless the kind is odd, the batch's length, magic,
 *          offset and checksum are fixed up so that it passes the first checks.
 * PASSES   The entries are either rejected without changing the log, or appended unchanged.
 */
#include "base/log.h"
#include "protocol/wire.h"
#include "storage/plog_raft.h"
#include "storage/store.h"
#include "tests/sim/env_sim.h"

enum { MEMORY = 8 << 20, PIECE_HEAD = 3, ENTRIES_BYTES_MAX = 1 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void repair(uint8_t *at, size_t len, int64_t *offset, int32_t *internal)
{
    struct batch_header h;

    wire_store_u32(at + 8, (uint32_t)(len - BATCH_OVERHEAD_BYTES));
    at[16] = BATCH_MAGIC;
    enum err e = batch_header_read((struct bytes){at, len}, &h);
    ASSERT(e == OK);
    h.base_offset = *offset;
    h.leader_epoch &= 0xff;
    if (batch_is_internal(&h)) {
        h.base_sequence = (*internal)++;
    }
    batch_header_write(at, &h);
    h.crc = batch_crc((struct bytes){at, len});
    batch_header_write(at, &h);
    *offset = batch_next_offset(&h);
}

static void build(struct bytes rest, struct buf *out)
{
    int64_t offset = 0;
    int32_t internal = 0;

    while (rest.len > PIECE_HEAD) {
        struct bytes piece = bytes_slice(rest, PIECE_HEAD, wire_load_u16(rest.at + 1));
        size_t at = out->len;
        enum err e = buf_add(out, piece);

        ASSERT(e == OK);
        if (rest.at[0] % 2 == 0 && piece.len >= BATCH_HEADER_BYTES) {
            repair(out->at + at, piece.len, &offset, &internal);
        }
        rest = bytes_slice(rest, PIECE_HEAD + piece.len, rest.len);
    }
}

/* The whole log is in memory, in one range or in two separated by a segment header. */
static void compare(struct plog *l, struct bytes want)
{
    struct plog_read r = {
        .log = l, .entries = true, .at_once = true, .first_whole = true, .bytes_max = MEMORY};
    bool done = plog_read_start(&r);

    ASSERT(done && r.err == OK && r.bytes == want.len);
    for (int i = 0; i < r.range_count; i++) {
        ASSERT(bytes_equal(r.ranges[i].at, bytes_slice(want, 0, r.ranges[i].at.len)));
        want = bytes_slice(want, r.ranges[i].at.len, want.len);
    }
    plog_read_release(&r);
}

static void copy(struct store *s, struct bytes entries)
{
    struct plog_config config = {.topic = BYTES("t"),
                                 .settings = {.segment_bytes = 1 << 20, .segment_ms = INT64_MAX}};
    struct plog_appended out;
    struct plog *l;
    enum err e = plog_new(s, &config, &l);

    ASSERT(e == OK);
    if (plog_append_copy(l, entries, 0, &out) == OK) {
        struct plog_bound last = plog_bound_last(l);

        ASSERT(last.index > 0 && plog_offset_at(l, last.index) == plog_end(l));
        ASSERT(plog_run_end(l, last.term).index == last.index);
        compare(l, entries);
    } else {
        ASSERT(plog_bound_last(l).index == 0 && plog_end(l) == 0);
    }
    plog_free(l);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim *sim = sim_new(1, NULL);
    struct env *env = sim_node_env(sim_node_add(sim, "10.0.0.1"));
    struct store_recovery *recovery = NULL;
    struct env_poller *poller = NULL;
    struct env_lane *lane = NULL;
    struct store *store = NULL;
    struct buf entries;

    log_level_set(LOG_OFF);
    buf_init(&entries, ENTRIES_BYTES_MAX);
    build((struct bytes){data, size}, &entries);
    enum err e = env_poller_new(env, &poller);
    e = e == OK ? env_lane_new(env, "read", 1, &lane) : e;
    e = e == OK ? store_recover(env, "/data", &recovery) : e;
    e = e == OK ? store_new(&(struct store_config){.env = env,
                                                   .home = poller,
                                                   .data_dir = "/data",
                                                   .memory_bytes_max = MEMORY,
                                                   .recovery = recovery,
                                                   .read_lane = lane},
                            &store)
                : e;
    ASSERT(e == OK);
    copy(store, buf_view(&entries));
    store_free(store);
    store_recover_free(recovery);
    env_lane_free(env, lane);
    env_poller_free(env, poller);
    buf_deinit(&entries);
    sim_free(sim);
    return 0;
}
