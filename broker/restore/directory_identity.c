/* broker/restore/directory_identity.c: reads Linux's description of a block device from /sys, which containers see too.
 *
 * A partition's disk is its parent directory. A logical volume or an array lists the devices below it in `slaves`.
 */
#include "broker/restore/directory_identity.h"

#include "base/crc32c.h"
#include "base/durable_file.h"

#include <stdio.h>

enum { LAYERS_MAX = 6, VALUE_BYTES = 256, NAMES_BYTES_MAX = 16 * 1024 };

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

/* Replaces `device` with the first device below it. Returns false if there is none. */
static bool descend(struct env *env, char device[ENV_PATH_BYTES])
{
    char slaves[ENV_PATH_BYTES];
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    const bool has_one =
        env_list(env, small_file_path(device, "slaves", slaves), &names) == OK && names.len > 0 &&
        small_file_path(slaves, (const char *)buf_view(&names).at, device)[0] != '\0';

    buf_deinit(&names);
    return has_one;
}

/* Continues `crc` with the serial number of the device's disk. Returns 0 if there is none. Overwrites `device`. */
static uint32_t add_serial(struct env *env, char device[ENV_PATH_BYTES], uint32_t crc)
{
    static const char *const names[] = {"wwid",    "device/wwid",    "serial",
                                        "../wwid", "../device/wwid", "../serial"};

    for (int layer = 0; layer < LAYERS_MAX && (layer == 0 || descend(env, device)); layer++) {
        (void)add_file(env, device, "dm/uuid", &crc);
        (void)add_file(env, device, "partition", &crc);
        for (size_t i = 0; i < COUNT_OF(names); i++) {
            if (add_file(env, device, names[i], &crc)) {
                return crc;
            }
        }
    }
    return 0;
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

struct directory_identity directory_identity_read(struct env *env, const char *path)
{
    const struct env_file_id file = env_file_id(env, path);
    char text[ENV_PATH_BYTES];

    if (file.inode == 0) {
        return (struct directory_identity){0};
    }
    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n", file.inode);
    const uint32_t inode = crc32c(0, bytes_of(text));

    (void)snprintf(text, sizeof(text), "/sys/dev/block/%" PRIu32 ":%" PRIu32, file.major,
                   file.minor);
    const uint32_t mount = add_mount(env, text, path, inode);

    return (struct directory_identity){.mount = mount, .serial = add_serial(env, text, inode)};
}

bool directory_identity_matches(struct directory_identity a, struct directory_identity b)
{
    if (a.serial != 0 && b.serial != 0) {
        return a.serial == b.serial;
    }
    return a.mount != 0 && a.mount == b.mount;
}
