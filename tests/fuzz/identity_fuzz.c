/* tests/fuzz/identity_fuzz.c: arbitrary bytes as the meta.properties of a data directory.
 *
 * FORMAT   Byte 0 chooses whether a valid checksum line is added, so that the input reaches the parser.
 * PASSES   The directory is rejected, or the node identity read from it is consistent.
 */
#include "base/crc32c.h"
#include "base/log.h"
#include "broker/cluster/identity.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { TEXT_BYTES_MAX = 5000, CHECKSUM_LINE_BYTES = 32, NODE_ID = 1 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[TEXT_BYTES_MAX + CHECKSUM_LINE_BYTES];
    struct identity id;

    if (size < 1 || size > TEXT_BYTES_MAX) {
        return 0;
    }
    log_level_set(LOG_OFF);
    struct bytes content = {(const uint8_t *)text, size - 1};
    memcpy(text, data + 1, content.len);
    if (data[0] % 4 != 0) {
        int more = snprintf(text + content.len, CHECKSUM_LINE_BYTES, "crc32c=%08" PRIx32 "\n",
                            crc32c(0, content));
        content.len += (size_t)more;
    }
    struct sim *s = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(s, "10.0.0.1");
    sim_disk_put(sim_node_disk(n), "/data/meta.properties", content);
    if (identity_open(sim_node_env(n), "/data", NODE_ID, BYTES(""), &id) == OK) {
        ASSERT(id.node_id == NODE_ID);
        ASSERT(strnlen(id.cluster_id, sizeof(id.cluster_id)) - 1 < CLUSTER_ID_BYTES_MAX);
    }
    sim_free(s);
    return 0;
}
