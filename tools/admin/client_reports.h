/* tools/admin/client_reports.h: reads the metrics that clients have pushed to the brokers. Results live in c->arena. */
#pragma once

#include "schema/describe_client_metrics.h"
#include "tools/cli/cli.h"

/* One client instance, as one broker knows it. */
struct client_report {
    int32_t node;
    const struct describe_client_metrics_response_client *client;
};

struct client_reports {
    struct client_report *at;
    int32_t count;
    int answered, failed; /* counts of brokers; an incomplete response counts in both */
    int exit;             /* exit status of the last failure */
};

/* Asks every broker, and reports those that fail. A client that has changed its broker appears once, with its latest push. The reports
 * are sorted by client id. If `client` is not null, only the instances with this client id or instance id are read, with their points. */
int client_reports_read(struct cli *c, struct bytes client, struct client_reports *out);

/* Reads the reports of one broker for client_report_of_connection(). A broker whose version lacks telemetry has none. */
int client_reports_of_node(struct cli *c, int32_t node, struct client_reports *out);
/* Returns the client that pushes over this connection, or NULL. */
const struct describe_client_metrics_response_client *
client_report_of_connection(const struct client_reports *reports, struct bytes host, int32_t port);

/* Formats "host:port", with brackets around an IPv6 address. */
struct bytes client_address_text(struct arena *arena, struct bytes host, int32_t port);
