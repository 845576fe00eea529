/* tests/unit/identity_test.c: meta.properties is written once, believed only whole, and checked. */
#include "broker/cluster/identity.h"

#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"
#include "tests/unit/store_work.h"

enum { FILE_BYTES_MAX = 4096 };

static const char path[] = "data/meta.properties";

struct world {
    struct sim *sim;
    struct env *env;
};

static struct world world_new(void)
{
    struct world w = {.sim = sim_new(1, NULL)};

    w.env = sim_node_env(sim_node_add(w.sim, "10.0.0.1"));
    CHECK_OK(env_mkdir(w.env, "data"));
    return w;
}

static enum err open_as(struct world *w, int32_t node_id, const char *cluster_id,
                        struct identity *out)
{
    return identity_open(w->env, "data", node_id, bytes_of(cluster_id), out);
}

static size_t read_all(struct world *w, uint8_t bytes[FILE_BYTES_MAX])
{
    size_t got;
    int file;

    CHECK_OK(env_open(w->env, path, ENV_OPEN_READ, &file));
    CHECK_OK(env_read(w->env, file, bytes, FILE_BYTES_MAX, 0, &got));
    CHECK_OK(env_close(w->env, file));
    return got;
}

static void write_all(struct world *w, uint8_t *bytes, size_t len)
{
    struct env_slice slice = {bytes, len};
    int file;

    CHECK_OK(env_open(w->env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    CHECK_OK(env_truncate(w->env, file, 0));
    CHECK_OK(env_write(w->env, file, &slice, 1, 0));
    CHECK_OK(env_close(w->env, file));
}

TEST(a_fresh_directory_gets_an_identity_and_keeps_it)
{
    struct world w = world_new();
    struct identity first, again;

    CHECK_OK(open_as(&w, 7, "", &first));
    CHECK_EQ(first.node_id, 7);
    CHECK_EQ(strlen(first.cluster_id), UUID_TEXT_BYTES);
    CHECK(!uuid_is_zero(first.directory_id));
    CHECK_OK(open_as(&w, 7, "", &again));
    CHECK_STR_EQ(again.cluster_id, first.cluster_id);
    CHECK(uuid_equal(again.directory_id, first.directory_id));
    sim_free(w.sim);
}

TEST(a_cluster_id_that_was_asked_for_is_used)
{
    struct world w = world_new();
    struct identity id;

    CHECK_OK(open_as(&w, 1, "my-cluster", &id));
    CHECK_STR_EQ(id.cluster_id, "my-cluster");
    CHECK_OK(open_as(&w, 1, "my-cluster", &id));
    CHECK_OK(open_as(&w, 1, "", &id));
    CHECK_STR_EQ(id.cluster_id, "my-cluster");
    sim_free(w.sim);
}

TEST(a_directory_of_another_node_or_cluster_is_refused)
{
    struct world w = world_new();
    struct identity id;

    CHECK_OK(open_as(&w, 1, "a", &id));
    CHECK_ERR(open_as(&w, 2, "a", &id), ERR_USAGE);
    CHECK_ERR(open_as(&w, 1, "b", &id), ERR_USAGE);
    CHECK_ERR(open_as(&w, 1, "a\nnode.id=2", &id), ERR_USAGE);
    sim_free(w.sim);
}

TEST(every_damaged_byte_and_every_cut_is_noticed)
{
    struct world w = world_new();
    uint8_t good[FILE_BYTES_MAX], bad[FILE_BYTES_MAX];
    struct identity id;

    CHECK_OK(open_as(&w, 1, "cluster", &id));
    size_t len = read_all(&w, good);
    for (size_t i = 0; i < len; i++) {
        memcpy(bad, good, len);
        bad[i] ^= 0x04;
        write_all(&w, bad, len);
        CHECK_ERR(open_as(&w, 1, "cluster", &id), ERR_CORRUPT);
        write_all(&w, good, i);
        CHECK_ERR(open_as(&w, 1, "cluster", &id), i + 1 < len ? ERR_CORRUPT : OK);
    }
    sim_free(w.sim);
}

TEST(a_directory_of_kafka_is_named_and_left_alone)
{
    static const char *const files[] = {
        "#\n#Mon Dec 14 07:00:00 UTC 2026\ncluster.id=aB3\nversion=1\nnode.id=1\ndirectory.id=x\n",
        "version=0\r\nbroker.id=1\r\ncluster.id=aB3\r\n",
    };

    for (size_t i = 0; i < COUNT_OF(files); i++) {
        struct world w = world_new();
        uint8_t text[FILE_BYTES_MAX], now[FILE_BYTES_MAX];
        size_t len = strlen(files[i]);
        struct identity id;

        memcpy(text, files[i], len);
        write_all(&w, text, len);
        CHECK_ERR(identity_check(w.env, "data", 1, BYTES(""), &(struct identity){0}), ERR_USAGE);
        CHECK(strstr(err_crumb(), "cluster.id aB3)") != NULL);
        CHECK_ERR(open_as(&w, 1, "", &id), ERR_USAGE);
        CHECK_EQ(read_all(&w, now), len);
        CHECK(memcmp(now, text, len) == 0);
        sim_free(w.sim);
    }
}

TEST(a_directory_is_judged_before_it_is_there)
{
    struct world w = world_new();
    struct identity id;

    CHECK_OK(identity_check(w.env, "nowhere/data", 1, BYTES(""), &(struct identity){0}));
    CHECK_OK(identity_check(w.env, "data", 1, BYTES(""), &(struct identity){0}));
    CHECK_OK(open_as(&w, 1, "a", &id));
    CHECK_OK(identity_check(w.env, "data", 1, BYTES("a"), &(struct identity){0}));
    CHECK_ERR(identity_check(w.env, "data", 2, BYTES("a"), &(struct identity){0}), ERR_USAGE);
    CHECK_ERR(identity_check(w.env, "data", 1, BYTES("b"), &(struct identity){0}), ERR_USAGE);
    sim_free(w.sim);
}

TEST(unclean_ends_are_counted_and_outlive_the_process)
{
    struct world w = world_new();
    uint8_t good[FILE_BYTES_MAX], bad[FILE_BYTES_MAX];
    struct identity id, again;

    CHECK_OK(open_as(&w, 1, "cluster", &id));
    CHECK_EQ(id.unclean_ends, 0);
    for (int i = 1; i <= 11; i++) {
        CHECK_OK(identity_count_unclean_end(w.env, "data", &id));
        CHECK_OK(open_as(&w, 1, "cluster", &again));
        CHECK_EQ(again.unclean_ends, i);
        CHECK(uuid_equal(again.directory_id, id.directory_id));
    }
    size_t len = read_all(&w, good);
    for (size_t i = 0; i < len; i++) {
        memcpy(bad, good, len);
        bad[i] ^= 0x04;
        write_all(&w, bad, len);
        CHECK_ERR(open_as(&w, 1, "cluster", &id), ERR_CORRUPT);
    }
    sim_free(w.sim);
}

TEST(an_unclean_end_that_cannot_be_written_is_not_counted)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct env *env = sim_node_env(machine);
    struct identity id, again;

    CHECK_OK(env_mkdir(env, "data"));
    CHECK_OK(identity_open(env, "data", 1, BYTES(""), &id));
    for (int op = SIM_DISK_WRITE; op <= SIM_DISK_SYNC; op += SIM_DISK_SYNC - SIM_DISK_WRITE) {
        sim_disk_fault_add(
            sim_node_disk(machine),
            &(struct sim_disk_fault){
                .op = (enum sim_disk_op)op, .nth = 1, .for_ever = true, .err = ERR_NOSPACE});
        CHECK_ERR(identity_count_unclean_end(env, "data", &id), ERR_NOSPACE);
        sim_disk_faults_clear(sim_node_disk(machine));
        CHECK_EQ(id.unclean_ends, 0);
        CHECK_OK(identity_open(env, "data", 1, BYTES(""), &again));
        CHECK_EQ(again.unclean_ends, 0);
    }
    sim_free(sim);
}

/* The first count of each kind makes the file longer, and the lost inventory tag makes it shorter. */
static void count_on_full_disk(uint64_t seed)
{
    enum { ROUNDS = 24, OPERATIONS = 16, TAG = 1234567 };
    const struct sim_profile rough = work_rough();
    struct sim *sim = sim_new(seed, &rough);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct sim_disk *disk = sim_node_disk(machine);
    struct env *env = sim_node_env(machine);
    struct identity id, found;

    sim_disk_put_dir(disk, "/data");
    CHECK_OK(identity_open(env, "/data", 1, BYTES(""), &id));
    id.inventory = seed % 2 == 0 ? TAG : 0;
    CHECK_OK(identity_write(env, "/data", &id));
    sim_disk_capacity_set(disk, sim_disk_used(disk));
    for (int i = 0; i < ROUNDS; i++) {
        const bool power_off = sim_random_below(sim_random(sim), 2) == 0;

        id.inventory = 0;
        (power_off ? sim_disk_crash_in
                   : sim_disk_kill_in)(disk, 1 + sim_random_below(sim_random(sim), OPERATIONS));
        const enum err e =
            (i % 2 == 0 ? identity_count_start : identity_count_unclean_end)(env, "/data", &id);

        CHECK(e == OK || sim_node_crashed(machine));
        sim_disk_crash_in(disk, 0);
        if (sim_node_up(machine)) {
            sim_node_power_off(machine);
        }
        env = sim_node_restart(machine);
        CHECK_OK(identity_read(env, "/data", &found));
        CHECK(e != OK || (found.starts == id.starts && found.unclean_ends == id.unclean_ends));
        CHECK(uuid_equal(found.directory_id, id.directory_id));
        id = found;
    }
    sim_free(sim);
}

TEST(counts_are_saved_on_a_full_disk_and_a_crash_leaves_a_valid_file)
{
    for (uint64_t seed = 1; seed <= 200; seed++) {
        count_on_full_disk(seed);
    }
}
