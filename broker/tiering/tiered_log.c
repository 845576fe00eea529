/* broker/tiering/tiered_log.c: follows a partition's role and folder, and opens and closes its session.
 *
 * Events only set a timer, and step() then examines the whole state. So no hook starts a job or calls back into the partition.
 */
#include "broker/tiering/tiered_log.h"

#include "base/mem.h"
#include "broker/image/remote_folders.h"
#include "broker/partition/trim.h"

enum {
    APPEND_CHECK_US = 200 * 1000,
    SLEEP_US_MAX = 60 * 1000 * 1000, /* due times follow the wall clock, which may step */
};

static const struct partition_hooks hooks;

static struct tiered_log *log_of(const struct partition_observer *o)
{
    return CONTAINER_OF((struct partition_observer *)(uintptr_t)o, struct tiered_log, observer);
}

struct tiered_log *tiered_log_of(const struct partition *p)
{
    struct partition_observer *o = partition_observer(p, &hooks);

    return o == NULL ? NULL : log_of(o);
}

void tiered_log_wake(struct tiered_log *t, uint64_t delay_us)
{
    struct core *c = t->partition->core;
    uint64_t us = MIN(delay_us, (uint64_t)SLEEP_US_MAX);

    if (delay_us != TIERED_NEVER && (!timer_pending(&t->timer) || c->now_us + us < t->wake_us)) {
        timer_wheel_cancel(&c->timers, &t->timer);
        t->wake_us = c->now_us + us;
        core_timer(c, &t->timer, us);
    }
}

const struct remote_folder_record *tiered_log_folder(const struct tiered_log *t)
{
    const struct partition *p = t->partition;
    const struct remote_folder_record *folder = remote_folder_of(p->core->image, p->key.topic_id);

    return folder != NULL && folder->generation == t->generation ? folder : NULL;
}

bool tiered_log_is_owned(const struct tiered_log *t)
{
    const struct remote_folder_record *folder = tiered_log_folder(t);

    return folder != NULL && remote_folder_is_owned(t->partition->core->image, folder);
}

static void log_free(struct tiered_log *t)
{
    struct core *c = t->partition->core;

    partition_unobserve(t->partition, &t->observer);
    tiered_session_close(t);
    timer_wheel_cancel(&c->timers, &t->timer);
    list_remove(&c->tiering->logs, &t->link);
    tiered_log_clear_retries(t);
    partition_hold(t->partition, HOLD_FOR_STORE, false);
    mem_free(t);
}

static void open_if_leader(struct tiered_log *t)
{
    const struct partition *p = t->partition;
    uint64_t wait_us = tiered_until_us(t, t->retries[WORK_LOAD].due_us);

    if (p->replica.role.serving && plog_is_known(p->log)) {
        if (wait_us == 0) {
            tiered_session_open(t);
        }
        tiered_log_wake(t, wait_us);
    }
}

static void step(struct timer *timer)
{
    struct tiered_log *t = CONTAINER_OF(timer, struct tiered_log, timer);
    struct partition *p = t->partition;

    trims_advance(p, OK); /* a manifest may have been committed, or the folder taken over */
    struct tiered_session *s = t->session;

    tiered_session_charge(t);
    tiered_gate_check_time(t);
    if (s != NULL &&
        (s->must_close || (s->phase == TIERED_LOADED && plog_start(p->log) > s->next.range.end))) {
        tiered_session_close(t); /* the next session looks for the missing records */
        partition_remote_changed(p);
        s = NULL;
    }
    if (s == NULL && t->generation == 0) {
        log_free(t);
    } else if (s == NULL) {
        open_if_leader(t);
    } else if (t->gate == GATE_PROBING) {
        tiered_log_start_probe(t);
    } else if (s->phase == TIERED_RESUMING) {
        tiered_session_resume(t);
    } else if (s->job == NULL && (s->phase == TIERED_LOADED || s->phase == TIERED_IMPORTING)) {
        tiered_log_start_job(t);
    }
}

/* ---- the partition's events ---- */

static void moved(struct partition_observer *o, enum err e)
{
    struct tiered_log *t = log_of(o);

    (void)e;
    if (t->partition->replica.role.serving) {
        tiered_log_wake(
            t, t->session != NULL && t->session->phase == TIERED_RESUMING ? 0 : APPEND_CHECK_US);
    }
}

static void role_changed(struct partition_observer *o)
{
    struct tiered_log *t = log_of(o);
    const struct replica_role *role = &t->partition->replica.role;

    if (t->session != NULL && (!role->serving || role->epoch != t->session->epoch)) {
        tiered_session_close(t);
        partition_remote_changed(t->partition);
    }
    if (!role->serving) {
        tiered_log_clear_retries(t);
        t->reload = RELOAD_NONE;
    }
    tiered_gate_role_changed(t);
    tiered_log_wake(t, 0);
}

static void closed(struct partition_observer *o)
{
    log_free(log_of(o));
}

/* A log that is lost must not give out the offsets of its objects again. So producers wait for the map, but not for a failing store. */
static enum kafka_error admit(struct partition_observer *o, const char **message)
{
    const struct tiered_log *t = log_of(o);
    enum tiered_phase phase = t->session == NULL ? TIERED_LOADING : t->session->phase;
    bool is_loading = phase == TIERED_LOADING ||
                      (phase == TIERED_IMPORTING && t->retries[WORK_LOAD].failures == 0);

    if (is_loading && tiered_log_may_be_lost(t)) {
        *message = "The partition is empty, and its list of objects is still loading.";
        return KAFKA_LEADER_NOT_AVAILABLE;
    }
    return KAFKA_NONE;
}

static int64_t retain(struct partition_observer *o, const struct plog_retention *total,
                      const struct plog_retention *local)
{
    return tiered_log_is_loaded(log_of(o)) ? tiered_log_retain(log_of(o), total, local) : 0;
}

static bool trim(struct partition_observer *o, int64_t offset)
{
    return tiered_log_trim(log_of(o), offset);
}

static bool publish_start(struct partition_observer *o, int64_t offset)
{
    return tiered_log_publish_start(log_of(o), offset);
}

static bool remote_log(const struct partition_observer *o, struct remote_log *out)
{
    const struct tiered_log *t = log_of(o);
    const struct tiered_session *s = t->session;

    if (tiered_log_is_loaded(t)) {
        *out = (struct remote_log){.start = s->state.range.start,
                                   .end = s->state.range.end,
                                   .object_count = s->state.sequence - s->list.first_sequence,
                                   .failure = &t->session->read_failure};
    }
    return tiered_log_is_loaded(t) || t->generation == 0;
}

static void remote_summary(const struct partition_observer *o, size_t i, struct remote_summary *out)
{
    const struct remote_entry *e = &log_of(o)->session->list.at[i];

    /* A shortened object does not match this summary, so it cannot be read until it is rewritten. */
    *out = e->summary;
    out->end_offset = e->end;
}

static size_t remote_key(const struct partition_observer *o, size_t i, char *key)
{
    const struct tiered_log *t = log_of(o);
    struct remote_key k = t->session->folder;

    remote_key_add_entry(&k, &t->session->list.at[i]);
    memcpy(key, k.at, k.len);
    return k.len;
}

static const struct partition_hooks hooks = {
    .moved = moved,
    .role_changed = role_changed,
    .closed = closed,
    .admit = admit,
    .remote_retain = retain,
    .remote_trim = trim,
    .remote_publish_start = publish_start,
    .remote_log = remote_log,
    .remote_summary = remote_summary,
    .remote_key = remote_key,
    .knows = OBSERVER_KNOWS_REMOTE_LOG,
};

/* The partition has another folder, or none. Its log now starts at the local start. */
static void change_folder(struct tiered_log *t, int64_t generation)
{
    struct partition *p = t->partition;

    observers_start_may_move(p, false);
    if (generation == 0 && tiered_log_is_loaded(t)) {
        tiered_session_drop(t);
    } else {
        tiered_session_close(t);
    }
    t->generation = generation;
    t->reload = RELOAD_NONE;
    t->warnings = (struct remote_warnings){0};
    tiered_gate_set(t, GATE_OPEN);
    observers_start_may_move(p, true);
    partition_remote_changed(p);
    trims_advance(p, OK);
}

enum err tiered_log_configure(struct partition *p, const struct remote_folder_record *folder)
{
    struct tiered_log *t = tiered_log_of(p);
    int64_t generation = folder == NULL ? 0 : folder->generation;
    bool is_first = t == NULL || t->generation != generation;

    if (t == NULL && folder == NULL) {
        return OK;
    }
    if (t == NULL) {
        t = mem_alloc(sizeof(*t));
        if (t == NULL) {
            return ERR_NOMEM;
        }
        *t = (struct tiered_log){.partition = p, .generation = generation, .timer.fire = step};
        partition_observe(p, &t->observer, &hooks);
        list_add_last(&p->core->tiering->logs, &t->link);
    } else if (t->generation != generation) {
        change_folder(t, generation);
    }
    if (folder != NULL) {
        tiered_gate_configure(t, folder, is_first);
        t->topic_crc =
            remote_manifest_topic_crc(image_topic_by_id(p->core->image, p->key.topic_id));
    }
    tiered_log_wake(t, 0);
    return OK;
}
