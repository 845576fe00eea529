/* broker/replica/replica.c: one append path for replicated and unreplicated logs.
 *
 * WHY      Only this file decides when a record may be acknowledged. Higher layers never query the log for its durable end.
 * RELAXED  acks=all is acknowledged when the kernel has the bytes. Only an unreplicated log does this: with replicas, the disks of
 *          a majority decide. A changed setting also applies to producers that are already waiting.
 * LEASE    acks=1 is acknowledged before the commit only while an append of the last REPLICA_LEASE_US is committed. The lease runs
 *          from that append, not from the followers' responses, which may have waited in a socket while this process was
 *          stopped. So a leader that is stalled or cut off stops acknowledging, and a failover loses at most the records
 *          acknowledged in one such period.
 * EPOCH    A startup on a full disk cannot record that it has raised the leader epochs (broker/node_data.c). The log may then have
 *          batches of that epoch, and refuses lower ones. So the next startup uses at least the log's last epoch.
 * OWNER    The core it was opened on.
 */
#include "broker/replica/replica.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/replica/copy_nonce.h"
#include "broker/replica/replica_internal.h"
#include "broker/replica/replica_truncation.h"
#include "storage/plog_raft.h"
#include "storage/recovery/rescan.h"

static void group_moved(void *context, enum err e)
{
    struct replica *r = context;

    r->copied_end = raft_group_copied_end(r->group, r->acks.copies);
    if (r->probe_end != 0 && raft_group_committed(r->group) >= r->probe_end) {
        ASSERT(r->probe_us + REPLICA_LEASE_US >= r->lease_until_us);
        r->lease_until_us = r->probe_us + REPLICA_LEASE_US;
        r->probe_end = 0;
    }
    r->moved(r->context, e);
}

static bool group_may_begin(void *context, int64_t log_start, int32_t node)
{
    const struct replica *r = context;

    return r->may_begin == NULL || r->may_begin(r->context, log_start, node);
}

static bool group_throttle(void *context, struct replica_throttle *p)
{
    const struct replica *r = context;

    return r->throttle(r->context, p);
}

static void group_role_changed(void *context)
{
    struct replica *r = context;
    struct raft_group_role now = raft_group_role(r->group);

    if (!now.serving || now.term != r->role.epoch) {
        r->probe_end = 0;
        r->lease_until_us = 0;
    }
    r->copied_end = raft_group_copied_end(r->group, r->acks.copies);
    r->role = (struct replica_role){now.leader, now.term, now.serving};
    r->wants_new_id = now.wants_new_id;
    /* The leadership may be back before the next call of replica_retire(). */
    if (r->hands_over && now.leader >= 0 && now.leader != replica_node(r->id)) {
        r->has_transferred_leadership = true;
    }
    r->role_changed(r->context);
}

enum err replica_join(struct replica *r, struct raft_group_config *config)
{
    config->core = r->core;
    config->log = r->log;
    config->key = r->key;
    config->replica_id = r->id;
    config->persists_commit = r->persists_commit;
    config->moved = group_moved;
    config->role_changed = group_role_changed;
    config->may_begin = group_may_begin;
    config->throttle = r->throttle == NULL ? NULL : group_throttle;
    config->throttled = r->throttled;
    config->context = r;
    return raft_group_new(config, &r->group);
}

static void log_moved(void *context, struct plog *l, enum err e)
{
    struct replica *r = context;

    ASSERT(r->log == l);
    if (r->core->node->closing) {
        return;
    }
    if (r->awaited != NULL) {
        (void)replica_found_group(r);
    } else if (r->group != NULL) {
        raft_group_log_moved(r->group, e);
    }
    r->moved(r->context, e);
}

static void log_damaged(void *context, enum err e)
{
    struct replica *r = context;

    if (r->group != NULL && !r->core->node->closing) {
        raft_group_log_damaged(r->group, e);
    }
}

/* ---- lifecycle ---- */

/* Mixes the replica's nonce into the storage key. A node that rejoins a group gets a new log, and after a crash must not mistake
 * files or journal entries of the old one for it. The metadata log needs no nonce: its replica id changes only with the disk. */
struct plog_key replica_log_key(const struct replica_config *config)
{
    struct plog_key key = config->key;
    uint32_t nonce = uuid_is_zero(key.topic_id) ? 0 : replica_nonce(config->id);

    for (int i = 0; i < (int)sizeof(nonce); i++) {
        key.topic_id.at[sizeof(key.topic_id.at) - 1 - (size_t)i] ^= (uint8_t)(nonce >> (8 * i));
    }
    return key;
}

static bool is_alone(const struct replica_config *config)
{
    return config->member_count == 0
               ? !config->has_others
               : config->member_count == 1 && config->members[0] == config->id;
}

/* True if a reassignment has moved the partition here, but this directory has nothing of it. */
static bool misses_copy(const struct replica *r)
{
    return !uuid_is_zero(r->key.topic_id) && nonce_is_of_copy(replica_nonce(r->id)) &&
           plog_end(r->log) == 0;
}

/* A sole replica that has lost its term and vote runs without a Raft group, but its log still looks replicated. */
static void stop_awaiting_repair(const struct replica *r, struct bytes topic)
{
    if (plog_stop_awaiting_repair(r->log)) {
        log_warn(
            "no replica has repaired a corrupt range; continuing without its producers and "
            "transaction markers",
            "topic=%.*s partition=%d", BYTES_ARG(topic), r->key.partition);
    }
}

enum err replica_open(struct replica *r, struct core *c, const struct replica_config *config)
{
    const struct plog_config log = {.key = replica_log_key(config),
                                    .topic = config->topic,
                                    .settings = config->settings,
                                    .role = config->role,
                                    .on_durable = log_moved,
                                    .on_damage = log_damaged,
                                    .context = r};

    *r = (struct replica){.core = c,
                          .role = {c->node->broker_id, config->epoch, true},
                          .key = config->key,
                          .id = config->id,
                          .persists_commit = config->persists_commit,
                          .moved = config->moved,
                          .role_changed = config->role_changed,
                          .may_begin = config->may_begin,
                          .throttle = config->throttle,
                          .truncation_hooks = config->truncation_hooks,
                          .context = config->context};
    TRY(directories_open_log(c, &log, config->is_new, &r->log));
    r->role.epoch = MAX(r->role.epoch, plog_epoch(r->log));
    if (config->epoch_floor > 0) {
        r->role.epoch = MAX(r->role.epoch, config->epoch_floor + 1);
    }
    struct raft_group_config group = {.members = config->members,
                                      .member_count = config->member_count,
                                      .node_count = config->node_count,
                                      .is_from_disk = !config->is_new,
                                      .epoch = config->epoch_floor};
    if (plog_is_offline(r->log)) {
        if (!config->has_others) {
            r->role = (struct replica_role){-1, r->role.epoch, false};
            return OK;
        }
    } else if (plog_note(r->log).len == 0 &&
               (is_alone(config) || (config->is_sole_original && replica_was_never_shared(r)))) {
        if (misses_copy(r)) {
            log_error(
                "a partition was moved to this node, but its data is missing, so it stays offline",
                "topic=%.*s partition=%d: restore a backup during which it did not move, "
                "or start it empty with 'weir partition recover'",
                BYTES_ARG(config->topic), config->key.partition);
        } else if (!config->has_others || !plog_folder_was_lost(r->log)) {
            stop_awaiting_repair(r, config->topic);
            return OK; /* otherwise the new replicas of a reassignment may have the records */
        }
        group.member_count = 0;
    }
    enum err e = replica_join(r, &group);
    /* Start at epoch 0, not config->epoch. That value may exceed every Raft term, and leader updates would then be ignored as stale. */
    r->role = (struct replica_role){-1, 0, false};
    if (e != OK) {
        replica_close(r);
    }
    return e;
}

static void leave(struct replica *r)
{
    replica_truncation_free(r);
    mem_free(r->awaited);
    r->awaited = NULL;
    raft_group_free(r->group);
    r->group = NULL;
}

void replica_close(struct replica *r)
{
    leave(r);
    if (r->log != NULL) {
        plog_free(r->log);
        r->log = NULL;
    }
}

void replica_delete(struct replica *r)
{
    leave(r);
    if (r->log != NULL) {
        directories_delete_log(r->core, r->log);
        r->log = NULL;
    }
}

enum err replica_found(struct replica *r, const uint64_t *members, int count)
{
    ASSERT(r->group != NULL);
    return raft_group_found(r->group, members, count);
}

enum err replica_append(struct replica *r, struct bytes batches, struct plog_appended *out)
{
    if (r->group != NULL) {
        TRY(raft_group_append(r->group, batches, out));
        if (r->probe_end == 0) {
            r->probe_end = out->last_offset + 1;
            r->probe_us = r->core->now_us;
        }
        return OK;
    }
    if (r->awaited != NULL) {
        return fail(ERR_NOT_LEADER, "replicas are being added to this partition");
    }
    TRY(plog_append(r->log, batches, r->role.epoch, r->core->wall_ms, out));
    if (r->acks.relaxed) {
        replica_write_soon(r);
    }
    return OK;
}

enum err replica_start_set(struct replica *r, int64_t offset, uint64_t *mark)
{
    return r->group == NULL ? plog_start_set(r->log, offset, mark)
                            : raft_group_start_set(r->group, offset, mark);
}

bool replica_start_holds(const struct replica *r, int64_t offset, uint64_t mark)
{
    return r->group == NULL ? plog_is_durable(r->log, mark)
                            : raft_group_start_holds(r->group, offset, mark);
}

void replica_retained(struct replica *r)
{
    if (r->group != NULL) {
        raft_group_start_replicate(r->group);
    }
}

enum err replica_start_confirm(struct replica *r, int64_t offset, uint64_t *mark)
{
    if (r->group != NULL) {
        return raft_group_start_confirm(r->group, offset, mark);
    }
    *mark = plog_start_ticket(r->log);
    return OK;
}

void replica_write_soon(struct replica *r)
{
    if (r->acks.flush_messages !=
        1) { /* with flush.messages=1, producers and consumers wait for the fsync */
        plog_want_written(r->log);
    }
}

bool replica_has_room(const struct replica *r, size_t bytes)
{
    return r->role.serving && plog_state(r->log) == OK && plog_has_room(r->log, bytes);
}

void replica_confirm(struct replica *r, struct replica_confirmation *c)
{
    ASSERT(r->group != NULL);
    raft_group_confirm(r->group, c);
}

void replica_confirm_cancel(struct replica *r, struct replica_confirmation *c)
{
    if (list_linked(&c->link)) {
        ASSERT(r->group != NULL);
        raft_group_confirm_cancel(r->group, c);
    }
}

void replica_sync(const struct replica *r, struct replica_lag lag, struct replica_sync *out)
{
    *out = (struct replica_sync){.in_sync = 1, .ids = {r->id}};
    if (r->group != NULL) {
        raft_group_in_sync(r->group, &lag, out);
    }
}

bool replica_sync_has(const struct replica_sync *s, uint64_t replica_id)
{
    for (int i = 0; i < s->in_sync; i++) {
        if (s->ids[i] == replica_id) {
            return true;
        }
    }
    return false;
}

int64_t replica_committed(const struct replica *r)
{
    return r->group == NULL ? plog_written_end(r->log) : raft_group_committed(r->group);
}

int64_t replica_promised(const struct replica *r)
{
    return r->group == NULL ? plog_durable_end(r->log) : raft_group_committed(r->group);
}

/* The end of the records written to the kernel, limited to fewer than flush.messages records past the last fsync. */
static int64_t written_end(const struct replica *r)
{
    int64_t written = plog_written_end(r->log), durable = plog_durable_end(r->log);
    int64_t limit = r->acks.flush_messages;

    return limit > 0 && written - durable >= limit ? durable + limit - 1 : written;
}

int64_t replica_acknowledged(const struct replica *r, int16_t acks)
{
    ASSERT(acks == 1 || acks == -1);
    if (r->group == NULL) {
        return acks == 1 || r->acks.relaxed ? written_end(r) : plog_durable_end(r->log);
    }
    if (!raft_group_role(r->group).serving) {
        return 0; /* the next leader may already have replaced the end of this log */
    }
    if (acks == -1) {
        return r->copied_end;
    }
    int64_t committed = raft_group_committed(r->group);

    return r->core->now_us < r->lease_until_us ? MAX(written_end(r), committed) : committed;
}
