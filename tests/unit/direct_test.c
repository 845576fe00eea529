/* tests/unit/direct_test.c: direct I/O for buffers of any length and alignment. The simulated disk rejects direct writes
 * that are unaligned or overlap the page cache.
 */
#include "storage/direct.h"

#include "base/mem.h"
#include "tests/sim/sim_random.h"
#include "tests/unit/sim_disk_world.h"

enum {
    ROUNDS = 12,
    STAGE_BYTES = 3 * DIRECT_BLOCK_BYTES,
    PIECES_MAX = 6,
    PIECE_BYTES_MAX = 20000,
    FILE_MAX = ROUNDS * PIECES_MAX * PIECE_BYTES_MAX
};

/* A growing log file and its expected contents. */
struct growing {
    struct world w;
    struct sim_random *random;
    int file;
    uint8_t *memory, *want; /* the staging buffer, and the expected bytes */
    uint64_t end;
};

static struct growing growing_new(uint64_t seed)
{
    struct growing g = {
        .w = world_new(seed), .memory = mem_pages(STAGE_BYTES), .want = mem_pages(FILE_MAX)};

    CHECK(g.memory != NULL && g.want != NULL);
    g.random = sim_random(g.w.sim);
    for (size_t i = 0; i < FILE_MAX; i++) {
        g.want[i] = (uint8_t)(i * 31 + i / 4096);
    }
    g.file = open_new(&g.w, "/log");
    return g;
}

static void growing_free(struct growing *g)
{
    mem_free(g->memory);
    mem_free(g->want);
    sim_free(g->w.sim);
}

/* Writes the next buffers through a staging buffer that is smaller than they are. */
static enum err grow(struct growing *g)
{
    struct env_slice s[PIECES_MAX];
    struct err_kept outcome = {0};
    struct direct_write w = {.path = "/log",
                             .file = g->file,
                             .slices = s,
                             .count = 1 + (int)sim_random_below(g->random, PIECES_MAX),
                             .position = g->end,
                             .outcome = &outcome};
    uint64_t at = g->end;

    for (int i = 0; i < w.count; i++) {
        s[i] =
            (struct env_slice){g->want + at, 2 * KIB4 + 1 + sim_random_below(g->random, 2 * KIB4)};
        at += s[i].len;
    }
    direct_write_all(g->w.env, (struct env_slice){g->memory, STAGE_BYTES}, &w, 1);
    g->end = outcome.err == OK ? at : g->end;
    return outcome.err;
}

static void check_content(struct growing *g)
{
    struct buf got;

    buf_init(&got, FILE_MAX);
    CHECK_OK(sim_disk_peek(g->w.disk, "/log", &got));
    CHECK_EQ(got.len, g->end);
    CHECK(memcmp(got.at, g->want, got.len) == 0);
    buf_deinit(&got);
}

TEST(direct_writes_of_any_shape_follow_one_another_and_survive_a_power_loss)
{
    for (uint64_t seed = 1; seed <= SEED_COUNT; seed++) {
        struct growing g = growing_new(seed);

        CHECK_OK(env_sync_dir(g.w.env, "/"));
        for (int i = 0; i < ROUNDS; i++) {
            CHECK_OK(grow(&g));
            if (sim_random_below(g.random, 2) == 0) {
                CHECK_OK(env_sync(g.w.env, g.file));
            }
        }
        CHECK_OK(env_sync(g.w.env, g.file));
        check_content(&g);
        reboot(&g.w);
        check_content(&g);
        growing_free(&g);
    }
}

TEST(without_memory_or_a_descriptor_the_page_cache_takes_a_direct_write)
{
    struct growing g = growing_new(1);

    CHECK_OK(grow(&g));
    (void)mem_fail_nth(1);
    CHECK_OK(direct_write(g.w.env, "/log", g.file, (struct env_slice){g.want + g.end, STAGE_BYTES},
                          g.end));
    g.end += STAGE_BYTES;
    CHECK_EQ(mem_fail_nth(0), 0);
    sim_disk_fault_add(g.w.disk,
                       &(struct sim_disk_fault){.op = SIM_DISK_OPEN, .nth = 1, .err = ERR_LIMIT});
    CHECK_OK(grow(&g));
    CHECK_EQ(sim_disk_fault_count(g.w.disk), 1);
    CHECK_OK(env_sync(g.w.env, g.file));
    check_content(&g);
    growing_free(&g);
}

TEST(a_failure_at_any_step_of_a_direct_write_is_reported)
{
    for (uint64_t nth = 1; nth <= 3; nth++) {
        struct growing g = growing_new(3);

        CHECK_OK(grow(&g));
        CHECK_OK(env_sync(g.w.env, g.file));
        sim_disk_fault_add(
            g.w.disk, &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = nth, .err = ERR_IO});
        CHECK_ERR(grow(&g), ERR_IO);
        growing_free(&g);
    }
}
