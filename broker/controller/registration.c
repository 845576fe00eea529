/* broker/controller/registration.c: sends this node's registration, and processes registrations on the controller.
 *
 * WHEN     The image shows whether this process is registered. So each new image is checked, and no periodic renewal is needed.
 * LEVEL    A registration includes the node's feature level. A node of feature level 0 drops that field when it records a
 *          registration or writes a snapshot. So while the cluster's level is below this node's, this node registers again with
 *          each new controller.
 * LOST     A replica on a lost disk may have voted and acknowledged entries. An empty replica with the same id could contradict those
 *          votes and acknowledgements, so it gets a new id and joins as a new member. If the lost replica was the partition's only
 *          one, no such conflict is possible. That replica keeps its id and starts empty. A replica that a reassignment removes
 *          needs a new id too, because it is a voter until the reassignment ends.
 * FAILURE  A rejected registration is retried, quickly at first and then every RETRY_US. The reason is logged.
 * OWNER    Core 0.
 */
#include "broker/controller/registration.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/config/log_dirs.h"
#include "broker/controller/controller_call.h"
#include "broker/controller/reassignment.h"
#include "broker/controller/takeover.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/leaders.h"
#include "broker/image/own_endpoints.h"
#include "broker/image/provisional.h"
#include "broker/metadata/broker_record.h"
#include "broker/replica/copy_nonce.h"
#include "broker/replica/replica_id.h"
#include "protocol/reused_offsets.h"
#include "schema/apis.h"
#include "schema/broker_registration.h"

/* A newly elected controller rejects registrations briefly. So the first retries are quick, and the first failures are not logged. */
enum {
    RETRY_US = 1000 * 1000,
    QUICK_RETRIES = 6,
    FIRST_LOGGED_FAILURE = 10,
    FAILURES_PER_LOG = 60
};
enum { ARENA_BYTES = 64 << 10 };

/* ---- on the controller ---- */

static bool is_reachable(const struct image_broker *b)
{
    for (int32_t i = 0; i < b->endpoint_count; i++) {
        if (b->endpoints[i].host.len == 0 || b->endpoints[i].port == 0) {
            return false;
        }
    }
    return b->endpoint_count > 0;
}

/* A replica that is leaving keeps its role, and is renewed only with `includes_leaving`. */
static void renew_replica(struct metadata *m, const struct image_topic *topic, int32_t partition,
                          int32_t broker, bool includes_leaving)
{
    struct image_partition now = topic->partitions[partition];
    struct image_membership memberships[PARTITION_REPLICA_COUNT_MAX];
    bool has = false;

    for (int32_t i = 0; i < MIN(now.replica_count, PARTITION_REPLICA_COUNT_MAX); i++) {
        const bool stays = !reassignment_removes(&now, i);

        memberships[i] =
            now.memberships == NULL ? (struct image_membership){0} : now.memberships[i];
        if (now.replicas[i] != broker || (!stays && !includes_leaving)) {
            continue;
        }
        if (stays) {
            memberships[i] =
                (struct image_membership){.joins = true, .leaves = !reassignment_adds(&now, i)};
        }
        memberships[i].nonce = (uint32_t)env_random(metadata_core(m)->env) | 1;
        has = true;
    }
    if (has && now.replica_count > 1 && now.replica_count <= PARTITION_REPLICA_COUNT_MAX) {
        now.memberships = memberships;
        metadata_put_partition_change(m, topic, partition, &now);
    }
}

void registration_renew_replica(struct metadata *m, const struct image_topic *topic,
                                int32_t partition, int32_t broker)
{
    renew_replica(m, topic, partition, broker, false);
}

/* True if the other replicas are running, and have every acknowledged record without the broker's. */
static bool is_redundant(const struct metadata *m, const struct image_topic *topic,
                         int32_t partition, int32_t broker)
{
    const struct image_partition *p = &topic->partitions[partition];
    const int32_t leader = leader_of(topic, partition).broker;

    for (int32_t i = 0; i < p->replica_count; i++) {
        if (image_replica_joins(p, i) || image_replica_leaves(p, i) ||
            (p->replicas[i] != broker && !peers_is_alive(metadata_core(m), p->replicas[i]))) {
            return false;
        }
    }
    return leader >= 0 && leader != broker && p->takeover.replica_id != TAKEOVER_UNKNOWN &&
           replica_node(p->takeover.replica_id) != broker;
}

/* Keeps a replica that may be an older copy from leading alone. The holder of a grant would carry out a forced recovery a second time.
 * A sole replica that is being reassigned would serve as the only initial member, as long as the leader epoch is 0 (name_replicas() in
 * broker/partition/partition.c). A higher epoch fences it, because replica_was_never_shared() trusts no adopted disk.
 * It gets no automatic recovery, because its new replicas may be ahead. */
static void fence_copy(struct metadata *m, const struct image_topic *topic, int32_t partition,
                       int32_t broker)
{
    struct image_partition now = topic->partitions[partition];
    const int32_t sole = provisional_sole_original(&now);
    const bool is_initial = now.leader_epoch == 0 && sole >= 0 && now.replicas[sole] == broker;
    const bool has_grant = takeover_is_assigned(&now, now.takeover.replica_id) &&
                           replica_node(now.takeover.replica_id) == broker;

    if (now.replica_count > 1 && (is_initial || has_grant)) {
        now.leader_epoch += is_initial;
        now.takeover.replica_id = has_grant ? 0 : now.takeover.replica_id;
        metadata_put_partition_change(m, topic, partition, &now);
    }
}

/* A node that keeps some disks cannot tell whether they are older copies, so its redundant replicas are renewed. The others may have the
 * only copy of a record. They keep their ids but do not vote (ADOPTED in broker/replica/raft_group_begin.c). */
static void renew_replicas(struct metadata *m, int32_t broker, bool keeps_disks)
{
    const struct image *draft = metadata_draft(m);

    for (int32_t i = 0; i < image_topic_count(draft); i++) {
        const struct image_topic *topic = image_topic_at(draft, i);
        for (int32_t j = 0; j < topic->partition_count; j++) {
            if (!keeps_disks || is_redundant(m, topic, j, broker)) {
                renew_replica(m, topic, j, broker, true);
            } else {
                fence_copy(m, topic, j, broker);
            }
        }
    }
}

/* A sole replica may have lost records. A forced recovery moves its consumers back, and raises its epoch above those of the old disk.
 * Returns false for one that was moved here, whose first recovery needs an operator (misses_copy() in broker/replica/replica.c). */
static bool recover_sole_replica(struct metadata *m, const struct image_topic *topic,
                                 int32_t partition, bool keeps_disks)
{
    const struct image_partition *p = &topic->partitions[partition];

    if (!keeps_disks && nonce_is_of_copy(replica_nonce(image_replica_id(p, 0))) &&
        p->takeover.forced_term == 0) {
        return false;
    }
    if (image_allows(metadata_draft(m), FEATURE_LEVEL_8)) {
        /* It fails only if the epochs are used up. */
        (void)takeover_force(m, topic, partition, (struct takeover_survivor){0}, RESTORE_EPOCH_GAP);
    }
    return true;
}

static void recover_sole_replicas(struct metadata *m, int32_t broker, bool keeps_disks)
{
    const struct image *image = metadata_draft(m);

    for (int32_t i = 0; i < image_topic_count(image); i++) {
        const struct image_topic *topic = image_topic_at(image, i);
        int32_t count = 0;

        for (int32_t j = 0; j < topic->partition_count; j++) {
            if (topic->partitions[j].replica_count == 1 &&
                topic->partitions[j].replicas[0] == broker) {
                count += recover_sole_replica(m, topic, j, keeps_disks);
            }
        }
        if (count > 0 && !keeps_disks) {
            log_warn(
                "a node has changed its disks, so its sole replicas have only what is on those",
                "node=%d topic=%.*s partition_count=%d", broker, BYTES_ARG(topic->name), count);
        }
    }
}

static bool may_replace(const struct registration *r, const struct image_broker *old)
{
    if (old == NULL || old->epoch < 0) {
        return uuid_is_zero(r->former);
    }
    return !r->names_former || uuid_equal(old->directory, r->broker.directory) ||
           uuid_equal(old->directory, r->former);
}

static void decide_registration(struct metadata *m, struct metadata_change *change)
{
    struct registration *r = CONTAINER_OF(change, struct registration, change);
    const struct image *draft = metadata_draft(m);
    const struct image_broker *old = image_broker_find(draft, r->broker.id);

    if (!bytes_equal(r->cluster_id, image_cluster_id(draft))) {
        r->error = KAFKA_INCONSISTENT_CLUSTER_ID;
        return;
    }
    if (!is_reachable(&r->broker)) {
        r->error = KAFKA_INVALID_REGISTRATION;
        return;
    }
    if (r->broker.feature_level < image_feature_level(draft)) {
        r->error = KAFKA_UNSUPPORTED_VERSION;
        return;
    }
    if (!image_allows(draft, FEATURE_LEVEL_8)) { /* a new node may not know the level yet */
        r->broker.log_dir_count = 0;
    }
    if (old != NULL && old->epoch >= 0 && uuid_equal(old->incarnation, r->broker.incarnation)) {
        struct image_broker again = *old; /* a repeated request */

        again.feature_level = r->broker.feature_level;
        again.log_dir_count = r->broker.log_dir_count;
        r->broker.epoch =
            again.feature_level == old->feature_level && again.log_dir_count == old->log_dir_count
                ? old->epoch
                : metadata_put_broker(m, &again);
        return;
    }
    if (!may_replace(r, old)) {
        r->error = KAFKA_LOG_DIR_NOT_FOUND;
        return;
    }
    bool lost = old != NULL && old->epoch >= 0 && !uuid_equal(old->directory, r->broker.directory);
    if (lost) {
        recover_sole_replicas(m, r->broker.id, !uuid_is_zero(r->former));
    }
    r->broker.fenced = !peers_is_alive(metadata_core(m), r->broker.id);
    r->broker.epoch = metadata_put_broker(m, &r->broker);
    if (lost) {
        renew_replicas(m, r->broker.id, !uuid_is_zero(r->former));
    }
}

void registration_submit(struct core *from, struct registration *r)
{
    r->change.decide = decide_registration;
    r->error = KAFKA_NONE;
    metadata_submit(from, &r->change);
}

/* ---- on the node that registers ---- */

struct registering {
    struct core *core;
    struct arena arena;
    struct registration own; /* used if this node is the controller */
    struct controller_call call;
    struct timer retry;
    bool under_way, disks_are_refused;
    int failures; /* failed attempts since the last successful registration */
    /* The controller that received the current request, and the last controller that accepted a registration. Each is identified by
     * its broker epoch. */
    int64_t pending_controller, accepted_controller;
    struct image_endpoint endpoints[OWN_ENDPOINTS_MAX];
};

static struct uuid incarnation_of(const struct peer_cluster *cluster)
{
    return cluster_incarnation_id(cluster->cluster_id, cluster->incarnation);
}

static uint8_t log_dir_count(const struct core *c)
{
    return image_allows(c->image, FEATURE_LEVEL_8) ? directory_count_to_register(c->node) : 0;
}

static void describe_self(struct registering *r, const struct peer_cluster *cluster)
{
    const struct node *n = r->core->node;
    int count = own_endpoints(n, true, r->endpoints);

    r->own.cluster_id = cluster->cluster_id;
    if (n->directories != NULL) {
        r->own.names_former = !n->directories->replaces_any_home || directories_await_adoption(n);
        r->own.former = n->directories->former_home;
    }
    r->own.broker = (struct image_broker){.id = n->broker_id,
                                          .endpoints = r->endpoints,
                                          .endpoint_count = count,
                                          .rack = config_text(r->core->config, CONFIG_BROKER_RACK),
                                          .incarnation = incarnation_of(cluster),
                                          .directory = cluster->directory_id,
                                          .only_controls = !n->is_broker,
                                          .never_controls = !n->is_controller,
                                          .starts_cordoned = log_dirs_are_cordoned(n->config),
                                          .log_dir_count = directory_count_to_register(n),
                                          .feature_level = (int16_t)cluster->feature_level};
}

static struct bytes request_of(struct registering *r)
{
    const struct image_broker *b = &r->own.broker;
    struct broker_registration_request in;
    struct broker_feature features[BROKER_FEATURES_MAX];

    broker_registration_request_init(&in);
    in.broker_id = b->id;
    in.cluster_id = r->own.cluster_id;
    in.incarnation_id = b->incarnation;
    in.rack = b->rack;
    in.listeners = broker_registration_request_listeners_new(&r->arena, b->endpoint_count);
    for (int32_t i = 0; i < in.listeners.len; i++) {
        in.listeners.at[i].name = b->endpoints[i].listener;
        in.listeners.at[i].host = b->endpoints[i].host;
        in.listeners.at[i].port = b->endpoints[i].port;
    }
    in.features = broker_registration_request_features_new(&r->arena, broker_features(b, features));
    for (int32_t i = 0; i < in.features.len; i++) {
        in.features.at[i].name = features[i].name;
        in.features.at[i].min_supported_version = features[i].lowest;
        in.features.at[i].max_supported_version = features[i].highest;
    }
    in.log_dirs = uuid_array_new(&r->arena, r->own.names_former ? 2 : 1);
    for (int32_t i = 0; i < in.log_dirs.len; i++) {
        in.log_dirs.at[i] = i == 0 ? b->directory : r->own.former;
    }
    return controller_frame(&r->arena, API_BROKER_REGISTRATION, &in);
}

static void look(struct registering *r);

static void retry_fired(struct timer *t)
{
    look(CONTAINER_OF(t, struct registering, retry));
}

/* Handles the result of a registration. `why` is the error, or NULL on success. The retry timer starts even after a success, in case
 * the image does not show the registration yet. */
static void ended(struct registering *r, const char *why)
{
    r->under_way = false;
    r->accepted_controller = why == NULL ? r->pending_controller : r->accepted_controller;
    r->failures = why == NULL ? 0 : r->failures + 1;
    if (r->failures % FAILURES_PER_LOG == FIRST_LOGGED_FAILURE) {
        log_warn("this broker is not registered yet", "reason=\"%s\"", why);
    }
    const uint64_t wait_us =
        why == NULL ? RETRY_US : backoff(RETRY_US >> QUICK_RETRIES, RETRY_US, r->failures - 1);

    r->retry.fire = retry_fired;
    core_timer(r->core, &r->retry, wait_us);
}

static const char *why_of(enum kafka_error error)
{
    return error == KAFKA_NONE ? NULL
           : error == KAFKA_INVALID_REGISTRATION
               ? "this machine has no address that other nodes could use: connect it to a network, "
                 "or set "
                 "advertised.listeners (localhost, if all nodes run on this machine)"
               : kafka_error_info(error)->text;
}

static void decided(struct registering *r, enum kafka_error error)
{
    r->disks_are_refused = error == KAFKA_LOG_DIR_NOT_FOUND;
    ended(r, why_of(error));
}

static void decided_here(struct metadata_change *change)
{
    struct registering *r = CONTAINER_OF(change, struct registering, own.change);

    if (change->err == OK) {
        decided(r, r->own.error);
    } else {
        ended(r, err_text(change->err));
    }
}

static void answered(struct controller_call *call, struct bytes answer)
{
    struct registering *r = CONTAINER_OF(call, struct registering, call);
    struct broker_registration_response out;

    if (controller_answer(&r->arena, API_BROKER_REGISTRATION, answer, &out)) {
        decided(r, out.error_code);
    } else {
        ended(r, "no controller is reachable");
    }
}

static bool is_registered(const struct core *c, const struct peer_cluster *cluster)
{
    const struct image_broker *b = image_broker_find(c->image, c->node->broker_id);

    return b != NULL && b->epoch >= 0 && uuid_equal(b->incarnation, incarnation_of(cluster));
}

bool registration_is_known(const struct core *c)
{
    struct peer_cluster cluster;

    return peers_cluster(c, &cluster) && is_registered(c, &cluster);
}

bool registration_refuses_disks(const struct core *zero)
{
    return zero->registering != NULL && zero->registering->disks_are_refused;
}

bool registration_is_active(const struct core *c)
{
    return registration_is_known(c) && !image_broker_find(c->image, c->node->broker_id)->fenced;
}

bool registration_is_awaited(const struct core *c)
{
    return c->peers != NULL && c->image != NULL && !registration_is_known(c);
}

bool registration_has_current_image(const struct core *c)
{
    return !c->node->repairs && (!c->node->options.clustered || registration_is_known(c));
}

static int64_t controller_epoch(const struct image *image)
{
    const struct image_broker *b = image_broker_find(image, image_controller_id(image));

    return b == NULL ? -1 : b->epoch;
}

/* Does the current controller know this node's feature level? See LEVEL at the top of this file. */
static bool is_level_registered(const struct registering *r, const struct peer_cluster *cluster)
{
    const struct image *image = r->core->image;

    return image_feature_level(image) >= (int16_t)cluster->feature_level ||
           r->accepted_controller == controller_epoch(image);
}

/* Registers this process, unless it is already registered or a registration is in progress. */
static void look(struct registering *r)
{
    struct core *c = r->core;
    struct peer_cluster cluster;

    if (r->under_way || image_controller_id(c->image) < 0 || !peers_cluster(c, &cluster) ||
        (is_registered(c, &cluster) && is_level_registered(r, &cluster) &&
         image_broker_find(c->image, c->node->broker_id)->log_dir_count == log_dir_count(c))) {
        return;
    }
    if (r->core->node->directories != NULL && !image_allows(c->image, FEATURE_LEVEL_8)) {
        describe_self(r, &cluster); /* an older controller does not check the former directory */
        if (directories_await_adoption(c->node) ||
            !may_replace(&r->own, image_broker_find(c->image, c->node->broker_id))) {
            timer_wheel_cancel(&c->timers, &r->retry);
            ended(r, "the cluster knows this node with other disks; see docs/disks.md");
            return;
        }
    }
    r->pending_controller = controller_epoch(c->image);
    timer_wheel_cancel(&c->timers, &r->retry);
    arena_reset(&r->arena);
    describe_self(r, &cluster);
    r->under_way = true;
    if (!controller_is_elsewhere(c)) {
        r->own.change.done = decided_here;
        registration_submit(c, &r->own);
        return;
    }
    r->call = (struct controller_call){.frame = request_of(r), .done = answered};
    if (r->call.frame.at == NULL) {
        ended(r, err_text(ERR_NOMEM));
    } else {
        controller_call_start(c, &r->call);
    }
}

/* Returns the registration state, or NULL if this core does not register or memory is exhausted. The next image retries the
 * allocation. */
static struct registering *registering_of(struct core *c)
{
    if (c->index == 0 && c->peers != NULL && c->registering == NULL) {
        c->registering = mem_zalloc(1, sizeof(*c->registering));
        if (c->registering != NULL) {
            c->registering->core = c;
            arena_init(&c->registering->arena, ARENA_BYTES);
        }
    }
    return c->peers == NULL ? NULL : c->registering;
}

void registration_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (registering_of(c) != NULL) {
        look(c->registering);
    }
}

/* A cluster of one node has no election, so its image does not change after a restart. */
enum err registration_open(struct core *c)
{
    if (c->image != NULL && image_broker_count(c->image) == 1 && registering_of(c) != NULL &&
        !timer_pending(&c->registering->retry)) {
        c->registering->retry.fire = retry_fired;
        core_timer(c, &c->registering->retry, 0);
    }
    return OK;
}

void registration_free(struct core *c)
{
    struct registering *r = c->registering;

    if (r == NULL) {
        return;
    }
    if (r->call.core != NULL) {
        controller_call_cancel(&r->call);
    }
    timer_wheel_cancel(&c->timers, &r->retry);
    arena_deinit(&r->arena);
    mem_free(r);
    c->registering = NULL;
}
