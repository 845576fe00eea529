/* broker/handlers/list_remote_topics.c: ListRemoteTopics, one of Weir's own requests: what a restore would find in the object store.
 *
 * A topic is described by the manifest of its partition 0 and by its owner file, which takes three requests to the store. So a page has few topics.
 */
#include "schema/list_remote_topics.h"
#include "broker/handlers/handler.h"

#include "base/array.h"
#include "broker/image/remote_folders.h"
#include "broker/image/restored_topics.h"
#include "broker/restore/folder_reader.h"

#include <stdlib.h>

enum { PAGE_TOPICS = 100 };

struct listing {
    struct folder_reader reader;
    struct request *rq;
    const struct list_remote_topics_request *in;
    struct list_remote_topics_response *out;
    uint32_t entry_at;
    int32_t read_count;
    struct bytes folder;
};

static struct listing *listing_of(struct task *t)
{
    return CONTAINER_OF(folder_reader_of(t), struct listing, reader);
}

static void respond(struct task *t)
{
    struct listing *l = listing_of(t);

    l->out->error_code = store_task_error(t, &l->out->error_message);
    store_task_respond(t);
}

/* A long topic name is truncated in its folder's name. So until the manifest is read, only a prefix
 * can be compared. */
static bool is_wanted(const struct listing *l, struct bytes name, bool is_whole)
{
    for (int32_t i = 0; i < l->in->names.len; i++) {
        if (is_whole ? bytes_equal(l->in->names.at[i], name)
                     : bytes_starts_with(l->in->names.at[i], name)) {
            return true;
        }
    }
    return l->in->names.len < 0;
}

static const struct remote_folder_record *own_folder(const struct listing *l)
{
    const struct remote_folder_record *own =
        remote_folder_of(l->rq->image, l->reader.folder.topic_id);

    return own != NULL && own->folder_id == l->reader.folder.folder_id ? own : NULL;
}

/* A topic that is left out is counted, so that the store does not look empty. */
static bool is_visible(struct listing *l, struct bytes name)
{
    bool may_describe = access_visible(l->rq, ACL_DESCRIBE, ACL_TOPIC, name);

    l->out->hidden_count += !may_describe && own_folder(l) == NULL;
    return may_describe;
}

/* A cluster that does not own the objects deletes a topic only from itself. */
static bool is_deleted_here(const struct listing *l)
{
    const struct image *image = l->rq->image;
    const struct remote_folder_record *own = folder_deleted_here(image, &l->reader.folder);

    return own != NULL && remote_folder_is_owned(image, own) &&
           !folder_reader_is_taken(&l->reader, image, own);
}

static struct list_remote_topics_response_topic describe(struct listing *l)
{
    const struct folder_reader *r = &l->reader;
    struct task *t = &l->reader.clusters.store.task;
    const struct remote_folder_record *own = own_folder(l);
    const struct restored_topic_record *restored =
        image_restored_topic(l->rq->image, r->folder.topic_id);
    struct folder_user user =
        other_clusters_user(&r->clusters, &r->folder, r->owner, r->owner_term,
                            r->has_manifest ? r->manifest.cluster_id : BYTES_NULL);
    struct list_remote_topics_response_topic out = {
        .name =
            r->has_manifest ? arena_copy(t->arena, r->manifest.topic_name) : r->folder.topic_name,
        .folder = l->folder,
        .is_unlisted = user.cluster != NULL && !other_cluster_uses(user.cluster, &r->folder),
        .cluster = user.cluster == NULL ? BYTES("") : user.cluster->name,
        .partition_count = r->has_manifest ? r->manifest.partition_count : -1,
        .updated_ms = r->has_manifest ? r->manifest.revision : -1};

    if (own != NULL && !remote_folder_is_owned(l->rq->image, own)) {
        out.state = BYTES("read-only");
        out.cluster = restored != NULL ? restored->source : out.cluster;
    } else if (own != NULL && folder_reader_is_taken(r, l->rq->image, own)) {
        out.state = BYTES("taken");
    } else if (own != NULL) {
        out.state = restored != NULL ? BYTES("restored") : BYTES("local");
        out.cluster = restored != NULL ? restored->source : BYTES("");
    } else if (user.has_deleted || is_deleted_here(l)) {
        out.state = BYTES("deleted");
    } else if (other_cluster_alive_ms(user.cluster, t->core->wall_ms) > 0) {
        out.state = BYTES("in-use");
    } else {
        out.state = r->has_manifest ? BYTES("restorable") : BYTES("damaged");
    }
    return out;
}

static task_step clusters_read, folders_listed, owner_read, manifest_read, key_sought;
static void read_next(struct listing *l);

void handle_list_remote_topics(struct request *rq, const struct list_remote_topics_request *in,
                               struct list_remote_topics_response *out)
{
    struct listing *l = ARENA_NEW(rq->arena, struct listing);

    if (l != NULL) {
        l->rq = rq;
        l->in = in;
        l->out = out;
        folder_reader_serve(&l->reader, rq);
        other_clusters_read(&l->reader.clusters, clusters_read);
    }
}

static void clusters_read(struct task *t)
{
    struct listing *l = listing_of(t);
    const struct other_clusters *all = &l->reader.clusters;

    if (t->err != OK) {
        respond(t);
        return;
    }
    l->out->clusters = list_remote_topics_response_clusters_new(t->arena, all->count);
    for (int32_t i = 0; i < l->out->clusters.len; i++) {
        l->out->clusters.at[i] = (struct list_remote_topics_response_cluster){
            .name = all->at[i].name,
            .heartbeat_ms = all->at[i].has_heartbeat ? all->at[i].heartbeat.written_ms : -1,
            .has_no_authorizer = all->at[i].has_heartbeat && all->at[i].heartbeat.has_no_authorizer,
            .watch_ms = other_cluster_watch_ms(&all->at[i]),
            .alive_ms = other_cluster_alive_ms(&all->at[i], t->core->wall_ms)};
    }
    l->out->topics.at = list_remote_topics_response_topics_new(t->arena, PAGE_TOPICS).at;
    if (l->in->names.len == 0) {
        respond(t);
    } else {
        store_task_list(t, BYTES(REMOTE_TOPICS_FOLDER), folders_listed);
    }
}

static int by_id(const void *a, const void *b)
{
    return uuid_compare(*(const struct uuid *)a, *(const struct uuid *)b);
}

static void find_lost_topics(struct listing *l)
{
    struct store_task *s = &l->reader.clusters.store;
    struct uuid *stored = ARENA_ARRAY(s->task.arena, struct uuid, s->entry_count + 1);
    const size_t prefix_len = BYTES(REMOTE_TOPICS_FOLDER).len;
    size_t count = 0;

    if (stored == NULL) {
        return;
    }
    for (uint32_t i = 0; i < s->entry_count; i++) {
        const struct bytes key = s->entries[i].key;

        if (folder_reader_select(&l->reader,
                                 bytes_slice(key, prefix_len, key.len - prefix_len - 1))) {
            stored[count++] = l->reader.folder.topic_id;
        }
    }
    qsort(stored, count, sizeof(*stored), by_id);
    for (int32_t i = 0; i < l->out->clusters.len; i++) {
        const struct other_cluster *c = &l->reader.clusters.at[i];
        struct uuid_array *lost = &l->out->clusters.at[i].lost_topics;

        for (int32_t k = 0, room = 0; c->has_heartbeat && k < c->heartbeat.folders.len; k++) {
            const struct cluster_heartbeat_folder *f = &c->heartbeat.folders.at[k];

            if (!f->deleted &&
                bsearch(&f->topic_id, stored, count, sizeof(*stored), by_id) == NULL) {
                (void)ARRAY_APPEND(s->task.arena, lost->at, lost->len, room, f->topic_id);
            }
        }
    }
}

static void folders_listed(struct task *t)
{
    if (t->err == OK) {
        find_lost_topics(listing_of(t));
    }
    read_next(listing_of(t));
}

static void read_next(struct listing *l)
{
    struct task *t = &l->reader.clusters.store.task;
    size_t prefix_len = BYTES(REMOTE_TOPICS_FOLDER).len;

    while (t->err == OK && !t->arena->exhausted && l->entry_at < store_task_of(t)->entry_count &&
           !request_abandoned(l->rq)) {
        struct bytes key = store_task_of(t)->entries[l->entry_at++].key;

        if (l->read_count == PAGE_TOPICS) {
            l->out->next = store_task_of(t)->entries[l->entry_at - 2].key;
            break;
        }
        l->folder = bytes_slice(key, prefix_len, key.len - prefix_len - 1);
        if (bytes_compare(key, l->in->after) > 0 && key.at[key.len - 1] == '/' &&
            folder_reader_select(&l->reader, l->folder) &&
            is_wanted(l, l->reader.folder.topic_name, false) &&
            is_visible(l, l->reader.folder.topic_name)) {
            l->read_count++;
            folder_reader_read_owner(&l->reader, owner_read);
            return;
        }
    }
    respond(t);
}

static void owner_read(struct task *t)
{
    if (t->err == OK && bytes_equal(folder_reader_of(t)->owner, REMOTE_OWNER_NOBODY)) {
        read_next(listing_of(t));
    } else if (t->err == OK) {
        folder_reader_read(folder_reader_of(t), 0, false, manifest_read);
    } else {
        respond(t);
    }
}

static void manifest_read(struct task *t)
{
    struct listing *l = listing_of(t);

    if (t->err == OK || t->err == ERR_CORRUPT || t->err == ERR_UNSUPPORTED) {
        struct list_remote_topics_response_topic topic = describe(l);

        t->err = OK;
        if (is_wanted(l, topic.name, true) && is_visible(l, topic.name)) {
            l->out->topics.at[l->out->topics.len++] = topic;
            if (bytes_equal(topic.state, BYTES("damaged")) && topic.cluster.len == 0) {
                store_task_find_key(t, store_task_of(t)->entries[l->entry_at - 1].key, key_sought);
                return;
            }
        }
    }
    read_next(l);
}

/* Some stores keep listing the folder of a deleted topic. */
static void key_sought(struct task *t)
{
    listing_of(t)->out->topics.len -= t->err == OK && !store_task_of(t)->has_key;
    read_next(listing_of(t));
}
