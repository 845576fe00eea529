/* broker/tiering/tiered_log.h: one tiered partition. Only this folder includes it. Everything runs on the partition's core.
 *
 * LOG        Every replica has a tiered_log, which observes the partition.
 * SESSION    What only the leader has: the open durable map, the list of objects, and at most one job (remote_job.h).
 * STATE      `next` is what the leader has decided, and `state` is what the map has committed. Only `state` is shown to clients or
 *            allows a deletion. To change the state, edit `next` and call tiered_log_save().
 * PUBLISHED  Described by a manifest in the bucket.
 * INTENTION  state.sweep_from: a record, committed before a write, that unreferenced objects may exist from an offset on.
 * INCIDENT   A write whose outcome is unknown, after a failure or a change of leader. Sweeps then delete what it has left.
 * IMPORT     A job that rebuilds the list from the bucket. A log that lacks uploaded records then resumes, or catches up, at their end.
 * HISTORY    A random id of objects that agree on the record at each offset. A partition that reuses offsets begins a new history.
 * GATE       Holds the partition's clients while its log may be older than the bucket.
 */
#pragma once

#include "broker/partition/remote_log.h"
#include "broker/tiering/remote_job.h"
#include "broker/tiering/remote_list.h"
#include "broker/tiering/tiering.h"
#include "broker/tiering/tiering_core.h"

#define TIERED_NEVER       UINT64_MAX
#define TIERED_NO_STORE    "weir.remote.url is not set on this broker"
#define TIERED_WRONG_STORE "it has none of this partition's objects; check weir.remote.url"

enum { TIERED_GROUP_BYTES = 8 }; /* a generation as the name of a group in the map */

enum tiered_phase {
    TIERED_LOADING,   /* the map is being read */
    TIERED_IMPORTING, /* the list is being rebuilt from the bucket */
    TIERED_RESUMING,  /* the local log is being moved to the end of the objects */
    TIERED_STORING,   /* the first state of this session is not committed yet */
    TIERED_LOADED,
    TIERED_DROPPING, /* tiering was disabled, and the map is being emptied */
};

/* Each kind of work has its own backoff, so that a store that refuses deletions still gets uploads. */
enum tiered_work { WORK_LOAD, WORK_WRITE, WORK_SWEEP, WORK_REWRITE, WORK_COUNT };

struct tiered_retry {
    uint32_t failures; /* consecutive failures */
    uint64_t since_us, due_us;
    char *why; /* NULL if there was no memory */
};

/* Whether the leader serves clients; see write_gate.c. */
enum tiered_gate {
    GATE_PROBING,   /* closed: the log may be older than the bucket */
    GATE_COMPARING, /* closed briefly: the probe has passed, and the full comparison is running */
    GATE_BEHIND,    /* closed: the bucket has later offsets */
    GATE_UNCHECKED, /* open: the store did not respond, or an earlier leader is trusted */
    GATE_OPEN,
};

/* Why a session is closed and loaded again. */
enum tiered_reload {
    RELOAD_NONE,
    RELOAD_IMPORT, /* the bucket has something that the map does not know */
    RELOAD_EMPTY,  /* the bucket has lost the folder, and the local log has all records */
};

struct tiered_session {
    struct durable_map *map;
    struct remote_key folder; /* of the partition */
    int32_t epoch;
    enum tiered_phase phase;
    struct remote_state state, sent, next;
    uint64_t sent_mark;      /* the map's mark for `sent`; 0 if no commit is pending */
    bool is_dirty;           /* `next` is to be sent after `sent` */
    uint64_t map_wait_us;    /* since when a load or commit has been pending, or 0 */
    int64_t missing_offsets; /* offsets in state.range that no object has */
    struct remote_list list; /* from state.range.start to next.range.end */
    size_t charged_bytes;    /* for the list, to MEMORY_OBJECT_LISTS */

    /* While loading. */
    struct remote_pages pages;
    bool has_state, is_corrupt;
    bool is_replaced;       /* an import has replaced the list, so the map must be emptied */
    int64_t old_generation; /* an earlier generation that is still in the map, or 0 */
    int64_t valid_end;      /* the list and the log agree before this offset */
    uint64_t unstored_page; /* the next page of an imported list to store, or 0 */

    struct buf sequences; /* the first empty batches of the gap; see uploaded_sequences.c */
    struct buf markers;   /* batches that end the transactions which are open at next.range.end */
    uint64_t start_mark;  /* of replica_start_set() while resuming; 0: none */
    bool starts_only;     /* the session closes when the log has reached its restored end */
    bool must_close;      /* the next step() closes the session, and opens a new one */

    struct remote_job *job;
    enum tiered_work work;
    struct {
        remote_step *next;
        bool has_own, has_newer, is_whole;
    } comparison;                            /* the state of tiered_job_compare() */
    int job_commits;                         /* how many more commits the job waits for */
    bool job_has_written;                    /* a failure of the job is an incident */
    bool is_owner_checked, is_store_checked; /* at least once in this session */
    bool is_folder_lost;                     /* the store has none of the published objects */
    struct remote_published attempted; /* the last manifest that this session has tried to write */
    uint64_t fenced_hash;              /* hash of the last keys that were listed before a commit */
    /* The transactions that began before `stable` have ended before `end`. */
    struct {
        int64_t stable, end;
    } closing;
    int64_t upload_end;  /* the end offset of the next upload */
    int64_t expired_end; /* local retention would delete the records before this offset */
    int64_t swept_start; /* how far the last sweep has looked for expired objects */
    int64_t trim_start;  /* the highest start that a trim has asked to publish */
    uint64_t published_us, start_moved_us;
    /* The upload quota that is charged and not used yet. It passes to the next object if a job yields to a trim. */
    struct tiered_quota {
        int64_t rate;
        size_t bytes;
        uint64_t until_us;
    } quota;
    uint64_t incident_us, sweep_due_us; /* the last incident, and its next sweep; 0: none */
    bool awaits_replica; /* more sweeps follow when all replicas are reachable again */
    bool has_shortened;  /* some entry may end before its object */
    struct remote_read_failure read_failure;
    char *warning; /* room for tiering_status.failure; NULL until needed */

    /* Wall-clock times since which the records from next.range.end, and from state.published.end, have waited. 0: there are none. */
    int64_t waiting_ms, unpublished_ms;
    bool is_caught_up; /* the last check found no record after next.range.end */
    struct {
        int64_t offset, ms; /* the records from `offset` on became stable after `ms` */
    } mark;
};

struct tiered_log {
    struct partition_observer observer;
    struct partition *partition;
    struct list_link link, waiting_link; /* in struct tiering */
    int64_t generation;                  /* of its folder; 0 after tiering was disabled */
    uint32_t topic_crc;
    int32_t reclaim_term, forced_term; /* the last ones seen, of the folder and of the partition */
    enum tiered_gate gate;
    enum tiered_reload reload;
    /* 1 + the base offset of the last missing object that caused a read-only list to be imported again. */
    int64_t refreshed_base;
    bool may_be_old;     /* not compared with the bucket since startup or a forced recovery */
    bool trusts_leader;  /* this replica relies on a leader's check; see write_gate.c */
    uint64_t probed_us;  /* when the probe last made progress */
    int64_t followed_ms; /* wall-clock time since which another replica has led; 0: none has */
    /* Kept between sessions, because the map cannot store them below feature level 5. */
    struct remote_warnings warnings;
    struct timer timer;
    uint64_t wake_us; /* when `timer` fires */
    struct tiered_retry retries[WORK_COUNT];
    struct tiered_session *session; /* NULL unless this replica leads */
};

/* ---- tiered_log.c: the observer ---- */

/* Creates, updates or removes the partition's tiered_log. `folder` is NULL if the partition is not tiered. ERR_NOMEM. */
enum err tiered_log_configure(struct partition *p, const struct remote_folder_record *folder);
/* Makes the log check for work within `delay_us`. Does nothing for TIERED_NEVER. */
void tiered_log_wake(struct tiered_log *t, uint64_t delay_us);
/* Returns NULL if the partition has no tiered_log. */
struct tiered_log *tiered_log_of(const struct partition *p);
/* Returns the folder's record, or NULL if the core's image has another folder for the topic, or none. */
const struct remote_folder_record *tiered_log_folder(const struct tiered_log *t);

/* May this cluster change the folder, according to its metadata? */
bool tiered_log_is_owned(const struct tiered_log *t);

static inline bool tiered_log_is_loaded(const struct tiered_log *t)
{
    return t->session != NULL && t->session->phase == TIERED_LOADED;
}

/* ---- tiered_schedule.c ---- */

/* Both functions need a session. If no job can start now, the log is woken later. */
void tiered_log_start_job(struct tiered_log *t);
void tiered_log_start_probe(struct tiered_log *t);
/* Logs a failure and backs off, or ends the backoff if `failure` is NULL. `what` completes the text "cannot ...". */
void tiered_log_report(struct tiered_log *t, enum tiered_work work, const char *what,
                       const char *failure);
void tiered_log_clear_retries(struct tiered_log *t);
/* Logs the progress of a session at debug level. */
void tiered_log_debug(const struct tiered_log *t, const char *state, const char *what);

/* ---- write_gate.c ---- */

/* Call when the log gets a folder, and whenever its topic or folder may have changed. */
void tiered_gate_configure(struct tiered_log *t, const struct remote_folder_record *folder,
                           bool is_first);
void tiered_gate_role_changed(struct tiered_log *t);
/* Sets the gate and partition.holds_writes. Also call it, with t->gate, after the session's phase has changed. */
void tiered_gate_set(struct tiered_log *t, enum tiered_gate gate);
/* Ends GATE_COMPARING, or a follower's GATE_PROBING, when its time is over. */
void tiered_gate_check_time(struct tiered_log *t);
/* For GATE_PROBING, with a session. Returns true if remote_probe_job must start now. Otherwise the log is woken again. */
bool tiered_gate_needs_probe(struct tiered_log *t);
void tiered_gate_probe_failed(struct tiered_log *t);
/* Returns true if clients are held until the store responds, because the log is known to be old. */
bool tiered_gate_awaits_store(const struct tiered_log *t);
/* Notes in the session's `next` that the log is not older than the bucket. Returns true if that has changed the state. */
bool tiered_gate_note_checked(struct tiered_log *t);

/* ---- remote_store_check.c ---- */

/* Runs `next` if the folder has what this partition has published, and nothing newer. Otherwise it ends the job. Overwrites j->key and
 * j->after. */
void tiered_job_compare(struct remote_job *j, remote_step *next);

/* ---- tiered_session.c ---- */

void tiered_session_open(struct tiered_log *t);
/* Does nothing if the log has no session. */
void tiered_session_close(struct tiered_log *t);
/* Updates the charge for the list of objects, if there is a session. */
void tiered_session_charge(struct tiered_log *t);
/* Empties the map of a loaded session, and then closes the session. */
void tiered_session_drop(struct tiered_log *t);
/* Ends the import, and takes over the list, which becomes empty. If `found` is NULL, the map's state stays. If `valid_end` is not
 * INT64_MAX, a new history begins there. With `resumes`, the log first moves to the end of the objects. */
void tiered_session_adopt(struct tiered_log *t, const struct remote_state *found,
                          struct remote_list *list, int64_t valid_end, bool resumes);
/* Reconciles the state with the log, and commits it. */
void tiered_session_reconcile(struct tiered_log *t);
/* Returns true if the log may catch up with its objects. A copying mirror may not, because its source decides its offsets. */
bool tiered_log_may_resume(const struct tiered_log *t);

/* Continues TIERED_RESUMING. It may close the session. In tiered_resume.c. */
void tiered_session_resume(struct tiered_log *t);
/* True if the local log starts at 0, or where it was restored, and has no records. It may have the empty batches of an interrupted TIERED_RESUMING. */
bool tiered_log_is_blank(const struct tiered_log *t);
/* True if the log is blank, and may be so because its only replica has lost its disk. */
bool tiered_log_may_be_lost(const struct tiered_log *t);

/* ---- tiered_state.c ---- */

void tiered_map_drop(struct tiered_session *s, int64_t generation);
/* Removes the pages with keys from `from` up to, but not including, `end`. */
void tiered_map_remove_pages(struct tiered_log *t, uint64_t from, uint64_t end);
/* For TIERED_STORING: stores an imported list a part at a time, and then the state. */
void tiered_map_store(struct tiered_log *t);
/* The map's committed() callback. */
void tiered_map_committed(void *context, uint64_t mark);

/* Starts to commit `next`. */
void tiered_log_save(struct tiered_log *t);
/* Stores the page of entry `i` of the list. */
void tiered_log_save_entry(struct tiered_log *t, size_t i);
/* Saves `next`, and runs the step when it is committed. That also proves that no other leader had opened the map before this call. */
void tiered_job_commit(struct remote_job *j, remote_step *next);
/* Like tiered_job_commit(), with the intention to write at `offset`. A retry commits nothing. */
void tiered_job_intend(struct remote_job *j, int64_t offset, remote_step *next);
/* Withdraws the intention unless sweeps are planned, commits, and ends the job. */
void tiered_job_finish(struct remote_job *j);
/* Records an incident, and schedules its sweeps. */
void tiered_log_plan_sweeps(struct tiered_log *t);

/* ---- remote_retention.c ---- */

/* The hooks of these names in partition_observer.h. */
int64_t tiered_log_retain(struct tiered_log *t, const struct plog_retention *total,
                          const struct plog_retention *local);
bool tiered_log_trim(struct tiered_log *t, int64_t offset);
bool tiered_log_publish_start(struct tiered_log *t, int64_t offset);
/* True if a trim waits for the next manifest. The log has a session. */
bool tiered_log_delays_trim(const struct tiered_log *t);
/* Like plog_retained_ms(), for the first object. The session is loaded, and has an object. */
int64_t tiered_log_retained_ms(const struct tiered_log *t, bool *by_size);
/* Continues the waiting trims, and moves the local start up to the committed log start. The session is loaded. */
void tiered_log_follow_start(struct tiered_log *t);

/* ---- the jobs, each in its file. The functions return how long until the job is due, or TIERED_NEVER. ---- */

extern const struct remote_job_kind remote_import_job, remote_upload_job, remote_publish_job,
    remote_sweep_job, remote_rewrite_job, remote_store_check_job, remote_probe_job;

/* *bytes is the memory that the job needs. */
uint64_t remote_upload_due_us(struct tiered_log *t, size_t *bytes);
uint64_t remote_rewrite_due_us(struct tiered_log *t, size_t *bytes);
uint64_t remote_publish_due_us(const struct tiered_log *t);
/* Like remote_publish_due_us(), with the shorter interval that applies while a trim waits. */
uint64_t remote_publish_early_us(const struct tiered_log *t);
uint64_t remote_sweep_due_us(struct tiered_log *t);
/* The offset from which the backup keeps expired objects, or INT64_MAX. */
int64_t remote_sweep_limit(const struct tiered_log *t);

/* Milliseconds since a wall-clock time, at least 0. */
static inline int64_t tiered_age_ms(const struct tiered_log *t, int64_t since_ms)
{
    return MAX(t->partition->core->wall_ms - since_ms, 0);
}

static inline uint64_t tiered_until_us(const struct tiered_log *t, uint64_t at_us)
{
    return at_us - MIN(at_us, t->partition->core->now_us);
}
