/* broker/controller/alter_config.c: the rules for changing settings.
 *
 * WHY      Two APIs change settings, one by differences and one by telling all of it, and three kinds of things
 *          have some. What is asked is turned into the set of settings that there would be; that set is checked
 *          as at a creation; what differs from now is written.
 * ORDER    Checks in Kafka's order: keys that stand twice, missing values, the thing itself, then each key.
 * BROKERS  Have rules of their own: broker/controller/alter_broker.c.
 * LISTS    APPEND and SUBTRACT work on what is set, else on the default; elements never stand twice.
 * LIMITS   ALTERS_MAX keys of one thing.
 * MEMORY   Plans live in the request's arena, which is lent to core 0 meanwhile.
 */
#include "broker/controller/alter_config.h"

#include "broker/config/config_value.h"
#include "broker/controller/loggers.h"
#include "broker/controller/names.h"
#include "broker/controller/queue_limits.h"
#include "broker/controller/queue_topics.h"
#include "broker/controller/remote_topics.h"
#include "broker/controller/sqs_settings.h"
#include "broker/controller/topic_plan.h"
#include "broker/image/client_subscriptions.h"
#include "broker/image/config_digest.h"
#include "broker/image/restore_pauses.h"
#include "broker/image/validation_settings.h"
#include "broker/security/audit_topic.h"
#include "broker/security/owner.h"
#include "protocol/first_offsets.h"

/* More settings than there are keys of any kind: whoever names more means harm. */
enum { ALTERS_MAX = 4096 };

struct plan {
    struct config_alteration *a;
    const struct config *config;
    struct config_view view;
    struct arena *arena;
    struct own_configs own;  /* as it is */
    struct image_config *at; /* as it shall be */
    int32_t count;
};

static bool refuse_alteration(struct plan *p, enum kafka_error error, struct bytes message)
{
    p->a->error = error;
    p->a->message = message;
    return false;
}

/* ---- what is asked, looked at without the thing ---- */

static bool check_doubles(struct plan *p)
{
    int32_t count = p->a->count;
    if (count > ALTERS_MAX) {
        return refuse_alteration(
            p, KAFKA_INVALID_REQUEST,
            arena_format(p->arena, "More than %d settings for one resource.", ALTERS_MAX));
    }
    struct name_at *names = ARENA_ARRAY(p->arena, struct name_at, count);
    if (names == NULL) {
        return false; /* the arena is exhausted: nobody is answered */
    }
    for (int32_t i = 0; i < count; i++) {
        names[i] = (struct name_at){.name = p->a->alters[i].key, .at = i};
    }
    names_find_doubles(names, count);
    for (int32_t i = 0; i < count; i++) {
        if (names[i].twice) {
            return refuse_alteration(
                p, KAFKA_INVALID_REQUEST,
                arena_format(p->arena, "Duplicate setting %.*s.", BYTES_ARG(names[i].name)));
        }
    }
    return true;
}

static bool check_alters(struct plan *p)
{
    for (int32_t i = 0; i < p->a->count; i++) {
        const struct config_alter *c = &p->a->alters[i];

        if (c->operation < ALTER_SET || c->operation > ALTER_SUBTRACT) {
            return refuse_alteration(p, KAFKA_INVALID_REQUEST,
                                     arena_format(p->arena, "Unknown operation %d.", c->operation));
        }
        if (c->operation != ALTER_DELETE && c->value.at == NULL) {
            return refuse_alteration(
                p, KAFKA_INVALID_REQUEST,
                arena_format(p->arena, "The value of %.*s is null.", BYTES_ARG(c->key)));
        }
    }
    return true;
}

/* ---- one key ---- */

static const struct config_info *info_of(const struct plan *p, struct bytes key)
{
    if (p->a->type == RESOURCE_TOPIC) {
        enum topic_config_key k = topic_config_find(key);
        return k == TOPIC_CONFIG_KEY_COUNT ? NULL : topic_config_info(k);
    }
    if (p->a->type == RESOURCE_GROUP) {
        enum group_config_key k = group_config_find(key);
        return k == GROUP_CONFIG_KEY_COUNT ? NULL : group_config_info(k);
    }
    if (p->a->type == RESOURCE_CLIENT_METRICS) {
        enum subscription_key k = subscription_key_find(key);
        return k == SUBSCRIPTION_KEY_COUNT ? NULL : subscription_key_info(k);
    }
    enum config_key k = config_name_of(key).key;
    return k == CONFIG_KEY_COUNT ? NULL : config_info(k);
}

static struct bytes default_of(struct plan *p, struct bytes key)
{
    enum config_level from;

    if (p->a->type == RESOURCE_TOPIC) {
        return topic_config_default(&p->view, topic_config_find(key), p->arena, &from);
    }
    if (p->a->type == RESOURCE_GROUP) {
        return group_config_default(&p->view, group_config_find(key), &from);
    }
    if (p->a->type == RESOURCE_CLIENT_METRICS) {
        return bytes_of(subscription_key_info(subscription_key_find(key))->default_text);
    }
    return config_view_text(&p->view, config_name_of(key).key, &from);
}

/* Is the new value right by itself? Those of topics and brokers are looked at all together. */
static bool check_value(struct plan *p, struct bytes key, struct bytes value)
{
    struct bytes why = BYTES_NULL;
    bool valid = true;

    if (p->a->type == RESOURCE_GROUP) {
        valid = group_config_check(&p->view, group_config_find(key), value, p->arena, &why) == OK;
        if (valid && value.len > 0 &&
            group_config_find(key) == GROUP_CONFIG_ERRORS_DEADLETTERQUEUE_TOPIC_NAME) {
            valid = topic_name_ok(value, p->arena, &why);
        }
    } else if (p->a->type == RESOURCE_BROKER) {
        /* Checked only when set: a value that an older version stored must not block other changes. */
        why = bytes_of(broker_config_unenforceable(key, value));
        valid = why.len == 0;
    }
    if (!valid && bytes_starts_with(why, key)) { /* the reason names the setting itself */
        return refuse_alteration(p, KAFKA_INVALID_CONFIG, why);
    }
    if (!valid) {
        return refuse_alteration(p, KAFKA_INVALID_CONFIG,
                                 arena_format(p->arena,
                                              "Invalid value %.*s for configuration %.*s: %.*s",
                                              BYTES_ARG(value), BYTES_ARG(key), BYTES_ARG(why)));
    }
    return true;
}

struct joining {
    struct buf *out;
    struct bytes without; /* elements to leave out */
    enum err err;
};

/* A list that runs out of memory shows at the end (`err`). */
static void join_one(void *context, struct bytes element)
{
    struct joining *j = context;

    if (j->err != OK || config_list_has(j->without, element) ||
        config_list_has(buf_view(j->out), element)) {
        return;
    }
    if (j->out->len > 0) {
        j->err = buf_add_u8(j->out, ',');
    }
    if (j->err == OK) {
        j->err = buf_add(j->out, element);
    }
}

/* The list with elements added, or taken away. */
static struct bytes list_altered(struct plan *p, struct bytes list, const struct config_alter *c)
{
    struct buf out;
    struct joining j = {.out = &out};
    struct bytes value = BYTES_NULL;

    buf_init(&out, CONFIG_ARENA_BYTES);
    if (c->operation == ALTER_SUBTRACT) {
        j.without = c->value;
    }
    config_list_each(list, join_one, &j);
    if (c->operation == ALTER_APPEND) {
        config_list_each(c->value, join_one, &j);
    }
    if (j.err == OK) {
        value = out.len == 0 ? BYTES("") : arena_copy(p->arena, buf_view(&out));
    }
    buf_deinit(&out);
    return value;
}

static int32_t place_of(const struct plan *p, struct bytes key)
{
    int32_t at = 0;

    while (at < p->count && !bytes_equal(p->at[at].key, key)) {
        at++;
    }
    return at;
}

static bool unknown_key(struct plan *p, struct bytes key)
{
    const char *kind = p->a->type == RESOURCE_TOPIC ? "topic" : "group";

    if (p->a->type == RESOURCE_CLIENT_METRICS) {
        return refuse_alteration(
            p, KAFKA_INVALID_REQUEST,
            arena_format(p->arena, "Unknown client metrics configuration: %.*s", BYTES_ARG(key)));
    }
    return refuse_alteration(
        p, KAFKA_INVALID_CONFIG,
        arena_format(p->arena, "Unknown %s config name: %.*s", kind, BYTES_ARG(key)));
}

static bool apply(struct plan *p, const struct config_alter *c)
{
    int32_t at = place_of(p, c->key);
    const struct config_info *info = info_of(p, c->key);
    struct bytes value = c->value;

    if (c->operation == ALTER_DELETE) {
        if (at < p->count) {
            p->at[at] = p->at[--p->count];
        }
        return true;
    }
    if (info == NULL && p->a->type != RESOURCE_BROKER) {
        return unknown_key(p, c->key);
    }
    if (c->operation != ALTER_SET && (info == NULL || info->type != CONFIG_LIST)) {
        return refuse_alteration(
            p, KAFKA_INVALID_CONFIG,
            arena_format(p->arena, "%.*s is not a list, so APPEND and SUBTRACT are not allowed.",
                         BYTES_ARG(c->key)));
    }
    if (c->operation != ALTER_SET) {
        value = list_altered(p, at < p->count ? p->at[at].value : default_of(p, c->key), c);
    }
    if (value.at == NULL) {
        return refuse_alteration(
            p, KAFKA_INVALID_CONFIG,
            arena_format(p->arena, "The list of %.*s is too long.", BYTES_ARG(c->key)));
    }
    value = bytes_trim(value);
    if (!check_value(p, c->key, value)) {
        return false;
    }
    p->at[at] = (struct image_config){c->key, value};
    p->count = MAX(p->count, at + 1);
    return true;
}

/* DescribeConfigs hides these, so a client that replaces all settings cannot repeat them. */
static bool outlives_replacement(struct bytes key)
{
    return bytes_equal(key, RESTORE_PAUSES_SETTING) ||
           bytes_equal(key, BYTES(FIRST_OFFSET_SETTING));
}

/* The settings that there would be. */
static bool apply_all(struct plan *p)
{
    p->at = ARENA_ARRAY(p->arena, struct image_config,
                        p->own.len + p->a->count + QUEUE_HIDDEN_SETTINGS);
    if (p->at == NULL) {
        return false;
    }
    for (int32_t i = 0; i < p->own.len; i++) {
        if (!p->a->replace || outlives_replacement(p->own.at[i].key)) {
            p->at[p->count++] = p->own.at[i];
        }
    }
    for (int32_t i = 0; i < p->a->count; i++) {
        if (!apply(p, &p->a->alters[i])) {
            return false;
        }
    }
    return true;
}

/* What differs from what is. */
static void write_puts(struct plan *p)
{
    struct own_configs next = {p->at, p->count};
    struct image_config *puts = ARENA_ARRAY(p->arena, struct image_config, p->own.len + p->count);
    int32_t count = 0;

    for (int32_t i = 0; puts != NULL && i < p->count; i++) {
        struct bytes now = own_config(p->own, p->at[i].key);
        if (now.at == NULL || !bytes_equal(now, p->at[i].value)) {
            puts[count++] = p->at[i];
        }
    }
    for (int32_t i = 0; puts != NULL && i < p->own.len; i++) {
        if (own_config(next, p->own.at[i].key).at == NULL) {
            puts[count++] = (struct image_config){p->own.at[i].key, BYTES_NULL};
        }
    }
    p->a->puts = puts;
    p->a->put_count = count;
    p->a->before = p->own;
    p->a->after = next;
}

/* ---- the things ---- */

static bool stamp_expiry(struct plan *p, const struct image *image)
{
    struct queue_change c = {.image = image,
                             .config = p->config,
                             .caller = p->a->caller,
                             .arena = p->arena,
                             .type = (enum image_resource_type)p->a->type,
                             .name = p->a->name,
                             .at = p->at,
                             .count = p->count};
    const enum kafka_error error = queue_limits_stamp(&c);

    p->count = c.count;
    return error == KAFKA_NONE || refuse_alteration(p, error, c.message);
}

static bool plan_topic(struct plan *p, const struct image *image)
{
    struct bytes why = BYTES_NULL;

    if (p->a->name.len == 0) {
        return refuse_alteration(p, KAFKA_INVALID_REQUEST, BYTES("The topic name is empty."));
    }
    if (!topic_name_ok(p->a->name, p->arena, &why)) {
        return refuse_alteration(p, KAFKA_INVALID_TOPIC_EXCEPTION, why);
    }
    const struct image_topic *topic = image_topic_by_name(image, p->a->name);
    if (topic == NULL) {
        return refuse_alteration(
            p, KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
            arena_format(p->arena, "There is no topic '%.*s'.", BYTES_ARG(p->a->name)));
    }
    p->own = (struct own_configs){topic->configs, topic->config_count};
    if (!apply_all(p)) {
        return false;
    }
    if (bytes_equal(topic->name, AUDIT_TOPIC)) {
        why = audit_topic_check_configs(p->config, p->own, (struct own_configs){p->at, p->count},
                                        p->arena);
        if (why.at != NULL) {
            return refuse_alteration(p, KAFKA_POLICY_VIOLATION, why);
        }
    }
    why = queue_topic_check_configs(image, topic->name, (struct own_configs){p->at, p->count});
    if (why.at == NULL) {
        why = validation_settings_check(image, topic->name, (struct own_configs){p->at, p->count});
    }
    if (why.at != NULL) {
        return refuse_alteration(p, KAFKA_INVALID_CONFIG, why);
    }
    p->a->error = topic_configs_check(&p->view, (struct own_configs){p->at, p->count}, p->arena,
                                      &p->a->message);
    if (p->a->error != KAFKA_NONE) {
        return false;
    }
    why = remote_topic_check_configs(image, &p->view, topic->name,
                                     (struct own_configs){p->at, p->count});
    if (why.at == NULL) {
        why =
            sqs_settings_check_topic(image, &p->view, topic, (struct own_configs){p->at, p->count});
    }
    return why.at == NULL || refuse_alteration(p, KAFKA_INVALID_CONFIG, why);
}

/* Is it this broker that is asked about? */
static bool is_here(struct plan *p)
{
    int64_t id = config_i64(p->config, CONFIG_NODE_ID), asked;

    return (bytes_to_i64(p->a->name, &asked) == OK && asked == id) ||
           refuse_alteration(p, KAFKA_INVALID_REQUEST,
                             arena_format(p->arena, "This is broker %" PRId64 ", not %.*s.", id,
                                          BYTES_ARG(p->a->name)));
}

/* Another broker that has registered: its settings are decided here, too, when this node is the controller. */
static bool is_other_broker(struct plan *p, const struct image *image)
{
    int64_t id;

    if (bytes_to_i64(p->a->name, &id) != OK || id < 0 || id > INT32_MAX ||
        id == config_i64(p->config, CONFIG_NODE_ID)) {
        return false;
    }
    const struct image_broker *b = image_broker_find(image, (int32_t)id);
    return b != NULL && b->epoch >= 0 &&
           bytes_equal(p->a->name, arena_format(p->arena, "%" PRId64, id));
}

/* An older node would report the new value without using it. */
static bool check_feature_level(struct plan *p, const struct image *image)
{
    for (int32_t i = 0; i < p->a->count && !image_allows(image, FEATURE_LEVEL_4); i++) {
        const struct config_alter *c = &p->a->alters[i];

        if (c->operation != ALTER_DELETE && config_is_dynamic_from_level_4(config_find(c->key))) {
            return refuse_alteration(
                p, KAFKA_INVALID_REQUEST,
                arena_format(p->arena, "Cannot change %.*s at run time: " FEATURE_LEVEL_ADVICE,
                             BYTES_ARG(c->key)));
        }
    }
    return true;
}

static bool plan_broker(struct plan *p, const struct image *image)
{
    bool for_all = p->a->name.len == 0;

    if (for_all) {
        p->own = p->view.cluster;
    } else if (is_other_broker(p, image)) {
        const struct image_resource *r = image_resource_find(image, RESOURCE_BROKER, p->a->name);
        p->own = r == NULL ? (struct own_configs){NULL, 0}
                           : (struct own_configs){r->configs, r->config_count};
    } else if (is_here(p)) {
        p->own = p->view.broker;
    } else {
        return false;
    }
    if (!check_feature_level(p, image) || !apply_all(p)) {
        return false;
    }
    struct own_configs next = {p->at, p->count};
    struct config_view view = {.config = p->config,
                               .broker = for_all ? (struct own_configs){NULL, 0} : next,
                               .cluster = for_all ? next : p->view.cluster};
    struct bytes wrong = broker_configs_wrong(next, for_all, p->arena);
    if (wrong.at == NULL && broker_configs_lock_out(&view)) {
        wrong = BYTES(
            "This would reject every connection: max.connections must not be 0, and "
            "max.connections.per.ip=0 requires max.connections.per.ip.overrides.");
    }
    if (wrong.at == NULL) {
        wrong = remote_topics_check_defaults(image, &p->view, &view, p->arena);
    }
    return wrong.at == NULL || refuse_alteration(p, KAFKA_INVALID_REQUEST, wrong);
}

/* Nothing of it is metadata: the request does it when it is decided (broker/controller/alter_request.c). */
static bool plan_loggers(struct plan *p)
{
    if (p->a->replace) {
        return refuse_alteration(
            p, KAFKA_INVALID_REQUEST,
            BYTES("Log levels can only be changed with IncrementalAlterConfigs."));
    }
    if (!is_here(p)) {
        return false;
    }
    p->a->error = loggers_check(p->a->alters, p->a->count, p->arena, &p->a->message);
    return p->a->error == KAFKA_NONE;
}

/* Every accepted change makes its caller the owner, also one that repeats a value. A group without settings has no owner. */
static bool set_owner(struct plan *p, const struct image *image)
{
    int32_t at = place_of(p, OWNER_SETTING);

    if (p->a->count == 0 && !p->a->replace) {
        return true;
    }
    if (at < p->count) {
        p->at[at] = p->at[--p->count];
    }
    if (p->count == 0 || !image_allows(image, FEATURE_LEVEL_2)) {
        return true;
    }
    struct bytes owner = owner_text(p->arena, p->a->caller);

    if (owner.len > INT16_MAX) {
        return refuse_alteration(p, KAFKA_INVALID_REQUEST,
                                 BYTES("The principal is too long to be the owner of a group."));
    }
    p->at[p->count++] = (struct image_config){OWNER_SETTING, owner};
    return owner.at != NULL;
}

/* An older leader would ignore these settings. It would, for example, give up on records that are to be retried without limit. */
static bool check_group_levels(struct plan *p, const struct image *image)
{
    static const struct {
        enum group_config_key key;
        enum feature_level level;
    } needs[] = {{GROUP_CONFIG_WEIR_SHARE_ATTEMPTS, FEATURE_LEVEL_2},
                 {GROUP_CONFIG_WEIR_SHARE_ATTEMPTS_MAX, FEATURE_LEVEL_4},
                 {GROUP_CONFIG_WEIR_SHARE_EXPIRED, FEATURE_LEVEL_4},
                 {GROUP_CONFIG_WEIR_SHARE_FAIRNESS, FEATURE_LEVEL_7},
                 {GROUP_CONFIG_WEIR_SHARE_LOCK_MS, FEATURE_LEVEL_4},
                 {GROUP_CONFIG_WEIR_SHARE_UNUSED_MS, FEATURE_LEVEL_7}};

    for (size_t i = 0; i < COUNT_OF(needs); i++) {
        const char *name = group_config_info(needs[i].key)->name;

        if (!image_allows(image, needs[i].level) &&
            own_config((struct own_configs){p->at, p->count}, bytes_of(name)).at != NULL) {
            return refuse_alteration(
                p, KAFKA_INVALID_CONFIG,
                arena_format(p->arena, "Cannot set %s: " FEATURE_LEVEL_ADVICE ".", name));
        }
    }
    return true;
}

static bool plan_group(struct plan *p, const struct image *image)
{
    struct bytes why;

    if (p->a->name.len == 0) {
        return refuse_alteration(p, KAFKA_INVALID_REQUEST, BYTES("The group id is empty."));
    }
    p->own.at = image_group_configs(image, p->a->name, &p->own.len);
    if (!apply_all(p)) {
        return false;
    }
    if (group_configs_check(&p->view, (struct own_configs){p->at, p->count}, p->arena, &why) !=
        OK) {
        return refuse_alteration(p, KAFKA_INVALID_CONFIG, why);
    }
    why = sqs_settings_check_group(image, p->a->name, (struct own_configs){p->at, p->count});
    if (why.at != NULL) {
        return refuse_alteration(p, KAFKA_INVALID_CONFIG, why);
    }
    return check_group_levels(p, image) && stamp_expiry(p, image) && set_owner(p, image);
}

static bool plan_subscription(struct plan *p, const struct image *image)
{
    const struct image_resource *r =
        image_resource_find(image, RESOURCE_CLIENT_METRICS, p->a->name);

    if (p->a->name.len == 0) {
        return refuse_alteration(p, KAFKA_INVALID_REQUEST,
                                 BYTES("The subscription name is empty."));
    }
    if (!image_allows(image, FEATURE_LEVEL_4)) {
        return refuse_alteration(
            p, KAFKA_UNSUPPORTED_VERSION,
            BYTES("Client telemetry is not available yet: " FEATURE_LEVEL_ADVICE "."));
    }
    if (r != NULL) {
        p->own = (struct own_configs){r->configs, r->config_count};
    }
    if (!apply_all(p)) {
        return false;
    }
    p->a->adds_subscription = r == NULL && p->count > 0;
    if (p->a->adds_subscription &&
        client_subscription_count(image) + p->a->subscriptions_added >= SUBSCRIPTIONS_MAX) {
        return refuse_alteration(
            p, KAFKA_POLICY_VIOLATION,
            arena_format(p->arena, "A cluster can have at most %d subscriptions. Delete one first.",
                         SUBSCRIPTIONS_MAX));
    }
    p->a->error =
        client_subscription_check((struct own_configs){p->at, p->count}, p->arena, &p->a->message);
    return p->a->error == KAFKA_NONE;
}

static bool plan_thing(struct plan *p, const struct image *image)
{
    switch (p->a->type) {
    case RESOURCE_TOPIC:
        return plan_topic(p, image) && stamp_expiry(p, image);
    case RESOURCE_BROKER:
        return plan_broker(p, image);
    case RESOURCE_GROUP:
        return plan_group(p, image);
    case RESOURCE_CLIENT_METRICS:
        return plan_subscription(p, image);
    case RESOURCE_LOGGER:
        return plan_loggers(p);
    default:
        return refuse_alteration(
            p, KAFKA_INVALID_REQUEST,
            arena_format(
                p->arena,
                "Resource type %d cannot be altered. Supported types are topic (2), broker (4), "
                "broker logger (8), client metrics (16) and group (32).",
                p->a->type));
    }
}

/* A request that changes no setting passes, so a client can repeat one whose response was lost. */
static bool check_digest(struct plan *p, const struct image *image)
{
    const enum image_resource_type type = (enum image_resource_type)p->a->type;

    if (p->a->expected_digest == 0) {
        return true;
    }
    if (type != RESOURCE_TOPIC && type != RESOURCE_GROUP) {
        return refuse_alteration(p, KAFKA_INVALID_REQUEST,
                                 BYTES("Only topics and groups have a digest."));
    }
    const int64_t digest = config_digest(image, type, p->a->name, p->own);

    return digest == p->a->expected_digest ||
           digest ==
               config_digest(image, type, p->a->name, (struct own_configs){p->at, p->count}) ||
           refuse_alteration(p, KAFKA_INVALID_UPDATE_VERSION,
                             BYTES("It was changed or recreated after its settings were read."));
}

void alter_config_plan(struct config_alteration *a, const struct image *image,
                       const struct config *config, struct arena *arena)
{
    struct plan p = {
        .a = a, .config = config, .view = config_view_of(config, image), .arena = arena};

    if (check_doubles(&p) && check_alters(&p) && plan_thing(&p, image) && check_digest(&p, image)) {
        write_puts(&p);
    }
}
