/* tools/commands/cmd_broker.c: `weir broker`, `weir dev` and `weir config check`: from a command line to a node's settings.
 *
 * WHY      A broker takes its settings from a file, from the environment as Kafka's images do, and from the
 *          command line, the later ones winning; whoever mistypes a key is told which one was meant.
 * FORMAT   broker/config/config.h. --data, --port and --cores are short for settings.
 * DATA     Where nothing says so, in one place whatever folder the broker is started in: /var/lib/weir for root, a folder
 *          below the home folder for other users. Version 0.1 used ./weir-data: where that has data, it is opened.
 * OWNER    The main thread, until broker_main() returns.
 * LIMITS   A settings file of SETTINGS_BYTES_MAX.
 */
#include "tools/cli/cli_internal.h"

#include "broker/broker_main.h"
#include "broker/config/config.h"
#include "tools/api/api.h"
#include "tools/cli/data_folder.h"
#include "tools/commands/dev_cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { SETTINGS_BYTES_MAX = 1 << 20, PORT_DEFAULT = 9092, METRICS_PORT = 9644 };

/* ---- settings ---- */

static int refused(struct cli *c, enum err e, const char *where)
{
    if (e == OK) {
        return CLI_OK;
    }
    return cli_fail(c, e == ERR_NOMEM ? CLI_REFUSED : CLI_USAGE, "%s: %s", where, err_reason());
}

static int set(struct cli *c, struct config *config, const char *name, struct bytes value)
{
    return refused(c, config_set(config, bytes_of(name), value, CONFIG_FROM_SET), "command line");
}

static int take_file(struct cli *c, struct config *config, struct bytes name)
{
    struct bytes text = BYTES_NULL;

    if (name.at == NULL) {
        return CLI_OK;
    }
    CLI_TRY(cli_check(c, read_whole_file(c, name, SETTINGS_BYTES_MAX, &text),
                      "cannot read the configuration file"));
    struct bytes where = arena_format(c->arena, "%.*s%c", BYTES_ARG(name), 0);
    return refused(c, config_parse_properties(config, text), (const char *)where.at);
}

static int take_environment(struct cli *c, struct config *config)
{
    for (char **at = environ; at != NULL && *at != NULL; at++) {
        CLI_TRY(refused(c, config_parse_environment(config, bytes_of(*at)), "environment"));
    }
    return CLI_OK;
}

static int take_sets(struct cli *c, struct config *config)
{
    struct bytes assignment;

    for (int i = 0; cli_value_at(c, CLI_OPT_SET, i, &assignment); i++) {
        ptrdiff_t equals = bytes_find(assignment, '=');
        if (equals <= 0) {
            return cli_fail(c, CLI_USAGE, "--set %.*s: expected KEY=VALUE", BYTES_ARG(assignment));
        }
        enum err e = config_set(config, bytes_slice(assignment, 0, (size_t)equals),
                                bytes_slice(assignment, (size_t)equals + 1, assignment.len),
                                CONFIG_FROM_SET);
        int exit = refused(c, e, "--set");
        if (config_is_secret(bytes_slice(assignment, 0, (size_t)equals))) { /* hidden from ps */
            memset((uint8_t *)(uintptr_t)assignment.at + equals + 1, '*',
                   assignment.len - (size_t)equals - 1);
        }
        if (exit != CLI_OK) {
            return exit;
        }
    }
    return CLI_OK;
}

/* Whoever tries things out gets metrics as well, unless another broker on this machine has them there. */
static int offer_metrics(struct cli *c, struct config *config)
{
    struct env_endpoint at = {.host = "localhost", .port = METRICS_PORT};
    uint16_t port;
    int socket;

    if (config_is_set(config, CONFIG_WEIR_METRICS_LISTENER) ||
        env_listen(c->env, &at, &socket, &port) != OK) {
        return CLI_OK;
    }
    env_close_socket(c->env, socket);
    return set(c, config, "weir.metrics.listener",
               arena_format(c->arena, "%s:%d", at.host, METRICS_PORT));
}

static int offer_http(struct cli *c, struct config *config)
{
    static const struct {
        enum config_key key;
        int port;
    } listeners[] = {{CONFIG_WEIR_HTTP_LISTENER, DEV_CONSOLE_PORT},
                     {CONFIG_WEIR_REGISTRY_LISTENER, DEV_REGISTRY_PORT},
                     {CONFIG_WEIR_SQS_LISTENER, DEV_SQS_PORT}};
    int exit = CLI_OK;

    for (size_t i = 0; i < COUNT_OF(listeners) && exit == CLI_OK; i++) {
        if (!config_is_set(config, listeners[i].key)) {
            exit = set(c, config, config_info(listeners[i].key)->name,
                       arena_format(c->arena, "localhost:%u",
                                    (unsigned)dev_http_port(c, listeners[i].port)));
        }
    }
    return exit;
}

/* --port and --cores. `host` is where to listen if nothing else says; who tries things out ("" does not) is not made
 * to wait for members of a group that are not going to come, either. */
static int take_options(struct cli *c, struct config *config, const char *host)
{
    int64_t port, cores;
    int exit = CLI_OK;

    if (!cli_number(c, CLI_OPT_PORT, PORT_DEFAULT, &port) ||
        !cli_number(c, CLI_OPT_CORES, 0, &cores)) {
        return CLI_USAGE;
    }
    if (port < 0 || port > UINT16_MAX) {
        return cli_fail(c, CLI_USAGE, "--port %" PRId64 ": expected 0 to %d", port, UINT16_MAX);
    }
    bool told = config_is_set(config, CONFIG_LISTENERS);
    if (cli_has(c, CLI_OPT_PORT) || (host[0] != 0 && !told)) {
        exit = set(c, config, "listeners",
                   arena_format(c->arena, "PLAINTEXT://%s:%" PRId64, host, port));
    }
    if (exit == CLI_OK && host[0] != 0 &&
        !config_is_set(config, CONFIG_GROUP_INITIAL_REBALANCE_DELAY_MS)) {
        exit = set(c, config, "group.initial.rebalance.delay.ms", BYTES("0"));
    }
    if (exit == CLI_OK && host[0] != 0 &&
        !config_is_set(config, CONFIG_WEIR_NEW_QUEUES_DELETE_FINISHED)) {
        exit = set(c, config, "weir.new.queues.delete.finished", BYTES("true"));
    }
    if (exit == CLI_OK && host[0] != 0 &&
        !config_is_set(config, CONFIG_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS)) {
        exit = set(c, config, "weir.new.queues.dedup.transactions", BYTES("true"));
    }
    if (exit == CLI_OK && host[0] != 0) {
        exit = offer_metrics(c, config);
    }
    if (exit == CLI_OK && host[0] != 0) {
        exit = offer_http(c, config);
    }
    if (exit == CLI_OK && cli_has(c, CLI_OPT_SEED)) {
        exit = set(c, config, "weir.seeds", cli_value(c, CLI_OPT_SEED));
    }
    if (exit == CLI_OK && cli_has(c, CLI_OPT_REMOTE)) {
        exit = set(c, config, "weir.remote.url", dev_remote_url(c));
    }
    if (exit == CLI_OK && cli_has(c, CLI_OPT_CORES)) {
        exit = set(c, config, "weir.cores", arena_format(c->arena, "%" PRId64, cores));
    }
    return exit;
}

static int take_all(struct cli *c, struct config *config, struct bytes file, const char *host)
{
    CLI_TRY(take_file(c, config, file));
    CLI_TRY(take_environment(c, config));
    CLI_TRY(take_sets(c, config));
    CLI_TRY(take_options(c, config, host));
    return refused(c, config_complete(config), "settings");
}

/* ---- running ---- */

/* Where `weir broker` has data that no setting and no option names. */
static struct bytes usual_folder(struct cli *c)
{
    int file;

    if (env_open(c->env, "weir-data/meta.properties", ENV_OPEN_READ, &file) == OK) {
        (void)env_close(c->env, file);
        (void)fprintf(stderr,
                      "using the existing data in ./weir-data; set log.dirs to its full path to "
                      "start from another directory\n");
        return BYTES("weir-data");
    }
    return geteuid() == 0 ? BYTES("/var/lib/weir") : home_folder(c, "broker");
}

static int choose_data(struct cli *c, struct config *config, bool dev, struct bytes *data)
{
    *data = cli_value(c, CLI_OPT_DATA);
    if (data->at == NULL && config_text(config, CONFIG_LOG_DIRS).len == 0 &&
        config_text(config, CONFIG_LOG_DIR).len == 0) {
        *data = dev ? home_folder(c, "dev") : usual_folder(c);
        if (data->at == NULL) {
            return cli_fail(
                c, CLI_USAGE,
                "there is no home directory: choose a data directory with --data DIRECTORY");
        }
    }
    if (data->at == NULL) {
        return CLI_OK;
    }
    CLI_TRY(make_folders(c, *data));
    return set(c, config, "log.dirs", *data); /* as it will be shown */
}

static int run(struct cli *c, bool dev)
{
    struct config *config;
    struct bytes data = BYTES_NULL;

    CLI_TRY(cli_check(c, config_new(&config), "settings"));
    int exit = take_all(c, config, cli_value(c, CLI_OPT_CONFIG), dev ? "localhost" : "");
    exit = exit == CLI_OK ? choose_data(c, config, dev, &data) : exit;
    if (exit == CLI_OK) {
        struct bytes ignored = config_ignored(config, c->arena);
        if (ignored.len > 0) {
            (void)fprintf(stderr, "ignored: %.*s\n", BYTES_ARG(ignored));
        }
        exit = broker_main(&(struct broker_options){.config = config,
                                                    .data_dir = data,
                                                    .hint = dev ? c->program : NULL,
                                                    .api_serve = api_serve});
    }
    config_free(config);
    return exit;
}

int command_broker(struct cli *c)
{
    return run(c, false);
}

int command_dev(struct cli *c)
{
    int64_t nodes;

    if (!cli_number(c, CLI_OPT_NODES, 1, &nodes)) {
        return CLI_USAGE;
    }
    if (nodes < 1 || nodes > DEV_NODES_MAX) {
        return cli_fail(c, CLI_USAGE, "--nodes %" PRId64 ": expected 1 to %d", nodes,
                        DEV_NODES_MAX);
    }
    if (nodes > 1) {
        return dev_cluster(c, (int)nodes);
    }
    return run(c, true);
}

int command_config_check(struct cli *c)
{
    struct config *config;

    CLI_TRY(cli_check(c, config_new(&config), "settings"));
    int exit = take_all(c, config, c->arguments[0], "");
    if (exit == CLI_OK) {
        exit = refused(c, broker_check_settings(c->env, c->arena, config), "settings");
    }
    if (exit == CLI_OK) {
        struct bytes ignored = config_ignored(config, c->arena);
        if (ignored.len > 0) {
            cli_note(c, "ignored: %.*s", BYTES_ARG(ignored));
        }
        if (config_warning(config) != NULL) {
            cli_note(c, "warning: %s", config_warning(config));
        }
        (void)printf("%.*s: the configuration is valid\n", BYTES_ARG(c->arguments[0]));
    }
    config_free(config);
    return exit == CLI_USAGE ? CLI_CHECK : exit;
}
