/* tests/unit/copy_check_test.c: checks of copies on a full, failing or unusual disk. tests/sim/log_dirs_copy_scenario.c has whole nodes. */
#include "broker/cluster/copy_check.h"
#include "broker/cluster/inventory.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"
#include "tests/sim/sim_disk_copy.h"

#define SEGMENT "/data/topics/t/a-0/0.log"

TEST(an_inventory_ends_even_on_a_full_disk)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *node = sim_node_add(sim, "10.0.0.1");
    struct sim_disk *disk = sim_node_disk(node);
    struct env *env = sim_node_env(node);
    struct identity id;
    enum copy_kind kind;

    sim_disk_put(disk, SEGMENT, BYTES("records"));
    CHECK_OK(identity_open(env, "/data", 1, BYTES(""), &id));
    CHECK_OK(inventory_save(env, "/data", &id.inventory));
    CHECK_OK(identity_write(env, "/data", &id));
    CHECK_OK(copy_check(env, "/data", &id, &kind));
    sim_disk_remove(disk, SEGMENT);
    CHECK_ERR(copy_check(env, "/data", &id, &kind), ERR_USAGE);

    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_IO});
    CHECK_ERR(copy_check_end(env, "/data", &id, COPY_COMPLETE), ERR_IO);
    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_NOSPACE});
    CHECK_OK(copy_check_end(env, "/data", &id, COPY_COMPLETE));
    CHECK_OK(identity_read(env, "/data", &id));
    CHECK(id.inventory > 0);
    CHECK_OK(copy_check(env, "/data", &id, &kind));

    sim_disk_put(disk, "/data/" INVENTORY_FILE, BYTES("-1 meta.properties\n"));
    CHECK_ERR(copy_check(env, "/data", &id, &kind), ERR_USAGE);
    sim_free(sim);
}

static bool all_files_look_copied(struct env *env, const char *path)
{
    (void)env;
    (void)path;
    return true;
}

TEST(a_copy_without_an_inventory_needs_a_confirmation)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *node = sim_node_add(sim, "10.0.0.1");
    struct sim_disk *disk = sim_node_disk(node);
    struct env *env = sim_node_env(node);
    struct identity id;
    enum copy_kind kind;

    sim_disk_put(disk, SEGMENT, BYTES("records"));
    sim_disk_put_dir(disk, "/data/journal");
    CHECK_OK(identity_open(env, "/data", 1, BYTES(""), &id));
    id.has_roster = true;
    CHECK_OK(copy_check(env, "/data", &id, &kind));
    CHECK_EQ(kind, COPY_NONE);
    sim_disk_copy(disk, "/data", disk, "/copy");
    CHECK_ERR(copy_check(env, "/copy", &id, &kind), ERR_USAGE);

    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_NOSPACE});
    CHECK_OK(copy_check_accept(env, "/copy", &id, kind));
    CHECK_ERR(copy_check(env, "/copy", &id, &kind), ERR_USAGE);
    sim_disk_faults_clear(disk);
    CHECK_OK(copy_check_accept(env, "/copy", &id, kind));
    CHECK_OK(copy_check(env, "/copy", &id, &kind));

    /* The mark does not cover a copy of the copy. */
    sim_disk_copy(disk, "/copy", disk, "/second");
    CHECK_ERR(copy_check(env, "/second", &id, &kind), ERR_USAGE);
    sim_disk_touch(disk);
    CHECK_ERR(copy_check(env, "/second", &id, &kind), ERR_USAGE);

    /* An override can be withdrawn, and does not cover a further copy either. */
    sim_disk_put(disk, "/second/" COPY_CHECK_OVERRIDE, BYTES(""));
    CHECK_OK(copy_check(env, "/second", &id, &kind));
    CHECK_OK(copy_check_accept(env, "/second", &id, kind));
    sim_disk_copy(disk, "/second", disk, "/third");
    CHECK_ERR(copy_check(env, "/third", &id, &kind), ERR_USAGE);
    sim_disk_remove(disk, "/second/" COPY_CHECK_OVERRIDE);
    CHECK_ERR(copy_check(env, "/second", &id, &kind), ERR_USAGE);

    /* Meaningless creation times must not stop a node after each crash. */
    const struct env_vtable *real = env->v;
    struct env_vtable calls = *real;

    calls.is_copy = all_files_look_copied;
    env->v = &calls;
    CHECK_OK(copy_check_if_copied(env, "/data", &id, &kind));
    env->v = real;
    sim_free(sim);
}
