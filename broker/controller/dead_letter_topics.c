/* broker/controller/dead_letter_topics.c: checks whether a change gives a dead-letter topic a hazard: compaction or validation.
 *
 * COST     Groups and subscriptions are searched only for a topic that gains compaction or validation.
 * LIMITS   A default in a broker's configuration file is not a change that the controller sees. broker/image/queue_defaults.h covers it.
 */
#include "broker/controller/dead_letter_topics.h"

#include "broker/image/cluster_links.h"
#include "broker/image/sqs_catalog.h"

#define TARGET_KEY  BYTES("errors.deadletterqueue.topic.name")
#define ENABLE_KEY  BYTES("errors.deadletterqueue.group.enable")
#define PROTECT_KEY BYTES("weir.dead.letters.protect")

enum hazard { COMPACTION = 1, VALIDATION = 2 };

struct accepted_change {
    const struct config_alteration *alteration;
    const struct accepted_change *earlier;
};

/* ---- the image with the accepted changes ---- */

static struct own_configs newest(const struct accepted_change *change, struct bytes name,
                                 struct own_configs in_image)
{
    for (; change != NULL; change = change->earlier) {
        if (bytes_equal(change->alteration->name, name)) {
            return change->alteration->after;
        }
    }
    return in_image;
}

static struct own_configs configs_of(const struct dead_letter_check *c, const struct image_topic *t)
{
    return newest(c->topics, t->name, (struct own_configs){t->configs, t->config_count});
}

static struct config_view cluster_view(const struct dead_letter_check *c)
{
    return (struct config_view){
        .config = c->config,
        .cluster = newest(c->brokers, BYTES(""), config_view_of(c->config, c->image).cluster)};
}

static bool has_value(struct own_configs own, struct bytes key, struct bytes value)
{
    return bytes_equal_ignoring_case(bytes_trim(own_config(own, key)), value);
}

static bool is_enabled(struct own_configs own)
{
    return has_value(own, ENABLE_KEY, BYTES("true"));
}

static bool is_named_by_subscription(const struct image *image, struct bytes topic)
{
    for (int32_t i = 0; i < image_record_count(image, RECORDS_FORWARDING); i++) {
        const struct forwarding_record *r = image_record_at(image, RECORDS_FORWARDING, i);

        for (int32_t k = 0; k < r->attributes.len; k++) {
            if (bytes_equal(r->attributes.at[k].name, BYTES(SUBSCRIPTION_DEAD_LETTER_QUEUE)) &&
                bytes_equal(r->attributes.at[k].value, topic)) {
                return true;
            }
        }
    }
    return false;
}

static bool is_named(const struct dead_letter_check *c, struct bytes topic)
{
    for (const struct accepted_change *g = c->groups; g != NULL; g = g->earlier) {
        if (bytes_equal(own_config(g->alteration->after, TARGET_KEY), topic)) {
            return true;
        }
    }
    for (int32_t i = image_resource_lower_bound(c->image, RESOURCE_GROUP);
         i < image_resource_count(c->image); i++) {
        const struct image_resource *r = image_resource_at(c->image, i);
        const struct own_configs own = {r->configs, r->config_count};

        if (bytes_equal(own_config(own, TARGET_KEY), topic) &&
            bytes_equal(own_config(newest(c->groups, r->name, own), TARGET_KEY), topic)) {
            return true;
        }
    }
    return is_named_by_subscription(c->image, topic);
}

/* ---- hazards: compaction and schema validation ---- */

/* Returns the enum hazard bits of a topic with these settings on one broker. */
static uint32_t hazards_in(const struct config_view *view, struct own_configs own)
{
    struct topic_settings s;

    if (has_value(own, PROTECT_KEY, BYTES("false"))) {
        return 0;
    }
    topic_settings_resolve(view, own, &s);
    return ((s.cleanup & CLEANUP_COMPACT) != 0 ? (uint32_t)COMPACTION : 0) |
           (s.validation.keys || s.validation.values ? (uint32_t)VALIDATION : 0);
}

/* Returns the hazards that the topic has on any broker. Each broker can have its own default for cleanup.policy. */
static uint32_t hazards_of(const struct dead_letter_check *c, struct own_configs own)
{
    struct config_view view = cluster_view(c);
    uint32_t hazards = hazards_in(&view, own);

    for (const struct accepted_change *b = c->brokers; b != NULL; b = b->earlier) {
        view.broker = b->alteration->after;
        hazards |= hazards_in(&view, own);
    }
    for (int32_t i = 0; i < image_resource_lower_bound(c->image, RESOURCE_BROKER + 1); i++) {
        const struct image_resource *r = image_resource_at(c->image, i);

        view.broker =
            newest(c->brokers, r->name, (struct own_configs){r->configs, r->config_count});
        hazards |= hazards_in(&view, own);
    }
    return hazards;
}

static struct bytes refusal(const struct dead_letter_check *c, struct bytes topic, uint32_t hazards)
{
    if (hazards == 0) {
        return BYTES_NULL;
    }
    return arena_format(c->arena,
                        "The dead-letter topic '%.*s' would %s, or set "
                        "weir.dead.letters.protect=false on it to accept that.",
                        BYTES_ARG(topic),
                        (hazards & COMPACTION) != 0
                            ? "be compacted, and lose all but the last dead letter of each key. "
                              "Set cleanup.policy=delete on the topic"
                            : "have schema validation, so one invalid record would block all later "
                              "dead letters. Use the topic without validation");
}

static bool follows_source(const struct image *image, const struct image_topic *t)
{
    return !mirror_is_writable(image_mirror(image, t->id));
}

/* ---- the changes ---- */

static struct bytes check_topic(const struct dead_letter_check *c,
                                const struct config_alteration *a)
{
    uint32_t hazards = hazards_of(c, a->after);

    if (hazards == 0 || follows_source(c->image, image_topic_by_name(c->image, a->name))) {
        return BYTES_NULL;
    }
    if (is_enabled(a->before) && !is_enabled(a->after) &&
        (hazards & hazards_of(c, a->before) & COMPACTION) != 0) {
        return refusal(c, a->name, COMPACTION); /* only ENABLE_KEY has kept compaction off */
    }
    if (is_enabled(a->before) || !is_enabled(a->after)) {
        hazards &= ~hazards_of(c, a->before);
    }
    return hazards != 0 && (is_enabled(a->after) || is_named(c, a->name))
               ? refusal(c, a->name, hazards)
               : BYTES_NULL;
}

static struct bytes check_group(const struct dead_letter_check *c,
                                const struct config_alteration *a)
{
    struct bytes target = own_config(a->after, TARGET_KEY);

    return bytes_equal(target, own_config(a->before, TARGET_KEY))
               ? BYTES_NULL
               : dead_letter_check_target(c, target);
}

static struct bytes check_defaults(const struct dead_letter_check *c,
                                   const struct config_alteration *a)
{
    const struct own_configs none = {NULL, 0};
    struct config_view before = cluster_view(c), after = before;

    if (a->name.len == 0) {
        after.cluster = a->after;
    } else {
        before.broker = a->before;
        after.broker = a->after;
    }
    uint32_t added = hazards_in(&after, none) & ~hazards_in(&before, none);

    for (int32_t i = 0; added != 0 && i < image_topic_count(c->image); i++) {
        const struct image_topic *t = image_topic_at(c->image, i);
        const struct own_configs own = configs_of(c, t);

        if ((hazards_in(&after, own) & ~hazards_in(&before, own)) != 0 &&
            (is_enabled(own) || is_named(c, t->name))) {
            return refusal(c, t->name, added);
        }
    }
    return BYTES_NULL;
}

struct bytes dead_letter_check_alteration(struct dead_letter_check *c,
                                          const struct config_alteration *a)
{
    const struct accepted_change **list = NULL;
    struct bytes why = BYTES_NULL;

    if (a->type == RESOURCE_TOPIC) {
        list = &c->topics;
        why = check_topic(c, a);
    } else if (a->type == RESOURCE_GROUP) {
        list = &c->groups;
        why = check_group(c, a);
    } else if (a->type == RESOURCE_BROKER) {
        list = &c->brokers;
        why = check_defaults(c, a);
    }
    struct accepted_change *change =
        list == NULL || why.at != NULL ? NULL : ARENA_NEW(c->arena, struct accepted_change);

    if (change != NULL) {
        *change = (struct accepted_change){a, *list};
        *list = change;
    }
    return why;
}

struct bytes dead_letter_check_creation(const struct dead_letter_check *c,
                                        const struct metadata_new_topic *topic)
{
    const struct own_configs own = {topic->configs, topic->config_count};
    uint32_t hazards = hazards_of(c, own);

    return hazards != 0 && (is_enabled(own) || is_named(c, topic->name))
               ? refusal(c, topic->name, hazards)
               : BYTES_NULL;
}

struct bytes dead_letter_check_target(const struct dead_letter_check *c, struct bytes topic)
{
    const struct image_topic *t = topic.len == 0 ? NULL : image_topic_by_name(c->image, topic);

    return t == NULL || follows_source(c->image, t)
               ? BYTES_NULL
               : refusal(c, topic, hazards_of(c, configs_of(c, t)));
}
