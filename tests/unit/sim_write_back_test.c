/* tests/unit/sim_write_back_test.c: the simulated disk is as strict as Linux: writeback errors, which descriptors
 * see them, and differences between file systems.
 */
#include "tests/unit/sim_disk_world.h"

static void profile_change(struct world *w, void (*change)(struct sim_profile *))
{
    struct sim_profile p = *sim_profile_of(w->sim);

    change(&p);
    sim_profile_set(w->sim, &p);
}

/* A write that succeeds but whose writeback fails. */
static void write_lost(struct world *w, int file, const char *text, uint64_t position)
{
    sim_disk_write_back_fail_set(w->disk, SIM_PPM);
    CHECK_OK(write_at(w, file, text, position));
    sim_disk_write_back_fail_set(w->disk, 0);
}

TEST(each_open_descriptor_hears_once_of_a_failed_write_back)
{
    struct world w = world_new(1);
    int other, later, last;

    sim_disk_put(w.disk, "/a", BYTES("old"));
    int writer = open_new(&w, "/a");
    CHECK_OK(env_open(w.env, "/a", ENV_OPEN_READ, &other));
    write_lost(&w, writer, "new", 0);
    CHECK_OK(env_open(w.env, "/a", ENV_OPEN_READ, &later));
    CHECK_ERR(env_sync(w.env, later),
              ERR_IO); /* the error was still unreported when this descriptor was opened */
    CHECK_OK(env_sync(w.env, later));
    CHECK_ERR(env_sync(w.env, other), ERR_IO);
    CHECK_OK(env_open(w.env, "/a", ENV_OPEN_READ, &last));
    CHECK_OK(env_sync(w.env, last));
    CHECK_ERR(env_sync(w.env, writer), ERR_IO);
    CHECK_OK(env_sync(w.env, writer));
    reboot(&w);
    CHECK_STR_EQ(content(&w, arena, "/a"), "old");
    sim_free(w.sim);
}

TEST(a_failed_sync_is_told_to_the_other_descriptors_too)
{
    struct world w = world_new(2);
    int a = open_new(&w, "/a"), b = open_new(&w, "/a"), c = open_new(&w, "/c");

    CHECK_OK(write_at(&w, a, "new", 0));
    sim_disk_fault_add(w.disk,
                       &(struct sim_disk_fault){.op = SIM_DISK_SYNC, .nth = 1, .err = ERR_NOSPACE});
    CHECK_ERR(env_sync(w.env, a), ERR_NOSPACE);
    CHECK_OK(env_sync(w.env, a));
    CHECK_ERR(env_sync(w.env, b), ERR_NOSPACE);
    CHECK_OK(env_sync(w.env, c));
    CHECK_ERR(env_sync_all(w.env, c), ERR_NOSPACE);
    CHECK_OK(env_sync_all(w.env, c));
    sim_free(w.sim);
}

TEST(the_news_of_a_failure_may_be_gone_with_the_last_descriptor)
{
    int heard = 0;

    for (uint64_t seed = 0; seed < SEED_COUNT; seed++) {
        struct world w = world_new(seed);
        int file = open_new(&w, "/a");

        write_lost(&w, file, "new", 0);
        CHECK_OK(env_close(w.env, file));
        file = open_new(&w, "/a");
        heard += env_sync(w.env, file) != OK;
        sim_free(w.sim);
    }
    CHECK(heard > SEED_COUNT / 2 && heard < SEED_COUNT);
}

static void deafen(struct sim_profile *p)
{
    p->sync_all_is_deaf = true;
}

TEST(a_sync_of_the_whole_file_system_hears_what_its_kind_hears)
{
    for (int deaf = 0; deaf < 2; deaf++) {
        struct world w = world_new(3);

        sim_disk_put(w.disk, "/a", BYTES("old"));
        int file = open_new(&w, "/a"), witness = open_new(&w, "/b");
        write_lost(&w, file, "new", 0);
        if (deaf == 1) {
            profile_change(&w, deafen);
            sim_disk_fault_add(
                w.disk, &(struct sim_disk_fault){.op = SIM_DISK_SYNC_ALL, .nth = 1, .err = ERR_IO});
        }
        CHECK_ERR(env_sync_all(w.env, witness), deaf == 1 ? OK : ERR_IO);
        CHECK_OK(env_sync_all(w.env, witness));
        CHECK_ERR(env_sync(w.env, file), ERR_IO);
        reboot(&w);
        CHECK_STR_EQ(content(&w, arena, "/a"), "old");
        sim_free(w.sim);
    }
}

static void evict_soon(struct sim_profile *p)
{
    p->evict_ppm = SIM_PPM / 10;
}

TEST(lost_bytes_are_readable_until_the_page_cache_drops_them)
{
    int shown = 0, turned = 0;

    for (uint64_t seed = 0; seed < SEED_COUNT; seed++) {
        struct world w = world_new(seed);

        profile_change(&w, evict_soon);
        sim_disk_put(w.disk, "/a", BYTES("old"));
        int file = open_new(&w, "/a");
        write_lost(&w, file, "new", 0);
        bool first = strcmp(content(&w, arena, "/a"), "new") == 0;
        for (int i = 0; i < 100; i++) {
            (void)content(&w, arena, "/a");
        }
        bool last = strcmp(content(&w, arena, "/a"), "new") == 0;
        CHECK(first || !last);
        shown += first;
        turned += first && !last;
        sim_node_kill(w.node);
        w.env = sim_node_restart(w.node);
        file = open_new(&w, "/a");
        CHECK_OK(write_at(&w, file, "!", 3));
        (void)env_sync(w.env, file);
        reboot(&w);
        CHECK_STR_EQ(content(&w, arena, "/a"), "old!");
        sim_free(w.sim);
    }
    CHECK(shown > 0 && shown < SEED_COUNT && turned > 0);
}

TEST(of_several_writes_some_may_be_lost_and_others_not)
{
    int mixed = 0;

    for (uint64_t seed = 0; seed < SEED_COUNT; seed++) {
        struct world w = world_new(seed);

        sim_disk_put(w.disk, "/a", BYTES("---"));
        int file = open_new(&w, "/a");
        CHECK_OK(write_at(&w, file, "1", 0));
        CHECK_OK(write_at(&w, file, "2", 1));
        write_lost(&w, file, "3", 2);
        CHECK_ERR(env_sync(w.env, file), ERR_IO);
        reboot(&w);
        const char *now = content(&w, arena, "/a");
        CHECK(now[0] == '1' || now[0] == '-');
        CHECK(now[1] == '2' || now[1] == '-');
        CHECK_EQ(now[2], '-');
        mixed += (now[0] == '1') != (now[1] == '2');
        sim_free(w.sim);
    }
    CHECK(mixed > 0);
}

TEST(a_close_that_fails_loses_writes_and_closes)
{
    struct world w = world_new(4);

    sim_disk_put(w.disk, "/a", BYTES("old"));
    int file = open_new(&w, "/a");
    CHECK_OK(write_at(&w, file, "new", 0));
    sim_disk_fault_add(
        w.disk, &(struct sim_disk_fault){.op = SIM_DISK_CLOSE, .nth = 1, .err = ERR_NOSPACE});
    CHECK_ERR(env_close(w.env, file), ERR_NOSPACE);
    CHECK_EQ(sim_node_handle_count(w.node), 0);
    reboot(&w);
    CHECK_STR_EQ(content(&w, arena, "/a"), "old");
    sim_free(w.sim);
}

static void reserve_nothing(struct sim_profile *p)
{
    p->reserves_nothing = true;
}

static void copy_on_write(struct sim_profile *p)
{
    p->copies_on_write = true;
}

static void full_at_sync(struct sim_profile *p)
{
    p->full_at_sync = true;
}

TEST(reserved_space_may_not_be_there_when_it_is_written)
{
    static void (*const kinds[])(struct sim_profile *) = {reserve_nothing, copy_on_write};

    for (size_t kind = 0; kind < COUNT_OF(kinds); kind++) {
        struct world w = world_new(5);
        int a = open_new(&w, "/a"), b = open_new(&w, "/b");

        profile_change(&w, kinds[kind]);
        sim_disk_capacity_set(w.disk, 10 * KIB4);
        CHECK_OK(env_allocate(w.env, a, 0, 6 * KIB4));
        CHECK_EQ(sim_disk_used(w.disk), kind == 0 ? 0 : 6 * KIB4);
        CHECK_OK(fill_at(&w, b, 'b', (kind == 0 ? 10 : 4) * KIB4, 0));
        CHECK_ERR(fill_at(&w, a, 'a', 6 * KIB4, 0), ERR_NOSPACE);
        CHECK_OK(env_unlink(w.env, "/b"));
        CHECK_OK(env_close(w.env, b));
        CHECK_OK(fill_at(&w, a, 'a', 4 * KIB4, 0));
        sim_free(w.sim);
    }
}

TEST(a_full_disk_may_say_so_only_at_the_sync)
{
    struct world w = world_new(6);
    int a = open_new(&w, "/a");

    profile_change(&w, full_at_sync);
    sim_disk_capacity_set(w.disk, 4 * KIB4);
    CHECK_OK(fill_at(&w, a, 'a', 4 * KIB4, 0));
    CHECK_OK(env_sync(w.env, a));
    CHECK_OK(fill_at(&w, a, 'a', 4 * KIB4, 4 * KIB4));
    CHECK_EQ(sim_disk_used(w.disk), 4 * KIB4);
    CHECK_ERR(env_sync(w.env, a), ERR_NOSPACE);
    CHECK_OK(env_sync(w.env, a)); /* succeeds although the data is lost */
    CHECK_OK(env_sync_dir(w.env, "/"));
    reboot(&w);
    struct buf b;
    buf_init(&b, 1 << 20);
    CHECK_OK(sim_disk_peek(w.disk, "/a", &b));
    for (size_t i = 0; i < b.len; i++) {
        CHECK_EQ(b.at[i], i < 4 * KIB4 ? 'a' : 0);
    }
    buf_deinit(&b);
    sim_free(w.sim);
}

TEST(on_a_full_disk_new_names_may_be_refused)
{
    int refused = 0;

    for (uint64_t seed = 0; seed < SEED_COUNT; seed++) {
        struct world w = world_new(seed);
        int a = open_new(&w, "/a"), file;

        sim_disk_capacity_set(w.disk, 4 * KIB4);
        CHECK_OK(fill_at(&w, a, 'a', 4 * KIB4, 0));
        enum err e = env_mkdir(w.env, "/d");
        CHECK(e == OK || e == ERR_NOSPACE);
        refused += e != OK;
        CHECK_OK(env_open(w.env, "/a", ENV_OPEN_WRITE | ENV_OPEN_CREATE,
                          &file)); /* the file exists already */
        CHECK_OK(env_unlink(w.env, "/a"));
        sim_free(w.sim);
    }
    CHECK(refused > 0 && refused < SEED_COUNT);
}

TEST(a_read_that_fails_may_fail_for_a_while)
{
    struct world w = world_new(7);
    struct sim_profile p = sim_profile_calm();
    uint8_t byte;
    size_t got;
    int file, failed = 0, longest = 0, run = 0;

    p.read_fail_ppm = 20000;
    p.read_fail_run_max = 10;
    sim_profile_set(w.sim, &p);
    sim_disk_put(w.disk, "/a", BYTES("x"));
    CHECK_OK(env_open(w.env, "/a", ENV_OPEN_READ, &file));
    for (int i = 0; i < 1000; i++) {
        bool ok = env_read(w.env, file, &byte, 1, 0, &got) == OK;

        run = ok ? 0 : run + 1;
        longest = MAX(longest, run);
        failed += !ok;
    }
    CHECK(failed > 0 && failed < 500 && longest > 3);
    sim_free(w.sim);
}

static void names_apart(struct sim_profile *p)
{
    p->names_apart = true;
}

TEST(changes_of_different_names_may_survive_without_each_other)
{
    int later_alone = 0, removal_alone = 0;

    for (uint64_t seed = 0; seed < 4 * SEED_COUNT; seed++) {
        struct world w = world_new(seed);

        profile_change(&w, names_apart);
        sim_disk_put(w.disk, "/old", BYTES("x"));
        CHECK_OK(env_close(w.env, open_new(&w, "/a")));
        CHECK_OK(env_close(w.env, open_new(&w, "/b.new")));
        CHECK_OK(env_rename(w.env, "/b.new", "/b"));
        CHECK_OK(env_unlink(w.env, "/old"));
        reboot(&w);
        bool a = sim_disk_exists(w.disk, "/a"), b = sim_disk_exists(w.disk, "/b");
        CHECK(!b || !sim_disk_exists(w.disk, "/b.new")); /* a rename is atomic */
        later_alone += b && !a;
        removal_alone += !sim_disk_exists(w.disk, "/old") && !b;
        sim_free(w.sim);
    }
    CHECK(later_alone > 0 && removal_alone > 0);
}

TEST(a_process_may_die_in_the_middle_of_its_work)
{
    bool happened = false, did_not = false;

    for (uint64_t seed = 0; seed < SEED_COUNT; seed++) {
        struct world w = world_new(seed);
        int file = open_new(&w, "/a");

        CHECK_OK(write_at(&w, file, "one", 0));
        sim_disk_kill_in(w.disk, 1);
        CHECK_ERR(write_at(&w, file, "two", 3), ERR_IO);
        CHECK_ERR(write_at(&w, file, "three", 6), ERR_IO);
        CHECK(sim_node_crashed(w.node));
        sim_node_fall(w.node);
        CHECK(!sim_node_up(w.node) && !sim_node_crashed(w.node));
        w.env = sim_node_restart(w.node);
        const char *now = content(&w, arena, "/a");
        CHECK(strncmp(now, "onetwo", strlen(now)) == 0); /* the page cache survives */
        CHECK(strlen(now) >= 3);
        happened = happened || strlen(now) == 6;
        did_not = did_not || strlen(now) == 3;
        sim_free(w.sim);
    }
    CHECK(happened && did_not);
}
