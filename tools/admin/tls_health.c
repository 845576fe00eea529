/* tools/admin/tls_health.c: queries each broker for problems with its TLS listeners.
 *
 * A node that has rejected its files still serves clients. It is reported as unhealthy because it would fail after a restart, and
 * scripts for rolling restarts wait for a healthy cluster.
 */
#include "tools/admin/tls_health.h"

#include "schema/describe_log_dirs.h"

/* Ignores a node that does not respond: the storage check sends the same request and reports it. */
static void check_node(struct findings *f, int32_t id)
{
    struct cli *c = f->cli;
    struct describe_log_dirs_request rq;
    struct describe_log_dirs_response rs;
    struct client_call call = {
        .broker = id, .api = API_DESCRIBE_LOG_DIRS, .request = &rq, .response = &rs};

    describe_log_dirs_request_init(&rq);
    rq.topics.len = 0;
    rq.weir_tls = true;
    if (client_version(c->client, id, API_DESCRIBE_LOG_DIRS) < 0 ||
        client_do(c->client, &call, c->arena) != OK) {
        return;
    }
    for (int32_t i = 0; i < rs.weir_tls_problems.len; i++) {
        finding_add(f, &(struct finding){
                           .check = "tls",
                           .wrong = true,
                           .what = arena_format(c->arena, "node %d: %.*s", id,
                                                BYTES_ARG(rs.weir_tls_problems.at[i])),
                           .advice = BYTES("correct the files or the settings before you restart "
                                           "this node; it reloads them within seconds")});
    }
}

void tls_health_check(struct findings *f, const struct cluster_nodes *n)
{
    for (int32_t i = 0; i < n->count; i++) {
        if (n->at[i].state == NODE_UP) {
            check_node(f, n->at[i].id);
        }
    }
}
