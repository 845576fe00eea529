/* broker/tiering/tiered_log.c: follows a partition, and decides which job runs next.
 *
 * STEPS  Events only set a timer, and step() looks at everything again. So no hook starts a job or calls back into the partition.
 * ORDER  The manifest comes first, because local deletion waits for it. Sweeps and rewrites come before uploads, because they are rare
 *        and an upload can always be due.
 */
#include "broker/tiering/tiered_log.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/remote_folders.h"
#include "broker/partition/maintenance.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/mirror_log.h"
#include "broker/partition/trim.h"
#include "storage/retention.h"

#include <stdio.h>

enum {
    APPEND_CHECK_US = 200 * 1000,
    REGISTRATION_US = 200 * 1000,
    READ_ONLY_CHECK_US = 1000 * 1000,
    SLEEP_US_MAX = 60 * 1000 * 1000, /* due times follow the wall clock, which may step */
    LOAD_MS_MAX = 30 * 1000,         /* a map that takes longer counts as failing */
    READ_FAILURE_US =
        15 * 1000 * 1000, /* how long a failed read is reported if no reader retries */
};

static const struct partition_hooks hooks;
static const char no_store[] = "weir.remote.url is not set on this broker";

static struct tiered_log *log_of(const struct partition_observer *o)
{
    return CONTAINER_OF((struct partition_observer *)(uintptr_t)o, struct tiered_log, observer);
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

/* ---- failures ---- */

static void trouble_clear(struct tiered_trouble *trouble)
{
    mem_free(trouble->why);
    *trouble = (struct tiered_trouble){0};
}

static void clear_troubles(struct tiered_log *t)
{
    for (int work = 0; work < WORK_COUNT; work++) {
        trouble_clear(&t->troubles[work]);
    }
}

void tiered_log_note(struct tiered_log *t, enum tiered_work work, const char *what,
                     const char *failure)
{
    const struct partition *p = t->partition;
    struct tiered_trouble *trouble = &t->troubles[work];

    if (failure == NULL) {
        trouble_clear(trouble);
        return;
    }
    /* Only at the 1st, 2nd, 4th, ... failure, because an outage affects every partition. */
    if ((trouble->failures & (trouble->failures + 1)) == 0) {
        log_warn("tiered storage failed, retrying",
                 "topic=%.*s partition=%d step=\"%s\" failures=%u cause=\"%s\"",
                 BYTES_ARG(p->topic), p->key.partition, what, trouble->failures + 1, failure);
    }
    trouble->since_us = trouble->failures == 0 ? p->core->now_us : trouble->since_us;
    trouble->retry_us = p->core->now_us + tiering_backoff_us(p->core, trouble->failures++);
    trouble->why = trouble->why == NULL ? mem_alloc(TIERING_FAILURE_BYTES) : trouble->why;
    if (trouble->why != NULL) {
        (void)snprintf(trouble->why, TIERING_FAILURE_BYTES, "cannot %s: %s", what, failure);
    }
}

/* ---- jobs ---- */

struct choice {
    const struct remote_job_kind *kind; /* NULL: none is due */
    enum tiered_work work;
    size_t bytes;
    uint64_t wait_us;
    unsigned
        wanted; /* bits of the kinds of work that are due, even if they must wait for a retry */
};

static void consider(struct tiered_log *t, struct choice *best, struct choice job)
{
    uint64_t wait_us = MAX(job.wait_us, tiered_until_us(t, t->troubles[job.work].retry_us));

    best->wanted |= job.wait_us == 0 ? 1u << job.work : 0;
    if (wait_us < best->wait_us) {
        *best = (struct choice){wait_us == 0 ? job.kind : NULL, job.work, job.bytes, wait_us,
                                best->wanted};
    }
}

/* The owner of a folder that this cluster only reads deletes and rewrites objects. A read that misses one has the list refreshed. */
static uint64_t follow_owner(struct tiered_log *t)
{
    const struct remote_read_failure *f = &t->session->read_failure;

    if (f->end == 0 || !f->is_missing || t->refreshed_base == f->base + 1) {
        return READ_ONLY_CHECK_US;
    }
    t->refreshed_base = f->base + 1;
    t->reload = RELOAD_IMPORT;
    t->session->must_close = true;
    return 0;
}

static struct choice choose(struct tiered_log *t)
{
    struct choice best = {.wait_us = TIERED_NEVER};
    struct choice upload = {&remote_upload_job, WORK_WRITE, 0, 0, 0},
                  rewrite = {&remote_rewrite_job, WORK_REWRITE, 0, 0, 0};

    if (t->session->phase == TIERED_IMPORTING) {
        consider(t, &best, (struct choice){.kind = &remote_import_job, .work = WORK_LOAD});
        return best;
    }
    if (!tiered_log_is_owned(t)) {
        clear_troubles(t);
        return (struct choice){.wait_us = follow_owner(t)};
    }
    upload.wait_us = remote_upload_due_us(t, &upload.bytes);
    rewrite.wait_us = remote_rewrite_due_us(t, &rewrite.bytes);
    consider(t, &best,
             (struct choice){.kind = &remote_publish_job,
                             .work = WORK_WRITE,
                             .wait_us = remote_publish_due_us(t)});
    consider(t, &best,
             (struct choice){
                 .kind = &remote_sweep_job, .work = WORK_SWEEP, .wait_us = remote_sweep_due_us(t)});
    consider(t, &best, rewrite);
    consider(t, &best, upload);
    if ((best.wanted != 0 || t->may_be_old) && !t->session->is_store_checked) {
        best = (struct choice){.wait_us = TIERED_NEVER};
        consider(t, &best, (struct choice){.kind = &remote_store_check_job, .work = WORK_LOAD});
    }
    for (int work = 0; work < WORK_COUNT; work++) {
        if ((best.wanted & (1u << work)) == 0) {
            trouble_clear(&t->troubles[work]);
        }
    }
    return best;
}

static void job_ended(struct remote_job *j, const char *failure)
{
    struct tiered_log *t = j->owner;
    struct tiered_session *s = t->session;

    if (s->job_has_written) {
        tiered_log_incident(t);
    }
    if (j->is_foreign && !s->must_close) {
        s->next.is_taken = true;
        tiered_log_save(t);
        t->may_be_old = false;
        tiered_gate_set(t, GATE_OPEN);
    }
    if (failure != NULL && t->gate == GATE_PROBING && j->kind == &remote_probe_job) {
        tiered_gate_probe_failed(t);
    }
    s->job = NULL;
    s->job_has_written = false;
    tiered_log_note(t, s->work, j->kind->what, failure);
    tiered_log_wake(t, 0);
}

static bool changes_store(const struct choice *job)
{
    return job->work != WORK_LOAD;
}

static void start(struct tiered_log *t, const struct choice *job,
                  const struct remote_folder_record *folder)
{
    struct core *c = t->partition->core;
    const char *refusal = object_store_exists(c->node) ? NULL : no_store;

    if (refusal == NULL && changes_store(job)) {
        refusal = store_access_failure(store_access(c));
    }
    if (t->session->next.is_taken && (changes_store(job) || job->kind == &remote_store_check_job)) {
        refusal = REMOTE_FOLDER_TAKEN;
    }
    struct remote_job *j = refusal == NULL ? remote_job_new(c, job->kind, folder) : NULL;

    if (j == NULL) {
        tiered_log_note(t, job->work, job->kind->what, refusal == NULL ? "out of memory" : refusal);
        tiered_log_wake(t, 0);
        return;
    }
    j->owner = t;
    j->ended = job_ended;
    j->reserved_bytes = job->bytes;
    c->tiering->reserved_bytes += job->bytes;
    t->session->job = j;
    t->session->work = job->work;
    job->kind->start(j);
}

static void start_next(struct tiered_log *t)
{
    const struct remote_folder_record *folder = tiered_log_folder(t);
    const struct core *c = t->partition->core;
    struct choice job = choose(t);

    /* The topic may have been deleted while this node was down, and its folder emptied. */
    if (job.kind != NULL && (folder == NULL || registration_is_awaited(c) ||
                             (changes_store(&job) && store_access(c) == STORE_CHECKING))) {
        job = (struct choice){.wait_us = REGISTRATION_US};
    }
    if (job.kind == NULL) {
        tiering_leave_queue(t);
        tiered_log_wake(t, job.wait_us);
    } else if (tiering_take_turn(t, job.bytes)) {
        start(t, &job, folder);
    }
}

static void log_free(struct tiered_log *t)
{
    struct core *c = t->partition->core;

    partition_unobserve(t->partition, &t->observer);
    tiered_session_close(t);
    timer_wheel_cancel(&c->timers, &t->timer);
    timer_wheel_cancel(&c->timers, &t->trim_timer);
    list_remove(&c->tiering->logs, &t->link);
    clear_troubles(t);
    t->partition->holds_writes = false;
    mem_free(t);
}

/* A restored partition's local log first moves to the end of its objects. The session then finds that its map lacks them, and imports them. */
static void start_restored_log(struct tiered_log *t)
{
    enum err e = partition_start_at(t->partition, restored_start_due(t->partition));

    if (e != OK && e != ERR_AGAIN) {
        tiered_log_note(t, WORK_LOAD, "start the restored log", err_cause(e));
    }
    tiered_log_wake(t, e == OK ? 0 : APPEND_CHECK_US);
}

static void step(struct timer *timer)
{
    struct tiered_log *t = CONTAINER_OF(timer, struct tiered_log, timer);
    struct partition *p = t->partition;
    struct tiered_session *s = t->session;

    tiered_gate_check_time(t);
    if (s != NULL &&
        (s->must_close || (s->phase == TIERED_LOADED && plog_start(p->log) > s->next.range.end))) {
        tiered_session_close(t); /* the next session looks for the missing records */
        partition_remote_changed(p);
        s = NULL;
    }
    if (s == NULL && t->generation == 0) {
        log_free(t);
    } else if (s == NULL && p->replica.role.serving && restored_start_due(p) != 0) {
        start_restored_log(t);
    } else if (s == NULL && p->replica.role.serving && plog_is_known(p->log)) {
        uint64_t wait_us = tiered_until_us(t, t->troubles[WORK_LOAD].retry_us);

        if (wait_us == 0) {
            tiered_session_open(t);
            tiered_log_wake(t, 0);
        } else {
            tiered_log_wake(t, wait_us);
        }
    } else if (s != NULL && t->gate == GATE_PROBING) {
        if (tiered_gate_needs_probe(t) && tiered_log_folder(t) != NULL) {
            start(t, &(struct choice){.kind = &remote_probe_job, .work = WORK_LOAD},
                  tiered_log_folder(t));
        }
    } else if (s != NULL && s->phase == TIERED_RESUMING) {
        tiered_session_resume(t);
    } else if (s != NULL && s->job == NULL &&
               (s->phase == TIERED_LOADED || s->phase == TIERED_IMPORTING)) {
        start_next(t);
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
        timer_wheel_cancel(&t->partition->core->timers, &t->trim_timer);
        clear_troubles(t);
        t->reload = RELOAD_NONE;
    }
    tiered_gate_role_changed(t);
    tiered_log_wake(t, 0);
}

static void closed(struct partition_observer *o)
{
    log_free(log_of(o));
}

static bool is_loaded(const struct tiered_log *t)
{
    return t->session != NULL && t->session->phase == TIERED_LOADED;
}

/* A log that is lost must not give out the offsets of its objects again. So producers wait for the map, but not for a failing store. */
static enum kafka_error admit(struct partition_observer *o, const char **message)
{
    const struct tiered_log *t = log_of(o);
    enum tiered_phase phase = t->session == NULL ? TIERED_LOADING : t->session->phase;
    bool is_loading = phase == TIERED_LOADING ||
                      (phase == TIERED_IMPORTING && t->troubles[WORK_LOAD].failures == 0);

    if (is_loading && tiered_log_may_be_lost(t)) {
        *message = "The partition is empty, and its list of objects is still loading.";
        return KAFKA_LEADER_NOT_AVAILABLE;
    }
    return KAFKA_NONE;
}

static int64_t retain(struct partition_observer *o, const struct plog_retention *total,
                      const struct plog_retention *local)
{
    return is_loaded(log_of(o)) ? tiered_log_retain(log_of(o), total, local) : 0;
}

static bool trim(struct partition_observer *o, int64_t offset)
{
    return tiered_log_trim(log_of(o), offset);
}

static void trim_timed_out(struct timer *timer)
{
    trims_refuse(CONTAINER_OF(timer, struct tiered_log, trim_timer)->partition,
                 KAFKA_REQUEST_TIMED_OUT);
}

static bool remote_log(const struct partition_observer *o, struct remote_log *out)
{
    const struct tiered_log *t = log_of(o);
    const struct tiered_session *s = t->session;

    if (is_loaded(t)) {
        *out = (struct remote_log){.start = s->state.range.start,
                                   .end = s->state.range.end,
                                   .object_count = s->state.sequence - s->list.first_sequence,
                                   .failure = &t->session->read_failure};
    }
    return is_loaded(t) || t->generation == 0;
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
    if (generation == 0 && is_loaded(t)) {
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
    struct partition_observer *o = partition_observer(p, &hooks);
    struct tiered_log *t = o == NULL ? NULL : log_of(o);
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
        *t = (struct tiered_log){.partition = p,
                                 .generation = generation,
                                 .timer.fire = step,
                                 .trim_timer.fire = trim_timed_out};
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

/* ---- status ---- */

static void describe_trouble(const struct tiered_log *t, struct tiering_status *out)
{
    const struct tiered_session *s = t->session;
    uint64_t now_us = t->partition->core->now_us;

    if (!object_store_exists(t->partition->core->node)) {
        out->failure = no_store;
        out->failing_ms = (int64_t)((now_us - t->partition->opened_us) / US_PER_MS);
    } else if (s != NULL && s->map_wait_us != 0 &&
               now_us - s->map_wait_us > (uint64_t)LOAD_MS_MAX * US_PER_MS) {
        out->failure = "__remote_log_state does not respond; check its leaders and disks";
        out->failing_ms = (int64_t)((now_us - s->map_wait_us) / US_PER_MS);
    }
    for (int work = 0; work < WORK_COUNT && out->failure == NULL; work++) {
        const struct tiered_trouble *trouble = &t->troubles[work];

        if (trouble->failures > 0) {
            out->failure = trouble->why == NULL ? "out of memory" : trouble->why;
            out->failing_ms = (int64_t)((now_us - trouble->since_us) / US_PER_MS);
        }
    }
}

/* What lasts until an operator acts. */
static const char *warning_of(const struct tiered_log *t)
{
    const struct remote_folder_record *folder = tiered_log_folder(t);
    struct tiered_session *s = t->session;

    if (folder != NULL && folder->access == REMOTE_FOLDER_OF_COPY) {
        return REMOTE_IS_COPY;
    }
    if (s->state.is_taken && tiered_log_is_owned(t)) {
        return REMOTE_FOLDER_TAKEN;
    }
    if (s->state.warnings.other_end > s->state.range.start) {
        s->warning = s->warning == NULL ? mem_alloc(TIERING_FAILURE_BYTES) : s->warning;
        if (s->warning == NULL) {
            return "the partition has two histories";
        }
        (void)snprintf(
            s->warning, TIERING_FAILURE_BYTES,
            "the partition has two histories, because some offsets below %" PRId64
            " were used twice; read the other records in a spare cluster with 'weir remote restore "
            "--read-only --history %08x', then run 'weir remote reclaim --accept-loss' here",
            s->state.warnings.other_end, s->state.warnings.other_history);
        return s->warning;
    }
    return s->state.warnings.old_topic_crc != t->topic_crc
               ? NULL
               : "retention is paused, because the store had a longer retention or more partitions "
                 "for the topic; apply the values in the broker's log with 'weir topic alter', or "
                 "run 'weir remote reclaim --accept-loss'";
}

static void describe_reads(const struct tiered_log *t, struct tiering_status *out)
{
    const struct remote_read_failure *f = &t->session->read_failure;
    uint64_t now_us = t->partition->core->now_us;

    if (f->end > out->start && (f->is_missing || now_us - f->last_us < READ_FAILURE_US)) {
        out->read_failure = f->text;
        out->read_failing_ms = (int64_t)((now_us - f->since_us) / US_PER_MS);
        out->missing_offsets += f->is_missing ? f->end - MAX(f->base, out->start) : 0;
    }
}

bool tiering_status(const struct partition *p, struct tiering_status *out)
{
    const struct partition_observer *o = partition_observer(p, &hooks);

    *out = (struct tiering_status){0};
    if (!p->settings.remote.enabled || !p->replica.role.serving) {
        return false;
    }
    if (o == NULL) {
        return true;
    }
    const struct tiered_log *t = log_of(o);
    const struct tiered_session *s = t->session;

    describe_trouble(t, out);
    if (tiered_gate_awaits_store(t) && t->troubles[WORK_LOAD].failures > 0) {
        out->failure =
            "clients wait for the store, which may have records that this recovered partition "
            "lacks; to reuse their offsets instead, set remote.log.copy.disable=true, "
            "local.retention.ms=-2 and local.retention.bytes=-2 on the topic";
    }
    if (is_loaded(t)) {
        int64_t since_ms = s->unpublished_ms != 0 ? s->unpublished_ms : s->waiting_ms;

        out->is_loaded = true;
        out->is_read_only = !tiered_log_is_owned(t);
        out->failure = out->failure == NULL ? warning_of(t) : out->failure;
        out->start = s->state.range.start;
        out->end = MAX(s->state.published.end, out->start);
        out->bytes = (int64_t)s->list.data_bytes;
        out->objects = (int64_t)s->list.count;
        out->missing_offsets = s->missing_offsets;
        out->lag_bytes = (int64_t)plog_bytes_from(p->log, out->end);
        out->lag_ms = since_ms == 0 ? 0 : tiered_age_ms(t, since_ms);
        out->delete_lag_offsets = out->start - s->state.cleaned_start;
        describe_reads(t, out);
    }
    return true;
}

int64_t tiering_next_deletion_ms(const struct partition *p, bool *by_size)
{
    const struct partition_observer *o = partition_observer(p, &hooks);
    const struct tiered_log *t = o == NULL ? NULL : log_of(o);

    *by_size = false;
    if (t != NULL && is_loaded(t) && t->session->list.count > 0 &&
        (p->settings.cleanup & CLEANUP_DELETE) != 0) {
        return tiered_log_retained_ms(t, by_size);
    }
    return partition_log_start(p) == LOG_START_UNKNOWN ? INT64_MAX
                                                       : maintenance_next_deletion_ms(p, by_size);
}
