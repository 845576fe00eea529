/* broker/restore/directory_identity.c: reads Linux's description of a block device from /sys, which containers see too.
 *
 * A partition's disk is its parent directory.
 */
#include "broker/restore/directory_identity.h"

#include "base/crc32c.h"
#include "base/durable_file.h"

#include <stdio.h>

enum { VALUE_BYTES = 256 };

/* Adds the file's text to *crc. Returns false if there is none. */
static bool add_file(struct env *env, const char *dir, const char *name, uint32_t *crc)
{
    uint8_t value[VALUE_BYTES];
    size_t len;

    if (small_file_read(env, dir, name, value, sizeof(value), &len) != OK ||
        bytes_trim((struct bytes){value, len}).len == 0) {
        return false;
    }
    *crc = crc32c(*crc, (struct bytes){value, len});
    return true;
}

/* Continues `crc` with what tells this attachment of the device from others. The next device can get the same number, but not the same
 * sequence number. Without one, as on Btrfs, ZFS and NFS, a snapshot can be told from its original only by its host and path. */
static uint32_t add_mount(struct env *env, const char *device, const char *path, uint32_t crc)
{
    (void)add_file(env, "/proc/sys/kernel/random", "boot_id", &crc);
    if (add_file(env, device, "diskseq", &crc) || add_file(env, device, "../diskseq", &crc)) {
        return crc32c(crc, bytes_of(device));
    }
    (void)add_file(env, "/proc/sys/kernel", "hostname", &crc);
    return crc32c(crc, bytes_of(path));
}

uint32_t directory_identity_read(struct env *env, const char *path)
{
    const struct env_file_id file = env_file_id(env, path);
    char text[ENV_PATH_BYTES];

    if (file.inode == 0) {
        return DIRECTORY_IDENTITY_UNKNOWN;
    }
    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n", file.inode);
    const uint32_t inode = crc32c(0, bytes_of(text));

    (void)snprintf(text, sizeof(text), "/sys/dev/block/%" PRIu32 ":%" PRIu32, file.major,
                   file.minor);
    return add_mount(env, text, path, inode);
}

bool directory_identity_matches(uint32_t a, uint32_t b)
{
    return a != DIRECTORY_IDENTITY_UNKNOWN && a == b;
}
