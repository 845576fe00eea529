/* broker/restore/other_clusters.c: reads one heartbeat after the other.
 *
 * A heartbeat that seems corrupt is read a second time, because its cluster would otherwise count as gone.
 * A heartbeat that was written late takes its folders from a newer copy (deletion_report.h).
 */
#include "broker/restore/other_clusters.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/backup_state.h"
#include "broker/tiering/remote_layout.h"

/* A cluster counts as running for two and a half intervals, so it may miss one heartbeat and be late with the next. */
enum { ALIVE_HALF_INTERVALS = 5, POLLS = 10 };

static struct other_clusters *clusters_of(struct task *t)
{
    return CONTAINER_OF(t, struct other_clusters, store.task);
}

static task_step listed, heartbeat_read, list_copies;
static void read_next(struct other_clusters *o);

void other_clusters_read(struct other_clusters *o, task_step *done)
{
    o->done = done;
    o->count = 0;
    memset(&o->backups, 0, sizeof(o->backups));
    o->entry_at = 0;
    if (object_store_exists(o->store.task.core->node)) {
        store_task_list(&o->store.task, CLUSTERS_FOLDER, listed);
    } else {
        store_task_fail(&o->store.task, ERR_USAGE,
                        "This broker has no object store. Set weir.remote.url, and restart it.");
        done(&o->store.task);
    }
}

static void listed(struct task *t)
{
    struct other_clusters *o = clusters_of(t);

    o->at = t->err == OK ? ARENA_ARRAY(t->arena, struct other_cluster, o->store.entry_count) : NULL;
    read_next(o);
}

static void note_backup(struct task *t, const struct object_entry *entry)
{
    struct other_clusters *o = clusters_of(t);
    struct bytes name = bytes_slice(entry->key, strlen(BACKUPS_FOLDER),
                                    entry->key.len - strlen(BACKUPS_FOLDER) - 1);

    if (bytes_ends_with(entry->key, BYTES("/"))) {
        (void)ARRAY_APPEND(t->arena, o->backups.at, o->backups.len, o->backups.capacity,
                           arena_copy(t->arena, name));
    }
}

static void read_next(struct other_clusters *o)
{
    struct task *t = &o->store.task;
    struct bytes own = cluster_own_name(t->core->image, t->arena);

    for (; o->at != NULL && o->entry_at < o->store.entry_count; o->entry_at++) {
        struct bytes key = o->store.entries[o->entry_at].key;
        struct bytes name =
            bytes_slice(key, CLUSTERS_FOLDER.len, key.len - CLUSTERS_FOLDER.len - 1);

        if (key.at[key.len - 1] == '/' && (o->includes_own || !bytes_equal(name, own))) {
            o->at[o->count].name = name;
            store_task_get(t, cluster_heartbeat_key(t->arena, name), heartbeat_read);
            return;
        }
    }
    o->cluster_at = 0;
    if (o->at != NULL) {
        store_task_scan(t, BYTES(BACKUPS_FOLDER), BYTES(""), note_backup, list_copies);
    } else {
        o->done(t);
    }
}

static void heartbeat_read(struct task *t)
{
    struct other_clusters *o = clusters_of(t);
    struct other_cluster *c = &o->at[o->count];

    if (t->err != OK && t->err != ERR_NOT_FOUND) {
        o->done(t);
        return;
    }
    c->has_heartbeat =
        t->err == OK && cluster_file_read(arena_copy(t->arena, o->store.content), t->arena,
                                          &cluster_heartbeat_message, &c->heartbeat) == OK;
    o->is_second_read = t->err == OK && !c->has_heartbeat && !o->is_second_read;
    if (!o->is_second_read) {
        o->count++;
        o->entry_at++;
    }
    t->err = OK;
    read_next(o);
}

static task_step read_copy, copy_read;

static void list_copies(struct task *t)
{
    struct other_clusters *o = clusters_of(t);

    if (t->err != OK || o->cluster_at == o->count) {
        o->done(t);
        return;
    }
    o->entry_at = 0;
    store_task_list(t, cluster_folder(t->arena, o->at[o->cluster_at].name), read_copy);
}

static void read_copy(struct task *t)
{
    struct other_clusters *o = clusters_of(t);
    const struct other_cluster *c = &o->at[o->cluster_at];

    while (t->err == OK && c->has_heartbeat && o->entry_at < o->store.entry_count) {
        const struct object_entry entry = o->store.entries[o->entry_at++];

        if (cluster_backup_time(entry.key, BACKUP_DELETIONS) > c->heartbeat.metadata_offset) {
            store_task_get_listed(t, entry, copy_read);
            return;
        }
    }
    o->cluster_at++;
    list_copies(t);
}

static bool has_new_process(const struct cluster_heartbeat *h, const struct cluster_heartbeat *copy)
{
    for (int32_t i = 0; i < h->processes.len; i++) {
        if (!heartbeat_lists(copy, h->processes.at[i])) {
            return true;
        }
    }
    return false;
}

/* A heartbeat with older metadata than a copy is late if it was written earlier, or by processes that ran when the copy was written.
 * Otherwise the cluster was put back to that metadata, and may use the folders again. A takeover shows that even if a clock was wrong. */
static bool is_late(const struct cluster_heartbeat *h, const struct cluster_heartbeat *copy)
{
    const bool is_taken_over = h->reclaim_term != copy->reclaim_term
                                   ? h->reclaim_term > copy->reclaim_term
                                   : h->takeovers > copy->takeovers;

    return !is_taken_over && (h->written_ms < copy->written_ms || !has_new_process(h, copy));
}

static void copy_read(struct task *t)
{
    struct other_clusters *o = clusters_of(t);
    struct cluster_heartbeat *h = &o->at[o->cluster_at].heartbeat, copy;

    if (t->err == OK &&
        cluster_file_read(arena_copy(t->arena, o->store.content), t->arena,
                          &cluster_heartbeat_message, &copy) == OK &&
        is_late(h, &copy)) {
        h->folders = copy.folders; /* the copies are listed from old to new */
    }
    t->err = t->err == ERR_NOT_FOUND ? OK : t->err;
    read_copy(t);
}

int64_t other_cluster_alive_ms(const struct other_cluster *cluster, int64_t now_ms)
{
    if (cluster == NULL || !cluster->has_heartbeat) {
        return 0;
    }
    int64_t age_ms = now_ms - MAX(MIN(cluster->heartbeat.written_ms, now_ms), 0);

    return MAX(other_cluster_watch_ms(cluster) - age_ms, 0);
}

int64_t other_cluster_watch_ms(const struct other_cluster *cluster)
{
    return cluster->has_heartbeat
               ? (int64_t)MAX(cluster->heartbeat.interval_ms, 0) * ALIVE_HALF_INTERVALS / 2
               : 0;
}

/* ---- watching ---- */

static task_step watch_next, watched_read;

void other_clusters_watch(struct other_clusters *o, task_step *done)
{
    o->done = done;
    o->entry_at = 0;
    o->watched_us = o->store.task.core->now_us;
    watch_next(&o->store.task);
}

static void watch_next(struct task *t)
{
    struct other_clusters *o = clusters_of(t);

    for (; o->entry_at < (uint32_t)o->count; o->entry_at++) {
        if (o->at[o->entry_at].is_watched) {
            store_task_get(t, cluster_heartbeat_key(t->arena, o->at[o->entry_at].name),
                           watched_read);
            return;
        }
    }
    o->done(t);
}

static void watched_read(struct task *t)
{
    struct other_clusters *o = clusters_of(t);
    struct other_cluster *c = &o->at[o->entry_at];
    uint64_t watch_us = (uint64_t)other_cluster_watch_ms(c) * US_PER_MS;
    struct cluster_heartbeat now;

    if (t->err != OK && t->err != ERR_NOT_FOUND) {
        o->done(t);
        return;
    }
    c->is_running =
        t->err == OK &&
        cluster_file_read(o->store.content, t->arena, &cluster_heartbeat_message, &now) == OK &&
        now.written_ms != c->heartbeat.written_ms;
    c->admits_this_node =
        c->is_running && heartbeat_admits(&now, (int64_t)t->core->node->incarnation);
    t->err = OK;
    log_debug("watching another cluster's heartbeat", "cluster=%.*s has_changed=%d",
              BYTES_ARG(c->name), c->is_running);
    if (c->is_running || t->core->now_us - o->watched_us >= watch_us) {
        o->entry_at++;
        watch_next(t);
    } else {
        task_sleep(t, watch_us / POLLS, watch_next);
    }
}

/* ---- folders ---- */

bool other_cluster_uses(const struct other_cluster *cluster,
                        const struct remote_folder_record *folder)
{
    const struct cluster_heartbeat_folder *f =
        cluster->has_heartbeat ? heartbeat_find_folder(&cluster->heartbeat, folder) : NULL;

    return f != NULL && !f->deleted;
}

struct bytes other_clusters_backing_up(const struct other_clusters *o,
                                       const struct remote_folder_record *folder,
                                       struct bytes cluster_id)
{
    struct bytes own = cluster_own_name(o->store.task.core->image, o->store.task.arena);

    for (int32_t k = 0; k < o->backups.len; k++) {
        struct bytes name = o->backups.at[k];
        bool may_need = cluster_name_has_id(name, cluster_id);

        for (int32_t i = 0; i < o->count; i++) {
            if (o->at[i].has_heartbeat && bytes_equal(o->at[i].name, name)) {
                may_need = heartbeat_find_folder(&o->at[i].heartbeat, folder) != NULL;
            }
        }
        if (may_need && !bytes_equal(name, own)) {
            return name;
        }
    }
    return BYTES_NULL;
}

static bool is_owner(const struct other_cluster *c, struct bytes owner)
{
    char text[REMOTE_OWNER_BYTES + 1];
    int64_t id;

    return bytes_equal(remote_owner_text(cluster_name_id(c->name), text), owner) ||
           (cluster_owner_id_of(c->name, &id) && bytes_equal(remote_owner_text(id, text), owner));
}

/* A former owner's heartbeat still names the folder, and marks it as deleted when it deletes its own topic. That mark does not count.
 * A former owner with the same name has a lower term than the owner file. */
struct folder_user other_clusters_user(const struct other_clusters *o,
                                       const struct remote_folder_record *folder,
                                       struct bytes owner, int32_t owner_term,
                                       struct bytes cluster_id)
{
    struct folder_user best = {0};
    bool is_named = false;

    for (const struct other_cluster *c = o->at; c != NULL && c < o->at + o->count; c++) {
        const struct cluster_heartbeat_folder *f =
            c->has_heartbeat ? heartbeat_find_folder(&c->heartbeat, folder) : NULL;

        if (f != NULL && is_owner(c, owner)) {
            return (struct folder_user){c, f->deleted && f->reclaim_term >= owner_term};
        }
        if (f == NULL &&
            (is_named || !c->has_heartbeat || !bytes_equal(c->heartbeat.cluster_id, cluster_id))) {
            continue;
        }
        if (best.cluster == NULL || (f != NULL) != is_named ||
            c->heartbeat.written_ms > best.cluster->heartbeat.written_ms) {
            best = (struct folder_user){c, f != NULL && f->deleted && owner.at == NULL};
            is_named = f != NULL;
        }
    }
    return best;
}
