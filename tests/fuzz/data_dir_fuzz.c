/* tests/fuzz/data_dir_fuzz.c: arbitrary log and journal files, opened as at startup.
 *
 * WHY      Disks, other programs and people change files. Startup must open the log or report an error, and reads must return
 *          only verified batches.
 * FORMAT   A sequence of items, each a kind byte, two length bytes and the data. The kinds:
 *            0 SEGMENT      the log's segment with base offset 0
 *            1 CHECKPOINT   the log's checkpoint
 *            2 INDEX        the segment's index
 *            3 JOURNAL      starts a journal file with this header
 *            4 GROUP        the next block of that file, linked to the header and the previous group
 *            5 STRAY        like GROUP, but written unchanged
 *            6 LOST_END     the log's record of a lost end
 *          Checksums are fixed up, except in a STRAY, so that the input reaches the parsers.
 * PASSES   If a startup opens and closes the log without errors, the next startup finds the same log start and end.
 */
#include "base/crc32c.h"
#include "base/log.h"
#include "protocol/wire.h"
#include "storage/journal/journal_format.h"
#include "storage/store.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum {
    MEMORY = 1 << 20,
    FILE_BYTES_MAX = 1 << 20,
    TURNS = 200,
    PIECE_HEAD = 3,
    CRC_AT = 4, /* checksum position, except in batches; covers the bytes from CRC_FROM on */
    CRC_FROM = 8,
    BATCH_CRC_AT = 17,
    HEADER_BYTES = 72, /* size of a journal file's header */
    HEADER_AT_GENERATION = 32,
    HEADER_AT_FIRST = 40,
    HEADER_AT_SALT = 56,
    GROUP_AT_SALT = 8,
    GROUP_AT_GENERATION = 16,
    GROUP_AT_SEQUENCE = 24,
    GROUP_AT_BYTES = 36,
    GROUP_AT_ENTRIES_CRC = 44,
    ENTRY_AT_BYTES = 4,
    ENTRY_AT_POSITION = 40,
};

enum kind { SEGMENT, CHECKPOINT, INDEX, JOURNAL, GROUP, STRAY, LOST_END, KIND_COUNT };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define LOG_DIR "/data/topics/t/AAAAAAAAAAAAAAAAAAAAAA-0/"

/* ---- making the files ---- */

struct journals {
    struct sim_disk *disk;
    struct buf file;
    int count;
    uint64_t sequence; /* sequence number of the next group */
};

static void journal_end(struct journals *j)
{
    char path[ENV_PATH_BYTES];

    if (j->file.len > 0) {
        (void)snprintf(path, sizeof(path), "/data/journal/1-0-%d.journal", j->count++);
        sim_disk_put(j->disk, path, buf_view(&j->file));
        buf_reset(&j->file);
    }
}

/* Writes an item at the next block boundary. */
static uint8_t *block(struct journals *j, struct bytes piece)
{
    static const uint8_t zeroes[JOURNAL_BLOCK_BYTES];
    size_t at = j->file.len, rest = journal_padded(piece.len) - piece.len;
    enum err e = buf_add(&j->file, piece);

    e = e == OK ? buf_add(&j->file, (struct bytes){zeroes, rest}) : e;
    ASSERT(e == OK);
    return j->file.at + at;
}

static void journal_begin(struct journals *j, struct bytes piece)
{
    journal_end(j);
    if (piece.len >= HEADER_BYTES) {
        uint8_t *at = block(j, piece);
        wire_store_u32(at + CRC_AT,
                       crc32c(0, (struct bytes){at + CRC_FROM, HEADER_BYTES - CRC_FROM}));
        j->sequence = wire_load_u64(at + HEADER_AT_FIRST);
    }
}

/* A real file system rejects positions beyond its maximum file size, but the simulated one treats them as a bug. */
static void keep_positions_small(uint8_t *at, size_t len)
{
    while (len >= JOURNAL_ENTRY_HEADER_BYTES) {
        size_t bytes = MIN(journal_entry_bytes(wire_load_u32(at + ENTRY_AT_BYTES)), len);
        wire_store_u64(at + ENTRY_AT_POSITION,
                       wire_load_u64(at + ENTRY_AT_POSITION) % FILE_BYTES_MAX);
        at += bytes;
        len -= bytes;
    }
}

static void group(struct journals *j, struct bytes piece)
{
    if (piece.len < JOURNAL_GROUP_HEADER_BYTES || j->file.len == 0) {
        return;
    }
    uint8_t *at = block(j, piece);
    uint32_t bytes = (uint32_t)MIN((size_t)wire_load_u32(at + GROUP_AT_BYTES),
                                   piece.len - JOURNAL_GROUP_HEADER_BYTES);
    keep_positions_small(at + JOURNAL_GROUP_HEADER_BYTES, bytes);
    wire_store_u64(at + GROUP_AT_SALT, wire_load_u64(j->file.at + HEADER_AT_SALT));
    wire_store_u64(at + GROUP_AT_GENERATION, wire_load_u64(j->file.at + HEADER_AT_GENERATION));
    wire_store_u64(at + GROUP_AT_SEQUENCE, j->sequence++);
    wire_store_u32(at + GROUP_AT_BYTES, bytes);
    wire_store_u32(at + GROUP_AT_ENTRIES_CRC,
                   crc32c(0, (struct bytes){at + JOURNAL_GROUP_HEADER_BYTES, bytes}));
    wire_store_u32(at + CRC_AT,
                   crc32c(0, (struct bytes){at + CRC_FROM, JOURNAL_GROUP_HEADER_BYTES - CRC_FROM}));
}

static void put(struct sim_disk *disk, enum kind kind, struct bytes piece)
{
    static const char *const names[] = {
        LOG_DIR "00000000000000000000.log", LOG_DIR "checkpoint",
        LOG_DIR "00000000000000000000.idx", [LOST_END] = LOG_DIR "lost-end"};
    static uint8_t file[UINT16_MAX];
    struct bytes rest = {file, piece.len};
    struct batch_header h;

    memcpy(file, piece.at, piece.len);
    if (kind != SEGMENT && piece.len >= CRC_FROM) {
        wire_store_u32(file + CRC_AT, crc32c(0, bytes_slice(rest, CRC_FROM, rest.len)));
    }
    while (kind == SEGMENT && batch_header_read(rest, &h) == OK && batch_size(&h) <= rest.len) {
        wire_store_u32(file + (piece.len - rest.len) + BATCH_CRC_AT,
                       batch_crc(bytes_slice(rest, 0, batch_size(&h))));
        rest = bytes_slice(rest, batch_size(&h), rest.len);
    }
    sim_disk_put(disk, names[kind], (struct bytes){file, piece.len});
}

static void fill(struct sim_disk *disk, struct bytes rest)
{
    struct journals j = {.disk = disk};

    buf_init(&j.file, FILE_BYTES_MAX);
    while (rest.len > PIECE_HEAD) {
        enum kind kind = (enum kind)(rest.at[0] % KIND_COUNT);
        struct bytes piece = bytes_slice(rest, PIECE_HEAD, wire_load_u16(rest.at + 1));
        if (kind == JOURNAL) {
            journal_begin(&j, piece);
        } else if (kind == GROUP) {
            group(&j, piece);
        } else if (kind == STRAY && piece.len > 0) {
            (void)block(&j, piece);
        } else if (kind < JOURNAL || kind == LOST_END) {
            put(disk, kind, piece);
        }
        rest = bytes_slice(rest, PIECE_HEAD + piece.len, rest.len);
    }
    journal_end(&j);
    buf_deinit(&j.file);
}

/* ---- startup ---- */

struct opened {
    struct sim *sim;
    struct env *env;
    struct env_poller *poller;
    struct env_lane *lane;
    struct store_recovery *recovery;
    struct store *store;
    struct plog *log;
};

static void read_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

static void finish_jobs(struct opened *o, const bool *done)
{
    struct env_event events[8];

    for (int i = 0; i < TURNS && !*done; i++) {
        sim_run_until_idle(o->sim);
        int n = env_poll(o->env, o->poller, events, COUNT_OF(events), 0);
        for (int k = 0; k < n; k++) {
            ASSERT(store_job_done(o->store, events[k].tag));
        }
    }
    ASSERT(*done);
}

static void look_at(const struct plog_read *r)
{
    for (int i = 0; i < r->range_count; i++) {
        struct bytes rest = r->ranges[i].at;
        struct batch b;

        while (batch_next(&rest, &b) == OK) {
            ASSERT(batch_crc_ok(b.bytes) && !batch_is_internal(&b.header));
        }
        ASSERT(rest.len == 0);
    }
}

static void read_all(struct opened *o)
{
    int64_t at = plog_start(o->log);

    while (at < plog_end(o->log)) {
        bool done = false;
        struct plog_read r = {.log = o->log,
                              .offset = at,
                              .offset_end = INT64_MAX,
                              .bytes_max = MEMORY,
                              .first_whole = true,
                              .done = read_done,
                              .context = &done};

        done = plog_read_start(&r);
        finish_jobs(o, &done);
        look_at(&r);
        at = r.err == OK && r.next_offset > at ? r.next_offset : plog_end(o->log);
        plog_read_release(&r);
    }
}

static enum err start(struct opened *o)
{
    struct plog_config log = {.topic = BYTES("t"),
                              .settings = {.segment_bytes = 1 << 20,
                                           .segment_ms = INT64_MAX,
                                           .index_interval_bytes = 4096}};

    TRY(env_poller_new(o->env, &o->poller));
    TRY(env_lane_new(o->env, "read", 1, &o->lane));
    TRY(store_recover(o->env, "/data", &o->recovery));
    TRY(store_new(&(struct store_config){.env = o->env,
                                         .home = o->poller,
                                         .data_dir = "/data",
                                         .memory_bytes_max = MEMORY,
                                         .recovery = o->recovery,
                                         .read_lane = o->lane},
                  &o->store));
    TRY(plog_open(o->store, &log, &o->log));
    enum err e = store_recover_end(o->recovery);
    o->recovery = NULL;
    return e;
}

/* Stops the process, cleanly if requested. Returns true if everything is on disk and undamaged. */
static bool stop(struct opened *o, struct sim_node *n, bool cleanly)
{
    struct store_stats stats = {.corrupt_ranges = 0};

    if (cleanly) {
        store_stats(o->store, &stats);
    }
    bool whole = cleanly && store_close(o->store) == OK && stats.corrupt_ranges == 0;

    sim_node_kill(n);
    if (!cleanly) {
        store_free(o->store);
    }
    store_recover_free(o->recovery);
    plog_free(o->log);
    env_lane_free(o->env, o->lane);
    env_poller_free(o->env, o->poller);
    return whole;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(sim, "10.0.0.1");
    int64_t begin = 0, end = 0;
    bool whole = true;

    log_level_set(LOG_OFF);
    fill(sim_node_disk(n), (struct bytes){data, size});
    for (int i = 0; i < 2 && whole; i++) {
        struct opened o = {.sim = sim, .env = i == 0 ? sim_node_env(n) : sim_node_restart(n)};
        bool good = start(&o) == OK;
        ASSERT(good || i == 0);
        if (good) {
            read_all(&o);
            ASSERT(i == 0 || (begin == plog_start(o.log) && end == plog_end(o.log)));
            begin = plog_start(o.log);
            end = plog_end(o.log);
        }
        whole = stop(&o, n, good);
    }
    sim_free(sim);
    return 0;
}
