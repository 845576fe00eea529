/* tests/fuzz/raft_wire_fuzz.c: Raft messages from a misbehaving node.
 *
 * PASSES   A message that decodes encodes to the same bytes.
 */
#include "broker/replica/raft_wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct raft_message m;
    struct raft_wire_note note;
    struct raft_snapshot snapshot;
    struct raft_configuration configuration;
    struct raft_wire_notice notice;
    uint8_t again[RAFT_WIRE_BYTES_MAX];

    if (raft_wire_read((struct bytes){data, size}, &m, &note, &snapshot) == OK) {
        ASSERT(raft_wire_write(&m, &note, again) == size && memcmp(again, data, size) == 0);
    }
    if (raft_wire_read_configuration((struct bytes){data, size}, &configuration) == OK) {
        ASSERT(raft_wire_write_configuration(&configuration, again) == size &&
               memcmp(again, data, size) == 0);
    }
    if (raft_wire_read_notice((struct bytes){data, size}, &notice) == OK) {
        raft_wire_write_notice(&notice, again);
        ASSERT(memcmp(again, data, RAFT_WIRE_NOTICE_BYTES) == 0);
    }
    return 0;
}
