/* broker/metrics/metrics_links.h: the metrics of cluster links. */
#pragma once

#include "base/arena.h"
#include "broker/core/core.h"
#include "broker/metrics/metrics_text.h"

/* On core 0. Writes the families of the link tasks that run on this node. */
void metrics_links_write(struct metrics_text *t, const struct core *zero, struct arena *arena);
