/* broker/node_life.c: putting a broker together, and taking it apart.
 *
 * WHY      Start and stop order is one list in one place. The same code runs a real process and, many at once,
 *          the nodes of a simulated cluster.
 * MEMORY   Divided by broker/config/memory_shares.h; each core gets its equal share.
 * OWNER    The thread that calls; during node_start and node_stop it acts in the name of one core after the
 *          other, whose loops do not run.
 * FAILURE  node_start stops at the first error; node_free takes apart whatever is there.
 */
#include "broker/node_life.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/clients/connection.h"
#include "broker/clients/listener.h"
#include "broker/cluster/directory_setup.h"
#include "broker/cluster/directory_shutdown.h"
#include "broker/cluster/rejoin.h"
#include "broker/config/config.h"
#include "broker/config/config_value.h"
#include "broker/core/directories.h"
#include "broker/core/memory_held.h"
#include "broker/core/module.h"
#include "broker/http/http_listeners.h"
#include "broker/image/image.h"
#include "broker/image/own_endpoints.h"
#include "broker/metadata/metadata.h"
#include "broker/node_data.h"
#include "broker/node_exit.h"
#include "broker/node_modules.h"
#include "broker/objects/object_store.h"
#include "broker/peers/peers.h"
#include "broker/security/sasl_server.h"
#include "schema/dispatch.h"
#include "storage/plog_producers.h"
#include "storage/rollback_guard.h"
#include "storage/store.h"

#include <stdio.h>

/* ---- making ---- */

static enum err cores_new(struct node *n)
{
    for (int i = 0; i < n->core_count; i++) {
        struct core *c = mem_zalloc(1, sizeof(*c));
        if (c == NULL) {
            return fail(ERR_NOMEM, "out of memory for core %d", i);
        }
        n->cores[i] = c;
        c->index = i;
        c->node = n;
        c->env = n->env;
        c->config = n->config;
        for (enum memory_kind k = 0; k < MEMORY_KIND_COUNT; k++) {
            memory_account_open(&c->memory[k], &n->memory, k);
        }
    }
    return OK;
}

enum err node_new(const struct node_options *options, struct node **out)
{
    struct node *n = mem_zalloc(1, sizeof(*n));

    ASSERT(options->core_count >= 1 && options->core_count <= CORE_COUNT_MAX);
    if (n == NULL) {
        return fail(ERR_NOMEM, "out of memory for a node");
    }
    n->env = options->env;
    n->config = options->config;
    n->options = *options;
    if (n->options.api_find == NULL) {
        n->options.api_find = dispatch_find;
    }
    n->core_count = options->core_count;
    memory_budget_of(&n->memory, options->memory_bytes, n->core_count);
    node_modules_install(n);
    n->broker_id = (int32_t)config_i64(options->config, CONFIG_NODE_ID);
    n->is_broker = config_list_has(config_text(n->config, CONFIG_PROCESS_ROLES), BYTES("broker"));
    n->is_controller =
        config_list_has(config_text(n->config, CONFIG_PROCESS_ROLES), BYTES("controller"));
    n->has_data = options->data_dir.at != NULL;
    n->resolved_data_dir =
        options->resolved_data_dir != NULL ? options->resolved_data_dir : n->data_dir;
    enum err e = endpoints_of(n->config, &n->endpoints);
    e = e == OK ? cores_new(n) : e;
    if (e == OK && n->has_data &&
        bytes_to_cstr(options->data_dir, n->data_dir, sizeof(n->data_dir)) != OK) {
        e = fail(ERR_USAGE, "the path of the data directory is too long");
    }
    if (e != OK) {
        node_free(n);
        return e;
    }
    n->descriptors = descriptors_share(options->files_max, n->core_count,
                                       node_data_journal_bytes(n, UINT64_MAX));
    *out = n;
    return OK;
}

/* ---- start ---- */

/* Divides the descriptors that the HTTP services and the object store leave between clients and other nodes. */
static void divide_descriptors(const struct node *n, struct listener_limits *limits)
{
    size_t all = n->descriptors.connections;
    size_t nodes = LISTENER_NODES_MAX + (size_t)n->core_count * PEER_SOCKETS;

    if (all != SIZE_MAX) {
        all -= MIN(http_listeners_descriptors(n) + object_store_descriptors(n), all / 2);
        nodes = n->options.clustered ? MIN(nodes, all / 2) : 0;
        all -= nodes;
        limits->node_descriptors = nodes - MIN(nodes / 2, (size_t)LISTENER_NODES_MAX);
    }
    limits->descriptors = all;
}

static enum err listen(struct node *n)
{
    const struct endpoints *at = &n->endpoints;
    struct listener_limits limits = {
        .count_clients = at->count,
        .is_alone = !n->options.clustered,
    };

    divide_descriptors(n, &limits);
    TRY(listeners_open(n->cores[0], at->listeners, at->count + at->count_controllers, &limits));
    n->port = listeners_port(n->cores[0]);
    n->has_moved = n->options.clustered && own_endpoints_have_moved(n, n->cores[0]->image);
    return http_listeners_open(n->cores[0], &listeners_lender);
}

static enum err connections_start(struct node *n)
{
    struct connection_limits limits = {
        .frame_bytes_max =
            (size_t)MIN((uint64_t)config_i64(n->config, CONFIG_SOCKET_REQUEST_MAX_BYTES),
                        memory_shares_beside(n, 0).frame_bytes),
        .budget_bytes = memory_shares_beside(n, 0).request_bytes,
        .idle_us = config_us(n->config, CONFIG_CONNECTIONS_MAX_IDLE_MS),
    };

    for (int i = 0; i < n->core_count; i++) {
        TRY(connections_new(n->cores[i], &limits));
    }
    return OK;
}

static void threads_join(struct node *n)
{
    for (int i = 0; i < n->core_count; i++) {
        if (n->threads[i] != NULL) {
            env_thread_join(n->env, n->threads[i]);
            n->threads[i] = NULL;
        }
    }
}

static enum err threads_start(struct node *n)
{
    enum err e = OK;

    for (int i = 0; i < n->core_count && e == OK; i++) {
        char thread[24];
        (void)snprintf(thread, sizeof(thread), "core %d", i);
        e = env_thread_start(n->env, thread, core_turn, n->cores[i], &n->threads[i]);
    }
    if (e != OK) {
        n->start_failed = true;
        for (int i = 0; i < n->core_count; i++) {
            mailbox_signal(n->cores[i]);
        }
        threads_join(n);
    }
    return e;
}

enum err node_start(struct node *n)
{
    for (int i = 0; i < n->core_count; i++) {
        TRY(core_init(n->cores[i], n->cores, n->core_count));
    }
    TRY(sasl_start(n));
    if (n->has_data) {
        TRY(node_data_open(n));
    }
    if (!n->repairs) {
        TRY(connections_start(n));
        TRY(listen(n));
    }
    return threads_start(n);
}

/* ---- stop ---- */

void node_stop_begin(struct node *n)
{
    mailbox_signal(n->cores[0]);
}

bool node_stopped(const struct node *n)
{
    for (int i = 0; i < n->core_count; i++) {
        if (!n->cores[i]->stopped) {
            return false;
        }
    }
    return true;
}

/* No core runs: in the name of each. */
static void on_each_core(struct node *n, void (*call)(struct core *c))
{
    for (int i = 0; call != NULL && i < n->core_count; i++) {
        if (n->cores[i] != NULL) {
            (void)core_act_as(n->cores[i]);
            call(n->cores[i]);
        }
    }
    (void)core_act_as(NULL);
}

static void parts_let_go(struct node *n)
{
    n->closing = true;
    for (int i = 0; i < n->part_count; i++) {
        on_each_core(n, n->parts[i].release);
    }
}

static void parts_free(struct node *n)
{
    parts_let_go(n);
    for (int i = 0; i < n->part_count; i++) {
        on_each_core(n, n->parts[i].free);
    }
}

/* Keeps the cause in c->disk_why: what made the store refuse, now or before; else what was said last. */
static enum err store_stop(struct core *c, bool *is_saved)
{
    struct err_kept others = {0};

    err_crumbs_reset();
    directories_close_stores(c, &others);
    if (c->feature_level < FEATURE_LEVEL_5 && rollback_guard_exists(c->env, c->node->data_dir)) {
        store_prepare_rollback(c->store);
    }
    enum err e = store_close_saving(c->store, is_saved);
    c->store = NULL;
    if (e == OK && others.err != OK) {
        e = others.err;
        err_cause_restore(e, others.why);
    }
    if (e != OK && c->disk_why[0] == '\0') {
        (void)snprintf(c->disk_why, sizeof(c->disk_why), "%s", err_cause(e));
    }
    return e;
}

enum err node_stop(struct node *n)
{
    enum err result = OK;
    const char *why = "";

    node_stop_begin(n);
    threads_join(n);
    directories_check_for_hangs(n);
    parts_let_go(n);
    metadata_stop(n->cores[0]); /* the first store holds the directory's lock */
    clock_file_close(n->cores[0]);
    if (n->ends_unsaved) {
        node_data_save_unclean_end(n);
        n->ends_unsaved = false;
    }
    if (rejoin_save(n) != OK) { /* the next start is refused again, and retries */
        log_error("cannot update meta.properties", "reason=\"%s\"", err_crumb());
    }
    const bool has_stores = n->cores[0]->store != NULL;

    if (has_stores) {
        result = directories_save_adoption(n);
        why = "cannot write the list of directories";
        directories_stamp(n);
    }
    bool is_saved = true;

    for (int i = 0; i < n->core_count; i++) {
        struct core *c = n->cores[i];
        if (c->store == NULL) {
            is_saved = false;
            continue;
        }
        (void)core_act_as(c);
        enum err e = store_stop(c, &is_saved);
        if (result == OK && e != OK) {
            result = e;
            why = c->disk_why;
        }
    }
    (void)core_act_as(NULL);
    if (is_saved && rollback_guard_remove(n->env, n->data_dir) != OK) {
        log_warn("cannot prepare a rollback; before one, start and stop this version again",
                 "reason=\"%s\"", err_crumb());
    }
    if (has_stores && result == OK) {
        copy_check_save_inventories(n);
    }
    return result == OK ? rejoin_outcome(n) : fail(result, "%s", why);
}

bool node_free_unless_hung(struct node *n)
{
    if (n == NULL || !directories_hang(n)) {
        node_free(n);
        return true;
    }
    parts_free(n);
    sasl_stop(n);
    return false;
}

void node_free(struct node *n)
{
    if (n == NULL) {
        return;
    }
    parts_free(n);
    sasl_stop(n);
    if (n->read_lane != NULL) {
        env_lane_free(n->env, n->read_lane);
    }
    if (n->slow_lane != NULL) {
        env_lane_free(n->env, n->slow_lane);
    }
    directories_free(n);
    for (int i = 0; i < n->core_count; i++) {
        if (n->cores[i] != NULL && n->cores[i]->store != NULL) {
            store_free(n->cores[i]->store);
        }
    }
    store_recover_free(n->recovery);
    for (int i = 0; i < n->core_count; i++) {
        if (n->cores[i] != NULL) {
            core_deinit(n->cores[i]);
            mem_free(n->cores[i]);
        }
    }
    sasl_free(n);
    partition_cores_free(&n->partition_cores);
    mem_free(n);
}
