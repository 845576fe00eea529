/* broker/partition/partition.c: opens, updates and closes one partition.
 *
 * A deleted partition leaves the map at once, but is freed only when its last running op or lent read has ended (`ops`).
 *
 * Every function runs on the partition's core.
 */
#include "broker/partition/partition_internal.h"

#include "base/mem.h"
#include "broker/core/module.h"
#include "broker/core/node.h"
#include "broker/image/provisional.h"
#include "broker/image/restored_topics.h"
#include "broker/partition/append.h"
#include "broker/partition/fetch_part.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/leader_updates.h"
#include "broker/partition/lost_end.h"
#include "broker/partition/machine.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/marker.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/partition/returned_disk.h"
#include "broker/partition/tail_watch.h"
#include "broker/partition/throttle.h"
#include "broker/partition/traffic.h"
#include "broker/partition/trim.h"
#include "broker/peers/peer_history.h"
#include "broker/replica/replica_id.h"
#include "broker/replica/replica_takeover.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"
#include "raft/raft.h"
#include "storage/plog_raft.h"
#include "storage/several_disks.h"

struct place {
    const struct uuid *topic_id;
    int32_t partition;
};

static uint64_t hash_of(const struct uuid *topic_id, int32_t partition)
{
    /* Topic ids are random numbers of our own: no seed is needed. */
    return bytes_hash((struct bytes){topic_id->at, sizeof(topic_id->at)}, (uint64_t)partition);
}

static bool is_at(const struct map_link *link, const void *key)
{
    const struct partition *p = CONTAINER_OF(link, const struct partition, link);
    const struct place *place = key;

    return p->key.partition == place->partition && uuid_equal(p->key.topic_id, *place->topic_id);
}

struct partition *partition_find(struct core *c, const struct uuid *topic_id, int32_t partition)
{
    struct map_link *link = map_find(&c->partitions.by_key, hash_of(topic_id, partition), is_at,
                                     &(struct place){topic_id, partition});

    return link == NULL ? NULL : CONTAINER_OF(link, struct partition, link);
}

/* ---- life ---- */

static void partition_free(struct partition *p)
{
    timer_wheel_cancel(&p->core->timers, &p->room_timer);
    room_queue_leave(p->core, &p->room_waiter);
    replica_delete(&p->replica);
    mem_free((void *)(uintptr_t)p->topic.at);
    mem_free(p);
}

void partition_enter(struct partition *p)
{
    p->ops++;
}

void partition_leave(struct partition *p)
{
    ASSERT(p->ops > 0);
    if (--p->ops == 0 && p->deleted) {
        partition_free(p);
    }
}

struct plog_settings partition_log_settings(const struct topic_settings *s)
{
    return (struct plog_settings){.segment_bytes = s->segment_bytes,
                                  .segment_ms = s->segment_ms,
                                  .index_interval_bytes = s->index_interval_bytes,
                                  .delete_delay_ms = s->delete_delay_ms};
}

static int32_t epoch_floor_of(const struct core *c, const struct image_topic *topic,
                              int32_t partition)
{
    const int32_t restored = image_restored_partition(c->image, topic->id, partition).epoch_floor;

    return restored == 0 && topic->partitions[partition].epoch >= READDED_PARTITION_EPOCH
               ? RESTORE_EPOCH_GAP
               : restored;
}

/* It rises with every end of this node that may have cost records, and with a forced recovery. */
static int32_t epoch_of(const struct core *c, const struct image_topic *topic, int32_t partition)
{
    int32_t floor = epoch_floor_of(c, topic, partition);

    return topic->partitions[partition].leader_epoch +
           returned_disk_takeover(c, &topic->partitions[partition]).forced_term +
           c->node->unclean_ends + (floor > 0 ? floor + 1 : 0);
}

/* The epoch of an unreplicated log, with the gap of protocol/reused_offsets.h if it needs one or has one already. */
static int32_t own_epoch(const struct partition *p, const struct image_topic *topic)
{
    const struct peer_history *history = p->core->node->history;
    const int32_t epoch = epoch_of(p->core, topic, p->key.partition);
    const bool skips = p->replica.role.epoch >= RESTORE_EPOCH_GAP ||
                       returned_disk_takeover(p->core, &topic->partitions[p->key.partition]).term >=
                           RESTORE_EPOCH_GAP ||
                       (history != NULL && history->restored_ms != 0);

    return skips && epoch < RESTORE_EPOCH_GAP ? epoch + RESTORE_EPOCH_GAP : epoch;
}

/* Returns how many epochs the log must skip because of records that it may have lost since it was last open. */
static int32_t epochs_to_skip(const struct partition *p, const struct image_topic *topic)
{
    const int32_t epoch = p->replica.role.epoch;

    if (plog_end_was_lost(p->log)) {
        return epoch < RESTORE_EPOCH_GAP ? RESTORE_EPOCH_GAP
                                         : FORCED_TERM_GAP + partition_crash_epochs(p);
    }
    /* The count of unclean shutdowns does not raise an epoch that is already ahead of it. */
    return p->machine == NULL && p->core->node->had_unclean_end && epoch >= RESTORE_EPOCH_GAP &&
           epoch > own_epoch(p, topic);
}

/* An entry keeps the new epoch for later startups. */
static void choose_first_epoch(struct partition *p, const struct image_topic *topic)
{
    struct replica_role *role = &p->replica.role;
    struct plog_appended at;

    if (plog_end_was_lost(p->log)) { /* consumers have seen the epochs of the lost records */
        role->epoch = MAX(role->epoch, plog_lost_epoch(p->log));
    }
    role->epoch = MAX(role->epoch, own_epoch(p, topic));
    const int32_t skipped = epochs_to_skip(p, topic);

    if (skipped > 0 && role->epoch < INT32_MAX - skipped) {
        role->epoch += skipped;
        const struct plog_internal entry = {
            .kind = INTERNAL_TERM_START, .term = role->epoch, .wall_ms = p->core->wall_ms};

        (void)plog_append_internal(p->log, &entry, &at); /* or the first record keeps it */
    }
}

static bool throttle(void *context, struct replica_throttle *r)
{
    return throttle_submit(context, r);
}

/* What lives on partitions of this topic; NULL: nothing. */
const struct machine_kind *partition_machine_kind(const struct node *n, struct bytes topic)
{
    for (int i = 0; i < n->machine_count; i++) {
        if (bytes_equal(n->machines[i]->topic, topic)) {
            return n->machines[i];
        }
    }
    return NULL;
}

/* True if the replica's node had one of the partition's first replicas, whose nonce is 0. A lost disk changes the nonce. */
static bool is_initial(const struct image_partition *p, int32_t at)
{
    return replica_nonce(image_replica_id(p, at)) == 0 ||
           (image_replica_joins(p, at) && image_replica_leaves(p, at)) ||
           (!replica_is_provisional(p, at) && p->takeover.forced_term == 0);
}

/* Sets this replica's id, and the initial members. The first completed reassignment raises the leader epoch. After that, a replica
 * without a log waits for its leader. A cancelled one raises it too, so a sole replica may then still be unreplicated. */
static void name_replicas(const struct core *c, const struct image_partition *p,
                          struct replica_config *out, uint64_t members[RAFT_MEMBER_MAX])
{
    out->members = members;
    out->node_count = p->replica_count;
    out->has_others = p->replica_count > 1;
    for (int32_t i = 0; i < MIN(p->replica_count, RAFT_MEMBER_MAX); i++) {
        out->id = p->replicas[i] == c->node->broker_id ? image_replica_id(p, i) : out->id;
        if (p->leader_epoch == 0 && is_initial(p, i)) {
            members[out->member_count++] = replica_id_make(p->replicas[i], 0);
        }
    }
    const int32_t sole = provisional_sole_original(p);

    out->is_sole_original = !out->is_new && sole >= 0 && image_replica_id(p, sole) == out->id &&
                            !image_replica_joins(p, sole) && p->takeover.forced_term == 0;
    if (!out->has_others) { /* whatever its name is: no other has the log */
        members[0] = out->id;
        out->member_count = 1;
    }
}

/* Coordinator topics are always synced, whatever weir.durability says. */
static struct replica_acks acks_of(const struct partition *p, const struct image_topic *topic)
{
    return (struct replica_acks){.relaxed = topic->settings.relaxed && p->machine == NULL,
                                 .copies = in_sync_minimum(topic, p->key.partition),
                                 .flush_messages = topic->settings.flush_messages};
}

void partition_notify_configured(struct partition *p)
{
    const struct node *n = p->core->node;

    for (int i = 0; i < n->part_count; i++) {
        if (n->parts[i].partition_configured != NULL) {
            n->parts[i].partition_configured(p);
        }
    }
}

enum err partition_open(struct core *c, const struct image_topic *topic, int32_t partition,
                        bool is_new)
{
    struct partition *p = mem_zalloc(1, sizeof(*p));
    uint8_t *name = mem_alloc(topic->name.len + 1);

    if (p == NULL || name == NULL) {
        mem_free(p);
        mem_free(name);
        return fail(ERR_NOMEM, "out of memory for partition %d of %.*s", partition,
                    BYTES_ARG(topic->name));
    }
    memcpy(name, topic->name.at, topic->name.len);
    p->core = c;
    p->key = (struct plog_key){topic->id, partition};
    p->topic = (struct bytes){name, topic->name.len};
    p->settings = topic->settings;
    p->opened_us = c->now_us;

    const struct machine_kind *kind = partition_machine_kind(c->node, p->topic);
    uint64_t members[RAFT_MEMBER_MAX];
    struct replica_config config = {.key = p->key,
                                    .topic = p->topic,
                                    .settings = partition_log_settings(&p->settings),
                                    .role = kind == NULL ? PLOG_RECORDS : kind->role,
                                    .epoch = epoch_of(c, topic, partition),
                                    .epoch_floor = epoch_floor_of(c, topic, partition),
                                    .is_new = is_new,
                                    .moved = partition_log_moved,
                                    .role_changed = partition_role_changed,
                                    .throttle = throttle,
                                    .truncation_hooks = &partition_truncation_hooks,
                                    .context = p};

    name_replicas(c, &topic->partitions[partition], &config, members);
    enum err e = replica_open(&p->replica, c, &config);
    p->log = p->replica.log;

    if (e == OK && kind != NULL) {
        e = machine_new(p, kind, &p->machine);
    }
    if (e != OK) {
        replica_close(&p->replica); /* its files stay */
        partition_free(p);
        return e;
    }
    if (c->node->directories != NULL) {
        plog_claim(p->log); /* only now, because a retry may choose another directory */
    }
    lost_end_save(p, topic);
    if (!replica_is_replicated(&p->replica) && p->replica.role.serving) {
        choose_first_epoch(p, topic);
        returned_disk_note_epoch(p);
    }
    lost_end_check(p, topic);
    p->replica.acks = acks_of(p, topic);
    p->append_time_ms = plog_max_timestamp(p->log);
    map_add(&c->partitions.by_key, hash_of(&p->key.topic_id, partition), &p->link);
    maintenance_follow(c, p);
    throttle_follow(p, topic);
    partition_publish_leader(p, topic);
    p->serves_since_us = c->now_us;
    if (p->replica.role.serving && c->peers != NULL) { /* alone: its role never changes */
        leader_updates_announce(p);
    }
    p->image_leader_epoch = topic->partitions[partition].leader_epoch; /* no news: leads.h */
    reassignment_apply_follow(p, &topic->partitions[partition]);
    partition_announce_if_alone(p);
    partition_notify_configured(p);
    return OK;
}

void partition_update(struct partition *p, const struct image_topic *topic)
{
    int32_t epoch = own_epoch(p, topic);
    struct plog_settings settings = partition_log_settings(&topic->settings);

    p->settings = topic->settings;
    p->replica.acks = acks_of(p, topic);
    plog_settings_set(p->log, &settings);
    maintenance_follow(p->core, p);
    throttle_follow(p, topic);
    reassignment_apply_follow(p, &topic->partitions[p->key.partition]);
    if (!replica_is_replicated(&p->replica) && p->replica.role.epoch < epoch) {
        partition_set_own_epoch(p, topic, epoch);
        returned_disk_note_epoch(p);
    }
    if (partition_holds_lost_end(p)) {
        lost_end_follow(p, &topic->partitions[p->key.partition]);
        reassignment_apply_continue(p);
    }
    partition_notify_configured(p);
    observers_settings_changed(p);
    if (p->behind !=
        0) { /* its bits are positions in the list of replicas, which may have changed */
        in_sync_publish(p, topic);
    }
}

void partition_remove(struct partition *p, enum kafka_error error)
{
    map_remove(&p->core->partitions.by_key, &p->link);
    maintenance_remove(p->core, p);
    p->deleted = true;
    replica_confirm_cancel(&p->replica, &p->confirmation);
    partition_enter(p);
    appends_refuse(p, error);
    trims_refuse(p, error);
    markers_refuse(p, error);
    observers_closed(p);
    machine_free(p->machine);
    p->machine = NULL;
    fetches_wake(p);
    partition_leave(p);
}

void partitions_close(struct core *c)
{
    map_for_each(&c->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);

        map_remove(&c->partitions.by_key, link);
        maintenance_remove(c, p);
        tail_watches_close(p);
        timer_wheel_cancel(&c->timers, &p->room_timer);
        room_queue_leave(c, &p->room_waiter);
        observers_closed(p);
        machine_free(p->machine);
        replica_close(&p->replica);
        mem_free((void *)(uintptr_t)p->topic.at);
        mem_free(p);
    }
    map_deinit(&c->partitions.by_key);
    traffic_free(c);
    maintenance_stop(c);
    timer_wheel_cancel(&c->timers, &c->partitions.retry_timer);
    image_unref(c->partitions.followed);
    c->partitions.followed = NULL;
}
