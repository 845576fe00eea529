/* broker/metadata/metadata.c: deciding, logging and publishing changes of metadata.
 *
 * WHY      All cores must agree on what exists, a change must survive whatever happens after it was answered,
 *          and it must be decided in one place. So: one log, one state machine, one core.
 * FORMAT   One v2 batch per change, its records as broker/metadata/metadata_encode.c has them.
 *          kafka-dump-log --cluster-metadata-decoder reads it.
 * FLOW     submit -> core 0: decide(draft) -> records -> append, next draft image -> durable -> publish
 *          to all cores -> all have it -> back to the submitter.
 * OWNER    Core 0. Images leave it, read-only.
 * FAILURE  The log refuses: the change fails at once. The log fails later: all that is pending fails.
 * LENGTH   Snapshots take the place of the log's beginning: broker/metadata/metadata_snapshot.h.
 * LIMITS   METADATA_BATCH_BYTES_MAX of records in one change.
 */
#include "broker/metadata/metadata_internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/config/log_dirs.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/core/request.h"
#include "broker/image/backup_restore.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/features.h"
#include "broker/image/image_records.h"
#include "broker/image/own_endpoints.h"
#include "broker/image/restored_topics.h"
#include "broker/metadata/core_choice.h"
#include "broker/metadata/id_skip.h"
#include "broker/metadata/member_addresses.h"
#include "broker/metadata/members_follow.h"
#include "broker/metadata/metadata_fetch.h"
#include "broker/metadata/metadata_level.h"
#include "broker/metadata/metadata_members.h"
#include "broker/metadata/metadata_memory.h"
#include "broker/metadata/metadata_rebuild.h"
#include "broker/metadata/remote_folder_records.h"
#include "broker/metadata/schema_records.h"
#include "broker/metadata/used_names.h"
#include "broker/peers/peer_history.h"
#include "broker/replica/replica_id.h"
#include "protocol/reused_offsets.h"
#include "storage/plog_raft.h"

enum { PRODUCER_ID_BLOCK = 1000 };

const struct image *metadata_draft(const struct metadata *m)
{
    return m->draft;
}

struct core *metadata_core(const struct metadata *m)
{
    return m->core;
}

/* ---- publishing ---- */

static void change_returned(struct core *on, struct message *message)
{
    struct metadata_change *c = CONTAINER_OF(message, struct metadata_change, message);

    ASSERT(on == c->from);
    c->done(c);
}

static void change_send_home(struct metadata *m, struct metadata_change *c, enum err err)
{
    c->err = err;
    c->message.run = change_returned;
    mailbox_send(m->core, c->from->index, &c->message);
}

static void changes_answer(struct metadata *m)
{
    list_for_each (&m->waiting, link) {
        struct metadata_change *c = CONTAINER_OF(link, struct metadata_change, link);
        if (c->wait_version > m->published_version || !c->is_confirmed) {
            break;
        }
        list_remove(&m->waiting, link);
        change_send_home(m, c, OK);
    }
}

static void leadership_confirmed(struct replica_confirmation *confirmation, bool leads)
{
    struct metadata_change *c = CONTAINER_OF(confirmation, struct metadata_change, confirmation);
    struct metadata *m = node_core(c->from->node, 0)->metadata;

    c->is_confirmed = leads;
    if (!leads) {
        list_remove(&m->waiting, &c->link);
        change_send_home(m, c, ERR_NOT_LEADER);
    }
    changes_answer(m);
}

static void delivered(struct core_broadcast *r)
{
    struct metadata *m = CONTAINER_OF(r, struct metadata, delivery);

    m->published_version = image_version(m->publishing);
    image_unref(m->published);
    m->published = m->publishing;
    m->publishing = NULL;
    changes_answer(m);
    metadata_deliver(m);
    metadata_level_review(m);
}

static void deliver(struct core *on, struct core_broadcast *r)
{
    const struct image *old = on->image;

    core_image_set(on, image_ref(CONTAINER_OF(r, struct metadata, delivery)->publishing));
    image_unref(old);
    core_broadcast_ack(on, r);
}

/* Sends the newest durable image to every core, unless one is on its way: then after that. */
void metadata_deliver(struct metadata *m)
{
    if (m->publishing != NULL || m->durable == m->published) {
        return;
    }
    m->publishing = image_ref(m->durable);
    core_choice_follow(m->core->node, m->published, m->publishing);
    m->delivery.visit = deliver;
    m->delivery.done = delivered;
    core_broadcast_start(m->core, &m->delivery);
}

/* ---- durability ---- */

static void pending_free(struct pending *p)
{
    image_unref(p->image);
    mem_free(p);
}

static void pending_done(struct metadata *m, int64_t durable_end)
{
    size_t bytes = 0;

    list_for_each (&m->pending, link) {
        struct pending *p = CONTAINER_OF(link, struct pending, link);
        if (p->end_offset > durable_end) {
            break;
        }
        list_remove(&m->pending, link);
        image_unref(m->durable);
        m->durable = image_ref(p->image);
        m->producer_id_durable_end = p->next_producer_id;
        bytes += p->bytes;
        pending_free(p);
    }
    metadata_snapshots_grown(m->snapshots, bytes, m->durable, m->producer_id_durable_end);
    metadata_deliver(m);
}

static void pending_failed(struct metadata *m, enum err err)
{
    struct list_link *link;

    if (err != ERR_NOT_LEADER) {
        log_error("metadata log failed", "error=%s pending=%zu", err_name(err), m->pending.len);
    }
    while ((link = list_take_first(&m->pending)) != NULL) {
        pending_free(CONTAINER_OF(link, struct pending, link));
    }
    image_unref(m->draft);
    m->draft = image_ref(m->durable);
    m->producer_id_block_end = m->producer_id_durable_end;
    m->producer_id_next = m->producer_id_durable_end; /* ids given out meanwhile stay unused */
    list_for_each (&m->waiting, at) {
        struct metadata_change *c = CONTAINER_OF(at, struct metadata_change, link);
        if (c->wait_version > image_version(m->durable) || !c->is_confirmed) {
            replica_confirm_cancel(&m->replica, &c->confirmation);
            list_remove(&m->waiting, at);
            change_send_home(m, c, err);
        }
    }
}

static void log_moved(void *context, enum err err)
{
    struct metadata *m = context;

    if (err == OK) {
        pending_done(m, replica_promised(&m->replica));
        metadata_follow(m);
        metadata_level_review(m);
        members_log_moved(m->core);
        member_addresses_log_moved(m->core);
    } else {
        pending_failed(m, err);
    }
}

static void role_changed(void *context)
{
    struct metadata *m = context;

    if (!m->replica.role.serving && m->deciding) {
        m->deciding = m->has_skipped_ids = false;
        pending_failed(m, ERR_NOT_LEADER);
    }
    metadata_follow(m);
}

/* ---- deciding ---- */

/* Appends what the decision wrote and makes the next draft. */
static enum err commit(struct metadata *m)
{
    struct pending *p = mem_zalloc(1, sizeof(*p));
    struct plog_appended appended;
    struct bytes batch = BYTES_NULL;

    if (p == NULL) {
        metadata_writer_drop(&m->writer);
        return fail(ERR_NOMEM, "no memory for a metadata change");
    }
    enum err e = metadata_writer_finish(&m->writer, m->core->wall_ms, plog_end(m->replica.log),
                                        &batch, &p->image);
    if (e == OK) {
        e = replica_append(&m->replica, batch, &appended);
    }
    p->bytes = batch.len;
    metadata_writer_drop(&m->writer);
    if (e != OK) {
        image_unref(p->image);
        mem_free(p);
        return e;
    }
    p->end_offset = appended.last_offset + 1;
    p->next_producer_id = m->producer_id_block_end;
    ASSERT(p->end_offset == image_version(p->image));
    image_unref(m->draft);
    m->draft = image_ref(p->image);
    list_add_last(&m->pending, &p->link);
    return OK;
}

static enum err decide_and_commit(struct metadata *m, struct metadata_change *c)
{
    int64_t producer_id_next = m->producer_id_next, block_end = m->producer_id_block_end;

    enum err e = metadata_writer_begin(&m->writer, m->core->config, m->draft);
    if (e == OK) {
        c->decide(m, c);
        e = metadata_writer_error(&m->writer);
    }
    if (e == OK && metadata_writer_record_count(&m->writer) > 0) {
        metadata_level_add_initial(m);
        metadata_count_removed_versions(m);
        e = commit(m);
    }
    metadata_writer_drop(&m->writer);
    if (e != OK) {
        m->producer_id_next = producer_id_next;
        m->producer_id_block_end = block_end;
    }
    return e;
}

static void decide_skip(struct metadata *m, struct metadata_change *c)
{
    (void)c;
    metadata_skip_ids(m);
    metadata_count_copy(m);
}

/* A restored node skips ids ahead of the first change of each term, because that change may assign one. */
static enum err skip_ids_if_restored(struct metadata *m)
{
    const struct peer_history *history = m->core->node->history;

    if (history != NULL && history->is_on_copy && !m->has_skipped_ids) {
        TRY(decide_and_commit(m, &(struct metadata_change){.decide = decide_skip}));
        m->has_skipped_ids = true;
    }
    return OK;
}

static void change_arrived(struct core *on, struct message *message)
{
    struct metadata_change *c = CONTAINER_OF(message, struct metadata_change, message);
    struct metadata *m = on->metadata;
    /* A node that shuts down to join another quorum will discard its metadata log. */
    enum err e = m->deciding && !on->node->rejoins ? skip_ids_if_restored(m) : ERR_NOT_LEADER;

    e = e == OK ? decide_and_commit(m, c) : e;
    if (e != OK) {
        change_send_home(m, c, e);
        return;
    }
    c->wait_version = image_version(m->draft);
    c->is_confirmed = !c->confirms || !replica_is_replicated(&m->replica);
    c->confirmation = (struct replica_confirmation){.done = leadership_confirmed};
    if (!c->is_confirmed) {
        replica_confirm(&m->replica, &c->confirmation);
    }
    if (c->wait_version <= m->published_version && c->is_confirmed) {
        change_send_home(m, c, OK);
    } else {
        list_add_last(&m->waiting, &c->link);
    }
}

void metadata_submit(struct core *from, struct metadata_change *c)
{
    ASSERT(c->decide != NULL && c->done != NULL);
    c->from = from;
    c->message.run = change_arrived;
    mailbox_send(from, 0, &c->message);
}

enum kafka_error metadata_error_of(enum err e)
{
    return e == ERR_NOT_LEADER ? KAFKA_NOT_CONTROLLER : kafka_error_of(e);
}

bool metadata_decides(const struct core *core_0)
{
    return core_0->metadata != NULL && core_0->metadata->deciding;
}

/* ---- what a decision may do ---- */

static struct uuid put_topic(struct metadata *m, const struct metadata_new_topic *topic,
                             bool reuses_offsets)
{
    struct uuid id;

    do {
        id = uuid_draw(m->core->env);
        id = reuses_offsets ? topic_id_with_reused_offsets(id) : id;
    } while (image_topic_by_id(m->draft, id) != NULL);
    metadata_write_topic(&m->writer, id, topic->name);
    for (int32_t i = 0; i < topic->partition_count; i++) {
        metadata_write_partition(&m->writer, id, i, &topic->partitions[i]);
    }
    for (int32_t i = 0; i < topic->config_count; i++) {
        metadata_write_config(&m->writer, RESOURCE_TOPIC, topic->name, &topic->configs[i]);
        remote_folder_follow_config(m, id, topic->name, &topic->configs[i]);
    }
    return id;
}

/* After a restore or a rebuild of the quorum, the metadata may lack topics that once existed. */
static bool may_have_lost_topics(const struct metadata *m)
{
    return m->core->node->quorum_term > 0 || image_latest_restore(m->draft, true) != NULL ||
           image_record_count(m->draft, RECORDS_RESTORED_FROM) > 0;
}

struct uuid metadata_put_topic(struct metadata *m, const struct metadata_new_topic *topic)
{
    return put_topic(m, topic, may_have_lost_topics(m) || used_names_has(m->draft, topic->name));
}

struct uuid metadata_put_copied_topic(struct metadata *m, const struct metadata_new_topic *topic)
{
    return put_topic(m, topic, true);
}

void metadata_put_config(struct metadata *m, enum image_resource_type type, struct bytes name,
                         const struct image_config *config)
{
    const struct image_topic *topic =
        type == RESOURCE_TOPIC ? image_topic_by_name(m->draft, name) : NULL;

    metadata_write_config(&m->writer, type, name, config);
    if (topic != NULL) {
        remote_folder_follow_config(m, topic->id, name, config);
    }
}

void metadata_put_partitions(struct metadata *m, const struct image_topic *topic,
                             const struct image_partition *added, int32_t added_count)
{
    const bool may_have_existed =
        topic->partition_count > 0 && !offset_may_be_reused(topic->id, 0) &&
        image_allows(m->draft, FEATURE_LEVEL_8) &&
        (may_have_lost_topics(m) ||
         image_restored_partition(m->draft, topic->id, 0).epoch_floor > 0);

    for (int32_t i = 0; i < added_count; i++) {
        struct image_partition p = added[i];

        p.epoch = may_have_existed ? READDED_PARTITION_EPOCH : p.epoch;
        metadata_write_partition(&m->writer, topic->id, topic->partition_count + i, &p);
    }
}

void metadata_remove_topic(struct metadata *m, struct uuid id)
{
    metadata_write_remove_topic(&m->writer, id);
    remote_folder_delete(m, id);
}

void metadata_put_partition_change(struct metadata *m, const struct image_topic *topic,
                                   int32_t partition, const struct image_partition *now)
{
    metadata_write_partition_change(&m->writer, topic, partition, now);
}

int64_t metadata_put_broker(struct metadata *m, const struct image_broker *broker)
{
    struct image_broker registered = *broker;

    registered.epoch = image_version(m->draft) + metadata_writer_record_count(&m->writer);
    metadata_write_broker(&m->writer, &registered);
    return registered.epoch;
}

void metadata_put_fenced(struct metadata *m, const struct image_broker *broker, bool fenced)
{
    struct image_broker now = *broker;

    now.fenced = fenced;
    metadata_write_broker_change(&m->writer, broker, &now);
}

void metadata_remove_broker(struct metadata *m, const struct image_broker *broker)
{
    metadata_write_remove_broker(&m->writer, broker);
}

void metadata_put_kafka_feature(struct metadata *m, enum kafka_feature feature, int16_t level)
{
    metadata_write_feature(&m->writer, kafka_feature_name(feature), level);
}

void metadata_put_record(struct metadata *m, const struct message_info *type, const void *record)
{
    metadata_write_record(&m->writer, type, record);
}

int64_t metadata_producer_id(struct metadata *m)
{
    bool is_tiered = image_record_count(m->draft, RECORDS_REMOTE_FOLDER) > 0;

    if (m->producer_id_next == m->producer_id_block_end ||
        (is_tiered && m->producer_id_next < PRODUCER_ID_RANDOM_MIN)) {
        /* This state may be an unrecognized backup, and uploaded records may have the next ids already. */
        if (is_tiered) {
            m->producer_id_next = MAX(m->producer_id_block_end, PRODUCER_ID_RANDOM_MIN) +
                                  (int64_t)(env_random(m->core->env) % UINT32_MAX);
        }
        m->producer_id_block_end = m->producer_id_next + PRODUCER_ID_BLOCK;
        metadata_write_producer_ids(&m->writer, m->core->node->broker_id, m->producer_id_block_end);
    }
    return m->producer_id_next++;
}

/* ---- life ---- */

/* This broker, unless the log has its registration: alone it is what its settings say at each start, and the log need not
 * know. (Nor could it say "the address that the client has reached".) */
void metadata_put_own(const struct metadata *m, struct image_edit *edit, struct bytes cluster_id)
{
    const struct node *n = m->core->node;
    struct image_endpoint endpoints[OWN_ENDPOINTS_MAX];

    image_edit_cluster(edit, cluster_id,
                       replica_is_replicated(&m->replica) ? NO_CONTROLLER : n->broker_id);
    image_edit_forget_inherited(edit, bytes_of(n->cluster_id));
    if (image_broker_find(image_edit_image(edit), n->broker_id) != NULL) {
        return;
    }
    int count = own_endpoints(n, false, endpoints);
    image_edit_broker_put(
        edit, &(struct image_broker){.id = n->broker_id,
                                     .endpoints = endpoints,
                                     .endpoint_count = count,
                                     .epoch = -1,
                                     .only_controls = !n->is_broker,
                                     .starts_cordoned = log_dirs_are_cordoned(n->config),
                                     .log_dir_count = directory_count_to_register(n),
                                     .rack = config_text(m->core->config, CONFIG_BROKER_RACK)});
}

/* Other nodes would get its topics, and these belong to it alone. */
static enum err check_alone(const struct metadata *m)
{
    const struct plog *l = m->replica.log;

    if (node_has_others(m->core->node) && plog_note(l).len == 0 && plog_end(l) > 0) {
        return fail(ERR_USAGE,
                    "this data directory has topics of a single-node cluster and cannot join "
                    "another cluster: use an empty directory and copy the topics over the network, "
                    "or start this node by itself and the others with --seed and its address");
    }
    return OK;
}

enum err metadata_open_log(struct core *core_0)
{
    const struct node *n = core_0->node;
    struct metadata *m = mem_zalloc(1, sizeof(*m));

    ASSERT(core_0->index == 0);
    if (m == NULL) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    m->core = core_0;
    core_0->metadata = m;
    struct replica_config config = {
        .topic = BYTES("__cluster_metadata"),
        .settings = {.segment_bytes = metadata_snapshots_segment_bytes(m->core->config),
                     .segment_ms = config_i64(m->core->config, CONFIG_METADATA_LOG_SEGMENT_MS),
                     .index_interval_bytes = 4096},
        .role = PLOG_METADATA,
        .id = replica_id_make(n->broker_id, metadata_nonce(n->directory_id)),
        .has_others = node_has_others(n),
        .persists_commit = true,
        .may_begin = metadata_may_begin,
        .moved = log_moved,
        .role_changed = role_changed,
        .context = m,
    };

    TRY(replica_open(&m->replica, m->core, &config));
    if (plog_note_is_missing(m->replica.log)) { /* it would take itself for a node alone */
        return fail(ERR_CORRUPT, "the Raft term and vote are missing from the disk");
    }
    if (plog_end_was_lost(m->replica.log)) { /* the files of later topics would be removed */
        return fail(ERR_CORRUPT, "the end of the metadata log is missing");
    }
    return check_alone(m);
}

static enum err load(struct metadata *m, struct bytes cluster_id)
{
    TRY(metadata_rebuild_prepare(m));
    const struct metadata_log log = {.log = m->replica.log,
                                     .end = replica_is_replicated(&m->replica)
                                                ? replica_committed(&m->replica)
                                                : plog_end(m->replica.log),
                                     .alone = !replica_is_replicated(&m->replica)};
    enum err e = metadata_snapshots_open(m->core, &log, &m->writer, &m->snapshots);
    if (e == OK) {
        m->core->node->repairs =
            metadata_snapshots_need_repair(m->snapshots) || m->repair.resynchronises;
        metadata_put_own(m, metadata_writer_edit(&m->writer), cluster_id);
        m->producer_id_next = metadata_writer_next_producer_id(&m->writer);
        e = metadata_level_open(m, metadata_writer_edit(&m->writer));
    }
    if (e == OK) {
        e = metadata_writer_replayed(
            &m->writer, MAX(log.end, metadata_snapshots_last(m->snapshots)), &m->durable);
    }
    metadata_writer_drop(&m->writer);
    return e;
}

/* No other node can say how this one has voted, or how far its log went. */
static enum err fail_damaged(void)
{
    log_error("the metadata of this node is damaged", "cause=\"%s\"", err_reason());
    return fail(ERR_CORRUPT, "damaged metadata: " METADATA_LOST_ADVICE);
}

enum err metadata_open(struct core *core_0, struct bytes cluster_id)
{
    enum err e = metadata_open_log(core_0);
    struct metadata *m = core_0->metadata;

    e = e == OK ? load(m, cluster_id) : e;
    if (e != OK) {
        metadata_close(core_0);
        return e == ERR_CORRUPT && core_0->node->options.clustered ? fail_damaged() : e;
    }
    m->draft = image_ref(m->durable);
    m->published = image_ref(m->durable);
    m->published_version = image_version(m->durable);
    m->deciding = !replica_is_replicated(&m->replica);
    m->producer_id_block_end = m->producer_id_durable_end = m->producer_id_next;
    core_choice_follow(core_0->node, NULL, m->durable);
    core_0->image = image_ref(m->durable);
    metadata_memory_count(m);
    metadata_snapshots_grown(m->snapshots, 0, m->durable, m->producer_id_next);
    return OK;
}

void metadata_stop(struct core *core_0)
{
    if (core_0->metadata != NULL) {
        metadata_snapshots_stop(core_0->metadata->snapshots);
    }
}

void metadata_close(struct core *c)
{
    struct metadata *m = c->metadata;
    struct list_link *link;

    image_unref(c->image);
    c->image = NULL;
    if (m == NULL) {
        return;
    }
    while ((link = list_take_first(&m->pending)) != NULL) {
        pending_free(CONTAINER_OF(link, struct pending, link));
    }
    metadata_snapshots_close(m->snapshots);
    metadata_fetch_close(m);
    metadata_follow_stop(m);
    metadata_level_close(m);
    timer_wheel_cancel(&c->timers, &m->join_expiry);
    timer_wheel_cancel(&c->timers, &m->resignation);
    image_unref(m->publishing);
    image_unref(m->published);
    image_unref(m->draft);
    image_unref(m->counted);
    image_unref(m->durable);
    replica_close(&m->replica);
    mem_free(m);
    c->metadata = NULL;
}
