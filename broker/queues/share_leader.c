/* broker/queues/share_leader.c: connects the share groups of a partition to their stored state.
 *
 * Waiters and parked fetches are completed through the core's mailbox, never by a direct call. Their handlers may start the next
 * request at once, and that must not happen in the middle of a change here.
 */
#include "broker/queues/share_leader.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/maps/durable_map_discard.h"
#include "broker/queues/retention_guard.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_import.h"
#include "broker/queues/share_removal.h"
#include "broker/queues/share_start.h"

enum {
    WAIT_US = 5 * US_PER_S, /* timeout of a wait for a load or a commit */
    TICK_US = 250 * US_PER_MS,
    RELOAD_US = 250 * US_PER_MS,
    GATHER_US = US_PER_MS,
};

static_assert((int)BANDS_POSITION_BYTES_MAX <= (int)SHARE_POSITION_BYTES_MAX, "position");

/* ---- waiters ---- */

static void waiter_ended(struct core *on, struct message *m)
{
    struct share_waiter *w = CONTAINER_OF(m, struct share_waiter, message);

    (void)on;
    w->done(w, w->error);
}

static void complete(struct share_leader *l, struct share_waiter *w, enum kafka_error error)
{
    w->error = error;
    w->message.run = waiter_ended;
    share_post(l->partition->core, l->partition->core->index, &w->message);
}

/* Completes the waiters whose deadline is at most `until_us`. */
static void complete_until(struct share_leader *l, struct list *waiters, uint64_t until_us,
                           enum kafka_error error)
{
    while (!list_empty(waiters)) {
        struct share_waiter *w = CONTAINER_OF(list_first(waiters), struct share_waiter, link);

        if (w->deadline_us > until_us) {
            return;
        }
        list_remove(waiters, &w->link);
        complete(l, w, error);
    }
}

static void complete_all(struct share_leader *l, uint64_t until_us, enum kafka_error error)
{
    complete_until(l, &l->await_load, until_us, error);
    complete_until(l, &l->await_commit, until_us, error);
    complete_until(l, &l->await_save, until_us, error);
}

static void tick(struct timer *t);

static void tick_soon(struct share_leader *l)
{
    if (!timer_pending(&l->timer)) {
        l->timer.fire = tick;
        core_timer(l->partition->core, &l->timer, TICK_US);
    }
}

void share_leader_await(struct share_leader *l, struct share_waiter *w)
{
    w->deadline_us = l->partition->core->now_us + WAIT_US;
    if (l->phase != SHARE_LEADER_ACTIVE) {
        list_add_last(&l->await_load, &w->link);
    } else if (!list_empty(&l->unsaved) || l->has_dropped) {
        list_add_last(&l->await_save, &w->link);
        share_leader_save_soon(l, NULL);
    } else if (l->is_saving) {
        list_add_last(&l->await_commit, &w->link);
    } else {
        complete(l, w, KAFKA_NONE);
        return;
    }
    tick_soon(l);
}

/* ---- groups ---- */

static bool is_group(const struct map_link *link, const void *name)
{
    return bytes_equal(
        share_partition_group(CONTAINER_OF(link, const struct share_partition, link)),
        *(const struct bytes *)name);
}

struct share_partition *share_leader_peek(const struct share_leader *l, struct bytes group)
{
    return share_leader_group_at(
        map_find(&l->groups, bytes_hash(group, l->seed), is_group, &group));
}

static void group_remove(struct share_leader *l, struct share_partition *sp)
{
    map_remove(&l->groups, &sp->link);
    if (list_linked(&sp->unsaved)) {
        list_remove(&l->unsaved, &sp->unsaved);
    }
    if (list_linked(&sp->saving)) {
        list_remove(&l->saving, &sp->saving);
    }
    share_partition_free(sp);
}

bool share_leader_has(const struct share_leader *l, struct bytes group)
{
    return share_leader_peek(l, group) != NULL;
}

struct share_partition *share_leader_find(struct share_leader *l, struct bytes group)
{
    struct share_partition *sp = share_leader_peek(l, group);

    if (sp != NULL) {
        share_partition_refresh(sp);
    }
    return sp;
}

struct share_partition *share_leader_create(struct share_leader *l, struct bytes group,
                                            int32_t state_epoch)
{
    struct share_partition *old = share_leader_peek(l, group);
    bool fits = group.len <= DURABLE_MAP_GROUP_BYTES_MAX &&
                (old != NULL || (l->groups.len < SHARE_GROUPS_PER_PARTITION_MAX &&
                                 share_core_admits_group(l->partition->core->share_core)));
    struct share_partition *sp = fits ? share_partition_new(l, group) : NULL;

    if (sp == NULL) {
        return NULL;
    }
    if (l->groups.len == 0) {
        retention_guard_catch_up(l->partition);
    }
    if (old != NULL) {
        group_remove(l, old);
    }
    map_add(&l->groups, bytes_hash(group, l->seed), &sp->link);
    sp->replaces_stored = old != NULL;
    sp->state_epoch = state_epoch;
    sp->fence = l->newest_deletion;
    sp->is_fence_unsaved = true;
    sp->state.wants_save = true;
    share_partition_refresh(sp);
    return sp;
}

struct share_partition *share_leader_purge(struct share_leader *l, struct share_partition *old)
{
    struct share_partition *sp = share_partition_new(l, share_partition_group(old));
    int64_t end = partition_high_watermark(l->partition);

    if (sp == NULL) {
        return NULL;
    }
    sp->replaces_stored = sp->is_fence_unsaved = true;
    sp->state_epoch = old->state_epoch;
    sp->fence = old->fence;
    sp->fetched_us = old->fetched_us;
    memcpy(sp->state.outcomes, old->state.outcomes, sizeof(sp->state.outcomes));
    share_rights_set_consumer(sp, buf_view(&old->rights.consumer));
    sp->rights.is_consumer_unsaved = old->rights.consumer.len > 0;
    group_remove(l, old);
    map_add(&l->groups, bytes_hash(share_partition_group(sp), l->seed), &sp->link);
    share_partition_refresh(sp);
    share_start_at(sp, (struct share_start){end, end});
    return sp;
}

void share_leader_delete(struct share_leader *l, struct share_partition *sp,
                         struct share_fence deletion)
{
    if (sp != NULL) {
        durable_map_drop(l->stored, share_partition_group(sp));
        group_remove(l, sp);
    }
    share_fence_raise(&l->newest_deletion, deletion);
    share_fence_save(l->newest_deletion, l->partition, l->stored, SHARE_DELETION_GROUP,
                     SHARE_ENTRY_DELETION);
    l->has_dropped = true;
    share_leader_save_soon(l, NULL);
}

void share_leader_prove(struct share_leader *l)
{
    durable_map_remove(l->stored, SHARE_DELETION_GROUP, SHARE_ENTRY_NONE);
    l->has_dropped = true;
    share_leader_save_soon(l, NULL);
}

/* ---- unloading ---- */

void share_leader_unload(struct share_leader *l)
{
    struct core *c = l->partition->core;

    map_for_each(&l->groups, link)
    {
        group_remove(l, share_leader_group_at(link));
    }
    map_deinit(&l->groups);
    l->groups = (struct map){0};
    durable_map_close(l->stored);
    l->stored = NULL;
    if (list_linked(&l->save_link)) {
        list_remove(&c->share_core->unsaved, &l->save_link);
    }
    timer_wheel_cancel(&c->timers, &l->drain_timer);
    timer_wheel_cancel(&c->timers, &l->gather_timer);
    finished_segments_cancel(l);
    l->expiry = (struct share_expiry){0};
    l->phase = SHARE_LEADER_IDLE;
    l->is_saving = l->has_dropped = l->has_lost_state = false;
    l->drain_since_us = l->transfer_to = l->waiting_since_us = 0;
    complete_all(l, UINT64_MAX, KAFKA_NOT_LEADER_OR_FOLLOWER);
    share_parts_wake(c, &l->parked);
}

/* The pause before the reload keeps a repeating failure from using all of the core's CPU time. */
void share_leader_reload(struct share_leader *l, const char *why)
{
    const struct partition *p = l->partition;
    uint64_t waiting_since_us = l->waiting_since_us;

    log_warn("reloading the state of share groups; locks that are not stored are released",
             "topic=%.*s partition=%d reason=%s", BYTES_ARG(p->topic), p->key.partition, why);
    share_leader_unload(l);
    l->waiting_since_us = waiting_since_us;
    l->load_after_us = MAX(l->load_after_us, p->core->now_us + RELOAD_US);
    tick_soon(l);
}

void share_leader_stop(struct share_leader *l)
{
    struct core *c = l->partition->core;

    share_parts_wake(c, &l->parked);
    complete_until(l, &l->await_load, UINT64_MAX, KAFKA_NOT_LEADER_OR_FOLLOWER);
    share_for_each_group(l, sp)
    {
        share_partition_wake_all(sp);
    }
}

/* ---- saving ---- */

static void put_entry(void *context, uint64_t key, struct bytes value)
{
    const struct share_partition *sp = context;

    durable_map_put(sp->leader->stored, share_partition_group(sp), key, value);
}

static void remove_entry(void *context, uint64_t key)
{
    const struct share_partition *sp = context;

    durable_map_remove(sp->leader->stored, share_partition_group(sp), key);
}

static void save_group(struct share_leader *l, struct share_partition *sp)
{
    uint8_t position[BANDS_POSITION_BYTES_MAX];
    struct share_head head = {.state_epoch = sp->state_epoch, .position = {position, 0}};

    ASSERT(!sp->is_corrupt);
    if (sp->bands != NULL) {
        struct bands_position at = share_removal_position(sp);

        head.position.len = bands_position_encode(&at, position);
    }
    if (sp->replaces_stored) {
        durable_map_drop(l->stored, share_partition_group(sp));
        sp->replaces_stored = false;
    }
    if (sp->rights.is_consumer_unsaved &&
        image_allows(l->partition->core->image, FEATURE_LEVEL_2)) {
        put_entry(sp, SHARE_ENTRY_CONSUMER, buf_view(&sp->rights.consumer));
        sp->rights.is_consumer_unsaved = false;
    }
    share_origin_save(sp);
    if (sp->is_fence_unsaved) {
        share_fence_save(sp->fence, l->partition, l->stored, share_partition_group(sp),
                         SHARE_ENTRY_FENCE);
    }
    sp->has_skipped = sp->is_fence_unsaved = false;
    share_partition_read_clock(sp);

    const struct share_output out = {put_entry, remove_entry, sp};

    dead_letters_save(sp, &out);
    copy_floors_save(&sp->floors, &out);
    sp->saving_generation = share_format_save(&sp->state, &head, &out);
    list_add_last(&l->saving, &sp->saving);
}

static void committed(void *context, uint64_t mark);

/* Saves the groups that have changed. Groups that do not fit into this save wait for the next save. In that case all waiters wait for
 * the next save too. */
static void save(struct share_leader *l)
{
    ASSERT(l->phase == SHARE_LEADER_ACTIVE && !l->is_saving && list_empty(&l->await_commit));
    list_for_each (&l->unsaved, link) {
        if (CONTAINER_OF(link, struct share_partition, unsaved)->state.failed) {
            share_leader_reload(l, "out of memory");
            return;
        }
    }
    while (!list_empty(&l->unsaved) &&
           (list_empty(&l->saving) || durable_map_has_room(l->stored))) {
        save_group(l, CONTAINER_OF(list_take(&l->unsaved), struct share_partition, unsaved));
    }
    while (list_empty(&l->unsaved) && !list_empty(&l->await_save)) {
        list_add_last(&l->await_commit, list_take(&l->await_save));
    }
    l->has_dropped = false;
    l->is_saving = true;
    l->waiting_since_us = MAX(l->partition->core->now_us, 1);
    l->mark = durable_map_mark(l->stored);
    if (durable_map_is_committed(l->stored, l->mark)) {
        committed(l, l->mark);
    }
}

static void save_all(struct core *on, struct message *m)
{
    struct share_core *sc = CONTAINER_OF(m, struct share_core, save);

    (void)on;
    while (!list_empty(&sc->unsaved)) {
        save(CONTAINER_OF(list_take(&sc->unsaved), struct share_leader, save_link));
    }
    sc->is_save_posted = false;
}

static void gathered(struct timer *t)
{
    share_leader_save_soon(CONTAINER_OF(t, struct share_leader, gather_timer), NULL);
}

/* Should the save be delayed? The members that waited for the last commit are likely to acknowledge again very soon. */
static bool is_gathering(struct share_leader *l)
{
    struct core *c = l->partition->core;
    uint64_t until_us = l->committed_us + GATHER_US;

    if (l->expected_waiters <= MAX(l->await_save.len, 1) || c->now_us >= until_us) {
        return false;
    }
    if (!timer_pending(&l->gather_timer)) {
        l->gather_timer.fire = gathered;
        timer_wheel_add(&c->timers, &l->gather_timer, until_us);
    }
    return true;
}

void share_leader_save_soon(struct share_leader *l, struct share_partition *sp)
{
    struct core *c = l->partition->core;
    struct share_core *sc = c->share_core;

    if (sp != NULL && !list_linked(&sp->unsaved)) {
        list_add_last(&l->unsaved, &sp->unsaved);
    }
    if (l->is_saving || list_linked(&l->save_link) || is_gathering(l)) {
        return;
    }
    timer_wheel_cancel(&c->timers, &l->gather_timer);
    list_add_last(&sc->unsaved, &l->save_link);
    if (!sc->is_save_posted) {
        sc->is_save_posted = true;
        sc->save.run = save_all;
        share_post(c, c->index, &sc->save);
    }
}

static void committed(void *context, uint64_t mark)
{
    struct share_leader *l = context;

    if (!l->is_saving || mark < l->mark) {
        return;
    }
    ASSERT(durable_map_is_committed(l->stored, l->mark));
    l->is_saving = false;
    l->waiting_since_us = 0;
    l->committed_us = l->partition->core->now_us;
    l->expected_waiters = l->await_commit.len + l->await_save.len;
    complete_until(l, &l->await_commit, UINT64_MAX, KAFKA_NONE);
    while (!list_empty(&l->saving)) {
        struct share_partition *sp =
            CONTAINER_OF(list_take(&l->saving), struct share_partition, saving);
        bool was_started = share_partition_is_started(sp);

        share_partition_refresh(sp);
        ASSERT(sp->saving_generation == sp->state.committed + 1);
        share_spans_committed(&sp->state, sp->saving_generation);
        if (!was_started && share_partition_is_started(sp)) {
            share_partition_wake_all(sp);
        }
        share_partition_changed(sp);
    }
    finished_segments_plan(l);
    if (!list_empty(&l->unsaved) || !list_empty(&l->await_save) || l->has_dropped) {
        share_leader_save_soon(l, NULL);
    }
    share_expiry_apply(l);
}

/* ---- loading ---- */

/* The stored groups may not fit into memory after a failover, or after the limit was lowered. A
 * partition with many groups then waits for memory before it loads them. */
enum { LOAD_MEMORY_PERCENT = 110, GROUPS_ALWAYS_LOADED = 4, NO_MEMORY_RELOAD_US = 30 * US_PER_S };

static bool lacks_memory(const struct share_leader *l)
{
    struct core *c = l->partition->core;
    struct node *n = c->node;

    memory_settle(&c->memory[MEMORY_QUEUES]);
    return l->groups.len >= GROUPS_ALWAYS_LOADED &&
           memory_excess(&c->memory[MEMORY_QUEUES], LOAD_MEMORY_PERCENT) > 0 &&
           memory_load_room(&n->memory, n->memory_reserve.waiting_loads > 0) == 0;
}

static enum err load_head(struct share_partition *sp, const struct share_head *head)
{
    struct bands_position position;

    sp->state_epoch = head->state_epoch;
    if (head->position.len == 0) {
        return OK;
    }
    if (sp->bands != NULL || bands_position_decode(head->position, &position) != OK) {
        return fail(ERR_CORRUPT, "the position of a share group is invalid");
    }
    share_partition_open(sp, &position);
    return OK;
}

/* Marks a group as corrupt. Its stored state is left untouched until it is reset or deleted. Other groups are not affected. */
static enum err mark_corrupt(struct share_leader *l, struct share_partition *invalid)
{
    struct share_partition *sp = share_partition_new(l, share_partition_group(invalid));

    if (sp == NULL) {
        return fail(ERR_NOMEM, "out of memory for a share group");
    }
    group_remove(l, invalid);
    map_add(&l->groups, bytes_hash(share_partition_group(sp), l->seed), &sp->link);
    sp->is_corrupt = true;
    return OK;
}

enum err share_leader_load_entry(struct share_partition *sp, uint64_t key, struct bytes value)
{
    struct share_head head = {0};

    if (key == SHARE_ENTRY_ORIGIN) {
        return share_origin_load(sp, value);
    }
    if (key == SHARE_ENTRY_FLOORS) {
        return copy_floors_load(&sp->floors, value);
    }
    if (key == SHARE_ENTRY_CONSUMER) {
        share_rights_set_consumer(sp, value);
        return OK;
    }
    if (key == SHARE_ENTRY_FENCE) {
        sp->fence = share_fence_load(value);
        return OK;
    }
    if (key == SHARE_ENTRY_LETTERS) {
        return letter_plan_load(&sp->dead_letters.plan, sp->state.memory, value);
    }
    enum err e = share_format_load(&sp->state, key, value, &head);

    return e == OK && key == SHARE_ENTRY_HEAD ? load_head(sp, &head) : e;
}

void share_leader_replace(struct share_leader *l, struct share_partition *sp)
{
    struct share_partition *old = share_leader_peek(l, share_partition_group(sp));

    if (old != NULL) {
        group_remove(l, old);
    }
    map_add(&l->groups, bytes_hash(share_partition_group(sp), l->seed), &sp->link);
    share_partition_refresh(sp);
    share_partition_changed(sp);
}

static enum err load_entry(void *context, struct bytes group, uint64_t key, struct bytes value)
{
    struct share_leader *l = context;
    struct share_partition *sp = share_leader_peek(l, group);

    if (group.len == 0) {
        l->has_lost_state = true;
        l->finished.state_lost_ms = durable_map_lost_ms(value);
        return OK;
    }
    if (key == SHARE_ENTRY_DELETION) {
        share_fence_raise(&l->newest_deletion, share_fence_load(value));
        return OK;
    }
    if (key == SHARE_ENTRY_EXPIRY) {
        share_expiry_load(l, value);
        return OK;
    }
    if (sp == NULL && lacks_memory(l)) {
        l->partition->core->memory[MEMORY_QUEUES].refusals++;
        l->load_after_us = l->partition->core->now_us + NO_MEMORY_RELOAD_US;
        return fail(ERR_NOMEM, "the share groups do not fit in memory; delete some, or add memory");
    }
    if (sp == NULL) {
        sp = share_partition_new(l, group);
        if (sp == NULL) {
            return fail(ERR_NOMEM, "out of memory for a share group");
        }
        const struct core *c = l->partition->core;

        map_add(&l->groups, bytes_hash(group, l->seed), &sp->link);
        memory_reserve_inherit(&c->node->memory_reserve, &c->node->memory);
    }
    if (sp->is_corrupt) {
        return OK;
    }
    const enum err e = share_leader_load_entry(sp, key, value);

    if (e != OK) {
        log_error("cannot load the state of a share group",
                  "group=%.*s topic=%.*s partition=%d: %s", BYTES_ARG(group),
                  BYTES_ARG(l->partition->topic), l->partition->key.partition, err_cause(e));
    }
    return e == ERR_CORRUPT ? mark_corrupt(l, sp) : e;
}

static void truncate_group(struct share_partition *sp, int64_t end)
{
    struct bands_position position = *bands_position(sp->bands);

    bands_position_truncate(&position, end);
    bands_close(sp->bands);
    sp->bands = NULL;
    share_partition_open(sp, &position);
    share_spans_truncate(&sp->state, end);
    sp->start_generation = sp->state.generation;
}

static void loaded(void *context, int64_t valid_end)
{
    struct share_leader *l = context;

    ASSERT(l->phase == SHARE_LEADER_LOADING);
    l->phase = SHARE_LEADER_ACTIVE;
    l->waiting_since_us = 0;
    l->loaded_us = l->partition->core->now_us;
    l->seen_end = partition_high_watermark(l->partition);
    share_for_each_group(l, sp)
    {
        share_format_loaded(&sp->state);
        if (valid_end != INT64_MAX && sp->bands != NULL) {
            truncate_group(sp, valid_end);
        }
        dead_letters_loaded(sp);
        share_partition_refresh(sp);
        share_partition_changed(sp);
    }
    finished_segments_plan(l);
    complete_until(l, &l->await_load, UINT64_MAX, KAFKA_NONE);
    share_parts_wake(l->partition->core, &l->parked);
    if (valid_end != INT64_MAX || !replica_is_replicated(&l->partition->replica)) {
        share_expiry_forget(l);
    }
    struct partition *p = l->partition;
    const bool has_groups = l->groups.len > 0;

    share_expiry_apply(l);
    if (has_groups) {
        retention_guard_catch_up(p);
    }
}

static void lost(void *context)
{
    share_leader_reload(context, "the state was opened by another leader, or memory is short");
}

void share_leader_load(struct share_leader *l)
{
    static const struct durable_map_user user = {.topic = SHARE_STATE_TOPIC,
                                                 .entry = load_entry,
                                                 .loaded = loaded,
                                                 .committed = committed,
                                                 .lost = lost};
    struct partition *p = l->partition;

    if (l->phase != SHARE_LEADER_IDLE || partition_check_epoch(p, -1) != KAFKA_NONE ||
        p->core->stopping) {
        return;
    }
    if (l->waiting_since_us == 0) {
        l->waiting_since_us = MAX(p->core->now_us, 1);
    }
    if (p->core->now_us < l->load_after_us || durable_map_open(p, &user, l, &l->stored) != OK) {
        l->stored = NULL;
        tick_soon(l);
        return;
    }
    l->phase = SHARE_LEADER_LOADING;
    l->epoch = p->replica.role.epoch;
}

static void tick(struct timer *t)
{
    struct share_leader *l = CONTAINER_OF(t, struct share_leader, timer);

    complete_all(l, l->partition->core->now_us, KAFKA_REQUEST_TIMED_OUT);
    share_leader_load(l);
    if (!list_empty(&l->await_load) || !list_empty(&l->await_save) ||
        !list_empty(&l->await_commit)) {
        tick_soon(l);
    }
}
