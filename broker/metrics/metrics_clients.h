/* broker/metrics/metrics_clients.h: the metrics that clients have pushed to this node, on the metrics page.
 *
 * weir.telemetry.series.max limits the series. The summaries of all cores are admitted first, and then the points of each client, all or
 * none. Older clients come first, so the same series appear in every scrape.
 */
#pragma once

#include "broker/metrics/metrics_text.h"
#include "broker/telemetry/telemetry_snapshot.h"

/* Memory for the copies that one page is made of. */
enum { METRICS_CLIENTS_BYTES_MAX = 16 << 20 };

struct metrics_clients {
    struct telemetry_snapshot summaries, details;
    size_t series_left, bytes_left, left_out;
    /* The position of the next series to write. */
    size_t family;
    const struct telemetry_copy *next;
};

void metrics_clients_init(struct metrics_clients *m, const struct config *config,
                          struct arena *arena);
/* Call the first function on every core before calling the second on any core. */
void metrics_clients_gather_summaries(struct metrics_clients *m, const struct core *on);
void metrics_clients_gather_points(struct metrics_clients *m, const struct core *on);
/* Writes the series of one client in one family. Returns false when everything is written. */
bool metrics_clients_write_next(struct metrics_clients *m, struct metrics_text *t);
