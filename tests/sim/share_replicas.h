/* tests/sim/share_replicas.h: the replicas of the first partition of tests/sim/share_stage.h. For unit tests. */
#pragma once

#include "storage/store.h"
#include "tests/sim/share_stage.h"

static inline struct partition *replica_on(struct trio *t, int node)
{
    const struct uuid *id = &stage_topic(t, JOBS)->id;
    const struct node *n = t->at[node].node;

    return partition_find(node_core(n, core_of_partition(n, id, 0)), id, 0);
}

/* Produces until the node is full and lags by more than its reserve. */
static inline void fill_disk_of(struct trio *t, int node)
{
    const struct bytes batch = stage_build(t, (struct stage_batch){.value_bytes = 500000});
    struct sim_disk *disk = sim_node_disk(t->at[node].machine);

    sim_disk_capacity_set(disk, sim_disk_used(disk) + (8 << 20));
    for (int sent = 0; plog_end(replica_on(t, node)->log) + 20 > sent;) {
        CHECK(sent < 400);
        for (int i = 0; i < 20; i++, sent++) {
            CHECK_EQ(stage_send(t, batch).error_code, KAFKA_NONE);
        }
        stage_run_ms(t, 4000);
    }
    CHECK(store_is_full(replica_on(t, node)->core->store));
}
