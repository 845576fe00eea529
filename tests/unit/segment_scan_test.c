/* tests/unit/segment_scan_test.c: the scanner returns whole batches, however they align with blocks and reads. */
#include "storage/storage_internal.h"
#include "tests/sim/sim_random.h"
#include "tests/unit/sim_disk_world.h"

enum { BATCHES = 40, BODY_BYTES_MAX = 20000, FILE_MAX = 1 << 20 };

/* Headers with a checksum, and bodies of any length. */
static struct bytes batches_of(struct arena *arena, struct sim_random *random)
{
    uint8_t *all = arena_alloc(arena, FILE_MAX), *at = all;

    for (int i = 0; i < BATCHES; i++) {
        size_t len = BATCH_HEADER_BYTES + sim_random_below(random, i % 2 ? BODY_BYTES_MAX : 100);
        struct batch_header h = {.base_offset = i,
                                 .length = (int32_t)(len - BATCH_OVERHEAD_BYTES),
                                 .magic = BATCH_MAGIC};

        memset(at, i, len);
        batch_header_write(at, &h);
        h.crc = batch_crc((struct bytes){at, len});
        batch_header_write(at, &h);
        at += len;
    }
    return (struct bytes){all, (size_t)(at - all)};
}

TEST(a_scan_gives_each_batch_and_notices_a_file_that_is_cut_under_it)
{
    for (uint64_t seed = 0; seed < 40; seed++) {
        struct world w = world_new(seed);
        struct bytes all = batches_of(arena, sim_random(w.sim));
        bool direct = seed % 2 == 0, cut = seed % 4 < 2;
        struct segment_scan scan;
        struct batch b;
        enum err e = OK;

        CHECK_OK(file_write_whole(w.env, "/log", all));
        CHECK_OK(direct ? segment_scan_open_direct(&scan, w.env, "/log", 0)
                        : segment_scan_open(&scan, w.env, "/log", 0, 0));
        CHECK_OK(segment_file_cut(w.env, "/log", cut ? all.len / 2 : all.len));
        for (int i = 0; i <= BATCHES && e == OK; i++) {
            size_t position = scan.position;

            scan.read_bytes = KIB4 * sim_random_range(sim_random(w.sim), 1, 4);
            e = segment_scan_next(&scan, &b);
            CHECK(e != OK || bytes_equal(b.bytes, bytes_slice(all, position, b.bytes.len)));
        }
        CHECK_EQ(e, cut ? ERR_CORRUPT : ERR_NOT_FOUND);
        CHECK(cut ? scan.position <= all.len / 2 : scan.position == all.len);
        segment_scan_close(&scan);
        sim_free(w.sim);
        arena_reset(arena);
    }
}
