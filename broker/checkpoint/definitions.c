/* broker/checkpoint/definitions.c: sorts the records of a metadata snapshot into sections.
 *
 * A new field of a record is therefore carried without a change here.
 */
#include "broker/checkpoint/definitions.h"

#include "broker/checkpoint/definitions_apply.h"
#include "broker/checkpoint/subtask.h"
#include "broker/image/backup_restore.h"
#include "broker/image/sqs_catalog.h"
#include "broker/image/topic_defaults.h"
#include "broker/metadata/metadata_apply.h"
#include "broker/metadata/metadata_state.h"
#include "broker/metadata/used_names.h"

enum { HEADER_BYTES = 8 };

/* Returns SECTION_KIND_COUNT for a type that is not carried as a record. */
static enum section_kind section_of_type(const struct message_info *type)
{
    static const struct {
        const struct message_info *type;
        enum section_kind section;
    } rows[] = {
#define CARRIED_RECORD(name, section) {&name##_message, section},
#include "broker/checkpoint/carried.def"
    };

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        if (rows[i].type == type) {
            return rows[i].section;
        }
    }
    return SECTION_KIND_COUNT;
}

enum section_kind definition_section(enum definition_kind kind)
{
    static const enum section_kind sections[DEFINITION_KIND_COUNT] = {
        [DEFINE_USERS] = SECTION_SECRETS,   [DEFINE_ACLS] = SECTION_ACCESS,
        [DEFINE_QUOTAS] = SECTION_ACCESS,   [DEFINE_CLUSTER_SETTINGS] = SECTION_SETTINGS,
        [DEFINE_SCHEMAS] = SECTION_SCHEMAS, [DEFINE_GROUP_SETTINGS] = SECTION_SETTINGS,
        [DEFINE_CATALOG] = SECTION_CATALOG, [DEFINE_LINKS] = SECTION_SECRETS};

    return (unsigned)kind < DEFINITION_KIND_COUNT ? sections[kind] : SECTION_KIND_COUNT;
}

static bool is_carried_setting(const struct config_record *r)
{
    if (r->resource_type != RESOURCE_BROKER) {
        return r->resource_type != RESOURCE_TOPIC;
    }
    return r->resource_name.len == 0 && config_find(r->name) != CONFIG_KEY_COUNT &&
           !config_is_secret(r->name);
}

/* The settings of one broker. Only their names are carried, so that a restore can list them. */
static bool is_named_setting(const struct config_record *r)
{
    if (r->resource_type != RESOURCE_BROKER || r->resource_name.len == 0) {
        return false;
    }
    const struct config_name name = config_name_of(r->name);
    const enum config_key key = name.of_listener ? config_listener_key(r->name) : name.key;

    return key != CONFIG_KEY_COUNT && key != CONFIG_CORDONED_LOG_DIRS;
}

bool definitions_has_topic(const struct image *image, const struct image_topic *t)
{
    return !t->internal && !image_is_restoring_topic(image, t->id);
}

bool definitions_is_catalog_group(const struct image *image, struct bytes group)
{
    struct uuid id;

    return image_sqs_queue_of_group(image, group) != NULL || subscription_of_group(group, &id);
}

static enum section_kind section_of(const struct image *image, const struct message_info *type,
                                    const void *record)
{
    ASSERT(record != NULL);
    const struct config_record *setting = type == &config_record_message ? record : NULL;

    if (type == &deleted_queue_record_message &&
        bytes_starts_with(((const struct deleted_queue_record *)record)->topic,
                          BYTES(USED_NAME_PREFIX))) {
        return SECTION_KIND_COUNT; /* about this cluster's own topics */
    }
    if (setting != NULL && setting->resource_type == RESOURCE_GROUP &&
        definitions_is_catalog_group(image, setting->resource_name)) {
        return SECTION_CATALOG;
    }
    if (type == &copied_definition_record_message) {
        return definition_section(
            (enum definition_kind)((const struct copied_definition_record *)record)->kind);
    }
    return setting != NULL && !is_carried_setting(setting) && !is_named_setting(setting)
               ? SECTION_KIND_COUNT
               : section_of_type(type);
}

struct section_output {
    struct snapshot_output output;
    bool omits_links;
    struct buf sections[SECTION_SECRETS + 1]; /* those that are not wanted stay zeroed */
};

static void add_record(struct snapshot_output *out, const struct message_info *type,
                       const void *record)
{
    struct section_output *s = CONTAINER_OF(out, struct section_output, output);
    struct buf *sections = s->sections;
    const enum section_kind kind = s->omits_links && type == &link_record_message
                                       ? SECTION_KIND_COUNT
                                       : section_of(out->of->image, type, record);
    struct config_record named;

    if (type == &config_record_message && is_named_setting(record)) {
        named = *(const struct config_record *)record;
        named.value = BYTES_NULL;
        record = &named;
    }
    if (out->arena.exhausted) {
        out->err = fail(ERR_NOMEM, "out of memory for the metadata of a checkpoint");
    }
    if (out->err == OK && kind <= SECTION_SECRETS && sections[kind].max > 0) {
        struct buf *b = &sections[kind];
        const size_t len = message_size(type, type->last, record);

        out->err = buf_reserve(b, HEADER_BYTES + len);
        if (out->err == OK) {
            struct wire_writer w = wire_writer_of(b->at + b->len, HEADER_BYTES + len);

            wire_put_u16(&w, (uint16_t)type->key);
            wire_put_u16(&w, (uint16_t)type->last);
            wire_put_u32(&w, (uint32_t)len);
            message_write(&w, type, type->last, record);
            b->len += HEADER_BYTES + len;
        }
    }
    arena_reset(&out->arena);
}

static struct saved_topics_topic save_topic(const struct image *image, const struct image_topic *t,
                                            struct arena *arena)
{
    struct saved_topics_topic saved = {.name = t->name,
                                       .topic_id = t->id,
                                       .is_mirror = !mirror_is_writable(image_mirror(image, t->id)),
                                       .partition_count = t->partition_count,
                                       .configs = saved_topics_configs_new(arena, t->config_count)};

    for (int32_t i = 0; i < t->partitions[0].replica_count; i++) {
        if (!image_replica_leaves(t->partitions, i) || image_replica_joins(t->partitions, i)) {
            saved.replication_factor++;
        }
    }
    for (int32_t i = 0; i < saved.configs.len; i++) {
        saved.configs.at[i].name = t->configs[i].key;
        saved.configs.at[i].value = t->configs[i].value;
    }
    return saved;
}

static enum err write_topics(struct core *c, const struct image *image, struct arena *arena,
                             struct cluster_checkpoint *cp)
{
    struct saved_topics saved = {
        .allows_everyone = config_bool(c->config, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND),
        .defaults = saved_topics_configs_new(arena, TOPIC_CONFIG_KEY_COUNT),
        .topics = saved_topics_topics_new(arena, image_topic_count(image))};

    saved.defaults.len = saved.topics.len = 0;
    for (enum topic_config_key key = 0; key < TOPIC_CONFIG_KEY_COUNT && !arena->exhausted; key++) {
        enum config_level from;
        const struct bytes value = topic_default_of_cluster(c->config, image, key, arena, &from);

        if (from != CONFIG_LEVEL_DEFAULT && value.at != NULL) {
            saved.defaults.at[saved.defaults.len++] = (struct saved_topics_config){
                .name = bytes_of(topic_config_info(key)->name), .value = value};
        }
    }
    for (int32_t i = 0; i < image_topic_count(image) && !arena->exhausted; i++) {
        if (definitions_has_topic(image, image_topic_at(image, i))) {
            saved.topics.at[saved.topics.len++] =
                save_topic(image, image_topic_at(image, i), arena);
        }
    }
    const struct bytes data = message_bytes(arena, &saved_topics_message, 0, &saved);

    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for the topics of a checkpoint")
                            : checkpoint_put(c, cp, SECTION_TOPICS, 0, data);
}

/* Empty sections are listed too, so that secrets which were left out differ from none. */
enum err definitions_write(struct core *c, const struct image *image, bool with_links,
                           struct cluster_checkpoint *cp)
{
    const struct metadata_snapshot of = {.image = image};
    struct section_output s = {.output = {.of = &of, .add = add_record},
                               .omits_links = !with_links};

    arena_init(&s.output.arena, CLUSTER_CHECKPOINT_BYTES_MAX);
    if (c != NULL) {
        checkpoint_count_arena(c, &s.output.arena);
    }
    for (enum section_kind kind = SECTION_SETTINGS; kind <= SECTION_SECRETS; kind++) {
        buf_init(&s.sections[kind], CLUSTER_CHECKPOINT_BYTES_MAX);
    }
    metadata_state_write(&s.output);
    enum err e = s.output.err == OK ? write_topics(c, image, &s.output.arena, cp) : s.output.err;

    for (enum section_kind kind = SECTION_SETTINGS; kind <= SECTION_SECRETS; kind++) {
        e = e == OK ? checkpoint_put(c, cp, kind, 0, buf_view(&s.sections[kind])) : e;
        buf_deinit(&s.sections[kind]);
    }
    arena_deinit(&s.output.arena);
    return e;
}

enum err definitions_of_image(const struct image *image, enum section_kind kind,
                              struct arena *arena, struct bytes *out)
{
    const struct metadata_snapshot of = {.image = image};
    struct section_output s = {.output = {.of = &of, .add = add_record}};

    ASSERT(kind <= SECTION_SECRETS);
    arena_init(&s.output.arena, CLUSTER_CHECKPOINT_BYTES_MAX);
    buf_init(&s.sections[kind], CLUSTER_CHECKPOINT_BYTES_MAX);
    metadata_state_write(&s.output);
    *out = arena_copy(arena, buf_view(&s.sections[kind]));
    buf_deinit(&s.sections[kind]);
    arena_deinit(&s.output.arena);
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for the metadata") : s.output.err;
}

enum err definition_next(struct bytes *rest, struct arena *arena, struct definition *out)
{
    struct wire_reader r = wire_reader_of(*rest);
    const int16_t key = wire_i16(&r), version = wire_i16(&r);
    const struct bytes body = wire_bytes(&r, wire_u32(&r));
    const struct message_info *type = metadata_record_type((uint16_t)key);

    if (r.err != OK || type == NULL || section_of_type(type) == SECTION_KIND_COUNT ||
        version < type->first || version > type->last) {
        return fail(ERR_CORRUPT, "the checkpoint has a record of the unknown type %d.%d", key,
                    version);
    }
    *out = (struct definition){type, arena_alloc(arena, type->body->bytes),
                               bytes_slice(*rest, 0, HEADER_BYTES + body.len)};
    r = wire_reader_of(body);
    if (out->record == NULL || message_read(&r, arena, type, version, out->record) != OK) {
        return fail(arena->exhausted ? ERR_NOMEM : ERR_CORRUPT,
                    "a %s of the checkpoint cannot be read", type->name);
    }
    *rest = bytes_slice(*rest, out->encoded.len, rest->len);
    return OK;
}
