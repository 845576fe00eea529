/* broker/links/mirror_core.c: makes the partitions of a core follow their mirror records.
 *
 * Hooks only mark a partition as due. The core's turn then compares it with the image: a leader begins, continues or ends the copying.
 * So nothing is appended inside a callback of the log, and an attempt that fails is simply repeated.
 */
#include "broker/links/mirror_core.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/backup_restore.h"
#include "broker/links/link_access.h"
#include "broker/links/link_steps.h"
#include "broker/links/mirror_internal.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/mirror_log.h"
#include "broker/partition/remote_log.h"
#include "broker/replica/replica_truncation.h"
#include "protocol/reused_offsets.h"
#include "storage/plog_raft.h"
#include "storage/retention.h"
#include "storage/several_disks.h"
#include "storage/store.h"

enum {
    PARTITIONS_PER_TURN = 256,
    ROOM_RETRY_US = 10 * 1000,
    RETRY_US = 500 * 1000,
};

static void make_due(struct mirror_partition *m)
{
    if (!list_linked(&m->due_link)) {
        list_add_last(&m->partition->core->mirrors->due, &m->due_link);
    }
}

static void retry_fired(struct timer *t)
{
    make_due(CONTAINER_OF(t, struct mirror_partition, retry));
}

static void retry_later(struct mirror_partition *m, enum err e)
{
    if (e != ERR_LIMIT && e != ERR_NOT_LEADER && e != ERR_AGAIN) {
        mirror_error_set(m, mirror_reason_of(e));
    }
    if (!timer_pending(&m->retry)) {
        m->retry.fire = retry_fired;
        core_timer(m->partition->core, &m->retry, e == ERR_LIMIT ? ROOM_RETRY_US : RETRY_US);
    }
}

static void partition_state_free(struct mirror_partition *m)
{
    struct mirror_core *mirrors = m->partition->core->mirrors;

    mirror_client_leave(m);
    timer_wheel_cancel(&mirrors->core->timers, &m->retry);
    if (list_linked(&m->due_link)) {
        list_remove(&mirrors->due, &m->due_link);
    }
    list_remove(&mirrors->partitions, &m->link);
    mem_free(m->error);
    mem_free(m);
}

/* ---- following the image ---- */

static bool may_move_start(const struct mirror_partition *m)
{
    const struct partition *p = m->partition;
    const int64_t start = partition_log_start_min(p);

    return m->source_start > start && mirror_wanted_start(m) > start &&
           mirror_wanted_start(m) <= replica_promised(&p->replica) &&
           start >=
               mirror_kept_end(image_mirror(p->core->image, p->key.topic_id), p->key.partition);
}

/* As for DeleteRecords, the local start of a tiered partition moves only after the start of its objects. */
enum err mirror_move_start(struct partition *p, int64_t offset)
{
    struct partition_observer *remote = observers_remote(p);
    uint64_t mark;

    if (remote != NULL ? !remote->hooks->remote_trim(remote, offset) : p->settings.remote.enabled) {
        return ERR_AGAIN;
    }
    if (offset <= MAX(plog_start(p->log), plog_start_said(p->log))) {
        return OK;
    }
    observers_start_may_move(p, false);
    enum err e = replica_start_set(&p->replica, offset, &mark);
    observers_start_may_move(p, true);
    return e;
}

void mirror_follow_start(struct mirror_partition *m)
{
    if (!may_move_start(m) || plog_mirror(m->partition->log, NULL).mode != MIRROR_LOG_COPYING) {
        return;
    }
    enum err e = mirror_move_start(m->partition, mirror_wanted_start(m));

    if (e != OK) {
        retry_later(m, e);
    }
}

/* A topic that is being reversed becomes a mirror wherever it ends, and the link task checks that end. Any other log that is longer than
 * the record says has taken local writes, which a leader with a newer image may have allowed. */
static enum err begin(struct mirror_partition *m, const struct mirror_record *record)
{
    struct partition *p = m->partition;
    int64_t expected = MAX(mirror_partition_offsets(record, p->key.partition).end_offset, 0);

    if (mirror_is_truncating(record) && plog_end(p->log) > expected) {
        return OK; /* the replica that truncates appends the entry */
    }
    if (plog_mirror(p->log, NULL).generation < record->epoch && record->state != MIRROR_REVERSING &&
        plog_end(p->log) > expected) {
        mirror_stop(m, MIRROR_STOP_EXTRA_RECORDS,
                    "The partition has its own records from offset %" PRId64 " on.", expected);
        return OK;
    }
    TRY(mirror_log_begin(p, record->epoch));
    return mirror_reopen_transactions(m);
}

static bool may_fetch(struct mirror_partition *m, const struct link_record *link,
                      const struct mirror_record *record)
{
    const struct partition *p = m->partition;
    const struct mirror_entry log = plog_mirror(p->log, NULL);

    if (link == NULL || !mirror_is_copying(link, record) || m->stop != MIRROR_STOP_NONE ||
        log.mode != MIRROR_LOG_COPYING || log.generation != mirror_generation(p)) {
        return false;
    }
    const char *missing = link_missing_right(p->core->config, p->core->image, link, p->topic);

    if (missing != NULL) {
        mirror_error_set(m, missing);
    }
    return missing == NULL;
}

static void forget_source(struct mirror_partition *m)
{
    m->source_start = m->source_end = m->lost_from = m->lost_end = -1;
    m->confirmed_us = m->complete_us = m->pending_us = 0;
    m->newest_ms = BATCH_NO_TIMESTAMP;
    m->exact_from = -1;
    m->reopened = 0;
}

static enum err copy(struct mirror_partition *m, const struct mirror_record *record)
{
    const struct link_record *link = image_link_by_id(m->partition->core->image, record->link_id);

    if (m->revision != record->revision && record->state != MIRROR_STOPPED &&
        m->stop != MIRROR_STOP_NONE) {
        mirror_client_leave(m);
        m->stop = MIRROR_STOP_NONE;
        mirror_error_set(m, NULL);
    }
    if (m->generation != record->epoch) {
        mirror_client_leave(m);
        forget_source(m);
    }
    m->generation = record->epoch;
    m->revision = record->revision;
    m->accepts_loss = record->accepts_loss;
    enum err e = begin(m, record);

    if (e != OK || !may_fetch(m, link, record) ||
        !uuid_equal(m->source_id, record->source_topic_id)) {
        mirror_client_leave(m);
    }
    TRY(e);
    m->source_id = record->source_topic_id;
    if (!may_fetch(m, link, record)) {
        return OK;
    }
    mirror_follow_start(m);
    return mirror_client_join(m, link);
}

static const struct image_partition *image_of(const struct partition *p)
{
    return &image_topic_by_id(p->core->partitions.followed, p->key.topic_id)
                ->partitions[p->key.partition];
}

/* Returns OK unless this replica is the one that must truncate the partition, and has not finished. */
static enum err truncate_if_named(struct partition *p)
{
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);
    const int32_t index = p->key.partition;

    if (record == NULL || index >= record->truncating_replicas.len ||
        (uint64_t)record->truncating_replicas.at[index] != p->replica.id ||
        !plog_is_known(p->log)) {
        return OK;
    }
    struct truncation_order order = {
        .offset = mirror_partition_offsets(record, index).end_offset,
        .generation = record->epoch,
        .member_count = MIN(image_of(p)->replica_count, PARTITION_REPLICA_COUNT_MAX)};

    for (int i = 0; i < order.member_count; i++) {
        order.members[i] = image_replica_id(image_of(p), i);
    }
    return replica_truncate(&p->replica, &order);
}

static void report_orphan(struct mirror_partition *m)
{
    if (m->error == NULL) {
        log_warn(
            "a mirror stays read-only without a link, because the rebuild of the quorum has lost a "
            "reversal; see 'weir cluster health'",
            "topic=%.*s partition=%d", BYTES_ARG(m->partition->topic), m->partition->key.partition);
    }
    mirror_error_set(m,
                     "A rebuild of the metadata quorum has lost a reversal. Reverse the link "
                     "again, or fail over.");
}

static enum err lead(struct mirror_partition *m, const struct mirror_record *record)
{
    struct partition *p = m->partition;
    int64_t generation = mirror_promotion_due(p);

    if (replica_may_have_missed_truncation(&p->replica, image_of(p)->takeover.term)) {
        mirror_client_leave(m);
        return ERR_AGAIN;
    }
    /* A former source, or a mirror of an older release. Its next offsets may have named other records, here or on the source. */
    if ((generation != 0 || !mirror_is_writable(record)) &&
        !offset_may_be_reused(p->key.topic_id, p->replica.role.epoch)) {
        partition_raise_epoch(p, p->replica.role.epoch + RESTORE_EPOCH_GAP);
        return OK; /* the change of role calls this again */
    }
    if (generation == 0 && !mirror_is_writable(record)) {
        return copy(m, record);
    }
    mirror_client_leave(m);
    if (mirror_is_orphan(p)) {
        if (record != NULL || quorum_was_rebuilt_since(p->core, m->listed_version)) {
            report_orphan(m);
            return OK;
        }
        generation =
            plog_mirror(p->log, NULL).generation; /* this replica saw the link's deletion */
    }
    if (generation == 0) { /* poll, because a newer image may not change this record */
        return plog_mirror(p->log, NULL).mode == MIRROR_LOG_COPYING ? ERR_AGAIN : OK;
    }
    TRY(mirror_log_end(p, generation));
    mirror_error_set(m, NULL);
    make_due(m); /* the image may have a newer mirror already */
    return OK;
}

/* After a failover, some groups start at the very records that retention deletes next. They get as much time as a new record. */
static bool holds_retention(const struct mirror_partition *m)
{
    enum { HOLD_MS_MAX = 3600 * 1000 };
    const struct partition *p = m->partition;
    const struct mirror_record *record = image_mirror(p->core->image, p->key.topic_id);
    const int64_t since_ms = record == NULL                        ? m->failed_over_ms
                             : record->state == MIRROR_FAILED_OVER ? record->state_ms
                                                                   : 0;
    const int64_t age_ms = p->core->wall_ms - since_ms, ms = p->settings.retention_ms,
                  bytes = p->settings.retention_bytes;
    const struct mirror_entry log = plog_mirror(p->log, NULL);

    if (since_ms == 0 || MAX(age_ms, -age_ms) >= HOLD_MS_MAX || (ms >= 0 && age_ms >= ms) ||
        store_is_full(plog_store(p->log))) {
        return false;
    }
    return bytes < 0 || log.mode == MIRROR_LOG_COPYING ||
           plog_bytes_from(p->log, MAX(log.offset, plog_start(p->log))) < (uint64_t)bytes;
}

static bool needs_state(const struct partition *p)
{
    enum mirror_mode mode = plog_mirror(p->log, NULL).mode;

    return mode == MIRROR_LOG_COPYING || mode == MIRROR_LOG_ENDING ||
           image_mirror(p->core->image, p->key.topic_id) != NULL;
}

static void follow(struct mirror_partition *m)
{
    struct partition *p = m->partition;

    if (!needs_state(p)) {
        mirror_client_leave(m);
        if (!holds_retention(m)) {
            partition_unobserve(p, &m->observer);
            partition_state_free(m);
        }
        return;
    }
    if (image_mirror(p->core->image, p->key.topic_id) != NULL && !mirror_is_orphan(p)) {
        m->listed_version = image_version(p->core->image);
    }
    enum err e = truncate_if_named(p);

    if (e != OK || !p->replica.role.serving || !plog_is_known(p->log)) {
        mirror_client_leave(m);
    } else {
        e = lead(m, image_mirror(p->core->image, p->key.topic_id));
    }
    if (e != OK) {
        retry_later(m, e);
    }
}

/* ---- the partition's hooks ---- */

static void moved(struct partition_observer *o, enum err e)
{
    struct mirror_partition *m = CONTAINER_OF(o, struct mirror_partition, observer);

    if (e != OK) { /* the log may have lost its end, and with it any mirror entry */
        m->reopened = 0;
        mirror_client_leave(m);
        make_due(m);
    } else if (m->client != NULL && may_move_start(m)) {
        make_due(m);
    }
}

/* Another leader may have written the log in between, so no pending response may be used. */
static void role_changed(struct partition_observer *o)
{
    struct mirror_partition *m = CONTAINER_OF(o, struct mirror_partition, observer);

    m->exact_from = -1;
    m->reopened = 0;
    mirror_client_leave(m);
    make_due(m);
}

static void closed(struct partition_observer *o)
{
    partition_state_free(CONTAINER_OF(o, struct mirror_partition, observer));
}

/* A failover puts groups at the leader's log start, so a follower must not be ahead of it. Tiered replicas share their log start. */
static bool leaves_retention_to_leader(const struct partition *p)
{
    return replica_is_replicated(&p->replica) &&
           p->replica.role.leader != p->core->node->broker_id &&
           !mirror_is_writable(image_mirror(p->core->image, p->key.topic_id)) &&
           !p->settings.remote.enabled && !store_is_full(plog_store(p->log));
}

/* The same records can take more bytes here, so the source's retention.bytes could delete records that the source still has. The source's
 * log start bounds the mirror instead. If the link copies no settings, the limit is the operator's, and applies. */
static int64_t retention_bytes(const struct partition_observer *o)
{
    const struct mirror_partition *m = CONTAINER_OF(o, const struct mirror_partition, observer);
    const struct partition *p = m->partition;
    const int64_t bytes = p->settings.retention_bytes;
    const struct mirror_record *record =
        bytes < 0 ? NULL : image_mirror(p->core->image, p->key.topic_id);

    if (mirror_is_writable(record) || mirror_is_restoring(record) ||
        link_skips_step(image_link_by_id(p->core->image, record->link_id), &link_sync_settings)) {
        return holds_retention(m) || leaves_retention_to_leader(p) ? -1 : bytes;
    }
    if (m->client == NULL || mirror_wanted_start(m) <= partition_log_start_min(p)) {
        return -1;
    }
    /* The log has records from before the source's start, and those may go. */
    return MAX(bytes,
               (int64_t)plog_bytes_from(p->log, MAX(mirror_wanted_start(m), plog_start(p->log))));
}

static int64_t retained_from(struct partition_observer *o)
{
    const struct mirror_partition *m = CONTAINER_OF(o, struct mirror_partition, observer);

    return holds_retention(m) || leaves_retention_to_leader(m->partition) ? 0 : INT64_MAX;
}

static const struct partition_hooks hooks = {.moved = moved,
                                             .role_changed = role_changed,
                                             .closed = closed,
                                             .retained_from = retained_from,
                                             .retention_bytes = retention_bytes};

struct mirror_partition *mirror_partition_of(const struct partition *p)
{
    struct partition_observer *o = p == NULL ? NULL : partition_observer(p, &hooks);

    return o == NULL ? NULL : CONTAINER_OF(o, struct mirror_partition, observer);
}

/* ---- the core's hooks ---- */

static void rescan_fired(struct timer *t)
{
    const struct core *c = CONTAINER_OF(t, struct mirror_core, rescan)->core;

    map_for_each(&c->partitions.by_key, link)
    {
        mirrors_partition_configured(CONTAINER_OF(link, struct partition, link));
    }
}

void mirrors_partition_configured(struct partition *p)
{
    struct mirror_core *mirrors = p->core->mirrors;
    struct mirror_partition *m = mirror_partition_of(p);

    if (m == NULL && needs_state(p) && !mirrors->is_stopped) {
        m = mem_zalloc(1, sizeof(*m));
        if (m != NULL) {
            m->partition = p;
            forget_source(m);
            list_add_last(&mirrors->partitions, &m->link);
            partition_observe(p, &m->observer, &hooks);
        } else if (!timer_pending(&mirrors->rescan)) {
            core_timer(p->core, &mirrors->rescan, RETRY_US);
        }
    }
    if (m != NULL) {
        mirror_hold_rewrites(p);
        make_due(m);
    }
}

static void follow_checkpoints(const struct core *c)
{
    list_for_each (&c->mirrors->partitions, link) {
        struct mirror_partition *m = CONTAINER_OF(link, struct mirror_partition, link);

        mirror_hold_rewrites(m->partition);
        if (m->client != NULL && may_move_start(m)) {
            make_due(m);
        }
    }
}

static void record_changed(void *core, const void *old, const void *now)
{
    struct core *c = core;
    const struct mirror_record *record = now != NULL ? now : old;
    const struct image_topic *topic = image_topic_by_id(c->image, record->topic_id);

    for (int32_t i = 0; topic != NULL && i < topic->partition_count; i++) {
        struct partition *p = partition_find(c, &topic->id, i);
        struct mirror_partition *m = mirror_partition_of(p);

        if (m != NULL && now == NULL && !mirror_is_restoring(record)) {
            m->failed_over_ms = record->state == MIRROR_PROMOTED      ? 0
                                : record->state == MIRROR_FAILED_OVER ? record->state_ms
                                                                      : c->wall_ms;
        }
        if (p != NULL) {
            mirrors_partition_configured(p);
        }
    }
}

void mirrors_image_changed(struct core *c, const struct image *old)
{
    if (c->mirrors == NULL) {
        return;
    }
    image_records_changed(old, c->image, RECORDS_MIRROR, record_changed, c);
    if (old == NULL || image_records_of(old, RECORDS_LINK_CHECKPOINT) !=
                           image_records_of(c->image, RECORDS_LINK_CHECKPOINT)) {
        follow_checkpoints(c);
    }
    if (old == NULL ||
        image_records_of(old, RECORDS_LINK) != image_records_of(c->image, RECORDS_LINK) ||
        image_records_of(old, RECORDS_ACL) != image_records_of(c->image, RECORDS_ACL)) {
        list_for_each (&c->mirrors->partitions, link) {
            make_due(CONTAINER_OF(link, struct mirror_partition, link));
        }
    }
}

void mirrors_turn(struct core *c)
{
    struct mirror_core *mirrors = c->mirrors;

    if (mirrors == NULL || mirrors->is_stopped) { /* a node without data opens no modules */
        return;
    }
    for (size_t n = MIN(mirrors->due.len, (size_t)PARTITIONS_PER_TURN); n > 0; n--) {
        follow(CONTAINER_OF(list_take(&mirrors->due), struct mirror_partition, due_link));
    }
    for (size_t n = mirrors->ready.len; n > 0; n--) {
        mirror_fetcher_run(
            CONTAINER_OF(list_take(&mirrors->ready), struct mirror_fetcher, ready_link));
    }
}

bool mirrors_turn_end(struct core *c)
{
    return c->mirrors != NULL && !c->mirrors->is_stopped &&
           c->mirrors->due.len + c->mirrors->ready.len > 0;
}

enum err mirrors_open(struct core *c)
{
    c->mirrors = mem_zalloc(1, sizeof(*c->mirrors));
    if (c->mirrors == NULL) {
        return fail(ERR_NOMEM, "out of memory for the mirrors of a core");
    }
    c->mirrors->core = c;
    c->mirrors->rescan.fire = rescan_fired;
    return OK;
}

void mirrors_stop(struct core *c)
{
    if (c->mirrors == NULL) {
        return;
    }
    c->mirrors->is_stopped = true;
    timer_wheel_cancel(&c->timers, &c->mirrors->rescan);
    list_for_each (&c->mirrors->partitions, link) {
        mirror_client_leave(CONTAINER_OF(link, struct mirror_partition, link));
    }
}

void mirrors_free(struct core *c)
{
    ASSERT(c->mirrors == NULL || list_empty(&c->mirrors->partitions));
    mem_free(c->mirrors);
    c->mirrors = NULL;
}
