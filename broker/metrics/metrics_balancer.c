/* broker/metrics/metrics_balancer.c: writes the figures of the balancer's latest round. An unknown figure has no series.
 *
 * A scrape starts no round, so the figures of an idle balancer are up to one interval old.
 */
#include "broker/metrics/metrics_balancer.h"

#include "broker/balancer/balancer.h"
#include "broker/balancer/status.h"

void metrics_balancer_write(struct metrics_text *t, const struct core *zero)
{
    const struct balancer_status *s = balancer_status(zero);

    if (s == NULL) {
        return;
    }
    const enum balancer_state state = status_state(s, zero->image);
    const struct {
        const char *name, *help;
        int64_t value;
    } gauges[] = {
        {"weir_balancer_automatic", "1 if the balancer's automatic mode is on",
         balancer_settings_of(zero->config, zero->image).is_automatic},
        {"weir_balancer_paused", "1 if the balancer is paused", state == BALANCER_PAUSED},
        {"weir_balancer_stalled", "1 if the balancer has work that makes no progress",
         state == BALANCER_STARTING ? -1 : state == BALANCER_STALLED},
        {"weir_balancer_moves_running", "Partitions that are being reassigned",
         s->version < 0 ? -1 : s->last.moves_running},
        {"weir_balancer_moves_waiting", "Moves that are planned but have not started",
         s->last.moves_waiting},
        {"weir_balancer_remaining_bytes", "Bytes that running and waiting moves have yet to copy",
         s->last.bytes_left},
    };

    for (size_t i = 0; i < COUNT_OF(gauges); i++) {
        metrics_text_family(t, gauges[i].name, gauges[i].help, METRIC_GAUGE);
        if (gauges[i].value >= 0) {
            metrics_text_series(t, METRICS_NO_PARTITION, gauges[i].value);
        }
    }
}
