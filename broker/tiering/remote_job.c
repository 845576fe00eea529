/* broker/tiering/remote_job.c: the lifetime of jobs, their requests, and the metrics of those.
 *
 * A job counts against the core's limits until it is freed, even if it is abandoned.
 */
#include "broker/tiering/remote_job.h"

#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/image/remote_folders.h"
#include "broker/tiering/cluster_name.h"
#include "broker/tiering/tiering_core.h"

struct remote_job *remote_job_new(struct core *c, const struct remote_job_kind *kind,
                                  const struct remote_folder_record *folder)
{
    struct remote_job *j = mem_zalloc(1, kind->bytes);

    if (j != NULL) {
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
    image_unref(j->image);
    mem_free(j);
    tiering_wake_waiter(c);
}

static void detach(struct remote_job *j)
{
    timer_wheel_cancel(&j->core->timers, &j->timer);
    if (j->kind->abandon != NULL) {
        j->kind->abandon(j);
    }
}

void remote_job_abandon(struct remote_job *j)
{
    detach(j);
    j->owner = NULL;
    if (j->is_submitted) {
        object_store_cancel(j->core, &j->request);
    } else {
        job_free(j);
    }
}

void remote_job_fail(struct remote_job *j, const char *why)
{
    ASSERT(!j->is_submitted);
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

static void request_done(struct core *c, struct object_request *r)
{
    struct remote_job *j = CONTAINER_OF(r, struct remote_job, request);

    j->is_submitted = false;
    count(&c->stats, r);
    if (r->err == OK || r->err == ERR_NOT_FOUND) {
        c->tiering->is_store_silent = false;
        c->tiering->failing_us = 0;
    }
    if (j->owner == NULL) {
        job_free(j);
        return;
    }
    if (r->err != OK && r->err != ERR_NOT_FOUND) {
        remote_job_fail(j, r->why);
        return;
    }
    if (r->verb == OBJECT_LIST) {
        if (r->list.next.len >= sizeof(j->after.at)) {
            remote_job_fail(j, "the store has returned a key that is too long");
            return;
        }
        j->after.len = r->list.next.len;
        if (j->after.len > 0) {
            memmove(j->after.at, r->list.next.at, j->after.len);
        }
    }
    j->next(j);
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
    j->next = next;
    j->is_submitted = true;
    j->request.key = remote_key_view(&j->key);
    j->request.done = request_done;
    object_store_submit(j->core, &j->request);
}

static void woken(struct timer *timer)
{
    struct remote_job *j = CONTAINER_OF(timer, struct remote_job, timer);

    j->next(j);
}

void remote_job_sleep(struct remote_job *j, uint64_t us, remote_step *next)
{
    j->next = next;
    j->timer.fire = woken;
    core_timer(j->core, &j->timer, us);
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
    bool differs = j->request.err == OK && !cluster_is_owner(j->image, j->folder->owner_id, text);
    uint64_t hash = bytes_hash(text, 0);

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
    if (j->is_foreign && j->needs_ownership) {
        remote_job_fail(j, REMOTE_FOLDER_TAKEN);
    } else {
        j->after_owner(j);
    }
}

static void get_owner(struct remote_job *j, remote_step *next, bool needs_ownership)
{
    j->after_owner = next;
    j->needs_ownership = needs_ownership;
    j->owner_reads = j->owner_matches = 0;
    remote_owner_key(j->folder, &j->key);
    j->request = (struct object_request){
        .verb = OBJECT_GET, .get = {.len = sizeof(j->owner_text), .to = j->owner_text}};
    remote_job_submit(j, owner_read);
}

void remote_job_read_owner(struct remote_job *j, remote_step *next)
{
    get_owner(j, next, false);
}

void remote_job_check_owner(struct remote_job *j, remote_step *next)
{
    get_owner(j, next, true);
}

/* ---- the heartbeat ---- */

void remote_job_find_heartbeat(struct remote_job *j, remote_step *next)
{
    enum { ARENA_BYTES = 16 << 10 };
    struct arena arena;

    if (!store_has_heartbeats(j->core)) {
        j->request.err = OK;
        next(j);
        return;
    }
    arena_init(&arena, ARENA_BYTES);
    struct bytes name = cluster_own_name(j->core->image, &arena);
    struct bytes key = name.at == NULL ? name : cluster_heartbeat_key(&arena, name);

    j->key.len = key.len;
    if (key.at != NULL) {
        memcpy(j->key.at, key.at, key.len);
    }
    arena_deinit(&arena);
    if (j->key.len == 0) {
        remote_job_fail(j, "out of memory, or __remote_log_state is not known yet");
        return;
    }
    j->request =
        (struct object_request){.verb = OBJECT_GET, .get = {.len = 1, .to = j->owner_text}};
    remote_job_submit(j, next);
}

/* ---- deleting ---- */

void remote_keys_deinit(struct remote_keys *keys)
{
    mem_free(keys->at);
    *keys = (struct remote_keys){0};
}

enum err remote_keys_select(struct remote_keys *keys, struct remote_job *j,
                            bool (*wanted)(struct remote_job *j, struct bytes key))
{
    const struct object_list *page = &j->request.list;
    size_t bytes = page->entry_count * sizeof(*keys->at);

    remote_keys_deinit(keys);
    if (page->entry_count == 0) {
        return OK;
    }
    for (uint32_t i = 0; i < page->entry_count; i++) {
        bytes += page->entries[i].key.len;
    }
    keys->at = mem_alloc(bytes);
    if (keys->at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a listing");
    }
    uint8_t *text = (uint8_t *)(keys->at + page->entry_count);

    for (uint32_t i = 0; i < page->entry_count; i++) {
        struct bytes key = page->entries[i].key;

        if (wanted == NULL || wanted(j, key)) {
            memcpy(text, key.at, key.len);
            keys->at[keys->count++] = (struct bytes){text, key.len};
            text += key.len;
        }
    }
    return OK;
}

void remote_job_delete(struct remote_job *j, const struct remote_keys *keys, remote_step *next)
{
    j->request = (struct object_request){.verb = OBJECT_DELETE, .remove = {keys->at, keys->count}};
    remote_job_submit(j, next);
}
