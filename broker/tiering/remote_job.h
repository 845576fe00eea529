/* broker/tiering/remote_job.h: a sequence of requests to the object store, for one topic's folder.
 *
 * A job is the first member of a larger struct. Each step starts one wait and names the next step, or ends the job. A request keeps its
 * memory until the store has finished with it, so a job can outlive its owner: it is then abandoned, and runs no further step.
 * Everything runs on one core.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/tiering/remote_layout.h"
#include "broker/tiering/store_access.h"

#define REMOTE_FOLDER_TAKEN                                                                        \
    "another cluster has restored this topic and owns its objects now; stop that cluster and run " \
    "'weir remote reclaim', or delete the topic here"

struct remote_job;

typedef void remote_step(struct remote_job *j);

struct remote_job_kind {
    const char *what; /* for messages: "upload" */
    size_t bytes;     /* of the larger struct, which begins zeroed */
    remote_step *start;
    remote_step *abandon; /* gives back what it has borrowed from its owner; may be NULL */
    remote_step *deinit;  /* frees its memory; may be NULL */
};

struct remote_job {
    const struct remote_job_kind *kind;
    struct core *core;
    const struct image *image; /* holds `folder` */
    const struct remote_folder_record *folder;
    void *owner; /* NULL if abandoned */
    /* Called once unless the job is abandoned, just before it is freed. `failure` is NULL on success. */
    void (*ended)(struct remote_job *j, const char *failure);
    size_t reserved_bytes; /* its share of the core's memory for uploads */
    struct remote_key key, after;
    struct object_request request;
    remote_step *next;
    bool has_owner_file, is_foreign; /* the results of remote_job_read_owner() */

    /* Private. */
    struct list_link link;
    struct timer timer;
    bool is_submitted, needs_ownership;
    remote_step *after_owner;
    uint8_t owner_text[REMOTE_OWNER_BYTES + 1];
    uint64_t owner_hash; /* of the last foreign text */
    int owner_reads, owner_matches;
};

/* `folder` is in the core's image. The caller sets owner and ended, and calls kind->start(). NULL if out of memory. */
struct remote_job *remote_job_new(struct core *c, const struct remote_job_kind *kind,
                                  const struct remote_folder_record *folder);
void remote_job_abandon(struct remote_job *j);

/* These end and free the job. */
void remote_job_succeed(struct remote_job *j);
void remote_job_fail(struct remote_job *j, const char *why);

/* Submits j->request, with j->key. An error ends the job, except ERR_NOT_FOUND, which `next` finds in j->request.err. */
void remote_job_submit(struct remote_job *j, remote_step *next);
void remote_job_sleep(struct remote_job *j, uint64_t us, remote_step *next);
/* Lists the folder j->key from j->after on. `next` gets the entries in j->request.list, and j->after is where the next page begins, or
 * empty after the last one. */
void remote_job_list(struct remote_job *j, uint32_t entry_max, remote_step *next);
/* Parses entry `i` of the page that a listing of a partition's folder has returned. */
struct remote_name remote_job_listed(const struct remote_job *j, uint32_t i);
/* Sets j->is_foreign. Overwrites j->key. */
void remote_job_read_owner(struct remote_job *j, remote_step *next);
/* The same, but the job fails if the folder belongs to another cluster. */
void remote_job_check_owner(struct remote_job *j, remote_step *next);

/* Looks for the cluster's heartbeat, which shows that this is the right store. Calls `next` with j->request.err OK or ERR_NOT_FOUND; at
 * once if heartbeats are off. Overwrites j->key. */
void remote_job_find_heartbeat(struct remote_job *j, remote_step *next);

/* Keys to delete, copied from a page of a listing. A zeroed struct is empty. */
struct remote_keys {
    struct bytes *at;
    uint32_t count;
};

/* Replaces the keys with those of the page for which `wanted` is true; with all, if it is NULL. ERR_NOMEM. */
enum err remote_keys_select(struct remote_keys *keys, struct remote_job *j,
                            bool (*wanted)(struct remote_job *j, struct bytes key));
void remote_keys_deinit(struct remote_keys *keys);
/* There must be at least one key. */
void remote_job_delete(struct remote_job *j, const struct remote_keys *keys, remote_step *next);

/* For tiering.c: frees the jobs that the store has not finished at shutdown. */
void remote_jobs_free(struct core *c);
