/* tools/admin/client_reports.c: DescribeClientMetrics, sent to one broker or to all.
 *
 * A broker that fails is reported and left out, so that one dead node does not hide the clients of the others.
 */
#include "tools/admin/client_reports.h"

#include "base/sort.h"
#include "tools/admin/nodes.h"

#include <stdlib.h>

struct bytes client_address_text(struct arena *arena, struct bytes host, int32_t port)
{
    return arena_format(arena, bytes_find(host, ':') < 0 ? "%.*s:%d" : "[%.*s]:%d", BYTES_ARG(host),
                        port);
}

static int append(struct cli *c, int32_t node, const struct describe_client_metrics_response *rs,
                  struct client_reports *out)
{
    struct client_report *all =
        ARENA_ARRAY(c->arena, struct client_report, (size_t)out->count + (size_t)rs->clients.len);

    if (all == NULL) {
        return cli_fail(c, CLI_REFUSED, "node %d: no memory for the metrics of its clients", node);
    }
    for (int32_t i = 0; i < out->count; i++) {
        all[i] = out->at[i];
    }
    for (int32_t i = 0; i < rs->clients.len; i++) {
        all[out->count++] = (struct client_report){node, &rs->clients.at[i]};
    }
    out->at = all;
    out->answered++;
    return rs->left_out == 0 ? CLI_OK
                             : cli_fail(c, CLI_PARTLY, "node %d has the metrics of %d more clients",
                                        node, rs->left_out);
}

enum { REPORTS_FEATURE_LEVEL = 4 };

/* Sets *is_old, and prints nothing, if the node does not know the request. */
static int read_node(struct cli *c, int32_t node, struct bytes client, struct client_reports *out,
                     bool *is_old)
{
    struct describe_client_metrics_request rq = {.client = client};
    struct describe_client_metrics_response rs = {0};
    struct client_call call = {
        .broker = node, .api = API_DESCRIBE_CLIENT_METRICS, .request = &rq, .response = &rs};
    struct bytes what = arena_format(c->arena, "node %d", node);
    enum err e = client_do(c->client, &call, c->arena);

    *is_old = client_is_relayed(c->client)
                  ? e == ERR_UNSUPPORTED
                  : e != OK && client_was_dropped_below(c->client, REPORTS_FEATURE_LEVEL);
    if (e != OK) {
        return *is_old ? CLI_OK : cli_fail_err(c, e, cli_cstr(c->arena, what));
    }
    return rs.error_code == KAFKA_NONE ? append(c, node, &rs, out)
                                       : cli_fail_kafka(c, what, rs.error_code, BYTES_NULL);
}

static void sort_reports(struct client_reports *reports, int (*compare)(const void *, const void *))
{
    if (reports->count > 1) {
        qsort(reports->at, (size_t)reports->count, sizeof(*reports->at), compare);
    }
}

static const struct describe_client_metrics_response_client *client_of(const void *report)
{
    return ((const struct client_report *)report)->client;
}

/* Orders reports by client id, then by instance id, then newest first. */
static int compare_instances(const void *a, const void *b)
{
    const struct describe_client_metrics_response_client *x = client_of(a), *y = client_of(b);
    int order = bytes_compare(x->client_id, y->client_id);

    order = order != 0 ? order : uuid_compare(x->instance_id, y->instance_id);
    return order != 0 ? order : COMPARE(x->age_ms, y->age_ms);
}

static void keep_latest(struct client_reports *reports)
{
    int32_t kept = 0;

    sort_reports(reports, compare_instances);
    for (int32_t i = 0; i < reports->count; i++) {
        if (kept == 0 || !uuid_equal(reports->at[i].client->instance_id,
                                     reports->at[kept - 1].client->instance_id)) {
            reports->at[kept++] = reports->at[i];
        }
    }
    reports->count = kept;
}

int client_reports_read(struct cli *c, struct bytes client, struct client_reports *out)
{
    struct metadata_response m = {0};

    *out = (struct client_reports){0};
    CLI_TRY(cluster_nodes_connect(c));
    CLI_TRY(cli_check(c, client_metadata(c->client, c->arena, &BYTES_NULL, 0, &m), "metadata"));
    for (int32_t i = 0; i < m.brokers.len; i++) {
        bool is_old = false;
        int exit = read_node(c, m.brokers.at[i].node_id, client, out, &is_old);

        if (is_old) {
            exit = cli_fail(c, CLI_REFUSED,
                            "node %d closed the connection; it may not be a version of Weir that "
                            "keeps client metrics",
                            m.brokers.at[i].node_id);
        }
        out->failed += exit != CLI_OK;
        out->exit = exit != CLI_OK ? exit : out->exit;
    }
    keep_latest(out);
    return CLI_OK;
}

static int compare_connections(const void *a, const void *b)
{
    const struct describe_client_metrics_response_client *x = client_of(a), *y = client_of(b);

    return x->port != y->port ? COMPARE(x->port, y->port) : bytes_compare(x->host, y->host);
}

int client_reports_of_node(struct cli *c, int32_t node, struct client_reports *out)
{
    bool is_old = false;
    int32_t kept = 0;

    *out = (struct client_reports){0};
    int exit = read_node(c, node, BYTES_NULL, out, &is_old);

    /* A new connection may have reused the port of a closed connection. */
    for (int32_t i = 0; i < out->count; i++) {
        if (!out->at[i].client->closed) {
            out->at[kept++] = out->at[i];
        }
    }
    out->count = kept;
    sort_reports(out, compare_connections);
    return exit;
}

const struct describe_client_metrics_response_client *
client_report_of_connection(const struct client_reports *reports, struct bytes host, int32_t port)
{
    const struct describe_client_metrics_response_client wanted = {.host = host, .port = port};
    const struct client_report *found =
        reports->count == 0
            ? NULL
            : bsearch(&(struct client_report){.client = &wanted}, reports->at,
                      (size_t)reports->count, sizeof(*reports->at), compare_connections);

    return found == NULL ? NULL : found->client;
}
