/* tests/unit/history_test.c: histories and their file, and the preparation of copied directories. */
#include "base/durable_file.h"
#include "broker/cluster/copied_directory.h"
#include "broker/cluster/history_file.h"
#include "broker/image/cluster_identity.h"
#include "broker/peers/peer_hello.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

TEST(a_history_lacks_later_steps_and_other_runs_but_not_forgotten_ones)
{
    struct history_runs runs = {0};

    CHECK(history_runs_lack(&runs, (struct history_mark){1, 1, 1}));
    for (uint32_t i = 1; i <= HISTORY_RUNS_MAX + 1; i++) {
        history_runs_add(&runs, (struct history_mark){i, i, 5});
    }
    CHECK(!history_runs_lack(&runs, (struct history_mark){1, 1, 6}));
    CHECK(!history_runs_lack(&runs, (struct history_mark){2, 2, 5}));
    CHECK(history_runs_lack(&runs, (struct history_mark){2, 2, 6}));
    CHECK(history_runs_lack(&runs, (struct history_mark){999, 2, 1}));
}

static bool note(struct history_sightings *all, int directory, struct history_mark mark)
{
    return history_sightings_note(
        all,
        &(struct history_sighting){.node = 1, .directory = {{(uint8_t)directory}}, .mark = mark});
}

TEST(sightings_only_advance_and_the_oldest_makes_room)
{
    struct history_sightings all = {0};

    for (int i = 0; i < HISTORY_SIGHTINGS_MAX; i++) {
        CHECK(note(&all, i, (struct history_mark){7, 2, 5}));
    }
    CHECK(!note(&all, 0, (struct history_mark){7, 2, 4}));
    CHECK(!note(&all, 0, (struct history_mark){8, 2, 9}));
    CHECK(!note(&all, 0, (struct history_mark){8, 3, 0}));
    CHECK(note(&all, 0, (struct history_mark){8, 3, 1}));
    CHECK_EQ(history_sighting_find(&all, 1, NULL)->mark.start, 3);
    CHECK(note(&all, HISTORY_SIGHTINGS_MAX, (struct history_mark){9, 1, 1}));
    CHECK(history_sighting_find(&all, 1, &(struct uuid){{0}}) != NULL);
    CHECK(history_sighting_find(&all, 1, &(struct uuid){{1}}) == NULL);
}

TEST(the_longest_hello_has_room_for_its_lineage)
{
    uint8_t text[PEER_CLUSTER_ID_BYTES_MAX], at[PEER_HELLO_BYTES_MAX];
    struct peer_hello got;

    memset(text, 'x', sizeof(text));
    const struct peer_hello h = {.core_count = 1,
                                 .cluster_id = {text, sizeof(text)},
                                 .refusal = {text, sizeof(text)},
                                 .flags = PEER_HAS_VERSION | PEER_HAS_LINEAGE,
                                 .lineage = {.seen.step = 3, .is_older = true}};

    CHECK_OK(peer_hello_read((struct bytes){at, peer_hello_write(at, &h)}, &got));
    CHECK(got.lineage.seen.step == 3 && got.lineage.is_older);
}

static struct sim_node *machine_with_directory(struct sim *sim)
{
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct identity id;

    CHECK_OK(env_mkdir(sim_node_env(machine), "/data"));
    CHECK_OK(identity_open(sim_node_env(machine), "/data", 1, BYTES("one"), &id));
    return machine;
}

TEST(a_damaged_history_file_accuses_no_node)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = machine_with_directory(sim);
    struct history_file f = {.state = HISTORY_RESTORING, .runs = {.count = 1, .at = {{7, 4, 2}}}};

    CHECK(note(&f.sightings, 1, (struct history_mark){8, 3, 1}));
    CHECK_OK(history_file_write(sim_node_env(machine), "/data", &f));
    for (uint64_t i = 0; sim_disk_flip(sim_node_disk(machine), "/data/history", i, 1); i++) {
        CHECK_OK(history_file_read(sim_node_env(machine), "/data", 4, &f));
        CHECK(f.sightings.count == 0 &&
              !history_runs_lack(&f.runs, (struct history_mark){7, 4, 2}));
        CHECK(sim_disk_flip(sim_node_disk(machine), "/data/history", i, 1));
    }
    CHECK_OK(history_file_read(sim_node_env(machine), "/data", 4, &f));
    CHECK(f.state == HISTORY_RESTORING && f.runs.at[0].step == 2 &&
          f.sightings.at[0].mark.start == 3);
    sim_free(sim);
}

static bool fork_changes_id(struct env *env, const char *name)
{
    struct copied_directory d;

    CHECK_OK(copied_directory_open(env, "/data", bytes_of(name), &d));
    CHECK_OK(copied_directory_commit(&d));
    copied_directory_close(&d);
    return copied_directory_gets_new_id(&d);
}

TEST(a_fork_changes_the_cluster_id_once_for_each_name)
{
    struct sim *sim = sim_new(1, NULL);
    struct env *env = sim_node_env(machine_with_directory(sim));
    char a[FORK_ID_BYTES], b[FORK_ID_BYTES];

    CHECK(!fork_changes_id(env, ""));
    CHECK(fork_changes_id(env, "drill"));
    CHECK(!fork_changes_id(env, "drill"));
    CHECK(fork_changes_id(env, "second"));
    cluster_id_of_fork(BYTES("one"), BYTES("drill"), a);
    cluster_id_of_fork(BYTES("two"), BYTES("drill"), b);
    CHECK(strcmp(a, b) != 0 && cluster_id_is_fork(bytes_of(a)) &&
          !cluster_id_is_fork(BYTES("fork-lift")));
    sim_free(sim);
}

TEST(a_restore_is_refused_if_the_clock_file_is_unreadable)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = machine_with_directory(sim);
    struct copied_directory d;

    CHECK_OK(small_file_write(sim_node_env(machine), "/data", "clock", BYTES("damaged")));
    CHECK_OK(copied_directory_open(sim_node_env(machine), "/data", BYTES(""), &d));
    CHECK_OK(copied_directory_commit(&d));
    CHECK(sim_disk_bad_sector(sim_node_disk(machine), "/data/clock", 0, 1));
    CHECK_EQ(copied_directory_commit(&d), ERR_IO);
    copied_directory_close(&d);
    sim_free(sim);
}
