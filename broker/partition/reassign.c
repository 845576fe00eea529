/* broker/partition/reassign.c: one change of members after the other, from what the metadata want to what they are told.
 *
 * WHY      Whoever leads compares what is with what is wanted, so a new leader goes on where the last one stopped. What is
 *          told names the partition's epoch: when the metadata have come to want something else meanwhile, it is not done.
 * TOLD     All partitions of a core in one request, one request at a time: a node that is emptied moves thousands.
 * FAILURE  Told again until the image says that it was heard.
 */
#include "broker/partition/reassign.h"

#include "schema/alter_partition.h"
#include "schema/dispatch.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/metadata/controller_call.h"
#include "broker/metadata/reassigned.h"
#include "broker/partition/leads.h"

enum {
    ROWS_MAX = 1000, /* of one request */
    ARENA_BYTES = 256 << 10,
    SOON_US = 10 * 1000, /* others may be done as well */
    AGAIN_US = 500 * 1000,
};

struct reassigning {
    struct core *core;
    struct arena arena;
    struct timer timer;
    struct reassigned own; /* where this node is the controller */
    struct controller_call call;
    bool under_way;
};

/* ---- telling ---- */

static void tell(struct timer *t);

static void tell_later(struct reassigning *r, uint64_t wait_us)
{
    if (!r->under_way && !timer_pending(&r->timer)) {
        r->timer.fire = tell;
        core_timer(r->core, &r->timer, wait_us);
    }
}

static void decided_here(struct metadata_change *change)
{
    struct reassigning *r = CONTAINER_OF(change, struct reassigning, own.change);

    r->under_way = false;
    tell_later(r, AGAIN_US);
}

static void answered(struct controller_call *call, struct bytes answer)
{
    struct reassigning *r = CONTAINER_OF(call, struct reassigning, call);

    (void)answer; /* the image tells */
    r->under_way = false;
    tell_later(r, AGAIN_US);
}

static bool is_done(const struct partition *p)
{
    return p->reassigning && p->reassigned && p->replica.role.serving;
}

static int32_t collect(struct reassigning *r, struct reassigned_row *rows)
{
    int32_t count = 0;

    map_for_each(&r->core->partitions, link)
    {
        const struct partition *p = CONTAINER_OF(link, struct partition, link);

        if ((is_done(p) || p->replica.wants_new_name) && count < ROWS_MAX) {
            rows[count++] = (struct reassigned_row){p->key.topic_id, p->key.partition,
                                                    p->image_epoch, p->replica.wants_new_name};
        }
    }
    return count;
}

static struct bytes request_of(struct reassigning *r)
{
    struct alter_partition_request in;

    alter_partition_request_init(&in);
    in.broker_id = r->core->node->broker_id;
    in.topics = alter_partition_request_topics_new(&r->arena, r->own.row_count);
    for (int32_t i = 0; i < in.topics.len; i++) {
        struct alter_partition_request_topic *topic = &in.topics.at[i];

        topic->topic_id = r->own.rows[i].topic;
        topic->partitions = alter_partition_request_partitions_new(&r->arena, 1);
        if (topic->partitions.len > 0) {
            const struct reassigned_row *row = &r->own.rows[i];

            topic->partitions.at[0].partition_index = row->partition;
            topic->partitions.at[0].partition_epoch = row->lost ? REASSIGNED_LOST : row->epoch;
            topic->partitions.at[0].leader_epoch = row->lost ? row->epoch : 0;
        }
    }
    return controller_frame(&r->arena, API_ALTER_PARTITION, &in);
}

static void tell(struct timer *t)
{
    struct reassigning *r = CONTAINER_OF(t, struct reassigning, timer);

    arena_reset(&r->arena);
    r->own = (struct reassigned){.change.done = decided_here, .node = r->core->node->broker_id};
    r->own.rows = ARENA_ARRAY(&r->arena, struct reassigned_row, ROWS_MAX);
    r->own.row_count = r->own.rows == NULL ? 0 : collect(r, r->own.rows);
    if (r->own.row_count == 0) {
        return;
    }
    r->under_way = true;
    if (!controller_is_elsewhere(r->core)) {
        reassigned_submit(r->core, &r->own);
        return;
    }
    r->call = (struct controller_call){.frame = request_of(r), .done = answered};
    if (r->call.frame.at == NULL) {
        r->under_way = false;
        tell_later(r, AGAIN_US);
    } else {
        controller_call_start(r->core, &r->call);
    }
}

static void tell_soon(struct core *c)
{
    if (c->reassigning == NULL) {
        c->reassigning = mem_zalloc(1, sizeof(*c->reassigning));
        if (c->reassigning == NULL) {
            return; /* with the next thing that happens to a partition */
        }
        c->reassigning->core = c;
        arena_init(&c->reassigning->arena, ARENA_BYTES);
    }
    tell_later(c->reassigning, SOON_US);
}

void reassign_free(struct core *c)
{
    struct reassigning *r = c->reassigning;

    if (r == NULL) {
        return;
    }
    if (r->call.core != NULL) {
        controller_call_cancel(&r->call);
    }
    timer_wheel_cancel(&c->timers, &r->timer);
    arena_deinit(&r->arena);
    mem_free(r);
    c->reassigning = NULL;
}

/* ---- changing ---- */

static bool stays(const struct image_partition *now, int32_t at)
{
    return !image_replica_leaves(now, at) || image_replica_joins(now, at);
}

static bool are_members(const struct replica *r, const struct replica_member *wanted, int count)
{
    struct replica_member now[REPLICA_COUNT_MAX];
    bool settled;
    int found = 0, now_count = replica_members(r, now, &settled);

    for (int i = 0; i < now_count; i++) {
        for (int j = 0; j < count; j++) {
            found += now[i].id == wanted[j].id && now[i].voter ? 1 : 0;
        }
    }
    return settled && found == count && now_count == count;
}

static bool has_new(const struct image_partition *now)
{
    for (int32_t i = 0; i < now->replica_count; i++) {
        if (image_replica_joins(now, i)) {
            return true;
        }
    }
    return false;
}

/* Those that stay, the first of them to lead. */
static int wanted_of(const struct image_partition *now, struct replica_member *out)
{
    int count = 0;

    for (int32_t i = 0; i < now->replica_count && count < REPLICA_COUNT_MAX; i++) {
        if (stays(now, i)) {
            out[count] = (struct replica_member){
                .id = image_replica_id(now, i), .voter = true, .priority = count == 0 ? 2 : 1};
            count++;
        }
    }
    return count;
}

/* True: they are the members now. */
static bool change(struct partition *p, const struct replica_member *wanted, int count)
{
    enum err e = replica_change(&p->replica, wanted, count);

    if (e != OK && e != ERR_NOT_LEADER) {
        log_warn("the replicas of a partition cannot change",
                 "topic=%.*s partition=%d error=%s: %s", BYTES_ARG(p->topic), p->key.partition,
                 err_name(e), err_crumb());
    }
    return e == OK && are_members(&p->replica, wanted, count);
}

/* It leads and is not among those that stay: when they have everything the first of them takes over, and goes on with the
 * change. Clients wait less than for the end of a leader. False: it was tried, or cannot be. */
static bool leads_away(struct partition *p, struct replica_member *wanted, int count)
{
    for (int i = 0; i < count; i++) {
        if (wanted[i].id == p->replica.id) {
            return false;
        }
    }
    if (p->lead_offered || count == REPLICA_COUNT_MAX) {
        return replica_is_handing_over(&p->replica);
    }
    wanted[count] = (struct replica_member){.id = p->replica.id, .voter = true, .priority = 1};
    if (change(p, wanted, count + 1)) {
        p->lead_offered = true;
        replica_hand_over(&p->replica, wanted[0].id);
    }
    return true;
}

static void go_on(struct partition *p, const struct image_partition *now)
{
    struct replica_member wanted[REPLICA_COUNT_MAX];
    int count = wanted_of(now, wanted);

    if (leads_away(p, wanted, count) || !change(p, wanted, count)) {
        return;
    }
    if (count < now->replica_count || has_new(now)) {
        p->reassigned = true;
        tell_soon(p->core);
    } else {
        p->reassigning = false;
    }
}

void reassign_go_on(struct partition *p)
{
    const struct image_topic *topic = image_topic_by_id(p->core->followed, p->key.topic_id);

    if (p->replica.role.serving && topic != NULL && p->key.partition < topic->partition_count) {
        go_on(p, &topic->partitions[p->key.partition]);
    }
}

void reassign_role_changed(struct partition *p)
{
    if (p->replica.wants_new_name) {
        tell_soon(p->core);
    }
    if (!p->replica.role.serving) {
        return;
    }
    p->lead_offered = false;
    p->reassigning = p->reassigning || p->replica.group != NULL;
    if (p->reassigning) {
        reassign_go_on(p);
    }
}

void reassign_follow(struct partition *p, const struct image_partition *now)
{
    leads_follow(p, now);
    if (p->image_epoch != now->epoch) {
        p->reassigned = p->lead_offered = false;
        p->reassigning = true;
    }
    p->image_epoch = now->epoch;
    p->reassigning = p->reassigning || has_new(now);
    if (p->reassigning && p->replica.role.serving) {
        go_on(p, now);
    }
}
