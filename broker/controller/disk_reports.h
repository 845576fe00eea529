/* broker/controller/disk_reports.h: the disk space that each broker has last reported to the controller.
 *
 * The balancer collects the reports, and the placement of new partitions reads them. Core 0 only.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"

struct disk_reports {
    int32_t count;
    struct disk_report {
        int32_t node;
        int64_t total_bytes, free_bytes;
    } at[PEER_NODE_COUNT_MAX];
};

/* Returns NULL if the broker's disk space is unknown. */
static inline const struct disk_report *disk_report_of(const struct core *zero, int32_t node)
{
    for (int32_t i = 0; zero->disk_reports != NULL && i < zero->disk_reports->count; i++) {
        if (zero->disk_reports->at[i].node == node) {
            return &zero->disk_reports->at[i];
        }
    }
    return NULL;
}
