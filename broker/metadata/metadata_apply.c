/* broker/metadata/metadata_apply.c: turns metadata records into an image.
 *
 * WHY      A record must have the same effect when it is written, on every replay, and on every node.
 * TOPICS   A topic arrives as one record per partition. These are buffered in the open topic, which is put into the image
 *          edit only when a record for another topic arrives. This keeps the cost linear in the number of partitions.
 * FAILURE  The first error stays in applier->err. ERR_CORRUPT: a record contradicts earlier ones.
 */
#include "broker/metadata/metadata_apply.h"

#include "base/mem.h"
#include "broker/image/config_view.h"
#include "broker/image/features.h"
#include "broker/image/internal_topics.h"
#include "broker/image/queue_defaults.h"
#include "broker/metadata/broker_record.h"
#include "broker/metadata/link_records.h"
#include "broker/metadata/metadata_state.h"
#include "broker/metadata/partition_record.h"
#include "broker/metadata/schema_records.h"
#include "broker/metadata/sqs_records.h"

/* The topic whose records are arriving. Arrays grow by doubling in the arena. */
struct open_topic {
    bool open;
    struct image_topic topic;
    struct image_partition *partitions;
    int32_t partition_room;
    struct image_config *configs;
    int32_t config_room;
};

struct metadata_applier {
    const struct config *config;
    struct arena *arena;
    struct image_edit *edit;
    struct open_topic now;
    int64_t next_producer_id;
    bool
        default_changed; /* a topic default changed, so all topic settings must be resolved again */
    enum err err;
};

enum err metadata_applier_new(const struct config *config, const struct image *base,
                              struct arena *arena, struct metadata_applier **out)
{
    struct metadata_applier *a = mem_zalloc(1, sizeof(*a));

    if (a == NULL) {
        return fail(ERR_NOMEM, "no memory for a metadata change");
    }
    a->config = config;
    a->arena = arena;
    enum err e = image_edit_new(base, &a->edit);
    if (e != OK) {
        mem_free(a);
        return e;
    }
    *out = a;
    return OK;
}

void metadata_applier_free(struct metadata_applier *a)
{
    if (a != NULL) {
        image_edit_free(a->edit);
        mem_free(a);
    }
}

struct image_edit *metadata_applier_edit(struct metadata_applier *a)
{
    return a->edit;
}

int64_t metadata_applier_next_producer_id(const struct metadata_applier *a)
{
    return a->next_producer_id;
}

/* ---- topics ---- */

static void resolve_topic(struct metadata_applier *a, struct image_topic *topic)
{
    struct config_view view = config_view_of(a->config, image_edit_image(a->edit));

    topic_settings_resolve(&view, (struct own_configs){topic->configs, topic->config_count},
                           &topic->settings);
    queue_defaults_apply(image_edit_image(a->edit), topic);
}

static void close_topic(struct metadata_applier *a)
{
    struct open_topic *now = &a->now;

    if (!now->open) {
        return;
    }
    now->topic.partitions = now->partitions;
    now->topic.configs = now->configs;
    now->topic.internal = topic_is_internal(
        now->topic.name, (struct own_configs){now->configs, now->topic.config_count});
    resolve_topic(a, &now->topic);
    image_edit_topic_put(a->edit, &now->topic);
    *now = (struct open_topic){0};
}

/* Copies `len` elements into a new array of `room` elements. Returns NULL if the arena is exhausted. */
static void *grown(struct arena *a, const void *old, int32_t len, int32_t room, size_t bytes)
{
    void *at = arena_array(a, (size_t)room, bytes);

    if (at != NULL && len > 0) {
        memcpy(at, old, (size_t)len * bytes);
    }
    return at;
}

/* Makes this the topic whose records are being buffered (struct open_topic). Returns false if there is no such topic. */
static bool open_topic(struct metadata_applier *a, struct uuid id)
{
    struct open_topic *now = &a->now;

    if (now->open && uuid_equal(now->topic.id, id)) {
        return true;
    }
    close_topic(a);
    const struct image_topic *topic = image_edit_topic(a->edit, id);
    if (topic == NULL) {
        return false;
    }
    int32_t partitions = topic->partition_count, configs = topic->config_count;
    *now = (struct open_topic){.open = true, .topic = *topic};
    now->topic.name = arena_copy(a->arena, topic->name);
    now->partition_room = partitions + 8;
    now->config_room = configs + 8;
    now->partitions = grown(a->arena, topic->partitions, partitions, now->partition_room,
                            sizeof(*now->partitions));
    now->configs =
        grown(a->arena, topic->configs, configs, now->config_room, sizeof(*now->configs));
    return true;
}

static enum err apply_topic(struct metadata_applier *a, const void *record)
{
    const struct topic_record *r = record;
    struct open_topic *now = &a->now;

    close_topic(a);
    now->open = true;
    now->topic = (struct image_topic){
        .id = r->topic_id,
        .name = arena_copy(a->arena, r->name),
    };
    return a->arena->exhausted ? fail(ERR_NOMEM, "no memory for metadata") : OK;
}

/* Copies the partition's replica list into the arena, so that it no longer points into the record. */
static enum err take_replicas(struct metadata_applier *a, struct image_partition *p)
{
    p->replicas = grown(a->arena, p->replicas, p->replica_count, p->replica_count, sizeof(int32_t));
    return a->arena->exhausted ? fail(ERR_NOMEM, "no memory for metadata") : OK;
}

static enum err apply_partition(struct metadata_applier *a, const void *record)
{
    const struct partition_record *r = record;
    struct open_topic *now = &a->now;
    struct image_partition p;

    if (!open_topic(a, r->topic_id) || r->partition_id != now->topic.partition_count) {
        return fail(ERR_CORRUPT, "metadata: partition %d is out of sequence", r->partition_id);
    }
    if (now->topic.partition_count == now->partition_room) {
        now->partition_room = MAX(8, now->partition_room * 2);
        now->partitions = grown(a->arena, now->partitions, now->topic.partition_count,
                                now->partition_room, sizeof(*now->partitions));
    }
    TRY(partition_from_record(r, a->arena, &p));
    TRY(take_replicas(a, &p));
    now->partitions[now->topic.partition_count++] = p;
    return OK;
}

static enum err apply_partition_change(struct metadata_applier *a, const void *record)
{
    const struct partition_change_record *r = record;
    struct open_topic *now = &a->now;

    if (!open_topic(a, r->topic_id) || r->partition_id < 0 ||
        r->partition_id >= now->topic.partition_count) {
        return fail(ERR_CORRUPT, "metadata: partition %d is changed but does not exist",
                    r->partition_id);
    }
    if (a->arena->exhausted) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    TRY(partition_take_change(r, a->arena, &now->partitions[r->partition_id]));
    return take_replicas(a, &now->partitions[r->partition_id]);
}

static const struct image_topic *topic_named(struct metadata_applier *a, struct bytes name)
{
    close_topic(a);
    return image_edit_topic_named(a->edit, name);
}

/* A growable, sorted array of settings in the arena. */
struct config_list {
    struct image_config *at;
    int32_t count, room;
};

static int32_t config_at(const struct config_list *list, struct bytes key)
{
    int32_t at = 0;

    while (at < list->count && bytes_compare(list->at[at].key, key) < 0) {
        at++;
    }
    return at;
}

/* Sets a key, or removes it if the value is null. Keeps the list sorted. */
static enum err config_list_put(struct metadata_applier *a, struct config_list *list,
                                const struct config_record *r)
{
    int32_t at = config_at(list, r->name), behind = list->count - at;
    bool there = list->at != NULL && behind > 0 && bytes_equal(list->at[at].key, r->name);

    if (r->value.at == NULL) {
        if (there) {
            memmove(&list->at[at], &list->at[at + 1], (size_t)(behind - 1) * sizeof(*list->at));
            list->count--;
        }
        return OK;
    }
    if (!there && list->count == list->room) {
        list->room = MAX(8, list->room * 2);
        list->at = grown(a->arena, list->at, list->count, list->room, sizeof(*list->at));
    }
    struct image_config config = {arena_copy(a->arena, r->name), arena_copy(a->arena, r->value)};
    if (a->arena->exhausted || list->at == NULL) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    if (!there) {
        memmove(&list->at[at + 1], &list->at[at], (size_t)behind * sizeof(*list->at));
        list->count++;
    }
    list->at[at] = config;
    return OK;
}

static enum err apply_topic_config(struct metadata_applier *a, const struct config_record *r)
{
    struct open_topic *now = &a->now;

    if (!now->open || !bytes_equal(now->topic.name, r->resource_name)) {
        const struct image_topic *topic = topic_named(a, r->resource_name);
        if (topic == NULL || !open_topic(a, topic->id)) {
            return fail(ERR_CORRUPT, "metadata: config of unknown topic %.*s",
                        BYTES_ARG(r->resource_name));
        }
    }
    struct config_list list = {now->configs, now->topic.config_count, now->config_room};
    enum err e = config_list_put(a, &list, r);
    now->configs = list.at;
    now->topic.config_count = list.count;
    now->config_room = list.room;
    return e;
}

/* True if the record sets a broker key that is the default of a topic setting. */
static bool is_topic_default(const struct config_record *r)
{
    enum config_key key = config_find(r->name);

    return r->resource_type == RESOURCE_BROKER && key != CONFIG_KEY_COUNT &&
           config_info(key)->topic_key != NULL;
}

/* Resolves the settings of all topics again after a default has changed. */
static void resolve_topics(struct metadata_applier *a)
{
    struct image_edit *edit = a->edit;

    close_topic(a);
    for (int32_t i = 0; i < image_topic_count(image_edit_image(edit)); i++) {
        struct image_topic topic = *image_topic_at(image_edit_image(edit), i);
        resolve_topic(a, &topic);
        image_edit_topic_put(edit, &topic);
    }
}

static enum err apply_resource_config(struct metadata_applier *a, const struct config_record *r)
{
    struct image_edit *edit = a->edit;
    const struct image_resource *old =
        image_resource_find(image_edit_image(edit), r->resource_type, r->resource_name);
    struct config_list list = {0};

    if (old != NULL) {
        list.count = old->config_count;
        list.room = old->config_count + 1;
        list.at = grown(a->arena, old->configs, list.count, list.room, sizeof(*list.at));
    }
    if (a->arena->exhausted) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    TRY(config_list_put(a, &list, r));
    image_edit_resource_put(edit, &(struct image_resource){.type = r->resource_type,
                                                           .name = r->resource_name,
                                                           .configs = list.at,
                                                           .config_count = list.count});
    a->default_changed = a->default_changed || is_topic_default(r);
    return OK;
}

static enum err apply_config(struct metadata_applier *a, const void *record)
{
    const struct config_record *r = record;

    switch (r->resource_type) {
    case RESOURCE_TOPIC:
        return apply_topic_config(a, r);
    case RESOURCE_BROKER:
    case RESOURCE_CLIENT_METRICS:
    case RESOURCE_GROUP:
        return apply_resource_config(a, r);
    default:
        return OK; /* this version ignores other resource types */
    }
}

static enum err apply_remove(struct metadata_applier *a, const void *record)
{
    const struct remove_topic_record *r = record;

    close_topic(a);
    if (image_edit_topic(a->edit, r->topic_id) == NULL) {
        return fail(ERR_CORRUPT, "metadata: an unknown topic is removed");
    }
    sqs_topic_removal_apply(a->edit, r->topic_id);
    image_edit_topic_remove(a->edit, r->topic_id);
    mirror_removal_apply(a->edit, r->topic_id);
    const struct restored_topic_record probe = {.topic_id = r->topic_id};

    if (image_record_find(image_edit_image(a->edit), RECORDS_RESTORED_TOPIC, &probe) != NULL) {
        image_edit_record_remove(a->edit, RECORDS_RESTORED_TOPIC, &probe);
    }
    return OK;
}

/* ---- the cluster ---- */

/* Records for other features are ignored, because their levels are fixed. */
static enum err apply_feature(struct metadata_applier *a, const void *record)
{
    const struct feature_level_record *r = record;
    enum kafka_feature feature = kafka_feature_find(r->name);

    if (feature != KAFKA_FEATURE_COUNT) {
        image_edit_kafka_feature(a->edit, feature, r->feature_level);
    } else if (bytes_equal(r->name, WEIR_FEATURE_LEVEL)) {
        if (r->feature_level > FEATURE_LEVEL_LATEST) {
            return fail(ERR_UNSUPPORTED,
                        "the metadata was written by a newer version of Weir (feature level %d, "
                        "this build supports %d): run that version on this node",
                        r->feature_level, FEATURE_LEVEL_LATEST);
        }
        image_edit_feature_level(a->edit, r->feature_level);
    }
    return OK;
}

static enum err apply_producer_ids(struct metadata_applier *a, const void *record)
{
    a->next_producer_id = ((const struct producer_ids_record *)record)->next_producer_id;
    return OK;
}

static enum err apply_broker(struct metadata_applier *a, const void *record)
{
    return broker_record_apply(a->edit, record, a->arena);
}

static enum err apply_broker_change(struct metadata_applier *a, const void *record)
{
    return broker_change_apply(a->edit, record);
}

static enum err apply_broker_removal(struct metadata_applier *a, const void *record)
{
    return broker_removal_apply(a->edit, record);
}

/* ---- security and quotas ---- */

static enum err apply_acl(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_ACL, record);
    return OK;
}

static enum err apply_acl_removal(struct metadata_applier *a, const void *record)
{
    const struct remove_access_control_entry_record *r = record;

    image_edit_record_remove(a->edit, RECORDS_ACL,
                             &(struct access_control_entry_record){.id = r->id});
    return OK;
}

static enum err apply_credential(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_SCRAM, record);
    return OK;
}

static enum err apply_credential_removal(struct metadata_applier *a, const void *record)
{
    const struct remove_user_scram_credential_record *r = record;

    image_edit_record_remove(
        a->edit, RECORDS_SCRAM,
        &(struct user_scram_credential_record){.name = r->name, .mechanism = r->mechanism});
    return OK;
}

static enum err apply_token(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_TOKEN, record);
    return OK;
}

static enum err apply_token_removal(struct metadata_applier *a, const void *record)
{
    const struct remove_delegation_token_record *r = record;

    image_edit_record_remove(a->edit, RECORDS_TOKEN,
                             &(struct delegation_token_record){.token_id = r->token_id});
    return OK;
}

static enum err apply_audit(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_AUDIT, record);
    return OK;
}

static enum err apply_audit_removal(struct metadata_applier *a, const void *record)
{
    const struct remove_audit_record *r = record;

    image_edit_record_remove(a->edit, RECORDS_AUDIT,
                             &(struct audit_record){.sequence = r->sequence});
    return OK;
}

static enum err apply_quota(struct metadata_applier *a, const void *record)
{
    if (((const struct client_quota_record *)record)->remove) {
        image_edit_record_remove(a->edit, RECORDS_QUOTA, record);
    } else {
        image_edit_record_put(a->edit, RECORDS_QUOTA, record);
    }
    return OK;
}

/* ---- tiered storage ---- */

static enum err apply_remote_folder(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_REMOTE_FOLDER, record);
    return OK;
}

static enum err apply_cluster_identity(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_CLUSTER_IDENTITY, record);
    return OK;
}

static enum err apply_restored_topic(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_RESTORED_TOPIC, record);
    return OK;
}

static enum err apply_restored_snapshot(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_RESTORED_FROM, record);
    return OK;
}

static enum err apply_remote_folder_removal(struct metadata_applier *a, const void *record)
{
    const struct remove_remote_folder_record *r = record;

    image_edit_record_remove(
        a->edit, RECORDS_REMOTE_FOLDER,
        &(struct remote_folder_record){.topic_id = r->topic_id, .generation = r->generation});
    return OK;
}

/* ---- the schema registry ---- */

static enum err apply_schema(struct metadata_applier *a, const void *record)
{
    return schema_record_apply(a->edit, record, a->arena);
}

static enum err apply_subject_version(struct metadata_applier *a, const void *record)
{
    return subject_version_apply(a->edit, record);
}

static enum err apply_subject_version_removal(struct metadata_applier *a, const void *record)
{
    return subject_version_removal_apply(a->edit, record);
}

static enum err apply_schema_setting(struct metadata_applier *a, const void *record)
{
    return schema_setting_apply(a->edit, record);
}

static enum err apply_schema_context(struct metadata_applier *a, const void *record)
{
    return schema_context_apply(a->edit, record);
}

/* ---- cluster links ---- */

static enum err apply_link(struct metadata_applier *a, const void *record)
{
    image_edit_record_put(a->edit, RECORDS_LINK, record);
    return OK;
}

static enum err apply_link_removal(struct metadata_applier *a, const void *record)
{
    link_removal_apply(a->edit, record);
    return OK;
}

static enum err apply_mirror(struct metadata_applier *a, const void *record)
{
    close_topic(a);
    return mirror_record_apply(a->edit, record);
}

/* ---- the SQS API ---- */

/* A topic's settings depend on its queue or SNS topic. `stored` may be NULL. */
static void resolve_again(struct metadata_applier *a, const struct image_topic *stored)
{
    if (stored != NULL) {
        struct image_topic topic = *stored;

        resolve_topic(a, &topic);
        image_edit_topic_put(a->edit, &topic);
    }
}

static enum err apply_deleted_queue(struct metadata_applier *a, const void *record)
{
    deleted_queue_record_apply(a->edit, record);
    return OK;
}

static enum err apply_sqs_queue(struct metadata_applier *a, const void *record)
{
    const struct sqs_queue_record *r = record;

    close_topic(a);
    TRY(sqs_queue_record_apply(a->edit, r));
    resolve_again(a, image_topic_by_name(image_edit_image(a->edit), r->name));
    return OK;
}

static enum err apply_sns_topic(struct metadata_applier *a, const void *record)
{
    const struct sns_topic_record *r = record;

    close_topic(a);
    TRY(sns_topic_record_apply(a->edit, r));
    resolve_again(a, image_edit_topic(a->edit, r->topic_id));
    return OK;
}

static enum err apply_forwarding(struct metadata_applier *a, const void *record)
{
    close_topic(a);
    return forwarding_record_apply(a->edit, record);
}

static enum err apply_access_key(struct metadata_applier *a, const void *record)
{
    if (((const struct access_key_record *)record)->removed) {
        image_edit_record_remove(a->edit, RECORDS_ACCESS_KEY, record);
    } else {
        image_edit_record_put(a->edit, RECORDS_ACCESS_KEY, record);
    }
    return OK;
}

/* ---- the table of record types ---- */

/* One row per kind of record. A snapshot is written in the order of the rows. */
static const struct metadata_kind {
    const struct message_info *record;
    enum feature_level level; /* the lowest level at which it may be written */
    enum err (*apply)(struct metadata_applier *a, const void *record);
    void (*snapshot)(
        struct snapshot_output *out); /* NULL if another row's function writes this state */
} kinds[] = {
    {&feature_level_record_message, FEATURE_LEVEL_0, apply_feature, metadata_state_features},
    {&cluster_identity_record_message, FEATURE_LEVEL_5, apply_cluster_identity,
     metadata_state_identity},
    {&register_broker_record_message, FEATURE_LEVEL_0, apply_broker, metadata_state_brokers},
    {&broker_registration_change_record_message, FEATURE_LEVEL_0, apply_broker_change, NULL},
    {&unregister_broker_record_message, FEATURE_LEVEL_0, apply_broker_removal, NULL},
    {&config_record_message, FEATURE_LEVEL_0, apply_config, metadata_state_configs},
    {&topic_record_message, FEATURE_LEVEL_0, apply_topic, metadata_state_topics},
    {&partition_record_message, FEATURE_LEVEL_0, apply_partition, NULL},
    {&partition_change_record_message, FEATURE_LEVEL_0, apply_partition_change, NULL},
    {&remove_topic_record_message, FEATURE_LEVEL_0, apply_remove, NULL},
    {&access_control_entry_record_message, FEATURE_LEVEL_1, apply_acl, metadata_state_acls},
    {&remove_access_control_entry_record_message, FEATURE_LEVEL_1, apply_acl_removal, NULL},
    {&user_scram_credential_record_message, FEATURE_LEVEL_1, apply_credential,
     metadata_state_credentials},
    {&remove_user_scram_credential_record_message, FEATURE_LEVEL_1, apply_credential_removal, NULL},
    {&delegation_token_record_message, FEATURE_LEVEL_1, apply_token, metadata_state_tokens},
    {&remove_delegation_token_record_message, FEATURE_LEVEL_1, apply_token_removal, NULL},
    {&client_quota_record_message, FEATURE_LEVEL_1, apply_quota, metadata_state_quotas},
    {&remote_folder_record_message, FEATURE_LEVEL_3, apply_remote_folder,
     metadata_state_remote_folders},
    {&remove_remote_folder_record_message, FEATURE_LEVEL_3, apply_remote_folder_removal, NULL},
    {&restored_topic_record_message, FEATURE_LEVEL_3, apply_restored_topic, NULL},
    {&restored_snapshot_record_message, FEATURE_LEVEL_5, apply_restored_snapshot, NULL},
    {&audit_record_message, FEATURE_LEVEL_2, apply_audit, metadata_state_audit},
    {&remove_audit_record_message, FEATURE_LEVEL_2, apply_audit_removal, NULL},
    {&schema_record_message, FEATURE_LEVEL_2, apply_schema, metadata_state_schemas},
    {&subject_version_record_message, FEATURE_LEVEL_2, apply_subject_version, NULL},
    {&remove_subject_version_record_message, FEATURE_LEVEL_2, apply_subject_version_removal, NULL},
    {&schema_setting_record_message, FEATURE_LEVEL_2, apply_schema_setting, NULL},
    {&schema_context_record_message, FEATURE_LEVEL_2, apply_schema_context, NULL},
    {&link_record_message, FEATURE_LEVEL_3, apply_link, metadata_state_links},
    {&remove_link_record_message, FEATURE_LEVEL_3, apply_link_removal, NULL},
    {&mirror_record_message, FEATURE_LEVEL_3, apply_mirror, NULL},
    {&sqs_queue_record_message, FEATURE_LEVEL_4, apply_sqs_queue, metadata_state_sqs},
    {&sns_topic_record_message, FEATURE_LEVEL_4, apply_sns_topic, NULL},
    {&forwarding_record_message, FEATURE_LEVEL_4, apply_forwarding, NULL},
    {&deleted_queue_record_message, FEATURE_LEVEL_5, apply_deleted_queue, NULL},
    {&access_key_record_message, FEATURE_LEVEL_4, apply_access_key, NULL},
    {&producer_ids_record_message, FEATURE_LEVEL_0, apply_producer_ids,
     metadata_state_producer_ids},
};

void metadata_state_write(struct snapshot_output *out)
{
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        if (kinds[i].snapshot != NULL) {
            kinds[i].snapshot(out);
        }
    }
}

static const struct metadata_kind *kind_of(int64_t key)
{
    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        if (kinds[i].record->key == key) {
            return &kinds[i];
        }
    }
    return NULL;
}

const struct message_info *metadata_record_type(uint32_t key)
{
    const struct metadata_kind *kind = kind_of(key);

    return kind == NULL ? NULL : kind->record;
}

bool metadata_record_is_allowed(const struct metadata_applier *a, const struct message_info *m)
{
    const struct metadata_kind *kind = kind_of(m->key);

    return kind != NULL && image_allows(image_edit_image(a->edit), kind->level);
}

enum err metadata_apply(struct metadata_applier *a, const struct message_info *m,
                        const void *record)
{
    const struct metadata_kind *kind = kind_of(m->key);

    ASSERT(kind != NULL);
    if (a->err == OK) {
        a->err = kind->apply(a, record);
    }
    if (a->err == ERR_CORRUPT && image_edit_failed(a->edit)) {
        a->err = fail(
            ERR_NOMEM,
            "no memory for metadata"); /* the record is not corrupt: an earlier image edit ran out of memory */
    }
    return a->err;
}

void metadata_apply_flush(struct metadata_applier *a)
{
    close_topic(a);
}

enum err metadata_applier_finish(struct metadata_applier *a, int64_t version,
                                 const struct image **out)
{
    close_topic(a);
    if (a->default_changed) {
        resolve_topics(a);
    }
    if (a->err != OK || a->arena->exhausted) {
        return a->err != OK ? a->err : fail(ERR_NOMEM, "no memory for metadata");
    }
    struct image_edit *edit = a->edit;
    a->edit = NULL;
    return image_edit_finish(edit, version, out);
}
