/* broker/image/describe_config.c: where the value of a setting comes from, in the protocol's terms.
 *
 * WHY      Clients compare what they set with what they read, tools copy a description back into a creation, and
 *          people want to know why a value is what it is: so the source and the whole chain of synonyms
 *          are told, as Kafka tells them.
 * CHAIN    A topic's or group's setting: the thing itself (1, 8), then the broker keys it follows: changed for
 *          this broker (2) or for all (3), set in the configuration (4), or at their default (5). The first is the
 *          value in force. A broker key that is set is followed by those that it overrules.
 */
#include "broker/image/describe_config.h"

#include "broker/config/config_value.h"

static const int8_t type_numbers[] = {
    [CONFIG_BOOLEAN] = 1, [CONFIG_STRING] = 2, [CONFIG_INT] = 3,
    [CONFIG_SHORT] = 4,   [CONFIG_LONG] = 5,   [CONFIG_DOUBLE] = 6,
    [CONFIG_LIST] = 7,    [CONFIG_CLASS] = 8,  [CONFIG_PASSWORD] = 9,
};

static void add_synonym(struct described_config *d, struct bytes name, struct bytes value,
                        int8_t source)
{
    if (d->synonym_count < DESCRIBED_SYNONYMS_MAX) {
        d->synonyms[d->synonym_count++] = (struct described_synonym){name, value, source};
    }
}

static struct bytes documentation(const struct config_info *info)
{
    return info->text[0] != 0
               ? bytes_of(info->text)
               : BYTES("Accepted and stored for compatibility; has no effect in Weir.");
}

static struct described_config description_of(const struct config_info *info)
{
    return (struct described_config){.name = bytes_of(info->name),
                                     .type = type_numbers[info->type],
                                     .documentation = documentation(info)};
}

struct chain {
    const struct config_view *view;
    enum config_level level;
    struct described_config *out;
};

static void add_broker_key(void *context, struct bytes element)
{
    struct chain *c = context;
    enum config_key key = config_find(bytes_take_until(&element, '*'));

    ASSERT(key != CONFIG_KEY_COUNT);
    struct bytes value = config_view_at(c->view, key, c->level);
    if (value.at != NULL) {
        add_synonym(c->out, bytes_of(config_info(key)->name),
                    c->out->sensitive ? BYTES_NULL : value, (int8_t)c->level);
    }
}

/* All levels of a list of broker keys. */
static void add_broker_keys(const struct config_view *v, const char *keys,
                            struct described_config *out)
{
    struct chain c = {.view = v, .level = CONFIG_LEVEL_BROKER, .out = out};

    for (; c.level <= CONFIG_LEVEL_DEFAULT; c.level++) {
        config_list_each(bytes_of(keys), add_broker_key, &c);
    }
}

static void set_own(struct described_config *d, struct bytes value, int8_t source)
{
    d->value = value;
    d->source = source;
    add_synonym(d, d->name, value, source);
}

bool describe_topic_config(const struct config_view *v, enum topic_config_key key,
                           struct own_configs own, struct arena *arena,
                           struct described_config *out)
{
    const struct config_info *info = topic_config_info(key);
    struct bytes value = own_config(own, bytes_of(info->name));
    enum config_level from;

    if (value.at == NULL && info->default_text == NULL) {
        return false;
    }
    *out = description_of(info);
    out->value = topic_config_default(v, key, arena, &from);
    out->source = (int8_t)from;
    if (value.at != NULL) {
        set_own(out, value, DESCRIBED_TOPIC);
    }
    if (info->broker_keys != NULL) {
        add_broker_keys(v, info->broker_keys, out);
    } else if (info->default_text != NULL) {
        add_synonym(out, out->name, bytes_of(info->default_text), DESCRIBED_DEFAULT);
    }
    return true;
}

bool describe_group_config(const struct config_view *v, enum group_config_key key,
                           struct own_configs own, struct described_config *out)
{
    const struct config_info *info = group_config_info(key);
    struct bytes value = own_config(own, bytes_of(info->name));
    enum config_level from;

    if (info->internal && value.at == NULL) {
        return false;
    }
    *out = description_of(info);
    out->value = group_config_default(v, key, &from);
    out->source = (int8_t)from;
    if (value.at != NULL) {
        set_own(out, value, DESCRIBED_GROUP);
    }
    if (info->broker_keys != NULL) {
        add_broker_keys(v, info->broker_keys, out);
    } else {
        add_synonym(out, out->name, bytes_of(info->default_text), DESCRIBED_DEFAULT);
    }
    return true;
}

void describe_subscription_config(enum subscription_key key, struct own_configs own,
                                  struct described_config *out)
{
    const struct config_info *info = subscription_key_info(key);
    struct bytes value = own_config(own, bytes_of(info->name));

    *out = description_of(info);
    out->value = bytes_of(info->default_text);
    out->source = DESCRIBED_DEFAULT;
    if (value.at != NULL) {
        set_own(out, value, DESCRIBED_CLIENT_METRICS);
    }
}

/* A broker key and those that count while it is not set: log.retention.ms, then the minutes, then the hours. */
static const char *with_coarser(const struct config_info *info)
{
    const char *keys = NULL;

    if (info->topic_key != NULL) {
        keys = topic_config_info(topic_config_find(bytes_of(info->topic_key)))->broker_keys;
        keys = keys == NULL ? NULL : strstr(keys, info->name);
    }
    return keys == NULL ? info->name : keys;
}

void describe_broker_config(const struct config_view *v, enum config_key key,
                            struct described_config *out)
{
    const struct config_info *info = config_info(key);
    enum config_level from;

    *out = description_of(info);
    out->sensitive = info->type == CONFIG_PASSWORD;
    out->read_only = !config_is_dynamic(key);
    struct bytes value = config_view_text(v, key, &from);
    out->value = out->sensitive ? BYTES_NULL : value;
    out->source = (int8_t)from;
    if (value.at != NULL) {
        add_broker_keys(v, with_coarser(info), out);
    }
}

bool describe_cluster_config(const struct config_view *v, enum config_key key,
                             struct described_config *out)
{
    const struct config_info *info = config_info(key);
    struct bytes value = config_view_at(v, key, CONFIG_LEVEL_CLUSTER);

    if (value.at == NULL) {
        return false;
    }
    *out = description_of(info);
    out->read_only = !config_is_dynamic(key);
    set_own(out, value, DESCRIBED_CLUSTER);
    return true;
}

/* ---- names that are no keys ---- */

static struct bytes extra_value(const struct config *c, struct bytes name)
{
    const struct config_extra *extra;

    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        if (bytes_equal(name, bytes_of(extra->name))) {
            return bytes_of(extra->value);
        }
    }
    return BYTES_NULL;
}

/* What is said at a level about any name; BYTES_NULL: nothing. */
static struct bytes said_at(const struct config_view *v, struct bytes name, enum config_level level)
{
    enum config_key key = config_find(name);

    if (key != CONFIG_KEY_COUNT) {
        return config_view_at(v, key, level);
    }
    return level == CONFIG_LEVEL_BROKER    ? own_config(v->broker, name)
           : level == CONFIG_LEVEL_CLUSTER ? own_config(v->cluster, name)
           : level == CONFIG_LEVEL_STATIC  ? extra_value(v->config, name)
                                           : BYTES_NULL;
}

int32_t other_configs_count(const struct config_view *v, bool for_all)
{
    int extras = 0;

    while (!for_all && config_extra(v->config, extras) != NULL) {
        extras++;
    }
    return v->cluster.len + (for_all ? 0 : v->broker.len + extras);
}

/* The name at this place; null: an earlier level has it too. */
static struct bytes other_name(const struct config_view *v, bool for_all, int32_t at)
{
    struct bytes name;

    if (at < v->cluster.len) {
        return v->cluster.at[at].key;
    }
    at -= v->cluster.len;
    ASSERT(!for_all);
    if (at < v->broker.len) {
        name = v->broker.at[at].key;
    } else {
        name = bytes_of(config_extra(v->config, at - v->broker.len)->name);
        if (own_config(v->broker, name).at != NULL) {
            return BYTES_NULL;
        }
    }
    return own_config(v->cluster, name).at != NULL ? BYTES_NULL : name;
}

bool describe_other_config(const struct config_view *v, bool for_all, int32_t at,
                           struct described_config *out)
{
    struct bytes name = other_name(v, for_all, at);

    if (name.at == NULL || config_find(name) != CONFIG_KEY_COUNT) {
        return false;
    }
    struct config_name parts = config_name_of(name);
    const struct config_info *info = parts.key == CONFIG_KEY_COUNT ? NULL : config_info(parts.key);
    *out = (struct described_config){
        .name = name,
        .read_only = true,
        .sensitive = info == NULL || info->type == CONFIG_PASSWORD,
        .type = info == NULL ? 0 : type_numbers[info->type],
        .documentation = config_is_listener_limit(parts) || config_is_listener_security(name)
                             ? bytes_of(config_info(config_listener_key(name))->text)
                             : BYTES("Kept for compatibility; has no effect in Weir."),
    };
    enum config_level first = for_all ? CONFIG_LEVEL_CLUSTER : CONFIG_LEVEL_BROKER;
    enum config_level last = for_all ? CONFIG_LEVEL_CLUSTER : CONFIG_LEVEL_DEFAULT;
    for (enum config_level level = first; level <= last; level++) {
        struct bytes names[] = {name, parts.base};
        for (size_t i = 0; i < (parts.of_listener && !for_all ? 2 : 1); i++) {
            struct bytes value = said_at(v, names[i], level);
            if (value.at != NULL) {
                add_synonym(out, names[i], out->sensitive ? BYTES_NULL : value, (int8_t)level);
            }
        }
    }
    out->value = out->synonyms[0].value;
    out->source = out->synonyms[0].source;
    return true;
}
