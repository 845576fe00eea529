/* broker/metrics/metrics_balancer.h: the metrics of the balancer. */
#pragma once

#include "broker/core/core.h"
#include "broker/metrics/metrics_text.h"

/* On core 0. Writes nothing unless this node runs the balancer. */
void metrics_balancer_write(struct metrics_text *t, const struct core *zero);
