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
#include "broker/calls/broker_call.h"
#include "broker/calls/metadata_sync.h"
#include "broker/clients/admission.h"
#include "broker/clients/connection.h"
#include "broker/clients/forward.h"
#include "broker/clients/listener.h"
#include "broker/cluster/first_peer.h"
#include "broker/cluster/formation.h"
#include "broker/cluster/history_keeper.h"
#include "broker/cluster/identity.h"
#include "broker/cluster/identity_record.h"
#include "broker/cluster/metadata_watch.h"
#include "broker/cluster/rejoin.h"
#include "broker/config/config.h"
#include "broker/config/config_value.h"
#include "broker/controller/auto_create.h"
#include "broker/controller/broker_watch.h"
#include "broker/controller/internal_growth.h"
#include "broker/controller/readiness.h"
#include "broker/controller/registration.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/share/share_session.h"
#include "broker/coordinators/transactions/marker_sender.h"
#include "broker/coordinators/transactions/transaction_call.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/core/memory_held.h"
#include "broker/core/module.h"
#include "broker/http/http_listeners.h"
#include "broker/image/image.h"
#include "broker/image/own_endpoints.h"
#include "broker/image/peer_addresses.h"
#include "broker/links/link_task.h"
#include "broker/links/mirror_core.h"
#include "broker/maps/durable_map.h"
#include "broker/maps/durable_map_store.h"
#include "broker/memory_follow.h"
#include "broker/metadata/members_follow.h"
#include "broker/metadata/metadata.h"
#include "broker/metadata/metadata_fetch.h"
#include "broker/metadata/metadata_repair.h"
#include "broker/objects/object_store.h"
#include "broker/outbound/outbound.h"
#include "broker/partition/fetch_part.h"
#include "broker/partition/fetch_session.h"
#include "broker/partition/leader_updates.h"
#include "broker/partition/leadership.h"
#include "broker/partition/machine.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/marker_call.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/partition/remote_cache.h"
#include "broker/partition/remote_search.h"
#include "broker/partition/takeover_watch.h"
#include "broker/partition/throttle.h"
#include "broker/peers/peers.h"
#include "broker/queues/bands/band_index.h"
#include "broker/queues/share_events.h"
#include "broker/registry/registry_service.h"
#include "broker/registry/validation/batch_validation.h"
#include "broker/replica/raft_group.h"
#include "broker/replica/raft_group_corruption.h"
#include "broker/replica/raft_group_full_disk.h"
#include "broker/replica/raft_group_rebuild.h"
#include "broker/restore/cluster_backup.h"
#include "broker/security/audit.h"
#include "broker/security/credential_maintenance.h"
#include "broker/security/entry.h"
#include "broker/security/handshake.h"
#include "broker/security/node_tls.h"
#include "broker/security/peer_login.h"
#include "broker/security/quota_buckets.h"
#include "broker/security/sasl_server.h"
#include "broker/sqs/forward/forwarders.h"
#include "broker/sqs/route/router.h"
#include "broker/telemetry/telemetry_core.h"
#include "broker/tiering/tiering.h"
#include "schema/dispatch.h"
#include "storage/store.h"

#include <stdio.h>

enum {
    READ_LANE_WIDTH = 4,
    SLOW_LANE_WIDTH = 1,
};

/* ---- what there is ---- */

static enum err level_open(struct core *c)
{
    c->feature_level =
        c->image == NULL ? FEATURE_LEVEL_0 : (enum feature_level)image_feature_level(c->image);
    return OK;
}

static void level_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    (void)level_open(c);
}

/* Every module that has a part in the life of a core. The order counts: requests give back what they borrowed from logs
 * (release) before these are closed, and partitions follow a new image before what lives on them hears of it. */
static const struct core_module parts[] = {
    {.open = level_open, .image_changed = level_image_changed},
    {.open = object_store_open, .release = object_store_release, .free = object_store_free},
    {.free = handshakes_free},
    {.open = node_tls_open, .image_changed = node_tls_image_changed, .free = node_tls_free},
    {.open = peer_login_open, .free = peer_login_free},
    {.image_changed = listeners_image_changed, .stop_accepting = listeners_stop},
    {.stop_accepting = http_listeners_stop, .release = http_listeners_stop},
    {.image_changed = sqs_router_image_changed, .drain_done = sqs_router_drain_done},
    {.image_changed = http_services_image_changed,
     .stop = http_services_stop,
     .release = http_services_stop},
    {.turn_end = leader_updates_send, /* before what it sends by */
     .image_changed = leader_updates_image_changed,
     .free = leader_updates_free},
    {.open = peer_addresses_open, .image_changed = peer_addresses_image_changed},
    {.open = formation_open, .image_changed = formation_image_changed, .free = formation_free},
    {.free = formation_state_free},
    {.adopt = first_peer_adopt, .free = first_peer_free},
    {.turn = peers_turn,
     .turn_end = peers_turn_end,
     .adopt = peers_adopt,
     .release = peers_close,
     .free = peers_free},
    {.free = reassignment_apply_free},
    {.free = throttle_free},
    {.open = leadership_open,
     .image_changed = leadership_image_changed,
     .handover_done = leadership_transferred,
     .free = leadership_free},
    {.open = mirrors_open},
    {.open = tiering_open},
    {.open = forwarders_open},
    {.open = partitions_open, .image_changed = partitions_image_changed, .free = partitions_close},
    {.image_changed = takeover_watch_image_changed, .free = takeover_watch_free},
    {.image_changed = machines_image_changed, .stop = machines_stop, .free = machines_close},
    {.partition_configured = share_leader_configure,
     .image_changed = share_leaders_image_changed,
     .stop = share_leaders_stop,
     .release = share_leaders_close,
     .free = share_leaders_free},
    {.partition_configured = forwarders_partition_configured,
     .image_changed = forwarders_image_changed,
     .stop = forwarders_stop,
     .release = forwarders_release},
    {.partition_configured = band_index_configure, .release = band_indexes_close},
    {.partition_configured = mirrors_partition_configured,
     .image_changed = mirrors_image_changed,
     .turn = mirrors_turn,
     .turn_end = mirrors_turn_end,
     .stop = mirrors_stop,
     .release = mirrors_stop,
     .free = mirrors_free},
    {.partition_configured = tiering_configure,
     .image_changed = tiering_image_changed,
     .release = tiering_release,
     .free = tiering_free},
    {.free = durable_maps_free},
    {.free = markings_free},
    {.free = remote_markers_free},
    {.free = transaction_calls_free},
    {.release = batch_validations_release, .free = validation_core_free}, /* before requests go */
    {.release = forward_free},
    {.open = audit_open,
     .image_changed = audit_image_changed,
     .handover_done = audit_is_flushed,
     .release = audit_free},
    {.open = credential_maintenance_open,
     .image_changed = credential_maintenance_image_changed,
     .release = credential_maintenance_close},
    {.open = registry_open,
     .image_changed = registry_image_changed,
     .stop = registry_stop,
     .release = registry_release},
    {.open = metadata_syncs_open,
     .image_changed = metadata_syncs_image_changed,
     .stop = metadata_syncs_stop,
     .release = metadata_syncs_stop},
    {.open = link_tasks_open,
     .image_changed = link_tasks_image_changed,
     .stop = link_tasks_stop,
     .release = link_tasks_stop},
    {.open = cluster_backup_open,
     .image_changed = cluster_backup_image_changed,
     .release = cluster_backup_release},
    {.release = broker_calls_free},
    {.free = quota_buckets_free},
    {.image_changed = telemetry_image_changed, .free = telemetry_free},
    {.open = admission_open, .stop = admission_stop},
    {.turn = connections_go_on,
     .turn_end = connections_send,
     .drain_done = connections_parted,
     .stop = connections_stop,
     .quiet = connections_quiet,
     .release = connections_free},
    {.stop = share_sessions_stop, .release = share_sessions_free},
    {.turn_end = memory_follow},
    {.release = fetch_data_drop},
    {.release = remote_searches_release, .free = remote_searches_free},
    {.free = remote_cache_free},
    {.free = auto_creations_free},
    {.open = registration_open,
     .image_changed = registration_image_changed,
     .free = registration_free},
    {.open = readiness_open, .image_changed = readiness_image_changed},
    {.image_changed = internal_growth_image_changed, .free = internal_growth_free},
    {.image_changed = admission_image_changed}, /* once the rest of the core follows it */
    {.image_changed = broker_watch_image_changed,
     .drain_done = broker_watch_drain_done,
     .stop = broker_watch_say_farewell,
     .free = broker_watch_free},
    {.image_changed = members_image_changed, .handover_done = members_leadership_transferred},
    {.image_changed = rejoin_image_changed, .free = rejoin_free},
    {.free = fetch_sessions_free},
    {.free = metadata_close},
    {.free = registry_free}, /* the metadata may still hold its change */
    {.open = identity_record_open,
     .image_changed = identity_record_image_changed,
     .free = identity_record_free},
    {.open = metadata_watch_open,
     .image_changed = metadata_watch_image_changed,
     .free = metadata_watch_free},
    {.open = history_keeper_open,
     .image_changed = history_keeper_image_changed,
     .handover_done = history_keeper_handover_done,
     .free = history_keeper_free},
    {.free = listeners_free},
    {.free = http_listeners_free},
    {.free = sqs_router_free}, /* after everything that starts operations on queues */
    {.free = outbound_core_free},
    {.turn_end = replicas_turn_end, .free = replicas_free},
    {.free = forwarders_free}, /* the mailbox may still link their messages */
};

/* In their place, in a start that only mends the metadata. */
static const struct core_module repairing_parts[] = {
    {.free = handshakes_free},
    {.open = node_tls_open, .free = node_tls_free},
    {.open = peer_login_open, .free = peer_login_free},
    {.open = peer_addresses_open},
    {.turn = peers_turn, .turn_end = peers_turn_end, .release = peers_close, .free = peers_free},
    {.open = metadata_repair_open, .stop = metadata_repair_stop, .free = metadata_repair_stop},
    {.free = metadata_close},
    {.turn_end = replicas_turn_end, .free = replicas_free},
    {.open = rejoin_open, .free = rejoin_free},
    {.free = history_keeper_free},
};

static const struct machine_kind *const machines[] = {&group_machine, &transaction_machine,
                                                      &share_state_machine, &remote_state_machine};

static const struct peer_handler takers[] = {
    {.kind = PEER_CONTROLLER,
     .asked = forward_serve_controller,
     .changed = broker_watch_peer_changed},
    {.kind = PEER_FAREWELL, .take = broker_watch_take_farewell},
    {.kind = PEER_HISTORY, .take = history_keeper_take, .changed = history_keeper_peer_changed},
    {.kind = PEER_PRODUCE, .asked = forward_serve_produce},
    {.kind = PEER_CALL, .asked = broker_call_serve_peer},
    {.kind = PEER_STATS, .asked = broker_call_serve_old_stats},
    {.kind = PEER_SNAPSHOT, .asked = metadata_snapshot_requested},
    {.kind = PEER_RAFT, .take = raft_groups_take, .changed = raft_groups_peer_changed},
    {.kind = PEER_FORMATION, .asked = formation_serve, .changed = formation_peer_changed},
    {.kind = PEER_REST, .take = raft_groups_quiesce_take},
    {.kind = PEER_REPAIR, .asked = raft_groups_repair_requested},
    {.kind = PEER_REPLICA_STATE, .asked = takeover_watch_serve_peer},
    {.kind = PEER_REBUILD,
     .take = raft_groups_corruption_take,
     .asked = raft_groups_rebuild_requested},
    {.kind = PEER_DISK_FULL, .take = raft_groups_full_disk_take},
    {.kind = PEER_DURABLE_MAP,
     .asked = durable_map_store_serve_peer,
     .changed = durable_maps_peer_changed},
    {.kind = PEER_MARKER, .asked = marker_serve_peer},
    {.kind = PEER_TRANSACTION, .asked = transaction_call_serve},
    {.kind = PEER_LEADERSHIP, .take = leadership_requested, .changed = leadership_peer_changed},
    {.kind = PEER_LEADERS, .take = leader_updates_take, .changed = leader_updates_peer_changed},
};

static const struct call_checks call_checks = {request_enter_call, request_finish_call};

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
    n->parts = parts;
    n->part_count = COUNT_OF(parts);
    n->machines = machines;
    n->machine_count = COUNT_OF(machines);
    n->call_checks = &call_checks;
    n->visit_clients = client_list_visit;
    n->peer_takers = takers;
    n->peer_handler_count = COUNT_OF(takers);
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
    n->descriptors = descriptors_share(options->files_max, n->core_count,
                                       (uint64_t)config_i64(n->config, CONFIG_WEIR_JOURNAL_BYTES));
    *out = n;
    return OK;
}

/* ---- start ---- */

static void store_state(void *context, enum err e)
{
    struct core *c = context;

    if (e == OK) {
        c->disk_why[0] = '\0';
        log_warn("disk recovered", "core=%d", c->index);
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

static enum err store_start(struct node *n, struct core *c)
{
    const uint64_t scrub_rate = (uint64_t)config_i64(n->config, CONFIG_WEIR_SCRUB_RATE);
    const uint64_t cores = (uint64_t)n->core_count;
    struct store_config config = {
        .env = n->env,
        .home = c->poller,
        .data_dir = n->data_dir,
        .core = c->index,
        .memory_bytes_max = memory_shares_beside(n, 0).log_bytes,
        .memory = c->memory,
        .files_max = n->descriptors.segments,
        .journal_bytes_max = (uint64_t)config_i64(n->config, CONFIG_WEIR_JOURNAL_BYTES),
        .bypass_bytes = (uint64_t)config_i64(n->config, CONFIG_WEIR_STREAM_BYTES),
        .clock = n->clock.at_start,
        .upgrade = n->clock.upgrade,
        .erases_trimmed = true,
        .erase_delay_us = us_of_ms(config_i64(n->config, CONFIG_WEIR_ERASE_DELAY_MS)),
        .scrub_bytes_per_second = (scrub_rate + cores - 1) / cores,
        .scrub_interval_us = us_of_ms(config_i64(n->config, CONFIG_WEIR_SCRUB_INTERVAL_MS)),
        .recovery = n->recovery,
        .read_lane = n->read_lane,
        .backlog_lane = n->backlog_lane,
        .slow_lane = n->slow_lane,
        .on_state = store_state,
        .context = c,
    };

    config.clock.logs = c->index == 0;
    return store_new(&config, &c->store);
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

static enum err logs_open(struct node *n)
{
    struct core *zero = n->cores[0];
    struct identity id;

    TRY(identity_open(n->env, n->data_dir, n->broker_id, config_text(n->config, CONFIG_CLUSTER_ID),
                      &id));
    if (store_recover_unclean(n->recovery)) {
        TRY(unclean_end_count(n, &id));
    }
    name_cluster(n, &id);
    n->unclean_ends = id.unclean_ends;
    n->directory_id = id.directory_id;
    n->founder = id.founder;
    n->quorum_term = id.quorum_term;
    n->is_quorum_source = id.is_quorum_source;
    n->incarnation = env_random(n->env);
    memcpy(n->cluster_id, id.cluster_id, sizeof(n->cluster_id));
    n->options.clustered = n->options.clustered || id.starts > 0;
    (void)core_act_as(zero);
    TRY(history_keeper_load(n, (uint32_t)id.starts));
    TRY(clock_file_open(zero));
    for (int i = 0; i < n->core_count; i++) {
        TRY(store_start(n, n->cores[i]));
    }
    TRY(metadata_open(zero, bytes_of(id.cluster_id)));
    if (n->repairs) {
        n->parts = repairing_parts;
        n->part_count = COUNT_OF(repairing_parts);
        n->peer_handler_count = 0;
        store_recover_keep_others(n->recovery);
    }
    if (n->options.clustered) {
        TRY(identity_count_start(n->env, n->data_dir, &id));
        n->starts = (uint32_t)id.starts;
    }
    for (int i = 0; i < n->core_count; i++) {
        struct core *c = n->cores[i];
        (void)core_act_as(c);
        if (c != zero) {
            c->image = image_ref(zero->image);
        }
        TRY(parts_open(c));
    }
    rejoin_set_aside(n, &id);
    return OK;
}

static enum err data_open(struct node *n)
{
    TRY(identity_check(n->env, n->data_dir, n->broker_id,
                       config_text(n->config, CONFIG_CLUSTER_ID)));
    TRY(env_lane_new(n->env, "read", READ_LANE_WIDTH, &n->read_lane));
    TRY(env_lane_new(n->env, "backlog", 1, &n->backlog_lane));
    env_lane_lower_priority(n->env, n->backlog_lane);
    TRY(env_lane_new(n->env, "slow", SLOW_LANE_WIDTH, &n->slow_lane));
    enum err e = store_recover(n->env, n->data_dir, &n->recovery);
    if (e == ERR_EXISTS) {
        return fail(e,
                    "another broker uses the data directory %s: stop it, or choose another "
                    "directory with --data",
                    n->data_dir);
    }
    TRY(e);
    store_recover_lend_files(n->recovery, n->descriptors.connections); /* no client is connected */
    e = logs_open(n);
    (void)core_act_as(NULL);
    TRY(e);
    struct store_recovery *r = n->recovery;
    n->recovery = NULL;
    return store_recover_end(r);
}

/* Descriptors for clients, when other nodes and the HTTP services have theirs. */
static size_t client_connections(const struct node *n)
{
    size_t all = n->descriptors.connections;
    size_t nodes = LISTENER_NODES_MAX + (size_t)n->core_count * PEER_SOCKETS;

    all -= all == SIZE_MAX
               ? 0
               : MIN(http_listeners_descriptors(n) + object_store_descriptors(n), all / 2);
    return n->options.clustered && all != SIZE_MAX ? all - MIN(nodes, all / 2) : all;
}

static enum err listen(struct node *n)
{
    const struct endpoints *at = &n->endpoints;
    struct listener_limits limits = {
        .count_clients = at->count,
        .is_alone = !n->options.clustered,
        .descriptors = client_connections(n),
    };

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
static enum err store_stop(struct core *c)
{
    err_crumbs_reset();
    enum err e = store_close(c->store);
    c->store = NULL;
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
    for (int i = 0; i < n->core_count; i++) {
        struct core *c = n->cores[i];
        if (c->store == NULL) {
            continue;
        }
        (void)core_act_as(c);
        enum err e = store_stop(c);
        if (result == OK && e != OK) {
            result = e;
            why = c->disk_why;
        }
    }
    (void)core_act_as(NULL);
    return result == OK ? rejoin_outcome(n) : fail(result, "%s", why);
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
    if (n->backlog_lane != NULL) {
        env_lane_free(n->env, n->backlog_lane);
    }
    if (n->slow_lane != NULL) {
        env_lane_free(n->env, n->slow_lane);
    }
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
    mem_free(n);
}
