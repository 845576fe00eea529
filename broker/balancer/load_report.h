/* broker/balancer/load_report.h: the format in which a broker reports its replicas (ReportLoad).
 *
 * The rows have a fixed size and travel as one field of bytes, so that the controller's core does not have to decode them.
 *
 * FORMAT   uuid topic id, u32 partition, u64 bytes, u64 traffic; big-endian, in any order of rows.
 */
#pragma once

#include "base/uuid.h"
#include "protocol/wire.h"

enum { REPLICA_LOAD_BYTES = 36 };

struct replica_load {
    struct uuid topic_id;
    int32_t partition;
    int64_t bytes;   /* on the local disk */
    int64_t traffic; /* bytes per second from and to clients */
};

void replica_load_write(struct wire_writer *w, const struct replica_load *load);
/* Returns false after the last row. The partition may not exist. The other numbers are not negative. */
bool replica_load_read(struct wire_reader *r, struct replica_load *out);
