/* tests/fuzz/replica_state_fuzz.c: the state of a replica, as another node reports it to the controller.
 *
 * PASSES   What is decoded survives another round of encoding and decoding. Anything else is an unreachable replica.
 */
#include "broker/replica/replica_takeover.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t once[REPLICA_STATE_BYTES_MAX], twice[REPLICA_STATE_BYTES_MAX];
    struct replica_state state;

    if (replica_state_read((struct bytes){data, size}, &state) != OK) {
        ASSERT(state.condition == REPLICA_UNREACHABLE && state.id == 0);
        return 0;
    }
    size_t len = replica_state_write(&state, once);
    ASSERT(len <= size && replica_state_read((struct bytes){once, len}, &state) == OK);
    ASSERT(replica_state_write(&state, twice) == len && memcmp(once, twice, len) == 0);
    return 0;
}
