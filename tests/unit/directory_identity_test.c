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
    const struct directory_identity before = directory_identity_read(sim_node_env(node), "/data");

    sim_disk_put(sim_node_disk(node), path, bytes_of(text));
    return directory_identity_matches(before, directory_identity_read(sim_node_env(node), "/data"));
}

TEST(a_directory_without_a_serial_number_is_known_while_it_is_attached)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *node = sim_node_add(sim, "10.0.0.1");
    struct env *env = sim_node_env(node);

    CHECK(!matches_after(node, "/elsewhere", "")); /* the directory is missing */
    sim_disk_put(sim_node_disk(node), "/data/file", BYTES(""));
    CHECK(matches_after(node, DEVICE "/serial", "\n"));
    CHECK(!matches_after(node, BOOT_ID, "2\n"));
    CHECK(!matches_after(node, HOST_NAME, "first\n")); /* a device number alone may be reused */
    sim_disk_put(sim_node_disk(node), DEVICE "/diskseq", BYTES("8\n"));
    CHECK(matches_after(node, HOST_NAME, "second\n"));
    CHECK(!matches_after(node, DEVICE "/diskseq", "9\n"));
    CHECK(!matches_after(node, BOOT_ID, "3\n"));
    sim_disk_copy(sim_node_disk(node), "/data", sim_node_disk(node), "/copy");
    CHECK(!directory_identity_matches(directory_identity_read(env, "/data"),
                                      directory_identity_read(env, "/copy")));
    sim_free(sim);
}

TEST(a_serial_number_identifies_a_directory_on_any_machine)
{
    static const char *const files[] = {DEVICE "/wwid", DEVICE "/device/wwid", DEVICE "/serial",
                                        DEVICE "/slaves/dm-0/slaves/sda/device/wwid"};

    for (size_t i = 0; i < COUNT_OF(files); i++) {
        struct sim *sim = sim_new(1, NULL);
        struct sim_node *node = sim_node_add(sim, "10.0.0.1");

        sim_disk_put(sim_node_disk(node), "/data/file", BYTES(""));
        sim_disk_put(sim_node_disk(node), files[i], BYTES("original\n"));
        CHECK(matches_after(node, BOOT_ID, "2\n"));
        CHECK(matches_after(node, DEVICE "/diskseq", "9\n"));
        CHECK(!matches_after(node, DEVICE "/dm/uuid", "LVM-snapshot\n"));
        CHECK(!matches_after(node, DEVICE "/partition", "2\n"));
        CHECK(!matches_after(node, files[i], "snapshot\n"));
        sim_free(sim);
    }
}
