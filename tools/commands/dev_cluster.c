/* tools/commands/dev_cluster.c: starts, supervises and stops the nodes of a local cluster.
 *
 * WHY      The point of a local cluster is to watch failover, so the startup message also names a process to
 *          kill.
 * PORTS    Each node has one port for clients and peers: PORT, PORT + 1 ... All are checked before any node starts.
 * DATA     One directory per cluster size, since a cluster keeps its initial nodes. Each node's log file is beside its data.
 * OWNER    The main thread. It sleeps until a node exits, a signal arrives, or a restart is due.
 * FAILURE  If a node fails to start, the command prints the end of its log and exits.
 */
#include "tools/commands/dev_cluster.h"

#include "base/env_linux.h"
#include "base/env_linux_child.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/data_folder.h"

#include <stdio.h>
#include <unistd.h>

enum {
    PORT_DEFAULT = 9092,
    AGAIN_US = 10 * 1000 * 1000, /* delay before a node that exited is restarted */
    FORMED_MS = 30 * 1000,
    LINE_BYTES = 1024,
    LOG_END_BYTES = 2000,
    ARGUMENTS_MAX = 2 * CLI_VALUES_MAX + 38,
};

struct dev_node {
    struct env_child child;
    const char *arguments[ARGUMENTS_MAX];
    const char *log;
    uint64_t again_us; /* when to restart the node; 0 while it runs */
};

struct dev_nodes {
    struct cli *cli;
    struct env_poller *poller;
    struct bytes data;
    int count;
    uint16_t ports[DEV_NODES_MAX];
    uint16_t console_ports[DEV_NODES_MAX], registry_ports[DEV_NODES_MAX], sqs_ports[DEV_NODES_MAX];
    struct dev_node at[DEV_NODES_MAX];
};

/* ---- ports and directories ---- */

struct bytes dev_remote_url(const struct cli *c)
{
    struct bytes path = cli_value(c, CLI_OPT_REMOTE);
    char current[ENV_PATH_BYTES];

    if (bytes_starts_with(path, BYTES("/")) || getcwd(current, sizeof(current)) == NULL) {
        return arena_format(c->arena, "file://%.*s", BYTES_ARG(path));
    }
    return strstr(cli_cstr(c->arena, path), "://") != NULL
               ? path /* the path is already a URL */
               : arena_format(c->arena, "file://%s/%.*s", current, BYTES_ARG(path));
}

uint16_t dev_http_port(const struct cli *c, int usual)
{
    struct env_endpoint at = {.host = "localhost", .port = (uint16_t)usual};
    uint16_t port = 0;
    int socket;

    if (cli_has(c, CLI_OPT_PORT) || env_listen(c->env, &at, &socket, &port) != OK) {
        return 0;
    }
    env_close_socket(c->env, socket);
    return port;
}

/* Call this while the Kafka ports are bound, to avoid collisions. A restarted node keeps its port, so open pages keep working. */
static void choose_http_ports(struct dev_nodes *d)
{
    int sockets[3 * DEV_NODES_MAX], taken = 0;

    for (int i = 0; i < d->count; i++) {
        struct env_endpoint at = {.host = "localhost",
                                  .port = dev_http_port(d->cli, DEV_CONSOLE_PORT + i)};

        taken += env_listen(d->cli->env, &at, &sockets[taken], &d->console_ports[i]) == OK;
        at.port = dev_http_port(d->cli, DEV_REGISTRY_PORT + i);
        taken += env_listen(d->cli->env, &at, &sockets[taken], &d->registry_ports[i]) == OK;
        at.port = dev_http_port(d->cli, DEV_SQS_PORT + i);
        taken += env_listen(d->cli->env, &at, &sockets[taken], &d->sqs_ports[i]) == OK;
    }
    while (taken > 0) {
        env_close_socket(d->cli->env, sockets[--taken]);
    }
}

static int choose_ports(struct dev_nodes *d)
{
    struct cli *c = d->cli;
    int sockets[DEV_NODES_MAX], taken = 0;
    int64_t first;
    enum err e = OK;

    if (!cli_number(c, CLI_OPT_PORT, PORT_DEFAULT, &first)) {
        return CLI_USAGE;
    }
    if (first < 0 || first > UINT16_MAX - d->count) {
        return cli_fail(c, CLI_USAGE, "--port %" PRId64 ": expected 0 to %d", first,
                        UINT16_MAX - d->count);
    }
    for (; taken < d->count && e == OK; taken += e == OK) {
        struct env_endpoint at = {.host = "localhost",
                                  .port = (uint16_t)(first == 0 ? 0 : first + taken)};
        e = env_listen(c->env, &at, &sockets[taken], &d->ports[taken]);
    }
    choose_http_ports(d);
    int missing = taken;
    while (taken > 0) {
        env_close_socket(c->env, sockets[--taken]);
    }
    return e == OK
               ? CLI_OK
               : cli_fail(c, CLI_USAGE,
                          "port %" PRId64
                          " is in use (%s): --port N uses N to N+%d, and --port 0 picks free ports",
                          first + missing, err_reason(), d->count - 1);
}

static int choose_data(struct dev_nodes *d)
{
    struct cli *c = d->cli;
    char name[16];

    (void)snprintf(name, sizeof(name), "dev-%d", d->count);
    d->data = cli_value(c, CLI_OPT_DATA);
    d->data = d->data.at == NULL ? home_folder(c, name) : d->data;
    if (d->data.at == NULL) {
        return cli_fail(
            c, CLI_USAGE,
            "there is no home directory: choose a data directory with --data DIRECTORY");
    }
    return make_folders(c, d->data);
}

/* ---- each node's command line ---- */

struct arguments {
    struct cli *cli;
    struct dev_node *node;
    int count;
};

static void add(struct arguments *a, const char *argument)
{
    ASSERT(a->count < ARGUMENTS_MAX - 1);
    a->node->arguments[a->count++] = argument;
}

static void add_set(struct arguments *a, struct bytes assignment)
{
    add(a, "--set");
    add(a, (const char *)arena_format(a->cli->arena, "%.*s%c", BYTES_ARG(assignment), 0).at);
}

static void add_number(struct arguments *a, const char *key, int64_t value)
{
    add_set(a, arena_format(a->cli->arena, "%s=%" PRId64, key, value));
}

static struct bytes list_of(const struct dev_nodes *d, const char *separator, bool with_ids)
{
    struct arena *arena = d->cli->arena;
    struct bytes list = BYTES("");

    for (int i = 0; i < d->count; i++) {
        list = with_ids ? arena_format(arena, "%.*s%s%d@localhost:%u", BYTES_ARG(list),
                                       i == 0 ? "" : separator, i + 1, (unsigned)d->ports[i])
                        : arena_format(arena, "%.*s%slocalhost:%u", BYTES_ARG(list),
                                       i == 0 ? "" : separator, (unsigned)d->ports[i]);
    }
    return list;
}

/* Builds a node's arguments. Later settings win: dev defaults, then the user's --set, then those that define the cluster. */
static void build_arguments(const struct dev_nodes *d, struct dev_node *n, int number)
{
    struct cli *c = d->cli;
    struct arguments a = {.cli = c, .node = n};
    struct bytes value = cli_value(c, CLI_OPT_CONFIG);

    add(&a, c->program);
    add(&a, "broker");
    if (value.at != NULL) {
        add(&a, "-c");
        add(&a, (const char *)arena_format(c->arena, "%.*s%c", BYTES_ARG(value), 0).at);
    }
    add_number(&a, "group.initial.rebalance.delay.ms", 0);
    add_set(&a, BYTES("weir.new.queues.dedup.transactions=true"));
    add_set(&a, BYTES("weir.new.queues.delete.finished=true"));
    add_number(&a, "default.replication.factor", MIN(d->count, 3));
    add_number(&a, "weir.memory.limit.bytes",
               (int64_t)(env_linux_memory_bytes() / (uint64_t)d->count));
    add_set(&a, arena_format(c->arena, "weir.http.listener=localhost:%u",
                             (unsigned)d->console_ports[number - 1]));
    add_set(&a, arena_format(c->arena, "weir.registry.listener=localhost:%u",
                             (unsigned)d->registry_ports[number - 1]));
    add_set(&a, arena_format(c->arena, "weir.sqs.listener=localhost:%u",
                             (unsigned)d->sqs_ports[number - 1]));
    for (int i = 0; cli_value_at(c, CLI_OPT_SET, i, &value); i++) {
        add_set(&a, value);
    }
    if (cli_has(c, CLI_OPT_REMOTE)) {
        add_set(&a, arena_format(c->arena, "weir.remote.url=%.*s", BYTES_ARG(dev_remote_url(c))));
    }
    if (cli_value(c, CLI_OPT_CORES).at != NULL) {
        add_set(&a,
                arena_format(c->arena, "weir.cores=%.*s", BYTES_ARG(cli_value(c, CLI_OPT_CORES))));
    }
    add_number(&a, "node.id", number);
    add_set(&a, arena_format(c->arena, "controller.quorum.voters=%.*s",
                             BYTES_ARG(list_of(d, ",", true))));
    add_set(&a, arena_format(c->arena, "listeners=PLAINTEXT://localhost:%u",
                             (unsigned)d->ports[number - 1]));
    add_set(&a, arena_format(c->arena, "log.dirs=%.*s/%d", BYTES_ARG(d->data), number));
    n->log =
        (const char *)arena_format(c->arena, "%.*s/%d.log%c", BYTES_ARG(d->data), number, 0).at;
}

/* ---- starting and stopping nodes ---- */

/* Prints the end of the node's log, which explains why it exited. */
static void show_log(const struct dev_nodes *d, const struct dev_node *n)
{
    struct env *env = d->cli->env;
    uint8_t end[LOG_END_BYTES];
    uint64_t bytes = 0;
    size_t got = 0;
    int file;

    if (env_open(env, n->log, ENV_OPEN_READ, &file) != OK) {
        return;
    }
    if (env_size(env, file, &bytes) == OK) {
        (void)env_read(env, file, end, sizeof(end), bytes - MIN(bytes, sizeof(end)), &got);
    }
    (void)env_close(env, file);
    (void)fprintf(stderr, "%.*s", (int)got, (const char *)end);
}

/* Starts a node and waits for its first line of output, which signals that it is ready. */
static int start(struct dev_nodes *d, int at)
{
    struct dev_node *n = &d->at[at];
    char line[LINE_BYTES];
    size_t got = 0;
    enum err e = env_linux_child_start(n->arguments, n->log, &n->child);

    n->again_us = 0;
    e = e == OK ? env_linux_child_read(&n->child, line, sizeof(line), &got) : e;
    e = e == OK && got > 0 ? env_watch(d->cli->env, d->poller, n->child.output, ENV_READABLE, n)
                           : e;
    CLI_TRY(cli_check(d->cli, e, "cannot start a node"));
    if (got > 0) {
        return CLI_OK;
    }
    int status = env_linux_child_wait(&n->child);
    show_log(d, n);
    return cli_fail(d->cli, status == CLI_USAGE ? CLI_USAGE : CLI_REFUSED,
                    "node %d failed to start: see %s", at + 1, n->log);
}

static void stop_all(struct dev_nodes *d)
{
    for (int i = 0; i < d->count; i++) {
        env_linux_child_stop(&d->at[i].child);
    }
    for (int i = 0; i < d->count; i++) {
        if (d->at[i].child.process > 0) {
            (void)env_linux_child_wait(&d->at[i].child);
        }
    }
}

static void ended(struct dev_nodes *d, struct dev_node *n)
{
    char line[LINE_BYTES];
    size_t got = 0;

    if (env_linux_child_read(&n->child, line, sizeof(line), &got) == OK && got > 0) {
        return;
    }
    env_unwatch(d->cli->env, d->poller, n->child.output);
    int status = env_linux_child_wait(&n->child);
    n->again_us = env_now_us(d->cli->env) + AGAIN_US;
    (void)printf("node %d exited with status %d; restarting it in %d s\n", (int)(n - d->at) + 1,
                 status, AGAIN_US / (1000 * US_PER_MS));
    (void)fflush(stdout);
}

/* Restarts the nodes that are due. Returns the time until the next restart, or -1 if none is pending. */
static int64_t start_due(struct dev_nodes *d)
{
    int64_t wait_us = -1;

    for (int i = 0; i < d->count; i++) {
        uint64_t now_us = env_now_us(d->cli->env), due_us = d->at[i].again_us;
        if (due_us != 0 && due_us <= now_us) {
            bool up = start(d, i) == CLI_OK;
            if (up) {
                (void)printf("node %d is back, as process %d\n", i + 1,
                             (int)d->at[i].child.process);
            } else {
                (void)printf("node %d failed to restart\n", i + 1);
            }
            (void)fflush(stdout);
        } else if (due_us != 0 && (wait_us < 0 || (int64_t)(due_us - now_us) < wait_us)) {
            wait_us = (int64_t)(due_us - now_us);
        }
    }
    return wait_us;
}

static void watch(struct dev_nodes *d)
{
    struct env_event events[DEV_NODES_MAX];

    while (!env_linux_stop_asked()) {
        int64_t wait_us = start_due(d);
        int count = env_poll(d->cli->env, d->poller, events, (int)COUNT_OF(events), wait_us);
        for (int i = 0; i < count; i++) {
            ended(d, events[i].tag);
        }
    }
}

/* ---- startup ---- */

/* Waits until the cluster has a controller and all brokers have registered. */
static bool wait_formed(struct dev_nodes *d)
{
    struct client_options options = {.env = d->cli->env,
                                     .bootstrap = list_of(d, ",", false),
                                     .client_id = BYTES("weir-dev"),
                                     .timeout_ms = FORMED_MS,
                                     .is_stopped = env_linux_stop_asked};
    struct client_retry retry = {0};
    struct metadata_response m = {0};
    struct bytes none = BYTES_NULL;
    struct client *client = NULL;
    bool formed = false;

    if (client_new(&options, &client) != OK) {
        return false;
    }
    do {
        formed = client_metadata(client, d->cli->arena, &none, 0, &m) == OK &&
                 m.brokers.len == d->count && m.controller_id >= 0;
    } while (!formed && client_retry(client, &retry));
    client_free(client);
    return formed;
}

static bool has_set_option(const struct cli *c, struct bytes prefix)
{
    struct bytes setting;

    for (int i = 0; cli_value_at(c, CLI_OPT_SET, i, &setting); i++) {
        if (bytes_starts_with(setting, prefix)) {
            return true;
        }
    }
    return false;
}

static void print_ready(const struct dev_nodes *d, uint64_t took_us)
{
    const char *program = d->cli->program;
    char at[32] = "";

    if (d->ports[0] != PORT_DEFAULT) {
        (void)snprintf(at, sizeof(at), " -b localhost:%u", (unsigned)d->ports[0]);
    }
    (void)printf("ready in %" PRIu64
                 " ms  kafka %.*s  data %.*s\n"
                 "try   %s produce hello \"first record\"%s\n"
                 "      %s consume hello -e%s\n"
                 "      kill -9 %d    node %d dies, and the others take over\n"
                 "stop  Ctrl-C\n",
                 took_us / US_PER_MS, BYTES_ARG(list_of(d, ",", false)), BYTES_ARG(d->data),
                 program, at, program, at, d->at[d->count - 1].child.process, d->count);
    (void)fflush(stdout);
    if (!has_set_option(d->cli, BYTES("weir.http.listener="))) {
        (void)fprintf(stderr, "open  http://localhost:%u\n", (unsigned)d->console_ports[0]);
    }
    if (!has_set_option(d->cli, BYTES("weir.registry.listener="))) {
        for (int i = 0; i < d->count; i++) {
            (void)fprintf(stderr, "%shttp://localhost:%u%s",
                          i == 0 ? "use   schema.registry.url=" : ",",
                          (unsigned)d->registry_ports[i], i == d->count - 1 ? "\n" : "");
        }
    }
    if (!has_set_option(d->cli, BYTES("weir.sqs.listener="))) {
        (void)fprintf(stderr, "use   AWS_ENDPOINT_URL=http://localhost:%u for SQS and SNS\n",
                      (unsigned)d->sqs_ports[0]);
    }
}

static int run(struct dev_nodes *d)
{
    uint64_t began_us = env_now_us(d->cli->env);

    for (int i = 0; i < d->count; i++) {
        build_arguments(d, &d->at[i], i + 1);
        CLI_TRY(start(d, i));
    }
    if (!wait_formed(d) && !env_linux_stop_asked()) {
        show_log(d, &d->at[0]);
        return cli_fail(d->cli, CLI_REFUSED, "the nodes did not form a cluster: see %s",
                        d->at[0].log);
    }
    if (!env_linux_stop_asked()) {
        print_ready(d, env_now_us(d->cli->env) - began_us);
        watch(d);
    }
    return CLI_OK;
}

int dev_cluster(struct cli *c, int nodes)
{
    struct dev_nodes *d = arena_alloc(c->arena, sizeof(*d));

    if (d == NULL) {
        return cli_fail_err(c, ERR_NOMEM, "a cluster");
    }
    *d = (struct dev_nodes){.cli = c, .count = nodes};
    CLI_TRY(choose_ports(d));
    CLI_TRY(choose_data(d));
    enum err e = env_poller_new(c->env, &d->poller);
    e = e == OK ? env_linux_on_stop(c->env, d->poller) : e;
    int exit = cli_check(c, e, "a cluster");
    if (exit == CLI_OK) {
        exit = run(d);
        stop_all(d);
    }
    if (d->poller != NULL) {
        env_poller_free(c->env, d->poller);
    }
    return exit;
}
