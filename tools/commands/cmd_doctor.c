/* tools/commands/cmd_doctor.c: `weir doctor` finds why clients cannot connect or produce, and names the setting to fix.
 *
 * WHY      A client connects to a bootstrap address, and then to the advertised addresses. If those are unreachable,
 *          it hangs without a useful error. This command repeats the same steps and reports each one.
 * FORMAT   Exits with status 7 if a check fails. The checks are connect, address, controller, copies and min_isr.
 */
#include "tools/cli/cli_internal.h"

#include "base/env_linux.h"
#include "protocol/address.h"
#include "tools/admin/cluster.h"
#include "tools/admin/min_isr.h"
#include "tools/admin/nodes.h"
#include "tools/cli/findings.h"

enum { COPIES_MIN = 3 };

struct doctor {
    struct cli *cli;
    struct findings findings;
    struct client_options options;
    struct bytes working; /* the first bootstrap address that responded */
    int given;            /* number of bootstrap addresses */
    struct metadata_response metadata;
};

/* ---- bootstrap addresses ---- */

static void check_given(struct doctor *d, struct bytes address)
{
    struct cli *c = d->cli;
    struct client *client = NULL;

    d->options.bootstrap = address;
    d->options.timeout_ms = NODES_TIMEOUT_MS;
    enum err e = client_new(&d->options, &client);
    struct finding one = {.check = "connect", .wrong = e != OK, .advice = BYTES_NULL};

    d->given++;
    (void)client_take_scheme(&address);
    if (e == OK) {
        client_free(client);
        one.what = arena_format(c->arena, "%.*s answers", BYTES_ARG(address));
        d->working = d->working.at == NULL ? address : d->working;
    } else if (strchr(err_reason(), '\n') != NULL) { /* the reason's second line is advice */
        const char *reason = err_reason(), *advice = strchr(reason, '\n');
        one.what = arena_format(c->arena, "%.*s: %.*s", BYTES_ARG(address), (int)(advice - reason),
                                reason);
        one.advice = arena_copy(c->arena, bytes_trim(bytes_of(advice)));
    } else {
        one.what =
            arena_format(c->arena, "%.*s does not respond: %s", BYTES_ARG(address), err_reason());
        one.advice = BYTES(
            "is the broker running, and is this its port? A container's port must be "
            "published (-p 9092:9092)");
    }
    finding_add(&d->findings, &one);
}

static void check_all_given(struct doctor *d)
{
    struct bytes rest = cli_bootstrap(d->cli);

    while (rest.len > 0) {
        check_given(d, bytes_trim(bytes_take_until(&rest, ',')));
    }
}

/* ---- advertised addresses ---- */

static const struct metadata_response_broker *same_address(const struct metadata_response *m,
                                                           int32_t at)
{
    const struct metadata_response_broker *b = &m->brokers.at[at];

    for (int32_t i = 0; i < at; i++) {
        if (m->brokers.at[i].port == b->port && bytes_equal(m->brokers.at[i].host, b->host)) {
            return &m->brokers.at[i];
        }
    }
    return NULL;
}

/* Suggests an advertised.listeners value. For a single node, that is the bootstrap address that worked. */
static struct bytes advice_for(const struct doctor *d, const struct metadata_response_broker *b)
{
    struct arena *arena = d->cli->arena;
    struct bytes right = d->metadata.brokers.len == 1 && d->given == 1
                             ? d->working
                             : arena_format(arena, "NAME-OF-NODE-%d:%d", b->node_id, b->port);

    return arena_format(arena,
                        "set advertised.listeners=%s://%.*s on node %d (in a container "
                        "KAFKA_ADVERTISED_LISTENERS), or leave that setting out",
                        d->options.security.tls == NULL && d->options.security.sasl == NULL
                            ? "PLAINTEXT"
                            : "LISTENER-NAME",
                        BYTES_ARG(right), b->node_id);
}

/* Sends a Metadata request without topics to this specific node. */
static enum err query_node(struct cli *c, int32_t node, struct metadata_response *out)
{
    struct metadata_request rq;
    struct client_call call = {
        .broker = node, .api = API_METADATA, .request = &rq, .response = out};

    metadata_request_init(&rq);
    return client_do(c->client, &call, c->arena);
}

static void check_advertised(struct doctor *d, int32_t at)
{
    struct cli *c = d->cli;
    const struct metadata_response_broker *b = &d->metadata.brokers.at[at];
    const struct metadata_response_broker *other = same_address(&d->metadata, at);
    struct metadata_response theirs;
    bool may_be_down = false;
    struct finding one = {.check = "address", .wrong = true};
    struct bytes advertised = arena_format(c->arena, "node %d advertises %.*s:%d", b->node_id,
                                           BYTES_ARG(b->host), b->port);

    if (other != NULL) {
        one.what = arena_format(c->arena, "%.*s, and so does node %d", BYTES_ARG(advertised),
                                other->node_id);
    } else if (query_node(c, b->node_id, &theirs) != OK) {
        may_be_down = d->metadata.brokers.len > 1; /* a single node has just answered */
        one.what = arena_format(c->arena, "%.*s, which is not reachable from here: %s",
                                BYTES_ARG(advertised), err_reason());
    } else if (!bytes_equal(theirs.cluster_id, d->metadata.cluster_id)) {
        one.what = arena_format(c->arena, "%.*s, which belongs to another cluster (%.*s)",
                                BYTES_ARG(advertised), BYTES_ARG(theirs.cluster_id));
    } else {
        one.wrong = false;
        one.what = arena_format(c->arena, "%.*s, which is reachable", BYTES_ARG(advertised));
    }
    one.advice = one.wrong ? advice_for(d, b) : BYTES_NULL;
    if (may_be_down) {
        one.advice = arena_format(c->arena, "start node %d; only if it is running, %.*s",
                                  b->node_id, BYTES_ARG(one.advice));
    }
    finding_add(&d->findings, &one);
}

/* ---- the cluster ---- */

static void check_controller(struct doctor *d)
{
    struct describe_quorum_response_partition log = {.leader_id = d->metadata.controller_id};
    bool has_describe_quorum =
        client_version(d->cli->client, CLIENT_ANY_BROKER, API_DESCRIBE_QUORUM) >= 0;
    bool wrong = has_describe_quorum && cluster_quorum(d->cli, &log) == QUORUM_NO_LEADER;

    finding_add(
        &d->findings,
        &(struct finding){
            .check = "controller",
            .wrong = wrong,
            .what = wrong ? BYTES("the cluster has no controller")
                          : arena_format(d->cli->arena, "node %d is the controller", log.leader_id),
            .advice =
                wrong ? BYTES("'weir cluster health' shows which nodes are down") : BYTES_NULL});
}

/* Reports internal topics with one replica in a cluster that has enough nodes to replicate them. */
static void check_copies(struct doctor *d)
{
    struct cli *c = d->cli;

    for (int32_t i = 0; d->metadata.brokers.len >= COPIES_MIN && i < d->metadata.topics.len; i++) {
        const struct metadata_response_topic *t = &d->metadata.topics.at[i];

        if (t->is_internal && cluster_replicas(t) == 1) {
            finding_add(
                &d->findings,
                &(struct finding){.check = "copies",
                                  .wrong = true,
                                  .what = arena_format(c->arena,
                                                       "%.*s has one replica: consumer groups or "
                                                       "transactions stop when its node is down",
                                                       BYTES_ARG(t->name)),
                                  .advice = arena_format(
                                      c->arena,
                                      "raise its replication factor: weir topic alter %.*s -r 3",
                                      BYTES_ARG(t->name))});
        }
    }
}

static void check_min_isr(struct doctor *d)
{
    struct cli *c = d->cli;
    struct min_isr minimums = min_isr_load(c, &d->metadata.topics, false);

    for (int32_t i = 0; i < d->metadata.topics.len; i++) {
        const struct metadata_response_topic *t = &d->metadata.topics.at[i];
        int64_t minimum = min_isr_of(&minimums, t->name);
        int32_t replicas = cluster_replicas(t);

        if (minimum > replicas && replicas > 0) {
            finding_add(&d->findings,
                        &(struct finding){
                            .check = "min_isr",
                            .wrong = true,
                            .what = arena_format(
                                c->arena,
                                "%.*s refuses every producer with acks=all: "
                                "min.insync.replicas=%" PRId64 ", and it has %d replica%s",
                                BYTES_ARG(t->name), minimum, replicas, replicas == 1 ? "" : "s"),
                            .advice = arena_format(
                                c->arena, "weir topic alter %.*s -c min.insync.replicas=%d",
                                BYTES_ARG(cli_quoted(c->arena, t->name)), MAX(replicas - 1, 1))});
        }
    }
}

static void check_cluster(struct doctor *d)
{
    struct cli *c = d->cli;

    if (cluster_nodes_connect(c) != CLI_OK ||
        client_metadata(c->client, c->arena, NULL, 0, &d->metadata) != OK) {
        finding_add(&d->findings,
                    &(struct finding){.check = "address",
                                      .wrong = true,
                                      .what = arena_format(c->arena,
                                                           "%.*s returned no cluster metadata: %s",
                                                           BYTES_ARG(d->working), err_reason()),
                                      .advice = BYTES_NULL});
        return;
    }
    for (int32_t i = 0; i < d->metadata.brokers.len; i++) {
        check_advertised(d, i);
    }
    check_controller(d);
    check_copies(d);
    check_min_isr(d);
}

int command_doctor(struct cli *c)
{
    struct doctor d = {.cli = c, .working = BYTES_NULL};

    CLI_TRY(cli_client_options(c, &d.options));
    findings_begin(c, &d.findings);
    check_all_given(&d);
    if (d.working.at != NULL) {
        check_cluster(&d);
    }
    return findings_end(&d.findings);
}
