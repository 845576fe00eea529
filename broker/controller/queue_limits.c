/* broker/controller/queue_limits.c: refuses every combination of these settings that would have no effect.
 *
 * The broker's default for new queues is written into each new topic, so that changing it never affects an existing queue.
 */
#include "broker/controller/queue_limits.h"

#include "broker/image/cluster_links.h"
#include "broker/image/queue_expiry.h"
#include "broker/image/restore_pauses.h"
#include "broker/image/sqs_catalog.h"
#include "broker/security/expiry_rights.h"

static const struct {
    enum config_key wanted_by;
    enum topic_config_key key;
} new_queue_defaults[] = {
    {CONFIG_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS, TOPIC_CONFIG_WEIR_QUEUE_DEDUP_TRANSACTIONS},
    {CONFIG_WEIR_NEW_QUEUES_DELETE_FINISHED, TOPIC_CONFIG_WEIR_QUEUE_DELETE_FINISHED},
};

static const enum topic_config_key keys[] = {
    TOPIC_CONFIG_WEIR_QUEUE_DELETE_FINISHED, TOPIC_CONFIG_WEIR_QUEUE_DEPTH_MAX_BYTES,
    TOPIC_CONFIG_WEIR_QUEUE_OVERFLOW, TOPIC_CONFIG_WEIR_QUEUE_UNUSED_MS};

static bool is_text(struct bytes value, const char *text)
{
    return bytes_equal_ignoring_case(bytes_trim(value), bytes_of(text));
}

static bool is_queue(struct own_configs own)
{
    return is_text(own_config(own, BYTES("weir.queue")), "true");
}

bool queue_setting_is_hidden(struct bytes key)
{
    return bytes_equal(key, OWNER_SETTING) || bytes_equal(key, EXPIRY_SETTING) ||
           bytes_equal(key, RESTORE_PAUSES_SETTING);
}

bool queue_setting_is_available(const struct image *image, enum topic_config_key key)
{
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        if (keys[i] == key) {
            return image_allows(image, FEATURE_LEVEL_7);
        }
    }
    return key != TOPIC_CONFIG_WEIR_QUEUE_DEDUP_TRANSACTIONS ||
           image_allows(image, FEATURE_LEVEL_8);
}

struct bytes queue_limits_check(const struct image *image, struct own_configs next)
{
    if (own_config(next, BYTES("weir.queue.dedup.transactions")).at != NULL &&
        !queue_setting_is_available(image, TOPIC_CONFIG_WEIR_QUEUE_DEDUP_TRANSACTIONS)) {
        return BYTES("weir.queue.dedup.transactions is not available yet: " FEATURE_LEVEL_ADVICE);
    }
    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        const struct config_info *info = topic_config_info(keys[i]);
        const struct bytes value = own_config(next, bytes_of(info->name));

        if (value.at != NULL && !image_allows(image, FEATURE_LEVEL_7)) {
            return BYTES(
                "weir.queue.delete.finished, .depth.max.bytes, .overflow and .unused.ms "
                "are not available yet: " FEATURE_LEVEL_ADVICE);
        }
        /* A queue may have delete.finished from the broker's default, which must not keep it from becoming a plain topic. */
        if (value.at != NULL && keys[i] != TOPIC_CONFIG_WEIR_QUEUE_DELETE_FINISHED &&
            !is_text(value, info->default_text) && !is_queue(next)) {
            return BYTES(
                "weir.queue.depth.max.bytes, .overflow and .unused.ms need weir.queue=true.");
        }
    }
    return BYTES_NULL;
}

/* A null value removes the setting. */
static void put(struct queue_change *c, struct bytes key, struct bytes value)
{
    for (int32_t i = c->count - 1; i >= 0; i--) {
        if (bytes_equal(c->at[i].key, key)) {
            c->at[i] = c->at[--c->count];
        }
    }
    if (value.at != NULL) {
        c->at[c->count++] = (struct image_config){key, value};
    }
}

static const char *expiry_refusal(const struct queue_change *c, int64_t unused_ms)
{
    struct uuid subscription;

    if (unused_ms < UNUSED_MS_MIN) {
        return "The time after which an unused queue expires must be at least 1000 ms, or -1.";
    }
    if (c->type == RESOURCE_GROUP) {
        return image_sqs_queue_of_group(c->image, c->name) != NULL ||
                       subscription_of_group(c->name, &subscription)
                   ? "The group of an SQS queue or SNS subscription cannot expire. Set "
                     "weir.queue.unused.ms on the queue's topic instead."
                   : NULL;
    }
    if (!config_bool(c->config, CONFIG_DELETE_TOPIC_ENABLE)) {
        return "weir.queue.unused.ms needs delete.topic.enable=true.";
    }
    return internal_topic_named(c->name) != NULL ? "An internal topic cannot expire." : NULL;
}

/* Otherwise the next user who changes any setting would lend the right. A link may copy the expiry to a mirror. */
static bool may_set_expiry(const struct queue_change *c, int64_t unused_ms)
{
    const struct image_topic *t =
        c->type == RESOURCE_TOPIC ? image_topic_by_name(c->image, c->name) : NULL;

    return c->caller == NULL || (t != NULL && !mirror_is_writable(image_mirror(c->image, t->id))) ||
           unused_ms == expiry_unused_ms(c->type, expiry_configs(c->image, c->type, c->name)) ||
           expiry_is_allowed(c->caller, c->image, c->type, c->name);
}

enum kafka_error queue_limits_stamp(struct queue_change *c)
{
    const int64_t unused_ms = expiry_unused_ms(c->type, (struct own_configs){c->at, c->count});
    const bool expires = unused_ms >= 0;
    const char *why = expires ? expiry_refusal(c, unused_ms) : NULL;

    /* A new stamp saves a closing topic. It could not save a group, whose state is deleted outside the metadata. */
    if (c->type == RESOURCE_GROUP &&
        expiry_is_closing(expiry_configs(c->image, c->type, c->name))) {
        c->message = BYTES(EXPIRY_CLOSING_ADVICE);
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    if (c->type == RESOURCE_TOPIC && (c->caller != NULL || !expires)) {
        const struct bytes owner = expires ? owner_text(c->arena, c->caller) : BYTES_NULL;

        why = owner.len > INT16_MAX ? "The principal is too long to be the owner of a topic." : why;
        put(c, OWNER_SETTING, owner);
    }
    if (why != NULL) {
        c->message = bytes_of(why);
        return KAFKA_INVALID_CONFIG;
    }
    if (expires && !may_set_expiry(c, unused_ms)) {
        c->message =
            arena_format(c->arena, "Setting an expiry needs Delete on the %s %.*s.",
                         c->type == RESOURCE_TOPIC ? "topic" : "group", BYTES_ARG(c->name));
        return KAFKA_POLICY_VIOLATION;
    }
    put(c, EXPIRY_SETTING,
        expires ? arena_format(c->arena, EXPIRY_USED "%" PRId64, image_version(c->image))
                : BYTES_NULL);
    return c->arena->exhausted ? metadata_error_of(ERR_NOMEM) : KAFKA_NONE;
}

void queue_limits_plan(struct topic_plan *plan, const struct metadata *m,
                       const struct caller *caller, struct arena *arena)
{
    const struct own_configs own = {plan->topic.configs, plan->topic.config_count};

    if (plan->error != KAFKA_NONE || own.len == 0) {
        return;
    }
    struct queue_change c = {
        .image = metadata_draft(m),
        .config = metadata_core(m)->config,
        .caller = caller,
        .arena = arena,
        .type = RESOURCE_TOPIC,
        .name = plan->topic.name,
        .at = ARENA_ARRAY(arena, struct image_config,
                          own.len + (int32_t)COUNT_OF(new_queue_defaults) + QUEUE_HIDDEN_SETTINGS),
        .count = own.len};
    const struct config_view view = config_view_of(c.config, c.image);
    enum config_level from;

    if (c.at == NULL) {
        plan->error = metadata_error_of(ERR_NOMEM);
        return;
    }
    memcpy(c.at, own.at, (size_t)own.len * sizeof(*c.at));
    for (size_t i = 0; is_queue(own) && i < COUNT_OF(new_queue_defaults); i++) {
        const struct bytes name = bytes_of(topic_config_info(new_queue_defaults[i].key)->name);

        if (own_config(own, name).at == NULL &&
            queue_setting_is_available(c.image, new_queue_defaults[i].key) &&
            is_text(config_view_text(&view, new_queue_defaults[i].wanted_by, &from), "true")) {
            put(&c, name, BYTES("true"));
        }
    }
    put(&c, RESTORE_PAUSES_SETTING, BYTES_NULL);
    plan->error = queue_limits_stamp(&c);
    plan->message = c.message;
    plan->topic.configs = c.at;
    plan->topic.config_count = c.count;
}
