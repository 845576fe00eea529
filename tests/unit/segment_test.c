/* tests/unit/segment_test.c: names of segment files, and reading one from front to back. */
#include "storage/segment.h"

#include "base/mem.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

TEST(the_name_of_a_segment_is_its_base_offset_in_twenty_digits)
{
    char path[ENV_PATH_BYTES];
    struct segment_name name;

    segment_path("/d", &(struct segment_name){.base = 1234}, ".log", path);
    CHECK_STR_EQ(path, "/d/00000000000000001234.log");
    CHECK_OK(segment_parse_name("00000000000000001234.log", ".log", &name));
    CHECK_EQ(name.base, 1234);
    CHECK_EQ(name.end, 0);
    CHECK_OK(segment_parse_name("09223372036854775807.log", ".log", &name));
    CHECK_EQ(name.base, INT64_MAX);
}

TEST(the_name_of_a_compacted_segment_says_what_it_was_made_of)
{
    static const char file[] = "00000000000000001234-00000000000000005678-0000000009p.log";
    char path[ENV_PATH_BYTES];
    struct segment_name name;

    CHECK_OK(segment_parse_name(file, ".log", &name));
    CHECK(name.base == 1234 && name.end == 5678 && name.generation == 9 && name.part);
    segment_path("/d", &name, ".log", path);
    CHECK_STR_EQ(path + strlen("/d/"), file);
    CHECK_ERR(segment_parse_name(file, ".idx", &name), ERR_NOT_FOUND);
}

TEST(other_names_are_not_segments)
{
    static const char *const names[] = {"",
                                        "checkpoint",
                                        "1234.log",
                                        "00000000000000001234.idx",
                                        "0000000000000000123x.log",
                                        "-0000000000000001234.log",
                                        "99999999999999999999.log",
                                        "00000000000000001234-.log",
                                        "00000000000000001234-00000000000000001234-0000000001c.log",
                                        "00000000000000001234-00000000000000001235-0000000001x.log",
                                        "00000000000000001234-00000000000000001235-9999999999c.log",
                                        "00000000000000001234.log2"};
    struct segment_name name;

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        CHECK_SAYS(segment_parse_name(names[i], ".log", &name) == ERR_NOT_FOUND, "%s", names[i]);
    }
}

/* Batches of the given sizes, one after the other, offsets rising by one. */
static struct bytes batches_of(struct arena *arena, const size_t *sizes, size_t count)
{
    size_t sum = 0, at = 0;

    for (size_t i = 0; i < count; i++) {
        sum += sizes[i];
    }
    uint8_t *p = arena_alloc(arena, sum);
    for (size_t i = 0; i < count; i++) {
        struct batch_header h = {.base_offset = (int64_t)i,
                                 .length = (int32_t)(sizes[i] - BATCH_OVERHEAD_BYTES),
                                 .magic = BATCH_MAGIC,
                                 .record_count = 1};

        batch_header_write(p + at, &h);
        h.crc = batch_crc((struct bytes){p + at, sizes[i]});
        batch_header_write(p + at, &h);
        at += sizes[i];
    }
    return (struct bytes){p, sum};
}

static const size_t sizes[] = {61, 100, 3 << 20, 5000, 1 << 20, 61};

TEST(a_scan_gives_every_batch_whatever_its_size)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(sim, "10.0.0.1");
    struct bytes content = batches_of(arena, sizes, COUNT_OF(sizes));
    struct segment_scan c;
    struct batch b;

    sim_disk_put(sim_node_disk(n), "/d/s", content);
    CHECK_OK(segment_scan_open(&c, sim_node_env(n), "/d/s", 0, 0));
    for (size_t i = 0; i < COUNT_OF(sizes); i++) {
        CHECK_OK(segment_scan_next(&c, &b));
        CHECK_EQ(b.header.base_offset, i);
        CHECK_EQ(b.bytes.len, sizes[i]);
    }
    CHECK_ERR(segment_scan_next(&c, &b), ERR_NOT_FOUND);
    segment_scan_seek(&c, 61, 1);
    CHECK_OK(segment_scan_next(&c, &b));
    CHECK_EQ(b.header.base_offset, 1);
    segment_scan_close(&c);
    CHECK_ERR(segment_scan_open(&c, sim_node_env(n), "/d/nothing", 0, 0), ERR_NOT_FOUND);
    CHECK_EQ(sim_node_handle_count(n), 0);
    sim_free(sim);
}

TEST(a_scan_stops_where_a_batch_is_wrong_or_cut_short)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(sim, "10.0.0.1");
    struct bytes content = batches_of(arena, sizes, COUNT_OF(sizes));
    struct segment_scan c;
    struct batch b;

    sim_disk_put(sim_node_disk(n), "/d/s", bytes_slice(content, 0, 61 + 100 + 4000));
    sim_disk_put(sim_node_disk(n), "/d/t", content);
    CHECK(sim_disk_flip(sim_node_disk(n), "/d/t", 61 + 90, 1));
    CHECK_OK(segment_scan_open(&c, sim_node_env(n), "/d/s", 61, 1));
    CHECK_OK(segment_scan_next(&c, &b));
    CHECK_ERR(segment_scan_next(&c, &b), ERR_CORRUPT);
    CHECK_EQ(c.position, 161);
    segment_scan_close(&c);
    CHECK_OK(segment_scan_open(&c, sim_node_env(n), "/d/t", 0, 0));
    CHECK_OK(segment_scan_next(&c, &b));
    CHECK_ERR(segment_scan_next(&c, &b), ERR_CORRUPT);
    segment_scan_close(&c);
    CHECK_OK(segment_scan_open(&c, sim_node_env(n), "/d/t", 0, 0));
    (void)mem_fail_nth(1);
    CHECK_ERR(segment_scan_next(&c, &b), ERR_NOMEM);
    segment_scan_close(&c);
    sim_free(sim);
}

TEST(a_scan_stops_at_a_batch_with_a_wrong_offset)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(sim, "10.0.0.1");
    struct segment_scan c;
    struct batch b;

    sim_disk_put(sim_node_disk(n), "/d/s", batches_of(arena, sizes, COUNT_OF(sizes)));
    CHECK(sim_disk_flip(sim_node_disk(n), "/d/s", 61 + 7, 0x10));
    CHECK_OK(segment_scan_open(&c, sim_node_env(n), "/d/s", 0, 1));
    CHECK_ERR(segment_scan_next(&c, &b), ERR_CORRUPT);
    segment_scan_seek(&c, 0, SEGMENT_SCAN_ANY_OFFSET);
    CHECK_OK(segment_scan_next(&c, &b));
    CHECK_ERR(segment_scan_next(&c, &b), ERR_CORRUPT);
    CHECK_EQ(c.position, 61);
    CHECK_EQ(c.offset, 1);
    segment_scan_close(&c);
    sim_free(sim);
}
