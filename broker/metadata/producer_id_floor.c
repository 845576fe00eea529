/* broker/metadata/producer_id_floor.c: reads and raises the next producer id.
 *
 * A floor beyond the reserved block is logged as the end of an empty block, so the next id reserves a new one.
 */
#include "broker/metadata/producer_id_floor.h"

#include "broker/core/node.h"
#include "broker/metadata/metadata_internal.h"

int64_t metadata_producer_id_end(const struct metadata *m)
{
    return m->producer_id_durable_end;
}

void metadata_put_producer_id_floor(struct metadata *m, int64_t floor)
{
    if (floor > m->producer_id_block_end) {
        m->producer_id_block_end = floor;
        metadata_write_producer_ids(&m->writer, m->core->node->broker_id, floor);
    }
    m->producer_id_next = MAX(m->producer_id_next, floor);
}
