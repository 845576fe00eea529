/* broker/tiering/remote_job.h: a task (broker/calls/task.h) that works on one topic's folder in the object store.
 *
 * A job is the first member of a larger struct. Each step starts one wait and names the next step, or ends the job. A store request keeps
 * its memory until the store has finished with it, so a job can outlive its owner. Such a job is abandoned, and runs no further step.
 * Everything runs on one core.
 */
#pragma once

#include "broker/calls/task.h"
#include "broker/core/core.h"
#include "broker/tiering/remote_manifest.h"
#include "broker/tiering/store_access.h"
#include "storage/plog.h"

#define REMOTE_FOLDER_TAKEN                                                                     \
    "another cluster has restored this topic, or reclaimed it, and owns its objects now; stop " \
    "that cluster and run 'weir remote reclaim', or delete the topic here"

struct remote_job;

typedef void remote_step(struct remote_job *j);

struct remote_job_kind {
    const char *what; /* for messages: "upload" */
    size_t bytes;     /* the size of the struct that embeds the job, which starts zeroed */
    remote_step *start;
    remote_step *deinit; /* frees its memory; may be NULL */
};

/* What a job is waiting for. */
enum remote_job_state {
    JOB_RUNNING,
    JOB_SLEEPING,
    JOB_AWAITS_STORE,
    JOB_AWAITS_LOG,
    JOB_AWAITS_COMMIT,
    JOB_AWAITS_CONTROLLER
};

struct remote_job {
    struct task task; /* its arena holds manifests and lists of keys */
    enum remote_job_state state;
    const struct remote_job_kind *kind;
    struct core *core;
    const struct image *image; /* holds `folder` */
    const struct remote_folder_record *folder;
    union { /* the owner */
        struct tiered_log *log;
        struct remote_purge *purge;
    };
    /* Called once unless the job is abandoned, just before it is freed. `failure` is NULL on success. */
    void (*ended)(struct remote_job *j, const char *failure);
    size_t reserved_bytes; /* the job's share of the core's memory for uploads */
    struct remote_key key, after;
    struct object_request request;
    struct plog_read read;
    bool has_owner_file, is_foreign; /* the results of remote_job_read_owner() */

    /* Private. */
    struct list_link link;
    remote_step *next;
    enum remote_owner_use { OWNER_FOR_CALLER, OWNER_FOR_CHANGE, OWNER_FOR_IMPORT } owner_use;
    remote_step *after_owner, *after_backup;
    uint8_t owner_text[REMOTE_OWNER_FILE_BYTES_MAX + 1];
    uint64_t owner_hash; /* the hash of the owner file's content at the last read */
    int owner_reads, owner_matches;
};

/* Creates a job for a folder of the core's image. The caller sets the owner and `ended`, and calls kind->start(). Returns NULL if
 * out of memory. */
struct remote_job *remote_job_new(struct core *c, const struct remote_job_kind *kind,
                                  const struct remote_folder_record *folder);
void remote_job_abandon(struct remote_job *j);

/* Both functions end and free the job. */
void remote_job_succeed(struct remote_job *j);
void remote_job_fail(struct remote_job *j, const char *why);

/* Submits j->request, with j->key. An error ends the job, except ERR_NOT_FOUND, which `next` finds in j->request.err. */
void remote_job_submit(struct remote_job *j, remote_step *next);
void remote_job_sleep(struct remote_job *j, uint64_t us, remote_step *next);
/* Starts j->read, a read of a local log. `next` may run before this function returns. The result is released when the job ends; release
 * it yourself before another read. */
void remote_job_read_log(struct remote_job *j, remote_step *next);
/* Like task_call(). `next` finds the result in j->task.err. */
void remote_job_call(struct remote_job *j, struct task_call call, remote_step *next);
/* Waits until the owner calls remote_job_resume() with the same state. */
void remote_job_wait(struct remote_job *j, enum remote_job_state state, remote_step *next);
void remote_job_resume(struct remote_job *j, enum remote_job_state state);
/* Lists the folder j->key from j->after on. `next` gets the entries in j->request.list, and j->after is where the next page begins, or
 * empty after the last one. */
void remote_job_list(struct remote_job *j, uint32_t entry_max, remote_step *next);
/* Parses entry `i` of the page that a listing of a partition's folder has returned. */
struct remote_name remote_job_listed(const struct remote_job *j, uint32_t i);
/* Reads the owner file, and sets j->is_foreign if it names another cluster, or a later reclaim by a copy. Overwrites j->key. */
void remote_job_read_owner(struct remote_job *j, remote_step *next);
/* Like remote_job_read_owner(), but the job fails if the folder belongs to another cluster. */
void remote_job_check_owner(struct remote_job *j, remote_step *next);
/* Like remote_job_check_owner(), but accepts a later reclaim. A backup from before it must still continue after the uploaded records. */
void remote_job_check_owner_id(struct remote_job *j, remote_step *next);

/* Looks for the cluster's heartbeat, which shows that this is the right store. Calls `next` with j->request.err OK or ERR_NOT_FOUND; at
 * once if heartbeats are off. Overwrites j->key. */
void remote_job_find_heartbeat(struct remote_job *j, remote_step *next);

/* Without heartbeats, nothing tells old metadata that a backup needs the objects. This then fails the job if the store has a backup of
 * this cluster from a later term. A core checks that once. Overwrites j->key and j->after. */
void remote_job_check_backup(struct remote_job *j, remote_step *next);

/* A manifest as a listing shows it. */
struct listed_manifest {
    struct remote_manifest_name name; /* its revision is 0 if there is none */
    uint64_t bytes;
};

/* Empties the job's arena, and downloads a manifest into it. Overwrites j->key. */
void remote_job_get_manifest(struct remote_job *j, int32_t partition, struct listed_manifest m,
                             remote_step *next);
/* Parses the download. Call it from the `next` of remote_job_get_manifest(). Fails with
 * ERR_NOT_FOUND, or an error of remote_manifest_parse(). The job must end after ERR_NOMEM. */
enum err remote_job_parse_manifest(struct remote_job *j, struct remote_manifest *out);

/* Keys to delete, copied from a page of a listing. A zeroed struct is empty. */
struct remote_keys {
    struct bytes *at;
    uint32_t count;
};

/* Empties the job's arena, and copies into it the keys of the listed page for which wanted() is true. ERR_NOMEM. */
enum err remote_keys_select(struct remote_keys *keys, struct remote_job *j,
                            bool (*wanted)(struct remote_job *j, struct bytes key));
/* There must be at least one key. */
void remote_job_delete(struct remote_job *j, const struct remote_keys *keys, remote_step *next);

/* For tiering.c: frees the jobs that the store has not finished at shutdown. */
void remote_jobs_free(struct core *c);
