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
#include "broker/cluster/history_keeper.h"
#include "broker/cluster/identity.h"
#include "broker/cluster/rejoin.h"
#include "broker/config/config.h"
#include "broker/config/config_value.h"
#include "broker/config/journal_size.h"
#include "broker/core/directories.h"
#include "broker/core/memory_held.h"
#include "broker/core/module.h"
#include "broker/http/http_listeners.h"
#include "broker/image/image.h"
#include "broker/image/own_endpoints.h"
#include "broker/metadata/metadata.h"
#include "broker/node_exit.h"
#include "broker/node_modules.h"
#include "broker/objects/object_store.h"
#include "broker/partition/maintenance.h"
#include "broker/peers/peers.h"
#include "broker/replica/raft_group.h"
#include "broker/security/sasl_server.h"
#include "schema/dispatch.h"
#include "storage/plog_producers.h"
#include "storage/rollback_guard.h"
#include "storage/store.h"

#include <stdio.h>

enum {
    READ_LANE_WIDTH_MIN = 4,
    SLOW_LANE_WIDTH = 1,
    JOURNAL_FILE_BYTES = 8 << 20,
};

static uint64_t us_of_ms(int64_t ms)
{
    return ms < 0 ? 0 : MIN((uint64_t)ms, UINT64_MAX / US_PER_MS) * US_PER_MS;
}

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

static uint64_t journal_bytes(const struct node *n, uint64_t disk_bytes)
{
    const uint64_t bytes = (uint64_t)config_i64(n->config, CONFIG_WEIR_JOURNAL_BYTES);

    return config_is_set(n->config, CONFIG_WEIR_JOURNAL_BYTES)
               ? bytes
               : journal_size_of(bytes, n->core_count, n->options.memory_bytes, disk_bytes);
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
    n->descriptors =
        descriptors_share(options->files_max, n->core_count, journal_bytes(n, UINT64_MAX));
    *out = n;
    return OK;
}

/* ---- start ---- */

static void store_state(void *context, enum err e)
{
    struct core *c = context;

    if (e == OK) {
        if (c->disk_why[0] != '\0') {
            log_warn("disk recovered", "core=%d", c->index);
        }
        c->disk_why[0] = '\0';
    } else if (e == ERR_NOMEM) {
        log_error("the kernel has no memory for a write",
                  "core=%d detail=\"%s\" do=\"raise the container's memory; the write is retried\"",
                  c->index, err_cause(e));
        raft_groups_disk_refuses(c);
    } else {
        (void)snprintf(c->disk_why, sizeof(c->disk_why), "%s", err_cause(e));
        log_error("disk failed", "core=%d error=%s detail=\"%s\"", c->index, err_name(e),
                  err_cause(e));
        if (e == ERR_NOSPACE) {
            maintenance_make_room(c);
        }
        raft_groups_disk_refuses(c);
    }
}

static enum err store_start(struct node *n, struct core *c, int directory)
{
    const struct directory *d = directory == DIRECTORY_HOME ? NULL : &n->directories->at[directory];
    const int count = directory_count(n);
    struct env_disk_space space;
    const uint64_t disk_bytes =
        env_space(n->env, directory_path(n, directory), &space) == OK ? space.total_bytes : 0;
    struct store_config config = {
        .env = n->env,
        .home = c->poller,
        .data_dir = directory_path(n, directory),
        .core = c->index,
        .memory_bytes_max = memory_shares_beside(n, 0).log_bytes / (size_t)count,
        .memory = c->memory,
        .files_max = n->descriptors.segments,
        .journal_bytes_max = journal_bytes(n, disk_bytes),
        .bypass_bytes = (uint64_t)config_i64(n->config, CONFIG_WEIR_STREAM_BYTES),
        .clock = n->clock.at_start,
        .upgrade = n->clock.upgrade,
        .erases_trimmed = true,
        .erase_delay_us = us_of_ms(config_i64(n->config, CONFIG_WEIR_ERASE_DELAY_MS)),
        .scrub_bytes_per_second = (uint64_t)config_i64(n->config, CONFIG_WEIR_SCRUB_RATE),
        .scrub_interval_us = us_of_ms(config_i64(n->config, CONFIG_WEIR_SCRUB_INTERVAL_MS)),
        .recovery = d == NULL ? n->recovery : d->recovery,
        .read_lane = d == NULL ? n->read_lane : d->read_lane,
        .slow_lane = d == NULL ? n->slow_lane : d->slow_lane,
        .on_state = store_state,
        .context = c,
    };

    struct store *s;

    config.clock.logs = c->index == 0 && d == NULL;
    TRY(store_new(&config, &s));
    c->store = d == NULL ? s : c->store;
    if (n->directories != NULL) {
        n->directories->cores[c->index].stores[directory] = s;
    }
    return OK;
}

/* Divides the descriptors of segments among the directories. Their journals, and what that leaves too small, cost connections. */
static void share_descriptors(struct node *n)
{
    struct descriptors *d = &n->descriptors;
    const int count = directory_count(n), each = MAX(d->segments / count, (int)STORE_FILES_MIN);

    if (count > 1 && d->connections != SIZE_MAX) {
        const int per_core = each * count - d->segments + (count - 1) * STORE_FILES_BESIDE;
        const size_t journals =
            STORE_JOURNALS *
            (size_t)(journal_bytes(n, UINT64_MAX) / JOURNAL_FILE_BYTES + STORE_FILES_BESIDE);

        d->connections -=
            MIN((size_t)MAX(per_core, 0) * (size_t)n->core_count + (size_t)(count - 1) * journals,
                d->connections / 2);
        d->segments = each;
    }
}

static enum err stores_start(struct node *n)
{
    share_descriptors(n);
    for (int k = 0; k < directory_count(n); k++) {
        for (int i = 0; i < n->core_count && !directory_status(n, k).is_offline; i++) {
            TRY(store_start(n, n->cores[i], k));
        }
    }
    return OK;
}

/* A full disk must not keep a node from starting: then the count is written when it stops. */
static enum err unclean_end_count(struct node *n, struct identity *id)
{
    enum err e = identity_count_unclean_end(n->env, n->data_dir, id);

    if (e != ERR_NOSPACE) {
        return e;
    }
    id->unclean_ends++;
    n->ends_unsaved = true;
    log_warn(
        "the disk is full: the leader epoch increase after an unclean shutdown will be saved at "
        "shutdown",
        "dir=%s", n->data_dir);
    return OK;
}

/* Clients remember the highest epoch of a partition and wait for it. */
static void unclean_end_save(const struct node *n)
{
    struct identity id;
    enum err e = identity_open(n->env, n->data_dir, n->broker_id,
                               config_text(n->config, CONFIG_CLUSTER_ID), &id);

    e = e == OK ? identity_count_unclean_end(n->env, n->data_dir, &id) : e;
    if (e != OK) {
        log_warn("cannot save the leader epoch increase: running consumers may need a restart",
                 "reason=\"%s\"", err_crumb());
    }
}

static enum err parts_open(struct core *c)
{
    for (int i = 0; i < c->node->part_count; i++) {
        if (c->node->parts[i].open != NULL) {
            TRY(c->node->parts[i].open(c));
        }
    }
    return OK;
}

/* Nodes that begin a cluster together give it the same name. It is written with the count of starts. */
static void name_cluster(const struct node *n, struct identity *id)
{
    if (n->options.voter_count > 0 && node_has_others(n) && id->starts == 0 &&
        config_text(n->config, CONFIG_CLUSTER_ID).len == 0) {
        uuid_text(voters_cluster_id(n->options.voters, n->options.voter_count), id->cluster_id);
    }
    if (n->options.seeds_begin != NULL && id->starts == 0 &&
        config_text(n->config, CONFIG_CLUSTER_ID).len == 0) {
        uuid_text(*n->options.seeds_begin, id->cluster_id);
    }
}

/* A directory that was offline can have journals although the node stopped cleanly. */
static bool only_others_are_unclean(const struct node *n)
{
    for (int i = 1; i < directory_count(n) && !store_recover_unclean(n->recovery); i++) {
        if (directory_recovery(n, i) != NULL && store_recover_unclean(directory_recovery(n, i))) {
            return true;
        }
    }
    return false;
}

/* What startup knows about the directory with the metadata. */
struct home {
    struct identity id;
    enum copy_kind kind;
    bool is_new;
};

static enum err identify(struct node *n, struct home *home)
{
    struct core *zero = n->cores[0];
    struct identity id;

    TRY(identity_open(n->env, n->data_dir, n->broker_id, config_text(n->config, CONFIG_CLUSTER_ID),
                      &id));
    if (store_recover_unclean(n->recovery)) {
        TRY(unclean_end_count(n, &id));
    }
    name_cluster(n, &id);
    n->directory_id = id.directory_id;
    n->founder = id.founder;
    n->quorum_term = id.quorum_term;
    n->is_quorum_source = id.is_quorum_source;
    n->incarnation = env_random(n->env);
    memcpy(n->cluster_id, id.cluster_id, sizeof(n->cluster_id));
    n->options.clustered = n->options.clustered || id.starts > 0;
    (void)core_act_as(zero);
    TRY(history_keeper_load(n, (uint32_t)id.starts));
    TRY(directories_open(n, &id, home->kind));
    TRY(copy_check_end(n->env, n->data_dir, &id, home->kind));
    copy_check_forget(n->env, n->data_dir, home->kind);
    TRY(only_others_are_unclean(n) ? unclean_end_count(n, &id) : OK);
    n->unclean_ends = id.unclean_ends;
    home->id = id;
    return OK;
}

static enum err logs_open(struct node *n, struct home *home)
{
    struct identity *id = &home->id;
    struct core *zero = n->cores[0];

    TRY(clock_file_open(zero));
    TRY(stores_start(n));
    TRY(metadata_open(zero, bytes_of(id->cluster_id)));
    if (n->repairs) {
        node_modules_install_repair(n);
        store_recover_keep_others(n->recovery);
    } else if (!home->is_new && id->set_aside_term == id->quorum_term) {
        TRY(copy_check_metadata(n));
    }
    if (n->options.clustered) {
        TRY(identity_count_start(n->env, n->data_dir, id));
        n->starts = (uint32_t)id->starts;
    }
    for (int i = 0; i < n->core_count; i++) {
        struct core *c = n->cores[i];
        (void)core_act_as(c);
        if (c != zero) {
            c->image = image_ref(zero->image);
        }
        TRY(parts_open(c));
    }
    rejoin_set_aside(n, id);
    return OK;
}

/* The index of the journals stays in memory while the logs open. What does not fit in the room of the buffers counts as state, so that
 * the logs move more of their producers to disk. */
static enum err logs_open_charged(struct node *n, struct home *home)
{
    size_t bytes = 0;

    TRY(identify(n, home));
    for (int i = 0; i < directory_count(n); i++) {
        struct store_recovery *r = directory_recovery(n, i);

        if (r != NULL) { /* no client is connected, so their descriptors are free */
            store_recover_lend_files(r, n->descriptors.connections / (size_t)directory_count(n));
            bytes += store_recover_bytes(r);
        }
    }
    const size_t room = n->memory.total_bytes - memory_budget_safe_bytes(&n->memory);
    struct memory_account buffer, state;

    memory_account_open(&buffer, &n->memory, MEMORY_JOURNAL);
    memory_account_open(&state, &n->memory, MEMORY_PARTITIONS);
    memory_charge(&buffer, MIN(bytes, room));
    memory_charge(&state, bytes - buffer.bytes);
    const enum err e = logs_open(n, home);

    memory_account_close(&buffer);
    memory_account_close(&state);
    return e;
}

static enum err data_open(struct node *n)
{
    struct home home;

    TRY(identity_check(n->env, n->data_dir, n->broker_id, config_text(n->config, CONFIG_CLUSTER_ID),
                       &home.id));
    TRY(copy_check_if_copied(n->env, n->data_dir, &home.id, &home.kind));
    TRY(copy_check_accept(n->env, n->data_dir, &home.id, home.kind));
    home.is_new = uuid_is_zero(home.id.directory_id) && home.kind == COPY_NONE;
    TRY(env_lane_new(n->env, "read", MAX(n->core_count, (int)READ_LANE_WIDTH_MIN), &n->read_lane));
    TRY(env_lane_new(n->env, "slow", SLOW_LANE_WIDTH, &n->slow_lane));
    enum err e = store_recover(n->env, n->data_dir, &n->recovery);
    if (e == ERR_EXISTS) {
        return fail(e,
                    "another broker uses the data directory %s: stop it, or choose another "
                    "directory with --data",
                    n->data_dir);
    }
    TRY(e);
    e = logs_open_charged(n, &home);
    (void)core_act_as(NULL);
    TRY(e);
    TRY(directories_end_recovery(n));
    struct store_recovery *r = n->recovery;
    n->recovery = NULL;
    return store_recover_end(r);
}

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
        .idle_us = us_of_ms(config_i64(n->config, CONFIG_CONNECTIONS_MAX_IDLE_MS)),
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
        TRY(data_open(n));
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
    err_crumbs_reset();
    const enum err others = directories_close_stores(c);

    if (c->feature_level < FEATURE_LEVEL_5 && rollback_guard_exists(c->env, c->node->data_dir)) {
        store_prepare_rollback(c->store);
    }
    enum err e = store_close_saving(c->store, is_saved);
    c->store = NULL;
    e = e == OK ? others : e;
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
        unclean_end_save(n);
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
