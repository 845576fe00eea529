/* broker/tiering/remote_job.c: the lifetime of jobs, their requests, and the metrics of those.
 *
 * A job counts against the core's limits until it is freed, even if it is abandoned.
 */
#include "broker/tiering/remote_job.h"

#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/image/backup_state.h"
#include "broker/image/remote_folders.h"
#include "broker/tiering/cluster_name.h"
#include "broker/tiering/tiering_core.h"

enum { ARENA_BYTES = 4 << 20 };

struct remote_job *remote_job_new(struct core *c, const struct remote_job_kind *kind,
                                  const struct remote_folder_record *folder)
{
    struct remote_job *j = mem_zalloc(1, kind->bytes);

    if (j != NULL) {
        task_init(&j->task, c, ARENA_BYTES);
        j->kind = kind;
        j->core = c;
        j->image = image_ref(c->image);
        j->folder = folder;
        list_add_last(&c->tiering->jobs, &j->link);
    }
    return j;
}

static void job_free(struct remote_job *j)
{
    struct core *c = j->core;

    if (j->kind->deinit != NULL) {
        j->kind->deinit(j);
    }
    list_remove(&c->tiering->jobs, &j->link);
    c->tiering->reserved_bytes -= j->reserved_bytes;
    task_deinit(&j->task);
    image_unref(j->image);
    mem_free(j);
    tiering_wake_waiter(c);
}

static void detach(struct remote_job *j)
{
    task_cancel(&j->task);
    plog_read_release(&j->read);
}

void remote_job_abandon(struct remote_job *j)
{
    detach(j);
    j->log = NULL;
    if (j->state == JOB_AWAITS_STORE) {
        object_store_cancel(j->core, &j->request);
    } else {
        job_free(j);
    }
}

void remote_job_fail(struct remote_job *j, const char *why)
{
    ASSERT(j->state == JOB_RUNNING);
    detach(j);
    j->ended(j, why);
    job_free(j);
}

void remote_job_succeed(struct remote_job *j)
{
    remote_job_fail(j, NULL);
}

void remote_jobs_free(struct core *c)
{
    list_for_each (&c->tiering->jobs, link) {
        job_free(CONTAINER_OF(link, struct remote_job, link));
    }
}

/* ---- waiting ---- */

static void wait_ended(struct task *t)
{
    struct remote_job *j = CONTAINER_OF(t, struct remote_job, task);

    j->state = JOB_RUNNING;
    j->next(j);
}

static void enter(struct remote_job *j, enum remote_job_state state, remote_step *next)
{
    /* A step that exhausts the arena ends the job. */
    ASSERT(j->state == JOB_RUNNING && !j->task.arena->exhausted);
    j->state = state;
    j->next = next;
}

void remote_job_wait(struct remote_job *j, enum remote_job_state state, remote_step *next)
{
    enter(j, state, next);
    (void)task_begin_step(&j->task, NULL, wait_ended);
}

void remote_job_resume(struct remote_job *j, enum remote_job_state state)
{
    ASSERT(j->state == state);
    task_end_step(&j->task, OK);
}

void remote_job_call(struct remote_job *j, struct task_call call, remote_step *next)
{
    enter(j, JOB_AWAITS_CONTROLLER, next);
    task_call(&j->task, call, wait_ended);
}

static void log_read(struct plog_read *r)
{
    remote_job_resume(CONTAINER_OF(r, struct remote_job, read), JOB_AWAITS_LOG);
}

void remote_job_read_log(struct remote_job *j, remote_step *next)
{
    remote_job_wait(j, JOB_AWAITS_LOG, next);
    j->read.done = log_read;
    if (plog_read_start(&j->read)) {
        log_read(&j->read);
    }
}

static void count(struct core_stats *s, const struct object_request *r)
{
    bool has_failed = r->err != OK && r->err != ERR_NOT_FOUND && r->err != ERR_CLOSED;

    if (r->verb == OBJECT_PUT) {
        s->remote_copy_requests += r->attempts;
        s->remote_copy_errors += has_failed;
        s->remote_copy_bytes += r->err == OK ? r->put.slices[0].len : 0;
    } else if (r->verb == OBJECT_DELETE) {
        s->remote_delete_requests += r->attempts;
        s->remote_delete_errors += has_failed;
    } else {
        s->remote_lookup_requests += r->attempts;
        s->remote_lookup_errors += has_failed;
    }
}

static void request_failed(struct remote_job *j)
{
    remote_job_fail(j, j->request.err != OK ? j->request.why
                                            : "the store has returned a key that is too long");
}

static void request_done(struct core *c, struct object_request *r)
{
    struct remote_job *j = CONTAINER_OF(r, struct remote_job, request);

    count(&c->stats, r);
    if (r->err == OK || r->err == ERR_NOT_FOUND) {
        c->tiering->is_store_silent = false;
        c->tiering->failing_us = 0;
    }
    if (!task_is_pending(&j->task)) { /* the job was abandoned */
        job_free(j);
        return;
    }
    if ((r->err != OK && r->err != ERR_NOT_FOUND) ||
        (r->verb == OBJECT_LIST && r->list.next.len >= sizeof(j->after.at))) {
        j->next = request_failed;
    } else if (r->verb == OBJECT_LIST) {
        j->after.len = r->list.next.len;
        if (j->after.len > 0) {
            memmove(j->after.at, r->list.next.at, j->after.len);
        }
    }
    remote_job_resume(j, JOB_AWAITS_STORE);
}

void remote_job_submit(struct remote_job *j, remote_step *next)
{
    if (j->request.verb == OBJECT_PUT || j->request.verb == OBJECT_DELETE) {
        ASSERT(remote_folder_is_owned(j->image, j->folder) && !j->is_foreign);
        if (store_access(j->core) != STORE_GRANTED) {
            remote_job_fail(j,
                            "the cluster's heartbeat was lost or replaced, and is being checked");
            return;
        }
    }
    remote_job_wait(j, JOB_AWAITS_STORE, next);
    j->request.key = remote_key_view(&j->key);
    j->request.done = request_done;
    object_store_submit(j->core, &j->request);
}

void remote_job_sleep(struct remote_job *j, uint64_t us, remote_step *next)
{
    enter(j, JOB_SLEEPING, next);
    task_sleep(&j->task, us, wait_ended);
}

void remote_job_list(struct remote_job *j, uint32_t entry_max, remote_step *next)
{
    j->request = (struct object_request){
        .verb = OBJECT_LIST, .list = {.after = remote_key_view(&j->after), .entry_max = entry_max}};
    remote_job_submit(j, next);
}

struct remote_name remote_job_listed(const struct remote_job *j, uint32_t i)
{
    struct bytes key = j->request.list.entries[i].key;

    return remote_name_parse(bytes_slice(key, j->key.len, key.len));
}

/* ---- the owner file ---- */

/* The file has no checksum, and a damaged response must not take the folder from this cluster. So a foreign text counts only if it comes
 * several times in a row. */
static void owner_read(struct remote_job *j)
{
    enum { MATCHES_MIN = 4, READS_MAX = 10 };
    struct bytes text = {j->owner_text, j->request.err == OK ? j->request.get.got : 0};
    const uint64_t hash = bytes_hash(text, 0);
    const int32_t term = remote_owner_take_term(&text);
    /* The term forbids only changes. A node without access makes none. */
    const bool is_outranked = j->owner_use != OWNER_FOR_IMPORT &&
                              store_access(j->core) == STORE_GRANTED &&
                              term > j->folder->reclaim_term;
    const bool differs = j->request.err == OK &&
                         (is_outranked || !cluster_is_owner(j->image, j->folder->owner_id, text));

    j->owner_matches = hash == j->owner_hash ? j->owner_matches + 1 : 1;
    j->owner_hash = hash;
    if (differs && j->owner_matches < MATCHES_MIN) {
        if (++j->owner_reads < READS_MAX) {
            remote_job_submit(j, owner_read);
        } else {
            remote_job_fail(j, "the store returns damaged data");
        }
        return;
    }
    j->is_foreign = differs;
    j->has_owner_file = j->request.err == OK;
    if (j->is_foreign && j->owner_use != OWNER_FOR_CALLER) {
        remote_job_fail(j, REMOTE_FOLDER_TAKEN);
    } else {
        j->after_owner(j);
    }
}

static void get_owner(struct remote_job *j, remote_step *next, enum remote_owner_use use)
{
    j->after_owner = next;
    j->owner_use = use;
    j->owner_reads = j->owner_matches = 0;
    remote_owner_key(j->folder, &j->key);
    j->request = (struct object_request){
        .verb = OBJECT_GET, .get = {.len = sizeof(j->owner_text), .to = j->owner_text}};
    remote_job_submit(j, owner_read);
}

void remote_job_read_owner(struct remote_job *j, remote_step *next)
{
    get_owner(j, next, OWNER_FOR_CALLER);
}

void remote_job_check_owner(struct remote_job *j, remote_step *next)
{
    get_owner(j, next, OWNER_FOR_CHANGE);
}

void remote_job_check_owner_id(struct remote_job *j, remote_step *next)
{
    get_owner(j, next, OWNER_FOR_IMPORT);
}

/* ---- the heartbeat ---- */

void remote_job_find_heartbeat(struct remote_job *j, remote_step *next)
{
    if (!store_has_heartbeats(j->core)) {
        j->request.err = OK;
        next(j);
        return;
    }
    struct bytes name = cluster_own_name(j->core->image, j->task.arena);
    struct bytes key = name.at == NULL ? name : cluster_heartbeat_key(j->task.arena, name);

    if (key.at == NULL) {
        remote_job_fail(j, "out of memory, or __remote_log_state is not known yet");
        return;
    }
    j->key.len = key.len;
    memcpy(j->key.at, key.at, key.len);
    j->request =
        (struct object_request){.verb = OBJECT_GET, .get = {.len = 1, .to = j->owner_text}};
    remote_job_submit(j, next);
}

static void heads_listed(struct remote_job *j)
{
    if (j->request.list.entry_count > 0) {
        remote_job_fail(j,
                        "the store has a backup that is newer than this cluster's metadata, and "
                        "may need them; set weir.remote.heartbeat.interval.ms above 0");
    } else {
        j->core->tiering->knows_backup = true;
        j->after_backup(j);
    }
}

void remote_job_check_backup(struct remote_job *j, remote_step *next)
{
    if (store_has_heartbeats(j->core) || j->core->tiering->knows_backup) {
        next(j);
        return;
    }
    struct bytes name = cluster_own_name(j->core->image, j->task.arena);
    /* broker/backup/layout.h describes these keys. */
    struct bytes folder =
        arena_format(j->task.arena, BACKUPS_FOLDER "%.*s/heads/", BYTES_ARG(name));
    struct bytes after = arena_format(j->task.arena, "%.*s%019" PRIu64, BYTES_ARG(folder),
                                      ((uint64_t)image_backup(j->core->image).term + 1) << 32);

    if (name.at == NULL || folder.at == NULL || after.at == NULL) {
        remote_job_fail(j, "out of memory, or __remote_log_state is not known yet");
        return;
    }
    j->after_backup = next;
    j->key.len = folder.len;
    memcpy(j->key.at, folder.at, folder.len);
    j->request = (struct object_request){.verb = OBJECT_LIST, .list = {.after = after}};
    remote_job_submit(j, heads_listed);
}

/* ---- manifests ---- */

void remote_job_get_manifest(struct remote_job *j, int32_t partition, struct listed_manifest m,
                             remote_step *next)
{
    size_t len = (size_t)MIN(m.bytes, (uint64_t)REMOTE_MANIFEST_BYTES_MAX) + 1;

    arena_reset(j->task.arena);
    j->request = (struct object_request){
        .verb = OBJECT_GET, .get = {.len = len, .to = arena_alloc(j->task.arena, len)}};
    if (j->task.arena->exhausted) {
        remote_job_fail(j, "out of memory");
        return;
    }
    remote_partition_folder(j->folder, partition, &j->key);
    remote_key_add_manifest(&j->key, m.name);
    remote_job_submit(j, next);
}

enum err remote_job_parse_manifest(struct remote_job *j, struct remote_manifest *out)
{
    struct remote_key key;

    if (j->request.err != OK) {
        return fail(ERR_NOT_FOUND, "the manifest was replaced while it was read");
    }
    TRY(remote_manifest_parse((struct bytes){j->request.get.to, j->request.get.got}, j->task.arena,
                              out));
    remote_partition_folder(j->folder, out->partition, &key);
    remote_key_add_manifest(&key, (struct remote_manifest_name){out->revision, out->range.history});
    return uuid_equal(out->topic_id, j->folder->topic_id) &&
                   bytes_equal(remote_key_view(&key), remote_key_view(&j->key))
               ? OK
               : fail(ERR_CORRUPT, "the manifest belongs to another partition");
}

/* ---- deleting ---- */

enum err remote_keys_select(struct remote_keys *keys, struct remote_job *j,
                            bool (*wanted)(struct remote_job *j, struct bytes key))
{
    const struct object_list *page = &j->request.list;
    struct arena *arena = j->task.arena;

    arena_reset(arena);
    *keys = (struct remote_keys){ARENA_ARRAY(arena, struct bytes, page->entry_count), 0};
    for (uint32_t i = 0; i < page->entry_count && !arena->exhausted; i++) {
        if (wanted(j, page->entries[i].key)) {
            keys->at[keys->count++] = arena_copy(arena, page->entries[i].key);
        }
    }
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for a listing") : OK;
}

void remote_job_delete(struct remote_job *j, const struct remote_keys *keys, remote_step *next)
{
    j->request = (struct object_request){.verb = OBJECT_DELETE, .remove = {keys->at, keys->count}};
    remote_job_submit(j, next);
}
