/* broker/links/sync_offsets.c: copies the offsets of many groups at a time.
 *
 * A reading of all offsets is held until the mirrors have the output that belongs to it (output_barrier.h). No later reading replaces
 * it, so one is stored however long the lag lasts. Those later readings are *interim*: they store only what needs no output. A promotion
 * reads again in each attempt, and keeps its barrier while the offsets stay the same.
 *
 * A failure of one group or broker does not keep the others from being copied. The step fails at its end.
 */
#include "broker/links/link_steps.h"

#include "base/mem.h"
#include "broker/image/link_checkpoints.h"
#include "broker/links/failover_notes.h"
#include "broker/links/offset_sync.h"
#include "protocol/acl.h"
#include "protocol/link_notes.h"
#include "schema/apis.h"

enum {
    GROUP_MEMORY_PART = 32,                 /* each group may use 1/32 of the step's memory */
    COORDINATOR_WAIT_US = 5000 * US_PER_MS, /* for all groups together */
    CHECKS_PER_READING = 3, /* in the round of the reading; later rounds check once */
    CHECK_PAUSE_US = 100 * US_PER_MS,
    HANGING_S = 15 * 60, /* the default of transaction.max.timeout.ms */
    SUSPECT_S = 60, /* for a transaction with old records, whose timestamps may be event times */
};

static task_step groups_listed, interim_stored, group_ended, begin_reading, check_barrier,
    groups_read, groups_stored, ask_rights, rights_described, finish;

/* Returns NULL if out of memory. */
static struct seen_groups *seen_groups_new(void)
{
    struct seen_groups *seen = mem_zalloc(1, sizeof(*seen));

    for (int i = 0; seen != NULL && i < SAMPLES; i++) {
        buf_init(&seen->samples[i], INT16_MAX);
    }
    if (seen != NULL) {
        seen->stored_ms = -1;
    }
    return seen;
}

static void seen_groups_free(void *kept)
{
    struct seen_groups *seen = kept;

    for (int i = 0; i < SAMPLES; i++) {
        buf_deinit(&seen->samples[i]);
    }
    source_groups_free(seen->last);
    source_groups_free(seen->watch);
    source_groups_free(seen->final);
    mem_free(seen);
}

static bool holds_reading(const struct step_context *context)
{
    const struct seen_groups *seen = context->kept;

    return seen->is_held && !seen->last->arena.exhausted && !context->is_final &&
           !link_skips_step(context->link, &link_output_check);
}

static void copy_offsets(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    const struct seen_groups *seen = context_of(t)->kept;

    if (seen != NULL && holds_reading(context_of(t))) {
        s->reading = seen->last;
        context_of(t)->count = s->reading->count;
        check_barrier(t);
    } else {
        begin_reading(t);
    }
}

static void start(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct step_context *context = context_of(t);

    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        step_task_init(&s->groups[i].step, context, group_ended);
        s->groups[i].step.task.arena->bytes_max /= GROUP_MEMORY_PART;
    }
    if (context->kept == NULL && !context->is_dry_run) {
        context->kept = seen_groups_new();
    }
    const struct seen_groups *seen = context->kept;

    if (context->is_final || (seen != NULL && !seen->sees_leaders)) {
        offsets_check_coordinators(s, copy_offsets);
    } else {
        copy_offsets(t);
    }
}

static void begin_reading(struct task *t)
{
    struct step_context *context = context_of(t);
    struct offset_sync *s = context->state;

    s->reading = s->draft = source_groups_new(context);
    if (s->draft == NULL || (context->kept == NULL && !context->is_dry_run)) {
        task_fail(t, STEP_NO_MEMORY);
        finish(t);
        return;
    }
    s->has_listed = true;
    s->pass = PASS_READ;
    offsets_list_groups(s, groups_listed);
}

/* ---- many groups at a time ---- */

static const struct {
    void (*each)(struct group_sync *g);
    task_step *done;
} passes[] = {[PASS_READ] = {group_sync_read, groups_read},
              [PASS_STORE] = {group_sync_store, groups_stored},
              [PASS_INTERIM] = {group_sync_store_interim, interim_stored}};

static bool is_silent(const struct offset_sync *s, int32_t coordinator)
{
    for (int32_t i = 0; i < s->silent.len; i++) {
        if (s->silent.at[i] == coordinator) {
            return true;
        }
    }
    return false;
}

/* Returns false if there are no more groups. */
static bool start_next_group(struct offset_sync *s, struct group_sync *g)
{
    g->reading = s->reading;
    while (s->next_group < s->reading->all.len && !s->reading->arena.exhausted) {
        g->group = &s->reading->all.at[s->next_group++];
        if (!step_wants_group(s->step.context, g->group->id)) {
            g->group->was_copied = false;
        } else if (s->pass != PASS_READ || !is_silent(s, g->group->coordinator)) {
            passes[s->pass].each(g);
            return true;
        }
    }
    return false;
}

static void start_groups(struct offset_sync *s)
{
    s->next_group = 0;
    while (s->busy < GROUPS_AT_ONCE && start_next_group(s, &s->groups[s->busy])) {
        s->groups[s->busy++].retry_until_us = s->step.task.core->now_us + COORDINATOR_WAIT_US;
    }
    if (s->busy == 0) {
        passes[s->pass].done(&s->step.task);
    }
}

static void groups_listed(struct task *t)
{
    start_groups(context_of(t)->state);
}

static void group_ended(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    if (task_failure(t) != NULL) {
        task_fail(&s->step.task, "%s", t->failure);
        t->failure[0] = 0;
    }
    struct group_sync *g = group_sync_of(t);

    if (s->pass == PASS_READ && g->step.was_unanswered && !is_silent(s, g->group->coordinator)) {
        (void)ARRAY_APPEND(context_of(t)->arena, s->silent.at, s->silent.len, s->silent.capacity,
                           g->group->coordinator);
    }
    if (!start_next_group(s, g) && --s->busy == 0) {
        passes[s->pass].done(&s->step.task);
    }
}

static void store_reading(struct offset_sync *s)
{
    s->pass = PASS_STORE;
    start_groups(s);
}

static void store_interim(struct offset_sync *s)
{
    s->pass = PASS_INTERIM;
    start_groups(s);
}

static void keep_draft(struct offset_sync *s)
{
    const struct step_context *context = s->step.context;
    struct seen_groups *seen = context->kept;

    if (s->next_local > 0 && !s->lacks_local && task_failure(&s->step.task) == NULL) {
        seen->searched_topics = context->topic_count;
        seen->searched_us = context->core->now_us;
    }
    source_groups_free(seen->last);
    seen->last = s->reading = s->draft;
    seen->is_held = false;
    s->draft = NULL;
}

static void final_checked(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    if (s->check.wait == BARRIER_PASSED) {
        keep_draft(s);
        store_reading(s);
    } else {
        store_interim(s);
    }
}

static void check_final(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct seen_groups *seen = context_of(t)->kept;

    if (seen->final == NULL || seen->final->hash != s->draft->hash ||
        seen->final->arena.exhausted) {
        source_groups_free(seen->final);
        seen->final = source_groups_new(context_of(t));
    }
    if (seen->final == NULL) {
        task_fail(t, STEP_NO_MEMORY);
        finish(t);
        return;
    }
    seen->final->hash = s->draft->hash;
    s->step.failed = finish;
    barrier_check_start(&s->check, &seen->final->barrier, t, final_checked);
}

static void interim_stored(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct seen_groups *seen = context_of(t)->kept;

    if (s->reading->has_interim && s->reading != seen->last) {
        seen->searched_topics = 0;
    }
    if (!context_of(t)->is_final || task_failure(t) != NULL) {
        ask_rights(t);
    } else if (s->reading->is_needed) {
        task_fail(t, "The groups' offsets wait, unless you skip output-check. %.*s",
                  BYTES_ARG(s->check.reason));
        finish(t);
    } else {
        keep_draft(s);
        store_reading(s);
    }
}

static struct step_report *report_of(struct step_context *context)
{
    return &CONTAINER_OF(context, struct link_steps, context)->report;
}

/* Names each topic in which the group would read old records. */
static void note_group(struct step_context *context, const struct source_group *g, int32_t *count)
{
    const struct link_topic *named = NULL;

    for (int32_t i = 0; i < g->read.len; i++) {
        const struct group_position *p = &g->read.at[i];
        const struct image_topic *local =
            p->is_uncommitted ? image_topic_by_id(context->image, p->topic_id) : NULL;
        const struct link_topic *t = local == NULL ? NULL : step_find_mirror(context, local->name);

        if (t != NULL && t != named && t->local_ends[p->partition] > p->offset) {
            failover_notes_uncommitted(report_of(context), g->id, t->name, count);
            named = t;
        }
    }
}

/* A share group's position is stored by the partition's leader, so there is no placeholder as for a consumer group. */
static bool lacks_share_position(struct step_context *context, const struct source_group *g)
{
    for (int32_t i = 0; g->is_share && i < g->read.len; i++) {
        const struct group_position *p = &g->read.at[i];
        const struct group_position *old =
            group_positions_find(g->written, p->topic_id, p->partition);
        const struct image_topic *local = image_topic_by_id(context->image, p->topic_id);
        const struct link_topic *t = local == NULL ? NULL : step_find_mirror(context, local->name);

        if (t != NULL && t->local_starts != NULL && t->local_starts[p->partition] < 0 &&
            (old == NULL || !old->is_stored)) {
            return true;
        }
    }
    return false;
}

/* With a checkpoint, standby_positions.c does that. */
static void note_uncommitted(struct step_context *context, const struct source_groups *groups)
{
    int32_t count = 0, unknown = 0;
    struct bytes example = BYTES(""), unstored = BYTES_NULL;

    if (image_link_checkpoint(context->core->image, context->link->link_id) != NULL) {
        return;
    }
    for (int32_t i = 0; i < groups->all.len; i++) {
        const struct source_group *g = &groups->all.at[i];

        note_group(context, g, &count);
        if (unstored.at == NULL && lacks_share_position(context, g)) {
            unstored = g->id;
        }
        if (g->consumers != CONSUMERS_NONE && !g->is_share && !g->knows_topics) {
            example = unknown++ == 0 ? g->id : example;
        }
    }
    if (count > 0 && !image_allows(context->image, FEATURE_LEVEL_5)) {
        step_note(
            context, LINK_NOTE_UNCOMMITTED
            "these groups, and the upgrade is not finished. A coordinator of version 0.2.0 "
            "leaves them to their reset policy, which can skip records in a failover. So a "
            "failover needs --force until you set their offsets here with `weir group seek`.");
    }
    if (unknown > 0) {
        failover_notes_unknown(report_of(context), example, unknown);
    }
    if (unstored.at != NULL) {
        failover_notes_unstored(report_of(context), unstored);
    }
}

static void groups_read(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct seen_groups *seen = context_of(t)->kept;

    context_of(t)->count = s->draft->count;
    if (s->draft->arena.exhausted) {
        task_fail(t, STEP_NO_MEMORY);
    }
    if (s->draft->arena.exhausted || context_of(t)->is_dry_run) {
        ask_rights(t);
        return;
    }
    note_uncommitted(context_of(t), s->draft);
    const bool waits = s->draft->hash != seen->stored_hash && s->draft->hash != 0 &&
                       !link_skips_step(context_of(t)->link, &link_output_check);

    if (holds_reading(context_of(t))) {
        store_interim(s);
        return;
    }
    if (waits && context_of(t)->is_final) {
        check_final(t);
        return;
    }
    keep_draft(s);
    seen->is_held = waits;
    s->is_fresh = true;
    s->checks_left = CHECKS_PER_READING;
    if (seen->is_held) {
        check_barrier(t);
    } else {
        store_reading(s);
    }
}

static void watch_transactions(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct seen_groups *seen = context_of(t)->kept;

    s->is_fresh = seen->watch == NULL || seen->watch->arena.exhausted;
    if (s->is_fresh) {
        source_groups_free(seen->watch);
        seen->watch = source_groups_new(context_of(t));
    }
    s->reading = seen->watch;
    s->checks_left = 1;
    (s->reading != NULL ? check_barrier : ask_rights)(t);
}

static void groups_stored(struct task *t)
{
    const struct offset_sync *s = context_of(t)->state;
    struct seen_groups *seen = context_of(t)->kept;
    const bool is_checked = seen->is_held || context_of(t)->is_final || task_failure(t) != NULL;

    seen->is_held = false;
    seen->stored_ms = s->reading->read_ms;
    seen->stored_hash = s->reading->hash;
    (!s->has_listed ? begin_reading : is_checked ? ask_rights : watch_transactions)(t);
}

/* ---- holding a reading ---- */

static void report_wait(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    const struct seen_groups *seen = context_of(t)->kept;
    const uint64_t waited_s = (t->core->now_us - s->reading->read_us) / US_PER_S;
    const struct describe_producers_response_active_producer *producer =
        barrier_check_producer(&s->check);
    const int64_t idle_s = producer == NULL || producer->last_timestamp <= 0
                               ? 0
                               : MAX(t->core->wall_ms - producer->last_timestamp, 0) / 1000;
    const struct bytes who =
        producer == NULL ? BYTES("")
        : idle_s == 0
            ? arena_format(t->arena, " Its producer id is %" PRId64 ".", producer->producer_id)
            : arena_format(t->arena,
                           " Its producer id is %" PRId64 ", and its last record is %" PRId64
                           " s old.",
                           producer->producer_id, idle_s);
    const struct bytes text = arena_format(
        t->arena, "New group offsets cannot be copied, for %" PRIu64 " s now. %.*s%.*s", waited_s,
        BYTES_ARG(s->check.reason), BYTES_ARG(who));

    if (s->check.wait == BARRIER_TRANSACTION &&
        waited_s > (idle_s > HANGING_S ? SUSPECT_S : HANGING_S)) {
        task_fail(t, "%.*s", BYTES_ARG(text));
    } else if (!s->is_fresh) {
        step_note(context_of(t), "%.*s", BYTES_ARG(text));
    }
    context_of(t)->read_ms = seen->is_held ? seen->stored_ms : 0;
    if (!s->is_fresh && seen->is_held) {
        step_note(
            context_of(t),
            "After a failover, groups would repeat the input since their last copied offsets, or "
            "all of it. With --skip output-check, offsets do not wait, but output can be lost.");
    }
    if (!seen->is_held) {
        ask_rights(t);
    } else if (s->has_listed) {
        store_interim(s);
    } else {
        begin_reading(t);
    }
}

static void barrier_checked(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;
    struct seen_groups *seen = context_of(t)->kept;

    if (!seen->is_held && s->check.wait != BARRIER_TRANSACTION) {
        source_groups_free(seen->watch);
        s->reading = seen->watch = NULL;
        ask_rights(t);
    } else if (s->check.wait == BARRIER_PASSED) {
        store_reading(s);
    } else if (--s->checks_left > 0) {
        task_sleep(t, CHECK_PAUSE_US, check_barrier);
    } else if (s->check.wait == BARRIER_TRANSACTION && !s->is_fresh) {
        barrier_check_ask_producer(&s->check, report_wait);
    } else {
        report_wait(t);
    }
}

static void check_barrier(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    s->step.failed = finish;
    barrier_check_start(&s->check, &s->reading->barrier, t, barrier_checked);
}

/* ---- the end ---- */

/* ListGroups does not say that it has left groups out. */
static void ask_rights(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    if (task_failure(t) != NULL) {
        finish(t);
        return;
    }
    s->step.failed = finish;
    describe_cluster_request_init(&s->describe);
    s->describe.include_cluster_authorized_operations = true;
    step_call_source(t, OUTBOUND_ANY_BROKER,
                     (struct outbound_call){
                         .api = API_DESCRIBE_CLUSTER, .in = &s->describe, .out = &s->described},
                     rights_described);
}

static void rights_described(struct task *t)
{
    const struct offset_sync *s = context_of(t)->state;
    const int32_t operations = s->described.cluster_authorized_operations;

    if (operations != INT32_MIN && ((uint32_t)operations & acl_bit(ACL_DESCRIBE)) == 0) {
        step_note(context_of(t),
                  "The source hides the groups that the link's user may not describe, so "
                  "their offsets are not copied. Grant it Describe on the source's cluster.");
    }
    finish(t);
}

/* While its coordinator moves, a group may be in no broker's list. So a promotion does not trust a list that has just shrunk. */
static void check_group_count(struct offset_sync *s)
{
    struct step_context *context = s->step.context;
    struct seen_groups *seen = context->kept;

    if (seen != NULL && s->has_listed && task_failure(&s->step.task) == NULL) {
        if (context->is_final && s->group_count < seen->count) {
            task_fail(&s->step.task, "The source lists fewer groups than before.");
        }
        seen->count = s->group_count;
    }
}

static void finish(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    check_group_count(s);
    step_finish(t);
}

static void release(struct task *t)
{
    struct offset_sync *s = context_of(t)->state;

    for (int i = 0; i < GROUPS_AT_ONCE; i++) {
        task_deinit(&s->groups[i].step.task);
    }
    barrier_check_cancel(&s->check);
    source_groups_free(s->draft);
}

const struct link_step link_sync_offsets = {.name = "offsets",
                                            .every = 1,
                                            .state_bytes = sizeof(struct offset_sync),
                                            .start = start,
                                            .release = release,
                                            .free = seen_groups_free};
