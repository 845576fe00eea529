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

uint32_t directory_identity_read(struct env *env, const char *path)
{
    const struct env_file_id file = env_file_id(env, path);
    char text[ENV_PATH_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRIu64 "\n", file.inode);
    uint32_t crc = crc32c(0, bytes_of(text));

    (void)snprintf(text, sizeof(text), "/sys/dev/block/%" PRIu32 ":%" PRIu32, file.major,
                   file.minor);
    /* The next device can get the same device number, but not the same sequence number. */
    const bool is_known =
        file.inode != 0 && add_file(env, "/proc/sys/kernel/random", "boot_id", &crc) &&
        (add_file(env, text, "diskseq", &crc) || add_file(env, text, "../diskseq", &crc));

    return is_known ? crc32c(crc, bytes_of(text)) : DIRECTORY_IDENTITY_UNKNOWN;
}

bool directory_identity_matches(uint32_t a, uint32_t b)
{
    return a != DIRECTORY_IDENTITY_UNKNOWN && a == b;
}
