/* tests/unit/directory_identity_test.c: identities of a directory on the kinds of device that Linux describes in /sys.
 *
 * tests/sim/tiering_location_scenario.c has whole clusters.
 */
#include "broker/restore/directory_identity.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"
#include "tests/sim/sim_disk_copy.h"

#define DEVICE    "/sys/dev/block/0:0"
#define HOST_NAME "/proc/sys/kernel/hostname"
#define BOOT_ID   "/proc/sys/kernel/random/boot_id"

/* Writes a file of the kernel. Returns true if /data still matches its earlier identity. */
static bool matches_after(struct sim_node *node, const char *path, const char *text)
{
    const uint32_t before = directory_identity_read(sim_node_env(node), "/data");

    sim_disk_put(sim_node_disk(node), path, bytes_of(text));
    return directory_identity_matches(before, directory_identity_read(sim_node_env(node), "/data"));
}

TEST(a_directory_is_known_while_it_is_attached)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *node = sim_node_add(sim, "10.0.0.1");
    struct env *env = sim_node_env(node);

    CHECK(!matches_after(node, "/elsewhere", "")); /* the directory is missing */
    sim_disk_put(sim_node_disk(node), "/data/file", BYTES(""));
    sim_disk_put(sim_node_disk(node), DEVICE "/serial", BYTES("drive-scsi0\n"));
    sim_disk_put(sim_node_disk(node), BOOT_ID, BYTES("1\n"));
    CHECK(!matches_after(node, "/elsewhere", "")); /* a device number alone may be reused */
    sim_disk_put(sim_node_disk(node), DEVICE "/diskseq", BYTES("8\n"));
    sim_disk_put(sim_node_disk(node), BOOT_ID, BYTES(""));
    CHECK(!matches_after(node, "/elsewhere", "")); /* another machine may have the same device */
    sim_disk_put(sim_node_disk(node), BOOT_ID, BYTES("2\n"));
    CHECK(matches_after(node, HOST_NAME, "second\n"));
    CHECK(!matches_after(node, DEVICE "/diskseq", "9\n"));
    CHECK(!matches_after(node, BOOT_ID, "3\n"));
    sim_disk_copy(sim_node_disk(node), "/data", sim_node_disk(node), "/copy");
    CHECK(!directory_identity_matches(directory_identity_read(env, "/data"),
                                      directory_identity_read(env, "/copy")));
    sim_free(sim);
}
