/* broker/tiering/tiered_state.c: commits changes of a partition's state and list to its durable map.
 *
 * Only one state is being committed at a time: `next` is copied to `sent`, and `sent` becomes `state` when the map has committed it.
 * The map's group is the folder's generation.
 */
#include "broker/tiering/tiered_log.h"

#include "broker/maps/durable_map.h"
#include "protocol/wire.h"

static struct bytes group_of(int64_t generation, uint8_t room[TIERED_GROUP_BYTES])
{
    wire_store_u64(room, (uint64_t)generation);
    return (struct bytes){room, TIERED_GROUP_BYTES};
}

static void put(struct tiered_log *t, uint64_t key, struct bytes value)
{
    uint8_t room[TIERED_GROUP_BYTES];

    durable_map_put(t->session->map, group_of(t->generation, room), key, value);
}

static void put_page(struct tiered_log *t, uint64_t key)
{
    uint8_t room[REMOTE_PAGE_BYTES_MAX];

    put(t, key, remote_page_put(&t->session->list, key, room));
}

void tiered_map_remove_pages(struct tiered_log *t, uint64_t from, uint64_t end)
{
    uint8_t room[TIERED_GROUP_BYTES];

    for (uint64_t key = from; key < end; key++) {
        durable_map_remove(t->session->map, group_of(t->generation, room), key);
    }
}

void tiered_map_drop(struct tiered_session *s, int64_t generation)
{
    uint8_t room[TIERED_GROUP_BYTES];

    durable_map_drop(s->map, group_of(generation, room));
}

/* ---- saving ---- */

void tiered_log_save(struct tiered_log *t)
{
    struct tiered_session *s = t->session;
    uint8_t value[REMOTE_STATE_EXTENDED_BYTES];
    bool is_extended = image_allows(t->partition->core->image, FEATURE_LEVEL_5);

    s->is_dirty = s->sent_mark != 0;
    if (!s->is_dirty) {
        s->sent = s->next;
        t->warnings = is_extended ? (struct remote_warnings){0} : s->next.warnings;
        if (is_extended) {
            remote_state_put_extended(&s->sent, value);
        } else {
            remote_state_put(&s->sent, value);
        }
        put(t, REMOTE_STATE_KEY,
            (struct bytes){value, is_extended ? sizeof(value) : REMOTE_STATE_BYTES});
        s->sent_mark = durable_map_mark(s->map);
        s->map_wait_us = t->partition->core->now_us;
    }
}

void tiered_log_save_entry(struct tiered_log *t, size_t i)
{
    put_page(t, remote_page_key(t->session->list.first_sequence + i));
}

void tiered_job_commit(struct remote_job *j, remote_step *next)
{
    struct tiered_log *t = j->log;

    tiered_log_debug(t, "waits for __remote_log_state", j->kind->what);
    remote_job_wait(j, JOB_AWAITS_COMMIT, next);
    tiered_log_save(t);
    t->session->job_commits = t->session->is_dirty ? 2 : 1;
}

static bool is_committed(const struct tiered_session *s)
{
    uint8_t state[REMOTE_STATE_EXTENDED_BYTES], next[REMOTE_STATE_EXTENDED_BYTES];

    remote_state_put_extended(&s->state, state);
    remote_state_put_extended(&s->next, next);
    return s->sent_mark == 0 && durable_map_is_committed(s->map, durable_map_mark(s->map)) &&
           memcmp(state, next, sizeof(state)) == 0;
}

void tiered_job_intend(struct remote_job *j, int64_t offset, remote_step *next)
{
    struct tiered_log *t = j->log;
    struct tiered_session *s = t->session;

    s->next.sweep_from = MIN(s->next.sweep_from, offset);
    s->job_has_written = true;
    if (t->retries[s->work].failures > 0 && is_committed(s)) {
        next(j);
    } else {
        tiered_job_commit(j, next);
    }
}

void tiered_job_finish(struct remote_job *j)
{
    struct tiered_session *s = j->log->session;

    s->job_has_written = false;
    if (s->sweep_due_us == 0 && !s->awaits_replica) {
        s->next.sweep_from = REMOTE_NO_SWEEP;
    }
    if (is_committed(s)) {
        remote_job_succeed(j);
    } else {
        tiered_job_commit(j, remote_job_succeed);
    }
}

void tiered_log_plan_sweeps(struct tiered_log *t)
{
    struct tiered_session *s = t->session;
    const struct core *c = t->partition->core;
    uint64_t due_us = tiering_next_sweep_us(c, c->now_us, c->now_us);

    s->incident_us = c->now_us;
    s->sweep_due_us = s->sweep_due_us == 0 ? due_us : MIN(s->sweep_due_us, due_us);
}

/* Makes `sent`, which the map has committed, the state that clients see. */
static void apply(struct tiered_log *t)
{
    struct partition *p = t->partition;
    struct tiered_session *s = t->session;
    bool is_first = s->phase != TIERED_LOADED,
         has_moved = is_first || s->sent.range.start != s->state.range.start;
    uint64_t first_page = remote_page_key(s->list.first_sequence);

    if (has_moved) {
        observers_start_may_move(p, false);
    }
    s->state = s->sent;
    s->phase = TIERED_LOADED;
    remote_list_remove_before(&s->list, s->state.range.start);
    tiered_map_remove_pages(t, first_page, remote_page_key(s->list.first_sequence));
    s->missing_offsets = s->list.first_sequence + s->list.count == s->state.sequence
                             ? remote_list_missing(&s->list, &s->state.range)
                             : s->missing_offsets;
    if (has_moved) {
        s->start_moved_us = p->core->now_us;
        observers_start_may_move(p, true);
    }
    if (s->is_dirty) {
        tiered_log_save(t);
    }
    if (is_first) {
        tiered_log_report(t, WORK_LOAD, NULL, NULL);
    }
    if (has_moved) {
        tiered_log_follow_start(t);
        partition_remote_changed(p);
    }
}

void tiered_map_store(struct tiered_log *t)
{
    struct tiered_session *s = t->session;

    while (s->unstored_page != 0 && durable_map_has_room(s->map)) {
        put_page(t, s->unstored_page);
        s->unstored_page =
            s->unstored_page == remote_page_key(s->next.sequence - 1) ? 0 : s->unstored_page + 1;
    }
    if (s->unstored_page == 0) {
        tiered_log_save(t);
    }
}

void tiered_map_committed(void *context, uint64_t mark)
{
    struct tiered_log *t = context;
    struct tiered_session *s = t->session;

    if (s->phase == TIERED_STORING && s->sent_mark == 0) {
        tiered_map_store(t);
    }
    if (s->sent_mark == 0 || mark < s->sent_mark) {
        return;
    }
    s->sent_mark = s->map_wait_us = 0;
    tiered_log_wake(t, 0);
    if (s->phase == TIERED_DROPPING) {
        tiered_session_close(t);
        return;
    }
    apply(t);
    if (t->session != NULL && s->job_commits > 0 && --s->job_commits == 0) {
        remote_job_resume(s->job, JOB_AWAITS_COMMIT);
    }
}
