/* broker/tiering/remote_purge.c: empties each deleted folder several times, and then has the controller remove its record.
 *
 * NODE   The live broker with the lowest id does the work. That broker may have no store, so the other nodes join in after
 *        BACKUP_TIMEOUTS request timeouts. Doing the work twice does no harm.
 * REPEAT Leaders may still be uploading when the deletion is committed, so the folder is emptied on the schedule of an incident.
 * STORE  In a wrong store every folder is empty. So a node that has never seen a key in the folder removes the record only if its store
 *        has the cluster's heartbeat. The node may have written that heartbeat itself, so it also lets the other brokers try first.
 * REPORT Without heartbeats, only an empty folder tells a restore of the deletion. So the first emptying is reported to the controller.
 * OWNER  The record of a read-only folder is removed at once. An owner file is overwritten with REMOTE_OWNER_NOBODY.
 */
#include "broker/tiering/remote_purge.h"

#include "base/err_explain.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/sort.h"
#include "broker/core/node.h"
#include "broker/image/internal_topics.h"
#include "broker/image/remote_folders.h"
#include "broker/tiering/remote_job.h"
#include "broker/tiering/shared_objects.h"
#include "broker/tiering/tiering.h"
#include "broker/tiering/tiering_core.h"
#include "schema/alter_remote_folders.h"
#include "schema/apis.h"
#include "schema/remove_remote_folder.h"

#include <stdio.h>

#define NO_CONTROLLER "the controller does not respond"

enum { BACKUP_TIMEOUTS = 40, UNSEEN_TIMEOUTS = 60, ACCESS_US = 500 * 1000 };

struct folder {
    struct list_link link; /* in the order of the records */
    struct uuid topic_id;
    int64_t generation;
    uint64_t seen_us, due_us;
    uint32_t failures;
    bool has_had_keys;
    enum { /* the check for other users of the folder; see tiering_purge_awaits() */
           RELEASE_NOT_REQUESTED,
           RELEASE_AWAITED,
           RELEASE_GRANTED,
    } release;
};

struct remote_purge {
    struct core *core;
    struct list folders;
    struct timer timer;
    struct remote_job *job;
    struct folder *current; /* the folder of the running job */
    uint64_t begun_us;
    char failure[TIERING_FAILURE_BYTES];
};

struct purge_job {
    struct remote_job job;
    struct remote_keys keys;
    struct remote_key after; /* where the next page begins */
    struct bytes content;
    struct remove_remote_folder_response response;
    struct alter_remote_folders_response report_response;
};

/* ---- one folder ---- */

static bool is_not_owner_file(struct remote_job *j, struct bytes key)
{
    struct remote_key owner;

    remote_owner_key(j->folder, &owner);
    return !bytes_equal(key, remote_key_view(&owner));
}

static remote_step listed, read_owner, delete_page, list_more, report, reported, emptied,
    heartbeat_read, remove_record, removed;

static void start(struct remote_job *j)
{
    const char *refusal = store_access_failure(store_access(j->core));

    if (!remote_folder_is_owned(j->image, j->folder)) {
        remove_record(j);
    } else if (refusal != NULL) {
        remote_job_fail(j, refusal);
    } else {
        remote_topic_folder(j->folder, &j->key);
        remote_job_list(j, 0, listed);
    }
}

static void listed(struct remote_job *j)
{
    struct purge_job *job = (struct purge_job *)j;
    enum err e = remote_keys_select(&job->keys, j, is_not_owner_file);

    if (e != OK) {
        remote_job_fail(j, err_explain(e));
    } else if (j->request.list.entry_count > 0) {
        j->purge->current->has_had_keys = true;
        job->after = j->after;
        remote_job_check_backup(j, read_owner);
    } else {
        list_more(j);
    }
}

static void read_owner(struct remote_job *j)
{
    j->after = ((struct purge_job *)j)->after;
    remote_job_read_owner(j, delete_page);
}

static void delete_page(struct remote_job *j)
{
    const struct remote_keys *keys = &((struct purge_job *)j)->keys;
    struct folder *f = j->purge->current;

    ASSERT(j->folder->deleted);
    if (j->is_foreign) {
        report(j);
    } else if (j->has_owner_file && f->release != RELEASE_GRANTED &&
               store_has_heartbeats(j->core)) {
        f->release = RELEASE_AWAITED;
        remote_job_succeed(j);
    } else if (keys->count > 0) {
        remote_job_delete(j, keys, list_more);
    } else {
        list_more(j);
    }
}

static void list_more(struct remote_job *j)
{
    if (j->after.len == 0) {
        report(j);
    } else {
        remote_topic_folder(j->folder, &j->key);
        remote_job_list(j, 0, listed);
    }
}

static void report(struct remote_job *j)
{
    struct alter_remote_folders_request_deletion deletion = {.topic_id = j->folder->topic_id,
                                                             .generation = j->folder->generation};
    const struct alter_remote_folders_request request = {.deletions = {&deletion, 1}};

    if (store_has_heartbeats(j->core) || !j->folder->is_deletion_pending) {
        emptied(j);
        return;
    }
    remote_job_call(j,
                    (struct task_call){.to = task_controller(),
                                       .api = API_ALTER_REMOTE_FOLDERS,
                                       .in = &request,
                                       .out = &((struct purge_job *)j)->report_response},
                    reported);
}

static void reported(struct remote_job *j)
{
    if (j->task.err == OK && ((struct purge_job *)j)->report_response.error_code == KAFKA_NONE) {
        emptied(j);
    } else {
        remote_job_fail(j, NO_CONTROLLER);
    }
}

static void emptied(struct remote_job *j)
{
    const struct remote_purge *purge = j->purge;

    if (tiering_next_sweep_us(j->core, purge->current->seen_us, purge->begun_us) != 0) {
        remote_job_succeed(j);
    } else if (j->has_owner_file && !j->is_foreign) {
        struct purge_job *job = (struct purge_job *)j;

        job->content = REMOTE_OWNER_NOBODY;
        remote_owner_key(j->folder, &j->key);
        j->request = (struct object_request){.verb = OBJECT_PUT, .put = {&job->content, 1}};
        remote_job_submit(j, remove_record);
    } else if (purge->current->has_had_keys ||
               image_topic_by_name(j->core->image, REMOTE_STATE_TOPIC) == NULL) {
        remove_record(j); /* without __remote_log_state, nothing was uploaded */
    } else {
        remote_job_find_heartbeat(j, heartbeat_read);
    }
}

static void heartbeat_read(struct remote_job *j)
{
    const struct remote_purge *purge = j->purge;
    const struct core *c = j->core;

    if (j->request.err != OK) {
        remote_job_fail(j, REMOTE_NO_HEARTBEAT);
    } else if (c->peers != NULL && image_broker_count(c->image) > 1 &&
               purge->begun_us <
                   purge->current->seen_us + UNSEEN_TIMEOUTS * tiering_timeout_us(c)) {
        remote_job_succeed(j); /* the job runs again after a request timeout */
    } else {
        remove_record(j);
    }
}

static void remove_record(struct remote_job *j)
{
    struct purge_job *job = (struct purge_job *)j;
    struct remove_remote_folder_request request = {.topic_id = j->folder->topic_id,
                                                   .generation = j->folder->generation};

    if (j->is_foreign) {
        log_warn("the objects of a deleted topic are kept, because another cluster has restored it",
                 "topic=%.*s", BYTES_ARG(j->folder->topic_name));
    }
    remote_job_call(j,
                    (struct task_call){.to = task_controller(),
                                       .api = API_REMOVE_REMOTE_FOLDER,
                                       .in = &request,
                                       .out = &job->response},
                    removed);
}

static void removed(struct remote_job *j)
{
    const struct purge_job *job = (struct purge_job *)j;

    remote_job_fail(j, j->task.err == OK && job->response.error_code == KAFKA_NONE ? NULL
                                                                                   : NO_CONTROLLER);
}

static const struct remote_job_kind purge_job_kind = {"delete objects", sizeof(struct purge_job),
                                                      start, NULL};

/* ---- all folders ---- */

static void wake(struct remote_purge *purge, uint64_t delay_us)
{
    timer_wheel_cancel(&purge->core->timers, &purge->timer);
    core_timer(purge->core, &purge->timer, delay_us);
}

static void ended(struct remote_job *j, const char *failure)
{
    struct remote_purge *purge = j->purge;
    struct folder *f = purge->current;
    struct core *c = purge->core;

    if (failure == NULL) {
        uint64_t due_us = tiering_next_sweep_us(c, f->seen_us, purge->begun_us);

        f->due_us = due_us != 0
                        ? due_us
                        : c->now_us + tiering_timeout_us(c); /* until the image has the removal */
        f->failures = 0;
    } else {
        (void)snprintf(purge->failure, sizeof(purge->failure), "%s", failure);
        if ((f->failures & (f->failures + 1)) == 0) {
            log_warn("cannot delete the objects of a topic, retrying", "topic=%.*s cause=\"%s\"",
                     BYTES_ARG(j->folder->topic_name), failure);
        }
        f->due_us = c->now_us + tiering_backoff_us(c, f->failures++);
    }
    purge->job = NULL;
    purge->current = NULL;
    wake(purge, 0);
}

static bool is_responsible(const struct core *c)
{
    for (int32_t i = 0; c->peers != NULL && i < image_broker_count(c->image); i++) {
        if (image_broker_is_live(image_broker_at(c->image, i))) {
            return image_broker_at(c->image, i)->id == c->node->broker_id;
        }
    }
    return true;
}

static void step(struct timer *timer)
{
    struct remote_purge *purge = CONTAINER_OF(timer, struct remote_purge, timer);
    struct core *c = purge->core;
    uint64_t hold_us = is_responsible(c) ? 0 : BACKUP_TIMEOUTS * tiering_timeout_us(c),
             due_us = UINT64_MAX;
    struct folder *first = NULL;
    bool is_retrying = false;

    list_for_each (&purge->folders, link) {
        struct folder *f = CONTAINER_OF(link, struct folder, link);

        if (MAX(f->due_us, f->seen_us + hold_us) < due_us) {
            due_us = MAX(f->due_us, f->seen_us + hold_us);
            first = f;
        }
        is_retrying |= f->failures > 0 && f->seen_us + hold_us <= c->now_us;
    }
    if (!is_retrying) { /* each failed folder has since succeeded, or another node has taken it over */
        purge->failure[0] = '\0';
    }
    if (purge->job != NULL || first == NULL) {
        return;
    }
    const struct remote_folder_record *record =
        image_record_find(c->image, RECORDS_REMOTE_FOLDER,
                          &(struct remote_folder_record){.topic_id = first->topic_id,
                                                         .generation = first->generation});

    if (record != NULL && remote_folder_is_owned(c->image, record) &&
        store_access(c) == STORE_CHECKING &&
        image_topic_by_name(c->image, REMOTE_STATE_TOPIC) != NULL) {
        due_us = MAX(due_us, c->now_us + ACCESS_US);
    }
    purge->job = due_us > c->now_us || record == NULL || !tiering_may_empty(c->image, record)
                     ? NULL
                     : remote_job_new(c, &purge_job_kind, record);
    if (purge->job == NULL) {
        wake(purge, due_us > c->now_us ? due_us - c->now_us : tiering_backoff_us(c, 0));
        return;
    }
    purge->current = first;
    purge->begun_us = c->now_us;
    purge->job->purge = purge;
    purge->job->ended = ended;
    start(purge->job);
}

static void forget(struct remote_purge *purge, struct folder *f)
{
    if (f == purge->current) {
        remote_job_abandon(purge->job);
        purge->job = NULL;
        purge->current = NULL;
    }
    mem_free(f);
}

static int compare(const struct folder *f, const struct remote_folder_record *r)
{
    int order = uuid_compare(f->topic_id, r->topic_id);

    return order != 0 ? order : COMPARE(f->generation, r->generation);
}

static struct folder *first_folder(const struct remote_purge *purge)
{
    struct list_link *first = list_first(&purge->folders);

    ASSERT(first != NULL);
    return CONTAINER_OF(first, struct folder, link);
}

/* Makes the list match the image's deleted folders. Both are sorted, so one rotation of the list is enough. */
static enum err merge(struct remote_purge *purge)
{
    const struct core *c = purge->core;
    size_t left = purge->folders.len;
    enum err e = OK;

    for (int32_t i = 0; i < image_record_count(c->image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *r = image_record_at(c->image, RECORDS_REMOTE_FOLDER, i);
        bool is_due = tiering_may_empty(c->image, r);

        for (; is_due && left > 0 && compare(first_folder(purge), r) < 0; left--) {
            forget(purge, CONTAINER_OF(list_take(&purge->folders), struct folder, link));
        }
        if (is_due && left > 0 && compare(first_folder(purge), r) == 0) {
            list_add_last(&purge->folders, list_take(&purge->folders));
            left--;
        } else if (is_due) {
            struct folder *f = mem_alloc(sizeof(*f));

            if (f == NULL) {
                e = ERR_NOMEM;
                continue;
            }
            *f = (struct folder){
                .topic_id = r->topic_id, .generation = r->generation, .seen_us = c->now_us};
            list_add_last(&purge->folders, &f->link);
        }
    }
    for (; left > 0; left--) {
        forget(purge, CONTAINER_OF(list_take(&purge->folders), struct folder, link));
    }
    return e;
}

enum err remote_purge_follow(struct core *c)
{
    struct remote_purge *purge = c->tiering->purge;

    if (!object_store_exists(c->node) ||
        (purge == NULL && image_record_count(c->image, RECORDS_REMOTE_FOLDER) == 0)) {
        return OK;
    }
    if (purge == NULL) {
        purge = c->tiering->purge = mem_zalloc(1, sizeof(*purge));
        if (purge == NULL) {
            return fail(ERR_NOMEM, "out of memory for tiered storage");
        }
        purge->core = c;
        purge->timer.fire = step;
    }
    wake(purge, 0);
    return merge(purge);
}

static struct folder *find_awaiting(const struct core *c, const struct remote_folder_record *r)
{
    if (r->deleted && c->tiering->purge != NULL) {
        list_for_each (&c->tiering->purge->folders, link) {
            struct folder *f = CONTAINER_OF(link, struct folder, link);

            if (f->release == RELEASE_AWAITED && compare(f, r) == 0) {
                return f;
            }
        }
    }
    return NULL;
}

bool tiering_purge_awaits(const struct core *c, const struct remote_folder_record *folder)
{
    return find_awaiting(c, folder) != NULL;
}

void tiering_purge_allow(struct core *c, const struct remote_folder_record *folder)
{
    struct folder *f = find_awaiting(c, folder);

    if (f != NULL) {
        f->release = RELEASE_GRANTED;
        f->due_us = 0;
        wake(c->tiering->purge, 0);
    }
}

const char *tiering_purge_failure(const struct core *c)
{
    const struct remote_purge *purge = c->tiering->purge;

    return purge != NULL && purge->failure[0] != '\0' ? purge->failure : NULL;
}

void remote_purge_free(struct core *c)
{
    struct remote_purge *purge = c->tiering->purge;

    if (purge != NULL) {
        while (!list_empty(&purge->folders)) {
            forget(purge, CONTAINER_OF(list_take(&purge->folders), struct folder, link));
        }
        timer_wheel_cancel(&c->timers, &purge->timer);
        mem_free(purge);
        c->tiering->purge = NULL;
    }
}
