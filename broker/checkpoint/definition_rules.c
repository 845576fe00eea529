/* broker/checkpoint/definition_rules.c: selects, names and validates each type of record.
 *
 * A record that cannot be applied must never reach the metadata log, and one that removes something is never accepted from a checkpoint.
 */
#include "broker/checkpoint/definition_rules.h"

#include "base/sort.h"
#include "broker/controller/alter_config.h"
#include "broker/image/backup_restore.h"
#include "broker/image/link_checkpoints.h"
#include "broker/image/queue_expiry.h"
#include "broker/image/schema_deleted.h"
#include "broker/image/topic_name.h"
#include "broker/security/quota_rules.h"
#include "broker/security/scram_users.h"
#include "broker/sqs/forward/forwarding.h"

#include <math.h>
#include <stdlib.h>

enum { ACCESS_KEY_BYTES_MAX = 128 };

/* ---- users, ACLs, quotas and links ---- */

/* Markers belong to a cluster's own initial users. The one without a name has the secret for decoy salts, which any user needs. */
static bool select_user(struct definitions_merge *m, struct merge_entry *e)
{
    const struct user_scram_credential_record r =
        *(struct user_scram_credential_record *)e->definition.record;
    struct remove_user_scram_credential_record *key =
        removal_of(m, e, &remove_user_scram_credential_record_message);

    key->name = r.name;
    key->mechanism = r.mechanism;
    e->name = arena_format(m->arena, "user %.*s", BYTES_ARG(r.name));
    return !scram_record_is_marker(&r) ||
           (r.name.len == 0 && scram_user_stored(m->image, r.name, r.mechanism) == NULL);
}

static struct definition_ruling check_user(struct definitions_merge *m, const void *record)
{
    const struct user_scram_credential_record *r = record;

    (void)m;
    return write_if(scram_record_is_marker(r) ||
                    (scram_user_name_is_valid(r->name) && r->salt.len <= SCRAM_SALT_BYTES_MAX &&
                     (r->mechanism == scram_type(SASL_SCRAM_SHA_256) ||
                      r->mechanism == scram_type(SASL_SCRAM_SHA_512)) &&
                     r->iterations >= SCRAM_ITERATIONS_MIN &&
                     r->iterations <= SCRAM_ITERATIONS_MAX));
}

static bool select_token(struct definitions_merge *m, struct merge_entry *e)
{
    const struct delegation_token_record *r = e->definition.record;

    e->name = arena_format(m->arena, "a delegation token of %.*s", BYTES_ARG(r->owner));
    ((struct remove_delegation_token_record *)removal_of(m, e,
                                                         &remove_delegation_token_record_message))
        ->token_id = r->token_id;
    return true;
}

static struct definition_ruling check_token(struct definitions_merge *m, const void *record)
{
    const struct delegation_token_record *r = record;

    (void)m;
    return write_if(bytes_find(r->owner, ':') > 0 && bytes_find(r->requester, ':') > 0 &&
                    r->expiration_timestamp >= 0 && r->max_timestamp >= 0);
}

static bool select_key(struct definitions_merge *m, struct merge_entry *e)
{
    struct access_key_record *r = e->definition.record, *key = removal_of(m, e, e->definition.type);

    key->key_id = r->key_id;
    key->removed = true;
    e->name = arena_format(m->arena, "access key %.*s", BYTES_ARG(r->key_id));
    return !r->removed;
}

static struct definition_ruling check_key(struct definitions_merge *m, const void *record)
{
    const struct access_key_record *r = record;

    (void)m;
    return write_if(r->key_id.len <= ACCESS_KEY_BYTES_MAX && r->secret.len > 0 &&
                    r->secret.len <= ACCESS_KEY_BYTES_MAX && bytes_find(r->principal, ':') > 0);
}

static bool select_acl(struct definitions_merge *m, struct merge_entry *e)
{
    struct access_control_entry_record *r = e->definition.record,
                                       *key = removal_of(m, e, e->definition.type);

    *key = *r;
    key->id = (struct uuid){0};
    e->name = r->principal;
    return true;
}

static struct definition_ruling check_acl(struct definitions_merge *m, const void *record)
{
    return write_if(image_record_find(m->image, RECORDS_ACL, record) == NULL);
}

static bool select_quota(struct definitions_merge *m, struct merge_entry *e)
{
    struct client_quota_record *r = e->definition.record,
                               *key = removal_of(m, e, e->definition.type);

    key->entity = r->entity;
    key->key = r->key;
    e->name = arena_format(m->arena, "quota %.*s of %.*s", BYTES_ARG(r->key),
                           BYTES_ARG(r->entity.len > 0 && r->entity.at[0].entity_name.len > 0
                                         ? r->entity.at[0].entity_name
                                         : BYTES("the default")));
    return !r->remove;
}

static struct definition_ruling check_quota(struct definitions_merge *m, const void *record)
{
    const struct client_quota_record *r = record;

    (void)m;
    return write_if((r->entity.len == 1 || r->entity.len == 2) &&
                    quota_kind_find(r->key) != QUOTA_KIND_COUNT && isfinite(r->value) &&
                    r->value > 0);
}

/* The original may still run, and its id names its hold on the source's queues. So each restore derives another id. */
static bool select_link(struct definitions_merge *m, struct merge_entry *e)
{
    struct link_record *r = e->definition.record;
    const struct backup_restore_record *restore = image_running_restore(m->image);

    if (!e->is_local && restore != NULL && !uuid_is_zero(r->link_id)) {
        const struct uuid ids[] = {r->link_id, restore->restore_id};

        r->link_id =
            checkpoint_hash(SECTION_SECRETS, 0, (struct bytes){(const uint8_t *)ids, sizeof(ids)});
    }
    r->paused = true;
    r->failover_notes = BYTES(""); /* this cluster may be below their feature level */
    e->name = arena_format(m->arena, "link %.*s", BYTES_ARG(r->name));
    ((struct remove_link_record *)removal_of(m, e, &remove_link_record_message))->name = r->name;
    return e->is_local || !r->ended;
}

static struct definition_ruling check_link(struct definitions_merge *m, const void *record)
{
    const struct link_record *r = record;

    if (image_record_count(m->image, RECORDS_LINK) + m->new_links++ >= LINK_COUNT_MAX) {
        return problem("this cluster has too many links");
    }
    return write_if(r->name.len > 0 && !uuid_is_zero(r->link_id) &&
                    image_link_by_id(m->image, r->link_id) == NULL);
}

/* ---- SQS and SNS ---- */

static int id_order(const void *a, const void *b)
{
    return uuid_compare(*(const struct uuid *)a, *(const struct uuid *)b);
}

static bool covers_topic(const struct definitions_merge *m, struct merge_entry *e, struct uuid id)
{
    const struct mirror_record *mirror = image_mirror(m->image, id);

    e->is_reversed = mirror != NULL && mirror->kept_ends.len > 0;
    return mirror != NULL && uuid_equal(mirror->link_id, m->in->link_id) &&
           mirror_follows_checkpoint(m->image, id, m->in->taken_ms) &&
           bsearch(&id, m->local_ids, m->topic_count, sizeof(id), id_order) != NULL;
}

/* Replaces a source's topic id by the local one. */
static bool map_topic(const struct definitions_merge *m, struct merge_entry *e, struct uuid *id)
{
    if (!e->is_local) {
        const struct progress_topic *t =
            bsearch(id, m->by_source, m->topic_count, sizeof(*t), id_order);

        *id = t == NULL ? (struct uuid){0} : t->local_id;
    }
    return covers_topic(m, e, *id);
}

static bool select_queue(struct definitions_merge *m, struct merge_entry *e)
{
    struct sqs_queue_record *r = e->definition.record, *key = removal_of(m, e, e->definition.type);

    key->name = r->name;
    key->removed = true;
    e->name = arena_format(m->arena, "SQS queue %.*s", BYTES_ARG(r->name));
    return !r->removed && map_topic(m, e, &r->topic_id);
}

static struct definition_ruling check_queue(struct definitions_merge *m, const void *record)
{
    const struct sqs_queue_record *r = record;
    const struct image_topic *t = image_topic_by_id(m->image, r->topic_id);

    return write_if(t != NULL && bytes_equal(t->name, r->name) &&
                    r->name.len <= SQS_QUEUE_NAME_BYTES_MAX &&
                    r->dead_letter_queue.len <= SQS_QUEUE_NAME_BYTES_MAX &&
                    r->visibility_seconds >= 0 && r->delay_seconds >= 0 && r->wait_seconds >= 0 &&
                    r->max_message_bytes > 0 && r->max_receive_count >= 0);
}

static bool select_sns_topic(struct definitions_merge *m, struct merge_entry *e)
{
    struct sns_topic_record *r = e->definition.record, *key = removal_of(m, e, e->definition.type);

    key->name = r->name;
    key->removed = true;
    e->name = arena_format(m->arena, "SNS topic %.*s", BYTES_ARG(r->name));
    return !r->removed && map_topic(m, e, &r->topic_id);
}

static struct definition_ruling check_sns_topic(struct definitions_merge *m, const void *record)
{
    const struct sns_topic_record *r = record, *own = image_sns_topic(m->image, r->name);
    const struct image_topic *t = image_topic_by_id(m->image, r->topic_id);
    const struct bytes name = arena_format(m->arena, SNS_TOPIC_PREFIX "%.*s",
                                           BYTES_ARG(bytes_slice(r->name, 0, SNS_SHORTENED_BYTES)));

    return write_if(t != NULL && (own == NULL || uuid_equal(own->topic_id, t->id)) &&
                    (r->name.len > SNS_SHORTENED_BYTES ? bytes_starts_with(t->name, name)
                                                       : bytes_equal(t->name, name)));
}

static bool select_forwarding(struct definitions_merge *m, struct merge_entry *e)
{
    struct forwarding_record *r = e->definition.record, *key = removal_of(m, e, e->definition.type);

    if (!e->is_local && r->kind == FORWARDING_MOVE_TASK) {
        const struct bytes older = name_values_get(NAME_VALUES(r->attributes), MOVE_ORIGIN);
        char origin[UUID_TEXT_BYTES + 1];

        uuid_text(r->source_topic_id, origin);
        const struct name_values all =
            name_values_with(m->arena, NAME_VALUES(r->attributes), BYTES(MOVE_ORIGIN),
                             arena_format(m->arena, "%s,%.*s", origin, (int)older.len,
                                          older.len > 0 ? (const char *)older.at : ""));

        NAME_VALUES_STORE(r->attributes, all);
    }
    const bool is_covered = !r->removed && map_topic(m, e, &r->source_topic_id);
    struct progress_topic *listed = is_covered ? ARRAY_ADD(m->arena, &m->subscriptions) : NULL;

    if (listed != NULL) {
        *listed = (struct progress_topic){r->id, r->source_topic_id};
    }
    key->source_topic_id = r->source_topic_id;
    key->id = r->id;
    key->removed = true;
    e->name = r->kind == FORWARDING_SUBSCRIPTION
                  ? arena_format(m->arena, "a subscription of queue %.*s", BYTES_ARG(r->target))
                  : arena_format(m->arena, "a move task of %.*s", BYTES_ARG(r->group));
    return is_covered;
}

static struct definition_ruling check_forwarding(struct definitions_merge *m, const void *record)
{
    const struct forwarding_record *r = record;
    const struct image_topic *t = image_topic_by_id(m->image, r->source_topic_id);
    struct subscription_group subscription;
    struct sqs_group_name queue;

    if (t == NULL || r->target.len > SQS_QUEUE_NAME_BYTES_MAX) {
        return write_if(false);
    }
    if (r->kind == FORWARDING_SUBSCRIPTION) {
        return write_if(bytes_equal(r->group, subscription_group(r->id, &subscription)));
    }
    return write_if(r->kind == FORWARDING_MOVE_TASK && r->state >= MOVE_RUNNING &&
                    r->state <= MOVE_FAILED && t->name.len <= SQS_QUEUE_NAME_BYTES_MAX &&
                    bytes_equal(r->group, sqs_group_of(t->name, &queue)));
}

static bool select_deleted_queue(struct definitions_merge *m, struct merge_entry *e)
{
    struct deleted_queue_record *r = e->definition.record,
                                *key = removal_of(m, e, e->definition.type);

    key->topic = r->topic;
    key->removed = true;
    e->name = arena_format(m->arena, "deleted queue %.*s", BYTES_ARG(r->topic));
    return !r->removed && (e->is_local || image_topic_by_name(m->image, r->topic) == NULL);
}

/* ---- settings ---- */

static bool covers_catalog_group(const struct definitions_merge *m, struct merge_entry *e,
                                 struct bytes group)
{
    struct uuid id;

    if (bytes_starts_with(group, BYTES(SQS_GROUP_PREFIX))) {
        const struct image_topic *t =
            image_topic_by_name(m->image, bytes_slice(group, strlen(SQS_GROUP_PREFIX), group.len));

        return t != NULL && covers_topic(m, e, t->id);
    }
    const struct progress_topic *s =
        m->subscriptions.len > 0 && subscription_of_group(group, &id)
            ? bsearch(&id, m->subscriptions.at, (size_t)m->subscriptions.len, sizeof(*s), id_order)
            : NULL;

    return s != NULL && covers_topic(m, e, s->local_id);
}

static bool select_setting(struct definitions_merge *m, struct merge_entry *e)
{
    struct config_record *r = e->definition.record, *key = removal_of(m, e, e->definition.type);
    const struct string_array skipped = m->in->skipped_groups;

    *key = *r;
    key->value = BYTES_NULL;
    e->name =
        arena_format(m->arena, "setting %.*s of %.*s", BYTES_ARG(r->name),
                     BYTES_ARG(r->resource_name.len > 0 ? r->resource_name : BYTES("the cluster")));
    if (r->resource_type == RESOURCE_BROKER && r->resource_name.len > 0) {
        e->name = arena_format(m->arena, "setting %.*s of broker %.*s", BYTES_ARG(r->name),
                               BYTES_ARG(r->resource_name));
        return m->in->kind == DEFINE_CLUSTER_SETTINGS && m->link == NULL && !e->is_local;
    }
    if (r->value.at == NULL || r->resource_type != RESOURCE_GROUP) {
        return r->value.at != NULL && m->in->kind == DEFINE_CLUSTER_SETTINGS;
    }
    if (m->in->kind == DEFINE_CATALOG) {
        return covers_catalog_group(m, e, r->resource_name);
    }
    if (bytes_equal(r->name, EXPIRY_SETTING)) { /* each cluster has its own stamp */
        return false;
    }
    /* The group of a queue here is not that of a plain group of the source. */
    return m->in->kind == DEFINE_GROUP_SETTINGS &&
           !definitions_is_catalog_group(m->image, r->resource_name) &&
           (skipped.len <= 0 || bsearch(&r->resource_name, skipped.at, (size_t)skipped.len,
                                        sizeof(*skipped.at), sort_compare_bytes) == NULL);
}

static bool belongs_to_installation(struct bytes name)
{
    static const char *const prefixes[] = {"weir.backup.", "weir.remote.",   "weir.balancer.",
                                           "remote.",      "max.connection", "min.insync.",
                                           "ssl.",         "sasl."};

    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        if (bytes_starts_with(name, bytes_of(prefixes[i]))) {
            return true;
        }
    }
    return config_find(name) == CONFIG_KEY_COUNT ||
           config_info(config_find(name))->mode != CONFIG_CLUSTER_WIDE;
}

static bool has_own_topics(const struct image *image)
{
    for (int32_t i = 0; i < image_topic_count(image); i++) {
        if (!image_topic_at(image, i)->internal &&
            mirror_is_writable(image_mirror(image, image_topic_at(image, i)->id))) {
            return true;
        }
    }
    return false;
}

static struct definition_ruling check_group_setting(const struct definitions_merge *m,
                                                    const struct config_record *r)
{
    const struct config_view view = config_view_of(m->config, m->image);
    const enum group_config_key key = group_config_find(r->name);
    struct definition_ruling refusal = {.verdict = DEFINITION_PROBLEM};

    if (key == GROUP_CONFIG_KEY_COUNT) { /* hidden, like the owner */
        return write_if(bytes_starts_with(r->name, BYTES("weir.")));
    }
    const bool is_topic = key == GROUP_CONFIG_ERRORS_DEADLETTERQUEUE_TOPIC_NAME && r->value.len > 0;

    /* The prefix does not apply to SQS. With a wrong one, dead letters wait; without the setting they would be dropped. */
    return (is_topic ? topic_name_ok(r->value, m->arena, &refusal.reason)
                     : group_config_check(&view, key, r->value, m->arena, &refusal.reason) == OK)
               ? write_if(true)
               : refusal;
}

static struct definition_ruling check_setting(struct definitions_merge *m, const void *record)
{
    const struct config_record *r = record;
    const bool is_cluster = r->resource_type == RESOURCE_BROKER && r->resource_name.len == 0;
    struct config_alteration change = {.type = r->resource_type,
                                       .name = r->resource_name,
                                       .alters =
                                           &(struct config_alter){r->name, r->value, ALTER_SET},
                                       .count = 1};

    if (r->resource_type == RESOURCE_GROUP && r->resource_name.len > 0) {
        return check_group_setting(m, r);
    }
    if (!is_cluster && r->resource_type == RESOURCE_BROKER) {
        return kept(
            "it was changed at run time, and a backup lacks its value; set it here if it applies");
    }
    if (!is_cluster && r->resource_type != RESOURCE_CLIENT_METRICS) {
        return write_if(false);
    }
    if (is_cluster && belongs_to_installation(r->name)) {
        return kept("it depends on the installation; set it here if it applies");
    }
    if (is_cluster && config_info(config_find(r->name))->topic_key != NULL &&
        has_own_topics(m->image)) {
        return kept("it would also change this cluster's own topics");
    }
    alter_config_plan(&change, m->image, m->config, m->arena);
    return (struct definition_ruling){
        change.error == KAFKA_NONE ? DEFINITION_WRITE : DEFINITION_PROBLEM, change.message};
}

/* ---- the table ---- */

static const struct definition_rule {
    const struct message_info *type;
    enum definition_kind kind; /* DEFINITION_KIND_COUNT: select() decides */
    bool (*select)(struct definitions_merge *m, struct merge_entry *e);
    struct definition_ruling (*check)(struct definitions_merge *m,
                                      const void *record); /* NULL: always valid */
} rules[] = {
    {&user_scram_credential_record_message, DEFINE_USERS, select_user, check_user},
    {&delegation_token_record_message, DEFINE_USERS, select_token, check_token},
    {&access_key_record_message, DEFINE_USERS, select_key, check_key},
    {&access_control_entry_record_message, DEFINE_ACLS, select_acl, check_acl},
    {&client_quota_record_message, DEFINE_QUOTAS, select_quota, check_quota},
    {&link_record_message, DEFINE_LINKS, select_link, check_link},
    {&sqs_queue_record_message, DEFINE_CATALOG, select_queue, check_queue},
    {&sns_topic_record_message, DEFINE_CATALOG, select_sns_topic, check_sns_topic},
    {&forwarding_record_message, DEFINE_CATALOG, select_forwarding, check_forwarding},
    {&deleted_queue_record_message, DEFINE_CATALOG, select_deleted_queue, NULL},
    {&config_record_message, DEFINITION_KIND_COUNT, select_setting, check_setting},
    {&schema_record_message, DEFINE_SCHEMAS, definition_select_schema, definition_check_schema},
    {&subject_version_record_message, DEFINE_SCHEMAS, definition_select_version,
     definition_check_version},
    {&schema_setting_record_message, DEFINE_SCHEMAS, definition_select_registry_setting,
     definition_check_registry_setting},
    {&schema_context_record_message, DEFINE_SCHEMAS, definition_select_context, NULL},
};

enum {
#define CARRIED_RECORD(name, section) ROW_OF_##name,
#include "broker/checkpoint/carried.def"
    CARRIED_RECORD_COUNT
};
static_assert(COUNT_OF(rules) == CARRIED_RECORD_COUNT - 1,
              "each CARRIED_RECORD except the marks needs a row in rules[]");

static const struct definition_rule *rule_of(const struct merge_entry *e)
{
    const struct definition_rule *rule = rules;

    while (rule->type != e->definition.type) {
        rule++;
        ASSERT(rule < rules + COUNT_OF(rules));
    }
    return rule;
}

bool definition_select(struct definitions_merge *m, struct merge_entry *e)
{
    const struct definition_rule *rule = rule_of(e);

    return (rule->kind == DEFINITION_KIND_COUNT || (int)rule->kind == m->in->kind) &&
           rule->select(m, e) && !m->arena->exhausted;
}

/* The bound of deleted schema ids (broker/image/schema_deleted.h) only rises. */
static struct definition_ruling judge_difference(struct definition source, const void *local,
                                                 bool follows)
{
    const struct definition_ruling present = {.verdict = DEFINITION_PRESENT};

    if (source.type == &schema_record_message) {
        const struct schema_record *a = source.record, *b = local;

        return uuid_equal(a->guid, b->guid)
                   ? present
                   : problem("this cluster has another schema with that id");
    }
    if (source.type == &subject_version_record_message && !follows) {
        const struct subject_version_record *a = source.record, *b = local;

        return a->id == b->id ? present
                              : problem("this cluster has another schema under that version");
    }
    if (source.type == &schema_setting_record_message) {
        const struct schema_setting_record *a = source.record, *b = local;

        if (bytes_starts_with(a->scope, BYTES(SCHEMA_DELETED_PREFIX)) &&
            bytes_find(bytes_slice(a->scope, strlen(SCHEMA_DELETED_PREFIX), SIZE_MAX), '/') < 0) {
            return (a->value.len != b->value.len ? a->value.len > b->value.len
                                                 : bytes_compare(a->value, b->value) > 0)
                       ? write_if(true)
                       : present;
        }
    }
    if (source.type == &access_control_entry_record_message ||
        source.type == &deleted_queue_record_message) {
        return present;
    }
    return follows ? write_if(true) : kept("this cluster keeps its own");
}

struct definition_ruling definition_judge(struct definitions_merge *m, const struct merge_entry *e,
                                          const struct merge_entry *local, bool follows)
{
    struct definition_ruling ruling =
        local == NULL ? write_if(true)
                      : judge_difference(e->definition, local->definition.record, follows);

    if (ruling.verdict == DEFINITION_WRITE && rule_of(e)->check != NULL) {
        ruling = rule_of(e)->check(m, e->definition.record);
    }
    if (ruling.verdict == DEFINITION_PROBLEM && e->definition.type == &schema_record_message) {
        (void)ARRAY_APPEND(m->arena, m->refused_schemas.at, m->refused_schemas.len,
                           m->refused_schemas.capacity,
                           ((const struct schema_record *)e->definition.record)->id);
    }
    return ruling;
}
