/* broker/metrics/metrics_clients.c: gathers and writes the families of client metrics.
 *
 * The name of a pushed metric is a label value, not a family. So a client can neither add families nor imitate the broker's.
 */
#include "broker/metrics/metrics_clients.h"

enum content { INFO, AGE, PROBLEM, FIGURE_SECONDS, FIGURE_NUMBER, POINTS };

static const struct client_family {
    const char *name, *help;
    enum metric_kind kind;
    enum content content;
    enum client_figure figure;
} families[] = {
    {"weir_client_info", "A client that pushes its metrics to this node. Always 1.", METRIC_GAUGE,
     INFO, 0},
    {"weir_client_push_age_seconds", "Time since the client last pushed its metrics.", METRIC_GAUGE,
     AGE, 0},
    {"weir_client_push_problem", "Why the client's last push was not kept in full. Always 1.",
     METRIC_GAUGE, PROBLEM, 0},
    {"weir_client_latency_avg_seconds",
     "Average latency of produce or fetch requests, as the client measures it.", METRIC_GAUGE,
     FIGURE_SECONDS, FIGURE_LATENCY_AVG_US},
    {"weir_client_latency_max_seconds",
     "Highest latency of produce or fetch requests, as the client measures it.", METRIC_GAUGE,
     FIGURE_SECONDS, FIGURE_LATENCY_MAX_US},
    {"weir_client_errors_total",
     "Failed records, rebalances or acknowledgements since the client started.", METRIC_COUNTER,
     FIGURE_NUMBER, FIGURE_ERRORS},
    {"weir_client_retries_total", "Records that the producer sent again since it started.",
     METRIC_COUNTER, FIGURE_NUMBER, FIGURE_RETRIES},
    {"weir_client_metric_value", "A gauge that a client pushed.", METRIC_GAUGE, POINTS, 0},
    {"weir_client_metric_total", "A counter that a client pushed.", METRIC_COUNTER, POINTS, 0},
};

void metrics_clients_init(struct metrics_clients *m, const struct config *config,
                          struct arena *arena)
{
    *m = (struct metrics_clients){.summaries = {.arena = arena},
                                  .details = {.arena = arena},
                                  .series_left =
                                      (size_t)config_i64(config, CONFIG_WEIR_TELEMETRY_SERIES_MAX),
                                  .bytes_left = METRICS_CLIENTS_BYTES_MAX};
}

/* Takes the series and their memory from the budget, or counts them as left out. */
static bool admit(struct metrics_clients *m, size_t series, size_t bytes)
{
    if (series > m->series_left || bytes > m->bytes_left) {
        m->left_out += series;
        return false;
    }
    m->series_left -= series;
    m->bytes_left -= bytes;
    return true;
}

void metrics_clients_gather_summaries(struct metrics_clients *m, const struct core *on)
{
    for (const struct telemetry_client *c = NULL; (c = telemetry_client_next(on, c)) != NULL;) {
        /* one series each for INFO, AGE and, after a problem, PROBLEM */
        size_t series = c->metrics.problem == PUSH_COMPLETE ? 2 : 3;

        for (int f = 0; f < FIGURE_COUNT; f++) {
            series += c->metrics.figures[f] >= 0;
        }
        if (admit(m, series, c->bytes)) {
            telemetry_snapshot_add(&m->summaries, c, false);
        }
    }
}

void metrics_clients_gather_points(struct metrics_clients *m, const struct core *on)
{
    for (const struct telemetry_client *c = NULL; (c = telemetry_client_next(on, c)) != NULL;) {
        if (c->metrics.point_count > 0 &&
            admit(m, (size_t)c->metrics.point_count, c->bytes + c->metrics.points_bytes)) {
            telemetry_snapshot_add(&m->details, c, true);
        }
    }
}

static void label_client(struct metrics_text *t, const struct telemetry_copy *client)
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(client->identity.id, id);
    metrics_text_label(t, "client_id", client->identity.client_id);
    metrics_text_label(t, "client_instance_id", bytes_of(id));
}

static void write_points(struct metrics_text *t, const struct telemetry_copy *client, bool counters)
{
    struct bytes rest = client->points;
    struct client_point p;
    const char *key, *value;

    while (client_point_next(&rest, &p)) {
        if (p.is_counter != counters) {
            continue;
        }
        label_client(t, client);
        metrics_text_label(t, "name", p.name);
        while (client_label_next(&p.labels, &key, &value)) {
            metrics_text_label(t, key, bytes_of(value));
        }
        metrics_text_real(t, p.value);
        metrics_text_unlabel(t);
    }
}

static void write_summary(struct metrics_text *t, const struct client_family *f,
                          const struct telemetry_copy *client)
{
    int64_t figure = client->figures[f->figure];

    label_client(t, client);
    if (f->content == INFO) {
        metrics_text_label(t, "software", client->identity.software);
        metrics_text_series(t, METRICS_NO_PARTITION, 1);
    } else if (f->content == AGE) {
        metrics_text_seconds(t, client->age_us);
    } else if (f->content == PROBLEM) {
        if (client->problem != PUSH_COMPLETE) {
            metrics_text_label(t, "problem", bytes_of(push_problem_text(client->problem).name));
            metrics_text_series(t, METRICS_NO_PARTITION, 1);
        }
    } else if (figure >= 0 && f->content == FIGURE_SECONDS) {
        metrics_text_seconds(t, (uint64_t)figure);
    } else if (figure >= 0) {
        metrics_text_series(t, METRICS_NO_PARTITION, figure);
    }
    metrics_text_unlabel(t);
}

bool metrics_clients_write_next(struct metrics_clients *m, struct metrics_text *t)
{
    if (m->summaries.count == 0 && m->details.count == 0 && m->left_out == 0) {
        return false;
    }
    if (m->family == COUNT_OF(families)) {
        metrics_text_family(t, "weir_client_series_left_out",
                            "Series of client metrics that exceed weir.telemetry.series.max.",
                            METRIC_GAUGE);
        metrics_text_series(t, METRICS_NO_PARTITION, (int64_t)m->left_out);
        return false;
    }
    const struct client_family *f = &families[m->family];

    if (m->next == NULL) {
        metrics_text_family(t, f->name, f->help, f->kind);
        m->next = f->content == POINTS ? m->details.first : m->summaries.first;
    } else {
        if (f->content == POINTS) {
            write_points(t, m->next, f->kind == METRIC_COUNTER);
        } else {
            write_summary(t, f, m->next);
        }
        m->next = m->next->next;
    }
    m->family += m->next == NULL;
    return true;
}
