/* broker/metrics/metrics_node.h: the first part of the metrics page: the families that do not grow with topics and groups. */
#pragma once

#include "broker/metrics/metrics_page.h"
#include "broker/metrics/metrics_text.h"
#include "broker/metrics/metrics_tour.h"

/* Call on core 0, once the snapshot is complete. */
void metrics_node_write(struct metrics_text *out, const struct core *zero,
                        const struct metrics_tour *snapshot, enum metrics_names names);
