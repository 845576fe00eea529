/* tools/client/partitioner.c: hashes of keys.
 *
 * Each function must agree with its client bit for bit, including the treatment of the sign.
 */
#include "tools/client/partitioner.h"

#include "tools/client/murmur2.h"

/* The CRC-32 of zlib, not the CRC-32C of record batches. */
static int32_t crc32_partition(struct bytes key, int32_t partitions)
{
    const uint32_t polynomial = 0xedb88320;
    uint32_t crc = UINT32_MAX;

    for (size_t i = 0; i < key.len; i++) {
        crc ^= key.at[i];
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) * polynomial);
        }
    }
    return (int32_t)(~crc % (uint32_t)partitions);
}

static int32_t fnv1a_partition(struct bytes key, int32_t partitions)
{
    const uint32_t offset_basis = 0x811c9dc5, prime = 0x01000193;
    uint32_t hash = offset_basis;

    for (size_t i = 0; i < key.len; i++) {
        hash = (hash ^ key.at[i]) * prime;
    }
    int32_t remainder = (int32_t)hash % partitions;
    return remainder < 0 ? -remainder : remainder;
}

partitioner *partitioner_find(struct bytes name)
{
    return bytes_equal(name, BYTES("murmur2")) ? murmur2_partition
           : bytes_equal(name, BYTES("crc32")) ? crc32_partition
           : bytes_equal(name, BYTES("fnv1a")) ? fnv1a_partition
                                               : NULL;
}
