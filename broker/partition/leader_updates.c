/* broker/partition/leader_updates.c: sends and receives partition leader announcements.
 *
 * FORMAT   A message has up to ROWS_MAX rows: topic id (16 bytes), then partition, leader's node id, epoch, and a bit set of out-of-sync
 *          replicas (4 bytes each, big-endian). Node id -1 means that the sender does not lead the partition.
 *          From FEATURE_LEVEL_8 on, node id -2 means that its replica is offline. That row has the partition epoch and the replica's bit.
 *          Node id -3, from the same level on, marks a leader's report of provisional replicas (broker/image/provisional.h).
 * NO LEADER  Node id -1 is sent only after MISSING_US without a leader. During an ordinary election or transfer, clients are better off
 *          with the old leader, which holds their requests and then names its successor.
 * BATCHING All changes of one event loop iteration go to each node in one message, which matters when a thousand partitions fail over.
 * EARLY    A new topic's leader may announce itself before the metadata arrives. Up to EARLY_ROWS_MAX such rows are kept; on overflow
 *          the older half is dropped.
 * REFRESH  Rows can be lost that way or for lack of memory, and an idle partition never changes again. So every core repeats its
 *          rows every REFRESH_US.
 */
#include "broker/partition/leader_updates.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "broker/image/provisional.h"
#include "broker/partition/in_sync.h"
#include "protocol/wire.h"
#include "storage/several_disks.h"

enum {
    OFFLINE = -2,
    PROVISIONAL = -3,
    ROW_BYTES = 32,
    ROWS_MAX = 1800,
    EARLY_ROWS_MAX = 10000,
    QUEUED_ROWS_MAX = 1 << 20,
    AGAIN_US = 50 * 1000,
    MISSING_US = 1000 * 1000,
    MISSING_LOOK_US = MISSING_US / 4,
    REFRESH_US = 30 * 1000 * 1000,
};

struct leader_updates {
    struct core *core;
    struct timer again, missing, refresh;
    struct buf changed; /* rows to broadcast */
    struct buf early;   /* core 0: rows of topics that are not known yet */
};

struct row {
    struct uuid topic;
    int32_t partition;
    struct leader leader;
    uint32_t behind;
};

static struct leader_updates *updates_of(struct core *c)
{
    if (c->partitions.leader_updates == NULL) {
        c->partitions.leader_updates = mem_zalloc(1, sizeof(*c->partitions.leader_updates));
        if (c->partitions.leader_updates != NULL) {
            c->partitions.leader_updates->core = c;
            buf_init(&c->partitions.leader_updates->changed, (size_t)QUEUED_ROWS_MAX * ROW_BYTES);
            buf_init(&c->partitions.leader_updates->early, (size_t)EARLY_ROWS_MAX * ROW_BYTES);
        }
    }
    return c->partitions.leader_updates;
}

static enum err add_row(struct buf *to, const struct row *r)
{
    uint8_t memory[ROW_BYTES];
    struct wire_writer w = wire_writer_of(memory, sizeof(memory));

    wire_put_uuid(&w, r->topic);
    wire_put_i32(&w, r->partition);
    wire_put_i32(&w, r->leader.broker);
    wire_put_i32(&w, r->leader.epoch);
    wire_put_u32(&w, r->behind);
    return buf_add(to, (struct bytes){memory, sizeof(memory)});
}

static struct row take_row(struct wire_reader *r)
{
    struct row row = {.topic = wire_uuid(r)};

    row.partition = wire_i32(r);
    row.leader.broker = wire_i32(r);
    row.leader.epoch = wire_i32(r);
    row.behind = wire_u32(r);
    return row;
}

/* ---- sending ---- */

/* Its `behind` is 0 if the image no longer has this replica. */
static struct row offline_row(const struct partition *p)
{
    const struct image_topic *topic = image_topic_by_id(p->core->image, p->key.topic_id);
    struct row row = {p->key.topic_id, p->key.partition, {OFFLINE, -1}, 0};

    if (topic != NULL && row.partition < topic->partition_count) {
        const struct image_partition *now = &topic->partitions[row.partition];

        row.leader.epoch = now->epoch;
        for (int32_t i = 0; i < now->replica_count; i++) {
            row.behind |= image_replica_id(now, i) == p->replica.id ? 1U << i : 0;
        }
    }
    return row;
}

static enum err add_partition(struct buf *to, const struct partition *p)
{
    if (plog_is_offline(p->log) && p->core->feature_level >= FEATURE_LEVEL_8) {
        const struct row row = offline_row(p);

        TRY(add_row(to, &row));
    }
    if (p->replica.role.serving) {
        const struct provisional_report report = provisional_report_of(
            image_topic_by_id(p->core->image, p->key.topic_id), p->key.partition);
        const struct row row = {
            p->key.topic_id, p->key.partition, {PROVISIONAL, report.leader_epoch}, report.bits};

        if (report.leader_epoch == p->replica.role.epoch) {
            TRY(add_row(to, &row));
        }
    }
    return add_row(to, &(struct row){p->key.topic_id,
                                     p->key.partition,
                                     {p->replica.role.leader, p->replica.role.epoch},
                                     p->behind});
}

/* Adds the rows of all partitions that this core announces, as far as there is memory. */
static void add_all(struct buf *to, struct core *c)
{
    map_for_each(&c->partitions.by_key, link)
    {
        const struct partition *p = CONTAINER_OF(link, struct partition, link);
        bool announces = p->replica.role.serving || p->leader_state == LEADER_MISSING_TOLD ||
                         plog_is_offline(p->log);

        if (announces && add_partition(to, p) != OK) {
            break;
        }
    }
}

static void refresh(struct timer *t)
{
    struct leader_updates *n = CONTAINER_OF(t, struct leader_updates, refresh);

    if (n->changed.len ==
        0) { /* if the buffer is not empty, earlier rows are still waiting for room in the peer channel */
        add_all(&n->changed, n->core);
    }
    core_timer(n->core, t, REFRESH_US);
}

static void start_refresh(struct core *c)
{
    struct leader_updates *n = updates_of(c);

    if (n != NULL && !timer_pending(&n->refresh)) {
        n->refresh.fire = refresh;
        core_timer(c, &n->refresh, REFRESH_US);
    }
}

void leader_updates_announce(const struct partition *p)
{
    struct leader_updates *n = updates_of(p->core);

    if (n != NULL) {
        (void)add_partition(&n->changed, p);
    }
}

static void announce_missing(struct timer *t)
{
    struct leader_updates *n = CONTAINER_OF(t, struct leader_updates, missing);
    struct core *c = n->core;
    bool waiting = false;

    map_for_each(&c->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);

        if (p->leader_state == LEADER_MISSING && p->replica.role.leader < 0 &&
            c->now_us - p->leader_missing_us >= MISSING_US && add_partition(&n->changed, p) == OK) {
            p->leader_state = LEADER_MISSING_TOLD;
        }
        waiting = waiting || p->leader_state == LEADER_MISSING;
    }
    if (waiting) {
        core_timer(c, t, MISSING_LOOK_US);
    }
}

void leader_updates_role_changed(struct partition *p)
{
    struct leader_updates *n;

    if (p->replica.role.leader >= 0) {
        p->leader_state = LEADER_KNOWN;
    } else if (p->leader_state == LEADER_KNOWN && (n = updates_of(p->core)) != NULL) {
        p->leader_state = LEADER_MISSING;
        p->leader_missing_us = p->core->now_us;
        if (!timer_pending(&n->missing)) {
            n->missing.fire = announce_missing;
            core_timer(p->core, &n->missing, MISSING_US);
        }
    }
}

/* Returns false if the channel is full and the caller should retry. An unreachable node gets all rows when it reconnects. */
static bool send_rows(struct core *c, int32_t node, struct bytes rows)
{
    while (rows.len > 0) {
        struct peer_message m = {.node = node,
                                 .kind = PEER_LEADERS,
                                 .head = bytes_slice(rows, 0, (size_t)ROWS_MAX * ROW_BYTES)};

        enum err e = peers_send(c, PEER_CONTROL, &m);
        if (e != OK) {
            return e != ERR_LIMIT && e != ERR_NOMEM;
        }
        rows = bytes_slice(rows, m.head.len, rows.len);
    }
    return true;
}

static void try_again(struct timer *t)
{
    (void)t; /* waking the event loop is enough: it calls leader_updates_send() */
}

bool leader_updates_send(struct core *c)
{
    struct leader_updates *n = c->partitions.leader_updates;
    bool sent = true;

    if (n == NULL || n->changed.len == 0 || timer_pending(&n->again)) {
        return false;
    }
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        int32_t node = image_broker_at(c->image, i)->id;

        if (node != c->node->broker_id) {
            sent = send_rows(c, node, buf_view(&n->changed)) && sent;
        }
    }
    if (sent) {
        buf_reset(&n->changed);
    } else { /* resend to all nodes: updates are idempotent */
        n->again.fire = try_again;
        core_timer(c, &n->again, AGAIN_US);
    }
    return false;
}

static void announce_all_to(struct core *on, int32_t node)
{
    struct buf rows;

    if (node == on->node->broker_id) {
        return;
    }
    buf_init(&rows, (size_t)QUEUED_ROWS_MAX * ROW_BYTES);
    add_all(&rows, on);
    start_refresh(on);
    if (!send_rows(on, node, buf_view(&rows)) && updates_of(on) != NULL) {
        (void)buf_add(&on->partitions.leader_updates->changed, buf_view(&rows));
    }
    buf_deinit(&rows);
}

void leader_updates_peer_changed(struct core *on, int32_t node, bool alive)
{
    if (alive) {
        announce_all_to(on, node);
        return;
    }
    for (int32_t i = 0; on->index == 0 && on->image != NULL && i < image_topic_count(on->image);
         i++) {
        replicas_offline_forget(image_topic_at(on->image, i), node); /* it reports them again */
    }
    /* Update the ISRs at once, because the failed node could be back with an empty disk before the next periodic check. */
    map_for_each(&on->partitions.by_key, link)
    {
        (void)in_sync_check(CONTAINER_OF(link, struct partition, link));
    }
}

/* ---- receiving ---- */

/* Applies a row. Returns false if the image does not have the partition. */
static bool apply_row(const struct image *image, const struct row *r)
{
    const struct image_topic *topic = image_topic_by_id(image, r->topic);

    if (topic == NULL || r->partition < 0 || r->partition >= topic->partition_count) {
        return false;
    }
    if (r->leader.broker == OFFLINE) {
        replicas_offline_add(topic, r->partition, r->leader.epoch, r->behind);
        return true;
    }
    if (r->leader.broker == PROVISIONAL) {
        provisional_report_update(topic, r->partition,
                                  (struct provisional_report){r->leader.epoch, r->behind});
        return true;
    }
    leader_update_known(topic, r->partition, r->leader);
    replicas_behind_update(topic, r->partition, r->leader.epoch, r->behind);
    return true;
}

void leader_updates_partition_configured(struct partition *p)
{
    if (plog_is_offline(p->log)) {
        const struct row row = offline_row(p);

        (void)apply_row(p->core->image, &row);
        if (p->core->peers != NULL) {
            leader_updates_announce(p);
        }
    }
}

/* Applies a row in which `node` says that it does not lead the partition. The row's epoch is ignored, because a restarted replica may
 * not know its last epoch. If the node becomes leader again, its new announcement arrives after this row. */
static void apply_missing(const struct image *image, const struct row *r, int32_t node)
{
    const struct image_topic *topic = image_topic_by_id(image, r->topic);

    if (topic != NULL && r->partition >= 0 && r->partition < topic->partition_count) {
        leader_stepped_down(topic, r->partition, (struct leader){node, INT32_MAX});
    }
}

void leader_updates_take(struct core *on, const struct peer_message *m)
{
    struct wire_reader r = wire_reader_of(m->head);

    while (wire_left(&r) >= ROW_BYTES) {
        struct row row = take_row(&r);
        struct leader_updates *n;

        if (row.leader.broker == -1) {
            apply_missing(on->image, &row, m->node);
        }
        if ((row.leader.broker != m->node && row.leader.broker != OFFLINE &&
             row.leader.broker != PROVISIONAL) ||
            apply_row(on->image, &row) || (n = updates_of(on)) == NULL) {
            continue;
        }
        if (add_row(&n->early, &row) == ERR_LIMIT) {
            size_t dropped = (size_t)EARLY_ROWS_MAX / 2 * ROW_BYTES;

            n->early.len -= dropped;
            memmove(n->early.at, n->early.at + dropped, n->early.len);
            (void)add_row(&n->early, &row);
        }
    }
}

/* Sends all rows to brokers that are new in the image, which missed the earlier broadcasts. */
static void announce_to_new_brokers(struct core *c, const struct image *old)
{
    for (int32_t i = 0; i < image_broker_count(c->image); i++) {
        int32_t id = image_broker_at(c->image, i)->id;

        if (image_broker_find(old, id) == NULL && peers_is_alive(c, id)) {
            announce_all_to(c, id);
        }
    }
}

void leader_updates_image_changed(struct core *c, const struct image *old)
{
    struct leader_updates *n = c->partitions.leader_updates;

    if (c->peers != NULL && old != NULL) {
        announce_to_new_brokers(c, old);
    }
    if (n == NULL || n->early.len == 0) {
        return;
    }
    struct wire_reader r = wire_reader_of(buf_view(&n->early));
    size_t kept = 0;

    while (wire_left(&r) >= ROW_BYTES) {
        const uint8_t *at = r.at;
        struct row row = take_row(&r);

        if (!apply_row(c->image, &row)) {
            memmove(n->early.at + kept, at, ROW_BYTES);
            kept += ROW_BYTES;
        }
    }
    n->early.len = kept;
}

void leader_updates_free(struct core *c)
{
    if (c->partitions.leader_updates != NULL) {
        timer_wheel_cancel(&c->timers, &c->partitions.leader_updates->again);
        timer_wheel_cancel(&c->timers, &c->partitions.leader_updates->missing);
        timer_wheel_cancel(&c->timers, &c->partitions.leader_updates->refresh);
        buf_deinit(&c->partitions.leader_updates->changed);
        buf_deinit(&c->partitions.leader_updates->early);
        mem_free(c->partitions.leader_updates);
        c->partitions.leader_updates = NULL;
    }
}
