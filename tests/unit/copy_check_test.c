/* tests/unit/copy_check_test.c: inventories on a full or failing disk. tests/sim/log_dirs_copy_scenario.c has whole nodes. */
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

    sim_disk_put(disk, SEGMENT, BYTES("records"));
    CHECK_OK(identity_open(env, "/data", 1, BYTES(""), &id));
    CHECK_OK(inventory_save(env, "/data", &id.inventory));
    CHECK_OK(identity_write(env, "/data", &id));
    CHECK_OK(copy_check(env, "/data", &id));
    sim_disk_remove(disk, SEGMENT);
    CHECK_ERR(copy_check(env, "/data", &id), ERR_USAGE);

    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_IO});
    CHECK_ERR(copy_check_end(env, "/data", &id, COPY_COMPLETE), ERR_IO);
    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){.op = SIM_DISK_WRITE, .nth = 1, .err = ERR_NOSPACE});
    CHECK_OK(copy_check_end(env, "/data", &id, COPY_COMPLETE));
    CHECK_OK(identity_read(env, "/data", &id));
    CHECK(id.inventory > 0);
    CHECK_OK(copy_check(env, "/data", &id));

    sim_disk_put(disk, "/data/" INVENTORY_FILE, BYTES("-1 meta.properties\n"));
    CHECK_ERR(copy_check(env, "/data", &id), ERR_USAGE);
    sim_free(sim);
}
