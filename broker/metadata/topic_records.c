/* broker/metadata/topic_records.c: buffers the changes of one topic at a time.
 *
 * TOPICS   A topic arrives as one record per partition. These are buffered in the open topic, which is put into the image
 *          edit only when a record for another topic arrives. This keeps the cost linear in the number of partitions.
 */
#include "broker/metadata/topic_records.h"

#include "base/array.h"
#include "broker/image/config_view.h"
#include "broker/image/internal_topics.h"
#include "broker/image/queue_defaults.h"
#include "broker/metadata/balancer_records.h"
#include "broker/metadata/link_records.h"
#include "broker/metadata/partition_record.h"
#include "broker/metadata/sqs_records.h"

static void resolve_topic(struct metadata_applier *a, struct image_topic *topic)
{
    struct config_view view = config_view_of(a->config, image_edit_image(a->edit));

    topic_settings_resolve(&view, (struct own_configs){topic->configs, topic->config_count},
                           &topic->settings);
    queue_defaults_apply(image_edit_image(a->edit), topic);
}

void topic_records_flush(struct metadata_applier *a)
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

/* Makes this the topic whose records are being buffered (struct open_topic). Returns ERR_CORRUPT if
 * there is no such topic, or ERR_NOMEM. */
static enum err open_topic(struct metadata_applier *a, struct uuid id)
{
    struct open_topic *now = &a->now;

    if (now->open && uuid_equal(now->topic.id, id)) {
        return OK;
    }
    topic_records_flush(a);
    const struct image_topic *topic = image_edit_topic(a->edit, id);
    if (topic == NULL) {
        return fail(ERR_CORRUPT, "metadata: a partition belongs to an unknown topic");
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
    if (a->arena->exhausted) {
        *now = (struct open_topic){0};
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    return OK;
}

enum err topic_record_apply(struct metadata_applier *a, const void *record)
{
    const struct topic_record *r = record;
    struct open_topic *now = &a->now;

    topic_records_flush(a);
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

enum err partition_record_apply(struct metadata_applier *a, const void *record)
{
    const struct partition_record *r = record;
    struct open_topic *now = &a->now;
    struct image_partition p;

    TRY(open_topic(a, r->topic_id));
    if (r->partition_id != now->topic.partition_count) {
        return fail(ERR_CORRUPT, "metadata: partition %d is out of sequence", r->partition_id);
    }
    TRY(partition_from_record(r, a->arena, &p));
    TRY(take_replicas(a, &p));
    return ARRAY_APPEND(a->arena, now->partitions, now->topic.partition_count, now->partition_room,
                        p)
               ? OK
               : fail(ERR_NOMEM, "no memory for metadata");
}

enum err partition_change_apply(struct metadata_applier *a, const void *record)
{
    const struct partition_change_record *r = record;
    struct open_topic *now = &a->now;

    TRY(open_topic(a, r->topic_id));
    if (r->partition_id < 0 || r->partition_id >= now->topic.partition_count) {
        return fail(ERR_CORRUPT, "metadata: partition %d is changed but does not exist",
                    r->partition_id);
    }
    TRY(partition_take_change(r, a->arena, &now->partitions[r->partition_id]));
    return take_replicas(a, &now->partitions[r->partition_id]);
}

static const struct image_topic *topic_named(struct metadata_applier *a, struct bytes name)
{
    topic_records_flush(a);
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

    ASSERT(list->count == 0 || list->at != NULL);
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
    struct image_config config = {arena_copy(a->arena, r->name), arena_copy(a->arena, r->value)};
    if (a->arena->exhausted ||
        !ARRAY_RESERVE(a->arena, list->at, list->room, list->count + !there, INT32_MAX)) {
        return fail(ERR_NOMEM, "no memory for metadata");
    }
    ASSERT(list->at != NULL);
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
        if (topic == NULL) {
            return fail(ERR_CORRUPT, "metadata: config of unknown topic %.*s",
                        BYTES_ARG(r->resource_name));
        }
        TRY(open_topic(a, topic->id));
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

void topic_records_resolve_all(struct metadata_applier *a)
{
    struct image_edit *edit = a->edit;

    topic_records_flush(a);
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

enum err config_record_apply(struct metadata_applier *a, const void *record)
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

enum err topic_removal_apply(struct metadata_applier *a, const void *record)
{
    const struct remove_topic_record *r = record;

    topic_records_flush(a);
    if (image_edit_topic(a->edit, r->topic_id) == NULL) {
        return fail(ERR_CORRUPT, "metadata: an unknown topic is removed");
    }
    sqs_topic_removal_apply(a->edit, r->topic_id);
    image_edit_topic_remove(a->edit, r->topic_id);
    mirror_removal_apply(a->edit, r->topic_id);
    balancer_topic_removal_apply(a->edit, r->topic_id);
    const struct restored_topic_record probe = {.topic_id = r->topic_id};

    if (image_record_find(image_edit_image(a->edit), RECORDS_RESTORED_TOPIC, &probe) != NULL) {
        image_edit_record_remove(a->edit, RECORDS_RESTORED_TOPIC, &probe);
    }
    return OK;
}

void topic_records_resolve(struct metadata_applier *a, const struct image_topic *stored)
{
    if (stored != NULL) {
        struct image_topic topic = *stored;

        resolve_topic(a, &topic);
        image_edit_topic_put(a->edit, &topic);
    }
}
