/* broker/broker_main.c: from options to a running node, and from a signal to its clean end.
 *
 * WHY      A broker needs nothing but a directory: everything else has a default or is found out here
 *          (processors, memory, descriptors), so that it starts in milliseconds in any container.
 * OWNER    The main thread: it makes the node, then sleeps in a poller of its own until a signal wakes it.
 * FAILURE  Any error of the start is one log line and an exit code.
 */
#include "broker/broker_main.h"

#include "base/env_linux.h"
#include "base/env_linux_exit.h"
#include "base/env_linux_path.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/bootstrap_config.h"
#include "broker/cluster/directory_check.h"
#include "broker/cluster/directory_guard.h"
#include "broker/cluster/directory_setup.h"
#include "broker/cluster/seeds.h"
#include "broker/config/config.h"
#include "broker/config/image_variables.h"
#include "broker/config/listener_protocol.h"
#include "broker/config/memory_shares.h"
#include "broker/controller/readiness.h"
#include "broker/http/http_listeners.h"
#include "broker/image/features.h"
#include "broker/node_exit.h"
#include "broker/node_life.h"
#include "broker/objects/object_store.h"

#include <stdio.h>

enum {
    PORT_DEFAULT = 9092,
    SPIN_US = 20,
    MEMORY_MIB_BITS = 20,
    MEMORY_SMALL_BYTES = 1 << 30,
    LISTENERS_TEXT_BYTES = 4096,
};

/* As many as are wanted, and as there is memory for. */
static int core_count(const struct config *config, uint64_t memory)
{
    int64_t wanted = config_i64(config, CONFIG_WEIR_CORES);
    int64_t most = MIN(memory_core_count_max(memory), (int)CORE_COUNT_MAX);

    if (wanted > most) {
        log_warn("using fewer cores than weir.cores requests",
                 "cores=%" PRId64 " weir.cores=%" PRId64 " memory_mib=%" PRIu64, most, wanted,
                 memory >> MEMORY_MIB_BITS);
    }
    return (int)MIN(wanted > 0 ? wanted : env_linux_core_count(), most);
}

static uint64_t memory_bytes(const struct config *config)
{
    uint64_t wanted = (uint64_t)config_i64(config, CONFIG_WEIR_MEMORY_LIMIT_BYTES);
    uint64_t allowed = env_linux_memory_bytes();

    return wanted > 0 ? MIN(wanted, allowed) : allowed;
}

/* In a small container blocks go back at once: what the allocator keeps counts as well. */
static enum err check_memory(uint64_t memory)
{
    if (memory < MEMORY_LEAST_BYTES) {
        return fail(
            ERR_USAGE,
            "this process may use %" PRIu64
            " MiB of memory, but a broker needs at least %d MiB: raise the container's limit or "
            "weir.memory.limit.bytes",
            memory >> MEMORY_MIB_BITS, MEMORY_LEAST_BYTES >> MEMORY_MIB_BITS);
    }
    if (memory <= MEMORY_SMALL_BYTES) {
        env_linux_memory_return_early();
    }
    return OK;
}

static int64_t wall_ms(void *env)
{
    return env_wall_ms(env);
}

/* Scripts start the next node after this line, so it cannot wait until the cluster has formed. It says so instead. */
static void print_ready(const struct node *n, const char *hint, uint64_t took_us)
{
    struct bytes host = n->endpoints.listeners[0].host;
    bool joining = node_core(n, 0)->readiness.started_in_cluster;

    host = host_is_everywhere(host) ? BYTES("0.0.0.0") : host;
    (void)printf("ready in %" PRIu64 " ms  %s %.*s:%u  data %s%s\n", took_us / US_PER_MS,
                 n->is_broker ? "kafka" : "controller", BYTES_ARG(host), (unsigned)node_port(n),
                 n->data_dir, joining ? "  (waiting for the cluster)" : "");
    if (hint != NULL && n->is_broker) {
        char at[32] = "";

        if (node_port(n) != PORT_DEFAULT) {
            (void)snprintf(at, sizeof(at), " -b localhost:%u", (unsigned)node_port(n));
        }
        (void)printf(
            "try   %s produce hello \"first record\"%s\n"
            "      %s consume hello -e%s\n"
            "stop  Ctrl-C\n",
            hint, at, hint, at);
    }
    (void)fflush(stdout);
    if (hint != NULL &&
        http_listeners_url(node_core(n, 0))[0] != 0) { /* programs count the lines above */
        (void)fprintf(stderr, "open  %s\n", http_listeners_url(node_core(n, 0)));
    }
    if (hint != NULL && http_listeners_registry_url(node_core(n, 0))[0] != 0) {
        (void)fprintf(stderr, "use   schema.registry.url=%s\n",
                      http_listeners_registry_url(node_core(n, 0)));
    }
    if (hint != NULL && http_listeners_sqs_url(node_core(n, 0))[0] != 0) {
        (void)fprintf(stderr, "use   AWS_ENDPOINT_URL=%s for SQS and SNS\n",
                      http_listeners_sqs_url(node_core(n, 0)));
    }
    if (!joining) {
        readiness_announce();
    }
}

static int failed(const char *what, enum err e)
{
    log_error(what, "error=%s reason=\"%s\"", err_name(e), err_cause(e));
    return e == ERR_USAGE || e == ERR_EXISTS ? BROKER_EXIT_USAGE : BROKER_EXIT_FAILED;
}

/* A requested stop that interrupts a startup is no failure. */
static int ended_early(const char *what, enum err e)
{
    return e == ERR_CLOSED && env_linux_stop_asked() ? BROKER_EXIT_OK : failed(what, e);
}

/* A clean shutdown needs the disk with the metadata. If that hangs, the process exits as after a crash. */
static enum err stop_node(struct node *n)
{
    const uint64_t until_us = env_now_us(n->env) + directory_checks_patience_us(n->config);
    struct env_event events[2];

    while (directory_status(n, DIRECTORY_HOME).is_stalled) {
        if (directory_status(n, DIRECTORY_HOME).is_offline || env_now_us(n->env) >= until_us) {
            env_linux_exit_now(
                failed("stop failed", fail(ERR_IO, "%s does not respond", n->data_dir)));
        }
        (void)env_poll(n->env, n->options.owner, events, (int)COUNT_OF(events),
                       DIRECTORY_CHECK_BRIEF_US);
    }
    return directory_guard_run(n, node_stop, BROKER_EXIT_FAILED);
}

/* Starts new nodes until one finds its metadata whole. ERR_CLOSED: a stop was asked for. *n is the caller's to free. */
static enum err start(const struct node_options *options, struct node **n)
{
    struct env_event events[2];

    for (int starts = 0; starts < NODE_REPAIRING_STARTS_MAX; starts++) {
        TRY(directory_guard_run(*n, node_start, BROKER_EXIT_FAILED));
        if (!(*n)->repairs) {
            return OK;
        }
        (void)env_poll(options->env, options->owner, events, (int)COUNT_OF(events), -1);
        TRY(stop_node(*n));
        if (env_linux_stop_asked()) {
            return ERR_CLOSED;
        }
        (void)node_free_unless_hung(*n);
        *n = NULL;
        mem_trim(); /* the new node's threads may not reuse what the old ones have freed */
        TRY(node_new(options, n));
    }
    return fail(ERR_CORRUPT, "the metadata is still corrupt after %d repairs: replace the disk",
                NODE_REPAIRING_STARTS_MAX);
}

/* Until a stop is asked for. A node that stops in order to rejoin its cluster is replaced by a new one. Errors as start(). */
static enum err serve(const struct node_options *options, struct node **n)
{
    struct env_event events[2];

    while (!env_linux_stop_asked()) {
        if (!(*n)->rejoins) {
            (void)env_poll(options->env, options->owner, events, (int)COUNT_OF(events), -1);
            continue;
        }
        TRY(stop_node(*n));
        (void)node_free_unless_hung(*n);
        *n = NULL;
        mem_trim(); /* the new node's threads may not reuse what the old ones have freed */
        TRY(node_new(options, n));
        TRY(start(options, n));
    }
    return OK;
}

/* The node has started. */
static int run(const struct node_options *options, struct node **n, const char *hint,
               uint64_t began_us)
{
    struct env *env = options->env;

    print_ready(*n, hint, env_now_us(env) - began_us);
    env_linux_notify("READY=1");
    enum err e = serve(options, n);
    if (e != OK) {
        return ended_early("the node cannot continue", e);
    }
    uint64_t asked_us = env_now_us(env);
    env_linux_notify("STOPPING=1");
    log_info("stopping", "cores=%d", node_core_count(*n));
    e = stop_node(*n);
    if (e != OK) {
        return failed("stop failed", e);
    }
    log_info("stopped", "took_ms=%" PRIu64, (env_now_us(env) - asked_us) / US_PER_MS);
    return BROKER_EXIT_OK;
}

static int live(const struct node_options *options, const char *hint, uint64_t began_us)
{
    struct node *n = NULL;
    enum err e = node_new(options, &n);

    if (e != OK) {
        return failed("start failed", e);
    }
    log_info("starting", "data=%s cores=%d memory_mib=%" PRIu64 " files=%" PRIu64, n->data_dir,
             n->core_count, options->memory_bytes >> MEMORY_MIB_BITS, options->files_max);
    if (n->descriptors.lacking > 0) {
        log_warn("the limit on open files is low",
                 "files=%" PRIu64 " lacking=%" PRIu64 " setting=\"%s\"", options->files_max,
                 n->descriptors.lacking, FILES_SETTING);
    }
    e = env_linux_on_stop(options->env, options->owner);
    e = e == OK ? start(options, &n) : e;
    int code = e == OK ? run(options, &n, hint, began_us) : ended_early("start failed", e);
    if (!node_free_unless_hung(n)) {
        env_linux_exit_now(code);
    }
    return code;
}

/* The other nodes, and this node's number, which may be one that another node gives. */
static enum err settle(struct env *env, const struct broker_options *o, struct bytes *home,
                       struct bootstrap_config *bootstrap_config)
{
    static const struct seeds_stop stop = {env_linux_on_stop, env_linux_stop_asked};

    TRY(image_variables_resolve(env, o->config));
    TRY(bootstrap_config_of(env, o->config, bootstrap_config));
    TRY(home->len > 0 ? OK : directories_find_home(env, o->config, home));
    return seeds_settle(env, o->config, *home, bootstrap_config, &stop);
}

static void warn_of_open_listeners(const struct config *config)
{
    struct buf names;

    buf_init(&names, LISTENERS_TEXT_BYTES);
    if (config_open_listeners(config, &names) == OK && names.len > 0) {
        log_warn("anyone who can reach this node can connect without authentication",
                 "listeners=%.*s advice=\"use SASL_SSL, or SSL with ssl.client.auth=required, or "
                 "listen on localhost\"",
                 BYTES_ARG(buf_view(&names)));
    }
    buf_deinit(&names);
}

static int run_in(struct env *env, const struct broker_options *o)
{
    uint64_t began_us = env_now_us(env), files = env_linux_files_max();
    uint64_t memory = memory_bytes(o->config);
    char given_dir[ENV_PATH_BYTES], resolved_dir[ENV_PATH_BYTES];
    struct network network;
    struct bootstrap_config bootstrap_config = {.seed_count = 0};
    struct node_options options = {
        .env = env,
        .config = o->config,
        .data_dir = o->data_dir,
        .memory_bytes = memory,
        .files_max = files,
        .voters = bootstrap_config.voters.at,
        .seeds = bootstrap_config.seeds,
        .network = &network,
        .api_serve = o->api_serve,
        .spin_us = env_linux_core_count() > 1 ? SPIN_US : 0,
    };

    env_linux_network(&network);
    log_clock(wall_ms, env);
    log_priorities(env_linux_logs_to_journal());
    if (config_warning(o->config) != NULL) {
        log_warn("CHECK THE CONFIGURATION", "problem=\"%s\"", config_warning(o->config));
    }
    warn_of_open_listeners(o->config);
    options.core_count = core_count(o->config, memory);
    enum err e = check_memory(memory);
    e = e == OK ? settle(env, o, &options.data_dir, &bootstrap_config) : e;
    if (e == OK && bytes_to_cstr(options.data_dir, given_dir, sizeof(given_dir)) == OK) {
        env_linux_resolve_path(given_dir, resolved_dir);
        options.resolved_data_dir = resolved_dir;
    }
    options.voter_count = bootstrap_config.voters.count;
    options.seed_count = bootstrap_config.seed_count;
    options.seeds_begin = bootstrap_config.begins ? &bootstrap_config.cluster : NULL;
    options.clustered =
        bootstrap_config.seed_count > 0 ||
        voters_name_others(bootstrap_config.voters.at, bootstrap_config.voters.count,
                           (int32_t)config_i64(o->config, CONFIG_NODE_ID));
    e = e == OK ? env_poller_new(env, &options.owner) : e;
    int code = e == OK ? live(&options, o->hint, began_us) : ended_early("start failed", e);
    if (options.owner != NULL) {
        env_poller_free(env, options.owner);
    }
    log_clock(NULL, NULL);
    return code;
}

int broker_main(const struct broker_options *options)
{
    struct env *env;
    enum err e = env_linux_new(&env);

    if (e != OK) {
        return failed("start failed", e);
    }
    int code = run_in(env, options);
    env_linux_free(env);
    return code;
}

enum err broker_check_settings(struct env *env, struct arena *arena, const struct config *config)
{
    int16_t levels[KAFKA_FEATURE_COUNT];

    TRY(features_initial(config, levels));
    return object_store_check_settings(env, arena, config);
}
