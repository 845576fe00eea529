/* base/crc32c.h: CRC-32C (Castagnoli, RFC 3720 appendix B.4), as Kafka's record batches use it.
 *
 * Continue a checksum by passing the last result: crc32c(crc32c(0, a), b) is that of a followed by b.
 * The processor's own instructions when it has them, tables otherwise; same
 * results. Any thread.
 */
#pragma once

#include "base/base.h"
#include "base/bytes.h"

uint32_t crc32c(uint32_t crc, struct bytes data);
/* memcpy and checksum in one pass, so that the bytes are read once. */
uint32_t crc32c_copy(uint32_t crc, void *to, struct bytes from);
/* The same for a copy that a disk will read, and no thread: a large one passes by the processor's caches. */
uint32_t crc32c_copy_away(uint32_t crc, void *to, struct bytes from);

/* The ways without vector instructions, for tests. crc32c_fast must not be called where crc32c_has_fast() is false. */
bool crc32c_has_fast(void);
uint32_t crc32c_fast(uint32_t crc, struct bytes data);
uint32_t crc32c_portable(uint32_t crc, struct bytes data);
