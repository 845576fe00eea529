/* broker/handlers/restore_remote_topic.c: RestoreRemoteTopic, one of Weir's own requests.
 *
 * FLOW  Read the heartbeats, list the folder, read each partition and the owner file, let the controller validate the topic, write the
 *       owner file, and let the controller create the topic. Only the last two steps change anything, and both can be repeated. The
 *       partitions' leaders do the rest on their own (broker/restore/README.md).
 */
#include "schema/restore_remote_topic.h"
#include "broker/handlers/handler.h"

#include "base/err_explain.h"
#include "base/log.h"
#include "broker/controller/auto_create.h"
#include "broker/image/internal_topics.h"
#include "broker/image/remote_folders.h"
#include "broker/image/restored_topics.h"
#include "broker/restore/topic_draft.h"

struct restore {
    struct folder_reader reader;
    struct request *rq;
    const struct restore_remote_topic_request *in;
    struct restore_remote_topic_response *out;
    struct topic_draft draft;
    int32_t partition;              /* the next one to add to the draft */
    int32_t batch_start, batch_end; /* the partitions that the reader's helpers have */
    int32_t busy;                   /* how many of these are being read */
    int64_t archived_count;
    bool has_history; /* some partition has the history that the request names */
    struct remote_key key;
    char owner[REMOTE_OWNER_BYTES + 1];
    struct apply_restore_response applied;
};

static struct restore *restore_of(struct task *t)
{
    return CONTAINER_OF(folder_reader_of(t), struct restore, reader);
}

static void respond(struct restore *r, enum kafka_error error, struct bytes message)
{
    r->out->error_code = error;
    r->out->error_message = message;
    store_task_respond(&r->reader.clusters.store.task);
}

/* Responds if the last step has failed, or if `e` is an error. */
static bool has_failed(struct task *t, enum err e)
{
    struct bytes message = BYTES_NULL;

    if (t->err == OK && e != OK) {
        store_task_fail(t, e, "%s", err_explain(e));
    }
    enum kafka_error error = store_task_error(t, &message);

    if (error != KAFKA_NONE) {
        respond(restore_of(t), error, message);
    }
    return error != KAFKA_NONE;
}

static void apply(struct task *t, bool validate_only, task_step *done)
{
    struct restore *r = restore_of(t);

    r->draft.request.validate_only = validate_only;
    task_call(t,
              (struct task_call){.to = task_controller(),
                                 .api = API_APPLY_RESTORE,
                                 .in = &r->draft.request,
                                 .out = &r->applied},
              done);
}

/* Takes the topic's name from its folder. Responds and returns false if the topic cannot be restored without a manifest. */
static bool do_without_manifest(struct restore *r)
{
    if (r->draft.guessed_count == 0 || !folder_reader_has_whole_name(&r->reader)) {
        respond(r, KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                BYTES("The folder has no manifest, and either no records or only a part of the "
                      "topic's name."));
        return false;
    }
    if (!r->in->accepts_loss) {
        respond(r, KAFKA_STORAGE_ERROR,
                BYTES("The folder has no manifest, so the topic's settings are unknown. Put it "
                      "back, or restore the records alone with --accept-loss."));
        return false;
    }
    r->draft.request.topic_name = r->reader.folder.topic_name;
    return true;
}

/* Clocks are compared only for a client that has not watched the heartbeat. */
static bool may_be_running(const struct restore *r, const struct other_cluster *cluster)
{
    if (r->in->ignores_heartbeat || r->in->is_read_only || cluster == NULL) {
        return false;
    }
    return r->in->stopped_heartbeat_ms != 0
               ? cluster->heartbeat.written_ms != r->in->stopped_heartbeat_ms
               : other_cluster_alive_ms(cluster, r->rq->core->wall_ms) > 0;
}

/* Responds and returns false if taking the folder over would damage a backup. */
static bool spares_backups(struct restore *r)
{
    const struct bytes backup =
        other_clusters_backing_up(&r->reader.clusters, &r->reader.folder, r->draft.cluster_id);

    if (backup.at == NULL || r->in->is_read_only || r->in->accepts_loss) {
        return true;
    }
    respond(r, KAFKA_POLICY_VIOLATION,
            arena_format(r->draft.arena,
                         "The backup %.*s needs this topic's objects, and a new owner would delete "
                         "them in time. Use 'weir backup restore' or --read-only, or give that "
                         "part of the backup up with --accept-loss.",
                         BYTES_ARG(backup)));
    return false;
}

static void describe_restored(struct restore *r, const struct restored_topic_record *record)
{
    r->out->existed = true;
    r->out->partitions = restore_remote_topic_response_partitions_new(
        r->reader.clusters.store.task.arena, record->partitions.len);
    for (int32_t i = 0; i < r->out->partitions.len; i++) {
        r->out->partitions.at[i].end_offset = record->partitions.at[i].end_offset;
    }
    respond(r, KAFKA_NONE, BYTES_NULL);
}

static task_step clusters_read, folder_listed, add_partitions, helper_ended, partition_read,
    folder_read, validated, owner_written, created;

void handle_restore_remote_topic(struct request *rq, const struct restore_remote_topic_request *in,
                                 struct restore_remote_topic_response *out)
{
    struct restore *r = ARENA_NEW(rq->arena, struct restore);

    if (r == NULL) {
        return;
    }
    r->rq = rq;
    r->in = in;
    r->out = out;
    folder_reader_serve(&r->reader, rq);
    r->reader.history = (uint32_t)in->history;
    r->draft.arena = r->reader.clusters.store.task.arena;
    if (!folder_reader_select(&r->reader, in->folder)) {
        respond(r, KAFKA_INVALID_REQUEST, BYTES("This is not the name of a topic's folder."));
        return;
    }
    const struct restored_topic_record *record =
        image_restored_topic(rq->image, r->reader.folder.topic_id);
    const struct remote_folder_record *own = remote_folder_of(rq->image, r->reader.folder.topic_id);

    if (!image_allows(rq->image, FEATURE_LEVEL_3)) {
        respond(r, KAFKA_UNSUPPORTED_VERSION,
                BYTES("Topics cannot be restored yet: " FEATURE_LEVEL_ADVICE "."));
    } else if (in->is_read_only && !image_allows(rq->image, FEATURE_LEVEL_5)) {
        respond(r, KAFKA_UNSUPPORTED_VERSION,
                BYTES("Topics cannot be restored read-only yet: " FEATURE_LEVEL_ADVICE "."));
    } else if (in->history != 0 && !in->is_read_only) {
        respond(r, KAFKA_INVALID_REQUEST, BYTES("Another history can only be restored read-only."));
    } else if (own != NULL && !in->is_read_only && !remote_folder_is_owned(rq->image, own)) {
        respond(r, KAFKA_TOPIC_ALREADY_EXISTS,
                BYTES("This cluster has the topic already, but only reads its objects. Delete it "
                      "here and restore it again, or keep it with 'weir remote reclaim'."));
    } else if (own != NULL && in->is_read_only &&
               (remote_folder_is_owned(rq->image, own) || own->history != in->history)) {
        respond(r, KAFKA_TOPIC_ALREADY_EXISTS,
                BYTES("This cluster has the topic already, as its owner or with another history. "
                      "Use another cluster."));
    } else if (record != NULL && own != NULL && own->folder_id == r->reader.folder.folder_id) {
        describe_restored(r, record);
    } else if (access_checked_topic_id(rq->image, r->reader.folder.topic_id) != NULL) {
        respond(r, KAFKA_TOPIC_ALREADY_EXISTS,
                BYTES("This cluster has the topic already. If another cluster has taken its "
                      "objects, run 'weir remote reclaim'."));
    } else {
        other_clusters_read(&r->reader.clusters, clusters_read);
    }
}

static void clusters_read(struct task *t)
{
    struct restore *r = restore_of(t);

    if (has_failed(t, OK)) {
        return;
    }
    if (!r->in->validate_only && access_checked_topic(r->rq->image, REMOTE_STATE_TOPIC) == NULL) {
        topic_auto_create(t->core, REMOTE_STATE_TOPIC);
        respond(r, KAFKA_COORDINATOR_NOT_AVAILABLE,
                BYTES("The topic __remote_log_state does not exist yet."));
        return;
    }
    remote_topic_folder(&r->reader.folder, &r->key);
    store_task_list(t, remote_key_view(&r->key), folder_listed);
}

/* A partition that was just added may have objects that no manifest knows of. */
static void folder_listed(struct task *t)
{
    struct restore *r = restore_of(t);
    int64_t count = 1, number;

    for (uint32_t i = 0; t->err == OK && i < store_task_of(t)->entry_count; i++) {
        struct bytes name = bytes_slice(store_task_of(t)->entries[i].key, r->key.len,
                                        store_task_of(t)->entries[i].key.len);

        if (name.len > 1 && name.at[name.len - 1] == '/' &&
            bytes_to_i64(bytes_slice(name, 0, name.len - 1), &number) == OK) {
            count = MAX(count, MIN(number, INT32_MAX) + 1);
        }
    }
    if (!has_failed(t, topic_draft_grow(&r->draft, count)) &&
        !has_failed(t, folder_reader_add_helpers(&r->reader))) {
        add_partitions(t);
    }
}

static void read_batch(struct restore *r)
{
    r->batch_start = r->partition;
    r->busy = MIN(r->draft.partitions.len - r->partition, (int32_t)FOLDER_READER_HELPERS);
    r->batch_end = r->batch_start + r->busy;
    for (int32_t i = 0, count = r->busy; i < count; i++) {
        store_task_clear(&r->reader.helpers[i].clusters.store.task);
        folder_reader_read(&r->reader.helpers[i], r->batch_start + i, true, helper_ended);
    }
}

static void helper_ended(struct task *helper)
{
    struct task *t = &folder_reader_of(helper)->parent->clusters.store.task;

    if (--restore_of(t)->busy == 0) {
        add_partitions(t);
    }
}

static enum err add_partition(struct restore *r, struct folder_reader *from)
{
    TRY(topic_draft_add(&r->draft, from, r->partition));
    log_debug("restore has read a partition",
              "folder=%.*s partition=%d has_manifest=%d end=%" PRId64, BYTES_ARG(r->in->folder),
              r->partition, from->has_manifest, r->draft.partitions.at[r->partition].end_offset);
    r->has_history |= from->has_manifest && from->manifest.range.history == from->history;
    r->archived_count += from->archived_count;
    r->partition++;
    return OK;
}

/* A partition that is too large for a helper is read again alone. */
static void add_partitions(struct task *t)
{
    struct restore *r = restore_of(t);

    while (r->partition < r->batch_end) {
        struct folder_reader *from = &r->reader.helpers[r->partition - r->batch_start];
        const struct task *helper = &from->clusters.store.task;

        if (helper->err == ERR_NOMEM) {
            folder_reader_read(&r->reader, r->partition, true, partition_read);
            return;
        }
        if (helper->err != OK) {
            store_task_fail(t, helper->err, "%s", helper->failure);
        }
        if (has_failed(t, t->err != OK ? OK : add_partition(r, from))) {
            return;
        }
    }
    if (request_abandoned(r->rq)) {
        store_task_respond(t);
    } else if (r->partition < r->draft.partitions.len) {
        read_batch(r);
    } else {
        folder_reader_read_owner(&r->reader, folder_read);
    }
}

static void partition_read(struct task *t)
{
    struct restore *r = restore_of(t);

    if (!has_failed(t, t->err != OK ? OK : add_partition(r, &r->reader))) {
        add_partitions(t);
    }
}

static void folder_read(struct task *t)
{
    struct restore *r = restore_of(t);
    struct topic_draft *d = &r->draft;
    struct folder_user user =
        other_clusters_user(&r->reader.clusters, &r->reader.folder, r->reader.owner,
                            r->reader.owner_term, d->cluster_id);

    if (has_failed(t, OK)) {
        return;
    }
    if (r->in->history != 0 && !r->has_history) {
        respond(r, KAFKA_INVALID_REQUEST,
                BYTES("No partition of the topic has this history. Copy its id from 'weir cluster "
                      "health'."));
        return;
    }
    if (user.has_deleted || bytes_equal(r->reader.owner, REMOTE_OWNER_NOBODY) ||
        folder_deleted_here(r->rq->image, &r->reader.folder) != NULL) {
        respond(r, KAFKA_POLICY_VIOLATION,
                BYTES("The topic was deleted, or its tiering was disabled."));
        return;
    }
    if (may_be_running(r, user.cluster)) {
        respond(r, KAFKA_POLICY_VIOLATION,
                arena_format(t->arena,
                             "The cluster %.*s is running and uses this topic. Stop it first, or "
                             "use --read-only.",
                             BYTES_ARG(user.cluster->name)));
        return;
    }
    if (!spares_backups(r) || (d->cluster_id.at == NULL && !do_without_manifest(r))) {
        return;
    }
    r->out->partitions = d->partitions;
    if (d->missing_offsets > 0 && !r->in->accepts_loss) {
        respond(r, KAFKA_STORAGE_ERROR,
                arena_format(t->arena,
                             "The objects of %" PRId64 " offsets are missing or incomplete.",
                             d->missing_offsets));
        return;
    }
    if (r->archived_count > 0 && !r->in->accepts_loss) {
        respond(r, KAFKA_STORAGE_ERROR,
                arena_format(t->arena,
                             "%" PRId64
                             " objects are archived and cannot be read. Move them back to a "
                             "readable storage class, or restore now with --accept-loss.",
                             r->archived_count));
        return;
    }
    d->request.topic_id = r->reader.folder.topic_id;
    d->request.folder_id = r->reader.folder.folder_id;
    topic_draft_finish(d, t->core, user.cluster, r->in->replication_factor);
    d->request.records = BYTES("");
    d->request.is_read_only = r->in->is_read_only;
    d->request.history = r->in->history;
    r->out->notes = d->notes;
    apply(t, true, validated);
}

static void validated(struct task *t)
{
    struct restore *r = restore_of(t);

    if (t->err != OK || r->applied.error_code != KAFKA_NONE || r->in->validate_only) {
        created(t);
        return;
    }
    if (r->in->is_read_only) {
        apply(t, false, created);
        return;
    }
    r->draft.request.owner_id = cluster_owner_id(r->rq->image, t->arena);
    remote_owner_key(&r->reader.folder, &r->key);
    store_task_put(t, remote_key_view(&r->key),
                   remote_owner_text(r->draft.request.owner_id, r->owner), owner_written);
}

static void owner_written(struct task *t)
{
    if (!has_failed(t, OK)) {
        apply(t, false, created);
    }
}

static void created(struct task *t)
{
    struct restore *r = restore_of(t);

    if (!has_failed(t, OK)) {
        respond(r, r->applied.error_code, r->applied.error_message);
    }
}
