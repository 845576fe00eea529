/* broker/partition/partition.c: opens, updates and closes the partitions of a core as the metadata image changes.
 *
 * A hash (core_of_partition) assigns each partition to a core, so partitions never move between cores. A core looks only at the topics
 * that differ between two images. If a log could not be opened, it compares all of them after RETRY_US or with the next image.
 *
 * A deleted partition leaves the map at once, but is freed only when its last running op or lent read has ended (`ops`).
 *
 * When the log advances, producers are answered first, then appends that waited for memory are retried, and then fetches are woken.
 * A waiting fetch asks for bytes (min_bytes), but the log counts offsets. So each append leaves a mark with the bytes below its end, and
 * those bytes become visible when the high watermark passes the mark. If all marks are in use, the last one moves and its bytes count later.
 *
 * Every function runs on the partition's core.
 */
#include "broker/partition/partition.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/module.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "broker/image/restored_topics.h"
#include "broker/partition/append.h"
#include "broker/partition/fetch_part.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/leader_updates.h"
#include "broker/partition/machine.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/marker.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/partition/throttle.h"
#include "broker/partition/traffic.h"
#include "broker/partition/trim.h"
#include "broker/replica/replica_id.h"
#include "broker/replica/replica_takeover.h"
#include "broker/replica/replica_truncation.h"
#include "raft/raft.h"

enum { RETRY_US = 1000 * 1000, RECORD_BYTES_MAX = 1 << 20 };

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
    struct map_link *link = map_find(&c->partitions, hash_of(topic_id, partition), is_at,
                                     &(struct place){topic_id, partition});

    return link == NULL ? NULL : CONTAINER_OF(link, struct partition, link);
}

/* ---- progress ---- */

static void pass_marks(struct partition *p)
{
    int64_t end = partition_high_watermark(p);
    int passed = 0;

    while (passed < p->mark_count && p->marks[passed].end_offset <= end) {
        p->visible_bytes = p->marks[passed].bytes;
        passed++;
    }
    p->mark_count -= passed;
    memmove(&p->marks[0], &p->marks[passed], (size_t)p->mark_count * sizeof(p->marks[0]));
}

/* What a leader sends has no marks. Fetches that wait are told of more than there is, look, and wait on. */
static void follow_watermark(struct partition *p)
{
    int64_t end = partition_high_watermark(p);

    if (p->replica.role.serving) {
        pass_marks(p);
    } else if (end > p->followed_end) {
        p->visible_bytes += (uint64_t)(end - p->followed_end) * RECORD_BYTES_MAX;
        p->appended_bytes = p->visible_bytes;
        p->mark_count = 0;
    }
    p->followed_end = end;
}

void partition_appended(struct partition *p, size_t bytes)
{
    p->appended_bytes += bytes;
    if (p->mark_count < PARTITION_MARKS) {
        p->mark_count++;
    }
    p->marks[p->mark_count - 1] = (struct partition_mark){plog_end(p->log), p->appended_bytes};
}

static void try_again(struct timer *t);

/* All partitions of the core are compared with the image. */
static void reconcile_soon(struct core *c)
{
    c->partitions_lack = true;
    timer_wheel_cancel(&c->timers, &c->partitions_timer);
    c->partitions_timer.fire = try_again;
    core_timer(c, &c->partitions_timer, 0);
}

static void log_moved(void *context, enum err e)
{
    struct partition *p = context;

    if (plog_can_reopen(p->log)) {
        reconcile_soon(p->core);
        return;
    }
    partition_enter(p);
    maintenance_replica_moved(p);
    follow_watermark(p);
    transactions_forget_ended(partition_transactions(p),
                              MIN(partition_high_watermark(p), plog_written_end(p->log)));
    if (e != OK) {
        /* What was not durable is gone. */
        p->mark_count = 0;
        p->appended_bytes = p->visible_bytes;
        log_warn("write failed; waiting producers get a storage error",
                 "topic=%.*s partition=%d error=%s waiting=%zu", BYTES_ARG(p->topic),
                 p->key.partition, err_name(e), p->acks_waiting.len + p->write_waiting.len);
    }
    appends_advance(p, e);
    if (p->behind != 0) { /* show a replica that has caught up at once */
        (void)in_sync_check(p);
    }
    trims_advance(p, e);
    markers_advance(p, e);
    fetches_wake(p);
    if (p->machine != NULL) {
        machine_log_moved(p->machine, e);
    }
    observers_moved(p, e);
    if (p->reassigning) {
        reassignment_apply_continue(p);
    }
    partition_leave(p);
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

static struct plog_settings log_settings(const struct topic_settings *s)
{
    return (struct plog_settings){.segment_bytes = s->segment_bytes,
                                  .segment_ms = s->segment_ms,
                                  .index_interval_bytes = s->index_interval_bytes,
                                  .delete_delay_ms = s->delete_delay_ms};
}

/* It rises with every end of this node that may have cost records. */
static int32_t epoch_of(const struct core *c, const struct image_topic *topic, int32_t partition)
{
    int32_t floor = image_restored_partition(c->image, topic->id, partition).epoch_floor;

    return topic->partitions[partition].leader_epoch + c->node->unclean_ends +
           (floor > 0 ? floor + 1 : 0);
}

static void tell_leader(struct partition *p, const struct image_topic *topic)
{
    const struct replica_role *role = &p->replica.role;

    leader_updates_role_changed(p);
    if (role->leader >= 0) {
        leader_update_known(topic, p->key.partition, (struct leader){role->leader, role->epoch});
    } else {
        leader_stepped_down(topic, p->key.partition,
                            (struct leader){p->core->node->broker_id, role->epoch});
    }
}

/* A replica without others leads from its first moment on, and no change of roles will tell. */
static void tell_of_one(const struct partition *p)
{
    if (!replica_is_replicated(&p->replica) && p->core->peers != NULL) {
        leader_updates_announce(p);
    }
}

static void tell_configured(struct partition *p);

static void role_changed(void *context)
{
    struct partition *p = context;
    const struct image_topic *topic = image_topic_by_id(p->core->followed, p->key.topic_id);

    partition_enter(p);
    maintenance_replica_moved(p);
    if (topic != NULL) {
        tell_leader(p, topic);
    }
    if (p->replica.role.serving) {
        p->serves_since_us = p->core->now_us;
        in_sync_begin(p, topic);
        leader_updates_announce(p);
    } else {
        trims_refuse(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
        markers_refuse(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
    }
    if (p->machine != NULL) {
        machine_role_changed(p->machine);
    }
    if (mirror_promotion_due(p) != 0) {
        tell_configured(p); /* this replica's images may all have lacked the mirror record */
    }
    observers_role_changed(p);
    appends_follow_lead(p);
    reassignment_apply_role_changed(p);
    fetches_wake(p);
    partition_leave(p);
}

static bool prepare_truncation(void *context)
{
    const struct partition *p = context;

    return !p->deleted && observers_prepare_truncation(context);
}

static void truncated(void *context)
{
    struct partition *p = context;

    p->mark_count = 0;
    p->appended_bytes = p->visible_bytes;
    p->followed_end = p->shown_high_watermark = p->known_log_start = 0;
    p->disks = (struct partition_disks){0};
    observers_truncated(p);
    if (!replica_is_replicated(&p->replica)) {
        partition_raise_epoch(p, p->replica.role.epoch + 1);
    }
    fetches_wake(p);
}

static const struct replica_truncation_hooks truncation_hooks = {prepare_truncation, truncated};

static bool throttle(void *context, struct replica_throttle *r)
{
    return throttle_submit(context, r);
}

/* What lives on partitions of this topic; NULL: nothing. */
static const struct machine_kind *machine_of(const struct node *n, struct bytes topic)
{
    for (int i = 0; i < n->machine_count; i++) {
        if (bytes_equal(n->machines[i]->topic, topic)) {
            return n->machines[i];
        }
    }
    return NULL;
}

/* Its name, and those that the partition began with, which have no nonce, until a change of members was told to the controller:
 * that raises the epoch. A replica that finds no log after that waits for its leader. One that takes the place of a lost disk
 * joins and leaves: the lost one was among the first. */
static void name_replicas(const struct core *c, const struct image_partition *p,
                          struct replica_config *out, uint64_t members[RAFT_MEMBER_MAX])
{
    out->members = members;
    out->node_count = p->replica_count;
    out->has_others = p->replica_count > 1;
    for (int32_t i = 0; i < MIN(p->replica_count, RAFT_MEMBER_MAX); i++) {
        out->id = p->replicas[i] == c->node->broker_id ? image_replica_id(p, i) : out->id;
        bool replaces = image_replica_joins(p, i) && image_replica_leaves(p, i);
        if (p->leader_epoch == 0 && (replaces || replica_nonce(image_replica_id(p, i)) == 0)) {
            members[out->member_count++] = replica_id_make(p->replicas[i], 0);
        }
    }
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

static void tell_configured(struct partition *p)
{
    const struct node *n = p->core->node;

    for (int i = 0; i < n->part_count; i++) {
        if (n->parts[i].partition_configured != NULL) {
            n->parts[i].partition_configured(p);
        }
    }
}

static enum err add(struct core *c, const struct image_topic *topic, int32_t partition, bool is_new)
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

    const struct machine_kind *kind = machine_of(c->node, p->topic);
    uint64_t members[RAFT_MEMBER_MAX];
    struct replica_config config = {
        .key = p->key,
        .topic = p->topic,
        .settings = log_settings(&p->settings),
        .role = kind == NULL ? PLOG_RECORDS : kind->role,
        .epoch = epoch_of(c, topic, partition),
        .epoch_floor = image_restored_partition(c->image, topic->id, partition).epoch_floor,
        .is_new = is_new,
        .moved = log_moved,
        .role_changed = role_changed,
        .throttle = throttle,
        .truncation_hooks = &truncation_hooks,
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
    p->replica.acks = acks_of(p, topic);
    p->append_time_ms = plog_max_timestamp(p->log);
    map_add(&c->partitions, hash_of(&p->key.topic_id, partition), &p->link);
    maintenance_follow(c, p);
    throttle_follow(p, topic);
    tell_leader(p, topic);
    if (p->replica.role.serving && c->peers != NULL) { /* alone: its role never changes */
        leader_updates_announce(p);
    }
    p->image_leader_epoch = topic->partitions[partition].leader_epoch; /* no news: leads.h */
    reassignment_apply_follow(p, &topic->partitions[partition]);
    tell_of_one(p);
    tell_configured(p);
    return OK;
}

static void set_own_epoch(struct partition *p, const struct image_topic *topic, int32_t epoch)
{
    p->replica.role.epoch = epoch;
    tell_leader(p, topic);
    tell_of_one(p);
    fetches_wake(p);
    observers_role_changed(p);
}

void partition_raise_epoch(struct partition *p, int32_t epoch)
{
    const struct image_topic *topic = image_topic_by_id(p->core->image, p->key.topic_id);

    ASSERT(epoch > p->replica.role.epoch);
    if (replica_is_replicated(&p->replica)) {
        replica_raise_term(&p->replica, (uint32_t)epoch);
    } else if (topic != NULL) {
        set_own_epoch(p, topic, epoch);
    }
}

static void change(struct partition *p, const struct image_topic *topic)
{
    int32_t epoch = epoch_of(p->core, topic, p->key.partition);
    struct plog_settings settings = log_settings(&topic->settings);

    p->settings = topic->settings;
    p->replica.acks = acks_of(p, topic);
    plog_settings_set(p->log, &settings);
    maintenance_follow(p->core, p);
    throttle_follow(p, topic);
    reassignment_apply_follow(p, &topic->partitions[p->key.partition]);
    if (!replica_is_replicated(&p->replica) && p->replica.role.epoch < epoch) {
        set_own_epoch(p, topic, epoch);
    }
    tell_configured(p);
    observers_settings_changed(p);
    if (p->behind !=
        0) { /* its bits are positions in the list of replicas, which may have changed */
        in_sync_publish(p, topic);
    }
}

static void let_go(struct partition *p, enum kafka_error error)
{
    map_remove(&p->core->partitions, &p->link);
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

/* The name of this core's replica of it; 0: it has none. */
static uint64_t own_replica(const struct core *c, const struct image_topic *topic,
                            int32_t partition)
{
    const struct image_partition *p = &topic->partitions[partition];

    if (core_of_partition(c->node, &topic->id, partition) != c->index) {
        return 0;
    }
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] == c->node->broker_id) {
            return image_replica_id(p, i);
        }
    }
    return 0;
}

/* What a core does with the topics that differ between two images. */
struct following {
    struct core *core;
    bool is_new;   /* no log was here before */
    bool may_open; /* new ones */
    enum err err;  /* the first one */
};

/* Until this disk is registered, the replicas that metadata name here may be those of one that was lost: it must not vote
 * in their names. */
static bool is_registered(const struct core *c, const struct image *image)
{
    const struct image_broker *b = image_broker_find(image, c->node->broker_id);

    return b == NULL || b->epoch < 0 || uuid_equal(b->directory, c->node->directory_id);
}

static enum err open_new(struct following *f, const struct image_topic *topic, int32_t partition)
{
    enum err e = f->may_open ? add(f->core, topic, partition, f->is_new) : ERR_AGAIN;

    if (e != OK && f->may_open) {
        log_error("cannot open partition, retrying", "topic=%.*s partition=%d error=%s: %s",
                  BYTES_ARG(topic->name), partition, err_name(e), err_cause(e));
    }
    return e;
}

/* The disk had no room for its log at startup, and has now. The partition is made again, with that log. */
static enum err reopen(struct following *f, struct partition *p, const struct image_topic *topic)
{
    int32_t partition = p->key.partition;

    if (p->ops > 0) {
        return ERR_AGAIN; /* a visit still uses the placeholder */
    }
    partition_enter(p);
    let_go(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
    replica_close(&p->replica);
    partition_leave(p);
    return open_new(f, topic, partition);
}

/* What this core lacks of the topic appears, what it has is brought up to date, or goes. */
static enum err follow_topic(struct following *f, const struct image_topic *topic)
{
    enum err first = OK;

    for (int32_t i = 0; i < topic->partition_count; i++) {
        uint64_t id = own_replica(f->core, topic, i);
        struct partition *p = partition_find(f->core, &topic->id, i);

        if (p != NULL && p->replica.id == id) {
            change(p, topic);
            enum err e = plog_can_reopen(p->log) ? reopen(f, p, topic) : OK;
            first = first == OK ? e : first;
            continue;
        }
        if (p != NULL) {
            traffic_keep(p);
            let_go(p, KAFKA_NOT_LEADER_OR_FOLLOWER);
        }
        enum err e = id == 0 ? OK : open_new(f, topic, i);
        first = first == OK ? e : first;
    }
    return first;
}

static void follow(void *context, const struct image_topic *old, const struct image_topic *now)
{
    struct following *f = context;
    int32_t had = old == NULL ? 0 : old->partition_count;

    for (int32_t i = now == NULL ? 0 : now->partition_count; i < had; i++) {
        struct partition *p = partition_find(f->core, &old->id, i);
        if (p != NULL) {
            let_go(p, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
        }
    }
    if (old != NULL && now == NULL) {
        traffic_forget(f->core, &old->id);
    }
    enum err e = now == NULL ? OK : follow_topic(f, now);
    f->err = f->err == OK ? e : f->err;
}

static void try_again(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, partitions_timer);

    partitions_reconcile(c, c->followed);
}

static void followed(struct core *c, const struct image *image)
{
    const struct image *old = c->followed;

    c->followed = image_ref(image);
    image_unref(old);
}

void partitions_image_changed(struct core *c, const struct image *old)
{
    partitions_reconcile(c, c->image);
    maintenance_image_changed(c, old);
}

void partitions_reconcile(struct core *c, const struct image *image)
{
    struct following f = {.core = c, .is_new = true, .may_open = is_registered(c, image)};

    ASSERT_ON_CORE(c);
    image_topics_changed(c->followed, image, follow, &f);
    if (c->partitions_lack) {
        f.err = OK;
        image_topics_changed(NULL, image, follow, &f);
    }
    followed(c, image);
    c->partitions_lack = f.err != OK;
    if (c->partitions_lack && !timer_pending(&c->partitions_timer)) {
        c->partitions_timer.fire = try_again;
        core_timer(c, &c->partitions_timer, RETRY_US);
    }
}

enum err partitions_open(struct core *c)
{
    struct following f = {.core = c, .is_new = false, .may_open = is_registered(c, c->image)};

    image_topics_changed(NULL, c->image, follow, &f);
    followed(c, c->image);
    maintenance_start(c);
    if (!f.may_open) { /* a disk that is not registered has nothing that could be missed */
        c->partitions_lack = true;
        return OK;
    }
    return f.err;
}

void partitions_close(struct core *c)
{
    map_for_each(&c->partitions, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);

        map_remove(&c->partitions, link);
        maintenance_remove(c, p);
        timer_wheel_cancel(&c->timers, &p->room_timer);
        room_queue_leave(c, &p->room_waiter);
        observers_closed(p);
        machine_free(p->machine);
        replica_close(&p->replica);
        mem_free((void *)(uintptr_t)p->topic.at);
        mem_free(p);
    }
    map_deinit(&c->partitions);
    traffic_free(c);
    maintenance_stop(c);
    timer_wheel_cancel(&c->timers, &c->partitions_timer);
    image_unref(c->followed);
    c->followed = NULL;
}
