/* broker/handlers/reclaim_remote_topics.c: ReclaimRemoteTopics, one of Weir's own requests.
 *
 * FLOW  Read the heartbeats and the owner files, watch the heartbeats of the clusters that would lose a folder, write this cluster's id
 *       into the owner files, let the controller record a new term, and add that to the files. Each leader then compares its partition
 *       with the bucket. Every step can be repeated.
 * TERM  A copy has its original's id, so only the term fences the other of the two. A file gets no term before its folder's record has
 *       it. Otherwise the cluster would fence itself, and keep the objects of a topic that is deleted meanwhile.
 */
#include "schema/reclaim_remote_topics.h"
#include "broker/handlers/handler.h"

#include "broker/core/node.h"
#include "broker/image/backup_state.h"
#include "broker/image/remote_folders.h"
#include "broker/restore/folder_reader.h"
#include "broker/tiering/store_access.h"
#include "schema/alter_remote_folders.h"

enum { IMAGE_POLL_US = 20 * US_PER_MS };

struct reclaim {
    struct folder_reader reader;
    struct request *rq;
    const struct reclaim_remote_topics_request *in;
    struct reclaim_remote_topics_response *out;
    struct alter_remote_folders_request change; /* lists the topics in the order of the response */
    struct alter_remote_folders_response changed;
    struct bytes own_name;
    int32_t at;
    bool *names_this_cluster; /* for each topic: its owner file has the id already */
    /* An owner file or the heartbeat shows that this node's access is outdated. */
    bool is_outranked;
    struct remote_key key;
    char owner[REMOTE_OWNER_FILE_BYTES_MAX + 1];
};

static struct reclaim *reclaim_of(struct task *t)
{
    return CONTAINER_OF(folder_reader_of(t), struct reclaim, reader);
}

static void respond(struct reclaim *r, enum kafka_error error, struct bytes message)
{
    r->out->error_code = error;
    r->out->error_message = message;
    store_task_respond(&r->reader.clusters.store.task);
}

/* Responds if the last step has failed, or the client has left. */
static bool has_ended(struct task *t)
{
    struct bytes message = BYTES_NULL;
    enum kafka_error error = request_abandoned(reclaim_of(t)->rq) ? KAFKA_REQUEST_TIMED_OUT
                                                                  : store_task_error(t, &message);

    if (error != KAFKA_NONE) {
        respond(reclaim_of(t), error, message);
    }
    return error != KAFKA_NONE;
}

static const struct remote_folder_record *current_folder(const struct reclaim *r)
{
    return remote_folder_of(r->rq->image, r->change.reclaimed_topics.at[r->at]);
}

static bool has_valid_access(const struct reclaim *r)
{
    return store_access(r->rq->core) == STORE_GRANTED && !r->is_outranked;
}

/* Returns false after it has set an error. */
static bool choose_topics(struct reclaim *r)
{
    struct request *rq = r->rq;
    bool wants_all = r->in->names.len < 0;
    int32_t count = wants_all ? image_topic_count(rq->image) : r->in->names.len;

    r->out->topics.at = reclaim_remote_topics_response_topics_new(rq->arena, count).at;
    r->change.reclaimed_topics.at = uuid_array_new(rq->arena, count).at;
    r->names_this_cluster = ARENA_ARRAY(rq->arena, bool, count);
    for (int32_t i = 0; !rq->arena->exhausted && i < count; i++) {
        const struct image_topic *topic = wants_all ? image_topic_at(rq->image, i) : NULL;
        enum kafka_error error =
            wants_all ? KAFKA_NONE : access_topic(rq, r->in->names.at[i], ACL_DESCRIBE, &topic);

        if (error == KAFKA_NONE && remote_folder_of(rq->image, topic->id) != NULL &&
            access_visible(rq, ACL_DESCRIBE, ACL_TOPIC, topic->name)) {
            r->out->topics.at[r->out->topics.len++].name = topic->name;
            r->change.reclaimed_topics.at[r->change.reclaimed_topics.len++] = topic->id;
        } else if (!wants_all) {
            r->out->error_code = error == KAFKA_NONE ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION : error;
            r->out->error_message = arena_format(
                rq->arena, "This cluster has no tiered topic %.*s that you may describe.",
                BYTES_ARG(r->in->names.at[i]));
            return false;
        }
    }
    if (r->out->topics.len == 0 && image_backup(rq->image).state != BACKUP_OFF &&
        (image_backup(rq->image).is_copy || store_may_be_of_original(rq->core))) {
        r->out->error_code = KAFKA_POLICY_VIOLATION;
        r->out->error_message = arena_format(
            rq->arena, "This copy has no tiered topics. If the original is gone, %s.",
            image_backup(rq->image).is_copy ? "run 'weir backup enable'"
                                            : "start all its brokers, a lost one with an empty "
                                              "directory, and run 'weir backup enable'");
        return false;
    }
    return !rq->arena->exhausted;
}

static task_step clusters_read, owner_read, watched, write_owners, recorded, add_terms;
static void read_owners(struct reclaim *r);

void handle_reclaim_remote_topics(struct request *rq,
                                  const struct reclaim_remote_topics_request *in,
                                  struct reclaim_remote_topics_response *out)
{
    struct reclaim *r = ARENA_NEW(rq->arena, struct reclaim);

    if (r == NULL) {
        return;
    }
    r->rq = rq;
    r->in = in;
    r->out = out;
    r->own_name = cluster_own_name(rq->image, rq->arena);
    if (!image_allows(rq->image, FEATURE_LEVEL_5)) {
        out->error_code = KAFKA_UNSUPPORTED_VERSION;
        out->error_message = BYTES("Topics cannot be reclaimed yet: " FEATURE_LEVEL_ADVICE ".");
    } else if (r->own_name.at == NULL) {
        out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        out->error_message = BYTES("This cluster has no tiered topics. See 'weir remote restore'.");
    } else if (in->names.len >= 0 &&
               (store_may_be_of_original(rq->core) || store_is_of_original(rq->core)) &&
               remote_folders_summarize(rq->image).owned_count > 0) {
        /* Any reclaim gives the cluster the store, and so all folders that are not marked as a copy's. */
        out->error_code = KAFKA_POLICY_VIOLATION;
        out->error_message = BYTES(
            "This cluster has no access to the store yet, and may be a copy. Wait for 'weir "
            "cluster health', or confirm the whole copy with --all.");
    } else if (choose_topics(r)) {
        folder_reader_serve(&r->reader, rq);
        r->reader.clusters.includes_own = true;
        other_clusters_read(&r->reader.clusters, clusters_read);
    }
}

static void clusters_read(struct task *t)
{
    struct reclaim *r = reclaim_of(t);

    if (has_ended(t)) {
        return;
    }
    for (int32_t i = 0; i < r->reader.clusters.count; i++) {
        const struct other_cluster *c = &r->reader.clusters.at[i];

        if (c->has_heartbeat && bytes_equal(c->name, r->own_name)) {
            r->change.reclaim_term = c->heartbeat.reclaim_term;
            r->is_outranked = store_has_heartbeats(t->core) && c->heartbeat.processes.len > 0 &&
                              !heartbeat_admits(&c->heartbeat, (int64_t)t->core->node->incarnation);
        }
    }
    r->change.reclaim_term =
        MAX(r->change.reclaim_term, remote_folders_summarize(r->rq->image).reclaim_term);
    r->change.owner_id = cluster_name_id(r->own_name);
    r->change.accepts_loss = r->in->accepts_loss;
    r->change.forgets_store = store_access(t->core) == STORE_WRONG;
    if (r->change.forgets_store && (!r->in->accepts_loss || r->in->names.len >= 0)) {
        respond(r, KAFKA_POLICY_VIOLATION, bytes_of(store_access_failure(STORE_WRONG)));
    } else {
        read_owners(r);
    }
}

static void read_owners(struct reclaim *r)
{
    if (r->at < r->out->topics.len) {
        r->reader.folder = *current_folder(r);
        folder_reader_read_owner(&r->reader, owner_read);
    } else if (r->in->validate_only) {
        respond(r, KAFKA_NONE, BYTES_NULL);
    } else if (r->in->ignores_heartbeat) {
        write_owners(&r->reader.clusters.store.task);
    } else {
        other_clusters_watch(&r->reader.clusters, watched);
    }
}

static void owner_read(struct task *t)
{
    struct reclaim *r = reclaim_of(t);
    const struct remote_folder_record *folder = &r->reader.folder;
    struct reclaim_remote_topics_response_topic *out = &r->out->topics.at[r->at++];
    bool is_owned = remote_folder_is_owned(r->rq->image, folder);
    bool is_taken = folder_reader_is_taken(&r->reader, r->rq->image, folder);

    if (has_ended(t)) {
        return;
    }
    r->is_outranked |=
        is_taken && cluster_is_owner(r->rq->image, folder->owner_id, r->reader.owner);
    r->names_this_cluster[r->at - 1] =
        bytes_equal(r->reader.owner, remote_owner_text(r->change.owner_id, r->owner));
    r->change.reclaim_term = MAX(r->change.reclaim_term, r->reader.owner_term);
    const struct bytes backup = other_clusters_backing_up(&r->reader.clusters, folder, BYTES_NULL);

    if (backup.at != NULL && (!is_owned || is_taken) && !r->in->accepts_loss) {
        respond(r, KAFKA_POLICY_VIOLATION,
                arena_format(t->arena,
                             "The backup %.*s needs the objects of %.*s, and a new owner would "
                             "delete them in time. Erase that backup first, or add --accept-loss.",
                             BYTES_ARG(backup), BYTES_ARG(out->name)));
        return;
    }
    out->state = !is_owned ? BYTES("read-only") : is_taken ? BYTES("taken") : BYTES("local");
    for (int32_t i = 0; i < r->reader.clusters.count; i++) {
        struct other_cluster *c = &r->reader.clusters.at[i];

        if (bytes_equal(c->name, r->own_name)
                ? !has_valid_access(r)
                : (!is_owned || is_taken) && other_cluster_uses(c, folder)) {
            c->is_watched = true;
            out->cluster = c->name;
        }
    }
    read_owners(r);
}

static void watched(struct task *t)
{
    struct reclaim *r = reclaim_of(t);
    const struct other_clusters *all = &r->reader.clusters;

    if (has_ended(t)) {
        return;
    }
    for (int32_t i = 0; i < all->count; i++) {
        /* After an earlier reclaim, the watch may read the new heartbeat before this node's own check does. */
        const bool has_own_name = bytes_equal(all->at[i].name, r->own_name);
        const bool is_self = has_own_name && (has_valid_access(r) || all->at[i].admits_this_node);

        if (all->at[i].is_running && !is_self) {
            respond(r, KAFKA_POLICY_VIOLATION,
                    arena_format(t->arena,
                                 "Another cluster%s, %.*s, is running and uses these objects. Stop "
                                 "it first; --force ends its uploads.",
                                 has_own_name ? " with this one's identity" : "",
                                 BYTES_ARG(all->at[i].name)));
            return;
        }
    }
    write_owners(t);
}

/* Moves to the previous topic that has not been deleted since the request came. Returns its current record, or NULL at the end. */
static const struct remote_folder_record *next_live_folder(struct reclaim *r)
{
    while (r->at-- > 0) {
        const struct remote_folder_record *now =
            image_record_find(r->rq->core->image, RECORDS_REMOTE_FOLDER, current_folder(r));

        if (now != NULL && !now->deleted) {
            return now;
        }
    }
    return NULL;
}

static void put_owner(struct reclaim *r, int32_t term, task_step *next)
{
    remote_owner_key(current_folder(r), &r->key);
    store_task_put(&r->reader.clusters.store.task, remote_key_view(&r->key),
                   remote_owner_text_with_term(r->change.owner_id, term, r->owner), next);
}

static void write_owners(struct task *t)
{
    struct reclaim *r = reclaim_of(t);

    if (has_ended(t)) {
        return;
    }
    while (next_live_folder(r) != NULL) {
        if (!r->names_this_cluster[r->at]) {
            put_owner(r, 0, write_owners);
            return;
        }
    }
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_ALTER_REMOTE_FOLDERS,
                                 .in = &r->change,
                                 .out = &r->changed},
              recorded);
}

/* Without heartbeats, copies are not told apart, and a term would only fence this cluster's older backups. */
static void recorded(struct task *t)
{
    struct reclaim *r = reclaim_of(t);

    if (has_ended(t)) {
        return;
    }
    if (r->changed.error_code == KAFKA_NONE && store_has_heartbeats(t->core)) {
        r->at = r->out->topics.len;
        add_terms(t);
    } else {
        respond(r, r->changed.error_code, BYTES_NULL);
    }
}

/* A topic that was deleted before the controller came to it has kept its old term. So the image must show the new one first. */
static void add_terms(struct task *t)
{
    struct reclaim *r = reclaim_of(t);

    if (has_ended(t)) {
        return;
    }
    const struct remote_folder_record *folder = next_live_folder(r);

    if (folder == NULL) {
        respond(r, KAFKA_NONE, BYTES_NULL);
    } else if (folder->reclaim_term <= MIN(r->change.reclaim_term, INT32_MAX - 1)) {
        r->at++;
        task_sleep(t, IMAGE_POLL_US, add_terms);
    } else {
        put_owner(r, folder->reclaim_term, add_terms);
    }
}
