/* broker/restore/folder_release.c: watches the heartbeats that name a deleted folder, and then lets the purge continue.
 *
 * A folder that was given back has the other cluster in its owner file, so the purge only forgets it.
 */
#include "broker/restore/folder_release.h"

#include "base/log.h"
#include "broker/image/image_records.h"
#include "broker/tiering/store_fence.h"
#include "broker/tiering/tiering.h"

static struct folder_release *release_of(struct task *t)
{
    return CONTAINER_OF(t, struct folder_release, clusters.store.task);
}

void folder_release_deinit(struct folder_release *r)
{
    store_task_clear(&r->clusters.store.task);
    if (r->image != NULL) {
        image_unref(r->image);
        r->image = NULL;
    }
}

static const struct other_cluster *running_user(const struct other_clusters *all,
                                                const struct remote_folder_record *folder)
{
    for (int32_t i = 0; i < all->count; i++) {
        if (all->at[i].is_running && other_cluster_uses(&all->at[i], folder)) {
            return &all->at[i];
        }
    }
    return NULL;
}

static task_step clusters_read, release_next, given_back;

void folder_release_poll(struct folder_release *r)
{
    struct core *c = r->clusters.store.task.core;

    for (int32_t i = 0; r->image == NULL && i < image_record_count(c->image, RECORDS_REMOTE_FOLDER);
         i++) {
        if (tiering_purge_awaits(c, image_record_at(c->image, RECORDS_REMOTE_FOLDER, i))) {
            r->image = image_ref(c->image);
            r->at = 0;
            other_clusters_read(&r->clusters, clusters_read);
        }
    }
}

static void clusters_read(struct task *t)
{
    struct folder_release *r = release_of(t);

    for (int32_t i = 0; t->err == OK && i < image_record_count(r->image, RECORDS_REMOTE_FOLDER);
         i++) {
        const struct remote_folder_record *folder =
            image_record_at(r->image, RECORDS_REMOTE_FOLDER, i);

        for (int32_t k = 0; folder->deleted && k < r->clusters.count; k++) {
            r->clusters.at[k].is_watched |= other_cluster_uses(&r->clusters.at[k], folder);
        }
    }
    other_clusters_watch(&r->clusters, release_next);
}

static void release_next(struct task *t)
{
    struct folder_release *r = release_of(t);

    for (; t->err == OK && !t->arena->exhausted &&
           r->at < image_record_count(r->image, RECORDS_REMOTE_FOLDER);
         r->at++) {
        const struct remote_folder_record *folder =
            image_record_at(r->image, RECORDS_REMOTE_FOLDER, r->at);
        const struct other_cluster *user = running_user(&r->clusters, folder);

        if (user != NULL && tiering_purge_awaits(t->core, folder)) {
            ASSERT(folder->deleted);
            log_warn(
                "the objects of a deleted topic go back to a running cluster that has the topic",
                "topic=%.*s cluster=%.*s", BYTES_ARG(folder->topic_name), BYTES_ARG(user->name));
            remote_owner_key(folder, &r->key);
            store_fence_put(t, remote_key_view(&r->key),
                            remote_owner_text(cluster_name_id(user->name), r->owner), given_back);
            return;
        }
        tiering_purge_allow(t->core, folder);
    }
    if (t->err != OK) {
        log_warn("cannot check whether another cluster uses a deleted topic, retrying",
                 "cause=\"%s\"", t->failure);
    }
    folder_release_deinit(r);
}

static void given_back(struct task *t)
{
    struct folder_release *r = release_of(t);

    if (t->err == OK) {
        tiering_purge_allow(t->core, image_record_at(r->image, RECORDS_REMOTE_FOLDER, r->at++));
    }
    release_next(t);
}
