/* broker/config/config.c: the table of keys, and the values of one node.
 *
 * WHY      Kafka has some four hundred keys, and people paste their server.properties: every one of them is
 *          known here, with its type and its limits, and one that has no effect is named at start
 *          instead of being silently believed.
 * FORMAT   A value is kept as text in Kafka's own form (units like 7d are turned into numbers) and, for
 *          numbers and booleans, as a parsed number beside it, so that readers never parse.
 * OWNER    Whoever made it; immutable once the node runs.
 * FAILURE  ERR_NOT_FOUND and ERR_USAGE with a crumb made for people; ERR_NOMEM.
 */
#include "broker/config/config.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/config/config_value.h"

#define BOOLEAN      CONFIG_BOOLEAN
#define STRING       CONFIG_STRING
#define INT          CONFIG_INT
#define SHORT        CONFIG_SHORT
#define LONG         CONFIG_LONG
#define DOUBLE       CONFIG_DOUBLE
#define LIST         CONFIG_LIST
#define CLASS        CONFIG_CLASS
#define PASSWORD     CONFIG_PASSWORD
#define READ_ONLY    CONFIG_READ_ONLY
#define CLUSTER_WIDE CONFIG_CLUSTER_WIDE
#define PER_BROKER   CONFIG_PER_BROKER
#define DYNAMIC_ONLY CONFIG_DYNAMIC_ONLY
#define HONOURED     CONFIG_HONOURED
#define STORED       CONFIG_STORED
#define PUBLIC       false
#define INTERNAL     true

static const struct config_info broker_keys[] = {
#define BROKER_KEY(id, key, kind, value, range, importance, update, topic, effect, sentence) \
    {.name = (key),                                                                          \
     .type = (kind),                                                                         \
     .default_text = (value),                                                                \
     .valid = (range),                                                                       \
     .mode = (update),                                                                       \
     .topic_key = (topic),                                                                   \
     .use = (effect),                                                                        \
     .text = (sentence)},
#include "broker/config/config.def"
};

static const struct config_info topic_keys[] = {
#define TOPIC_KEY(id, key, kind, value, range, importance, broker, effect, sentence) \
    {.name = (key),                                                                  \
     .type = (kind),                                                                 \
     .default_text = (value),                                                        \
     .valid = (range),                                                               \
     .broker_keys = (broker),                                                        \
     .use = (effect),                                                                \
     .text = (sentence)},
#include "broker/config/config.def"
};

static const struct config_info group_keys[] = {
#define GROUP_KEY(id, key, kind, value, range, hidden, broker, low, high, effect, sentence) \
    {.name = (key),                                                                         \
     .type = (kind),                                                                        \
     .default_text = (value),                                                               \
     .valid = (range),                                                                      \
     .broker_keys = (broker),                                                               \
     .least = (low),                                                                        \
     .most = (high),                                                                        \
     .internal = (hidden),                                                                  \
     .use = (effect),                                                                       \
     .text = (sentence)},
#include "broker/config/config.def"
};

struct config_value {
    char *text; /* NULL: as the default */
    int64_t number;
    enum config_source from;
};

/* Kafka lets plug-ins and listeners have keys of their own; they cannot be known one by one. */
static const char *const open_prefixes[] = {"listener.name.", "config.providers.", "rsm.config.",
                                            "rlmm.config.", "metrics.context."};

enum { CONFIG_EXTRA_MAX = 1024 };

struct config {
    struct config_value values[CONFIG_KEY_COUNT];
    struct config_extra extra[CONFIG_EXTRA_MAX];
    int extra_count;
};

const struct config_info *config_info(enum config_key key)
{
    ASSERT(key < CONFIG_KEY_COUNT);
    return &broker_keys[key];
}

const struct config_info *topic_config_info(enum topic_config_key key)
{
    ASSERT(key < TOPIC_CONFIG_KEY_COUNT);
    return &topic_keys[key];
}

const struct config_info *group_config_info(enum group_config_key key)
{
    ASSERT(key < GROUP_CONFIG_KEY_COUNT);
    return &group_keys[key];
}

static size_t find(const struct config_info *infos, size_t count, struct bytes name)
{
    size_t at = LOWER_BOUND(i, count, bytes_compare(bytes_of(infos[i].name), name) < 0);

    return at < count && bytes_equal(bytes_of(infos[at].name), name) ? at : count;
}

enum config_key config_find(struct bytes name)
{
    return (enum config_key)find(broker_keys, CONFIG_KEY_COUNT, name);
}

enum topic_config_key topic_config_find(struct bytes name)
{
    return (enum topic_config_key)find(topic_keys, TOPIC_CONFIG_KEY_COUNT, name);
}

enum group_config_key group_config_find(struct bytes name)
{
    return (enum group_config_key)find(group_keys, GROUP_CONFIG_KEY_COUNT, name);
}

struct config_name config_name_of(struct bytes name)
{
    struct bytes prefix = BYTES("listener.name."), rest = bytes_slice(name, prefix.len, name.len);
    ptrdiff_t dot = bytes_starts_with(name, prefix) ? bytes_find(rest, '.') : -1;

    if (dot <= 0) {
        return (struct config_name){.base = name, .key = config_find(name)};
    }
    struct bytes base = bytes_slice(rest, (size_t)dot + 1, rest.len);
    return (struct config_name){base, config_find(base), true, bytes_slice(rest, 0, (size_t)dot)};
}

enum config_key config_listener_key(struct bytes name)
{
    struct config_name parts = config_name_of(name);
    struct bytes rest = parts.base;
    enum config_key key = parts.of_listener ? parts.key : CONFIG_KEY_COUNT;
    ptrdiff_t dot;

    while (parts.of_listener && key == CONFIG_KEY_COUNT && (dot = bytes_find(rest, '.')) >= 0) {
        rest = bytes_slice(rest, (size_t)dot + 1, rest.len);
        key = config_find(rest);
    }
    return key;
}

bool config_is_listener_security(struct bytes name)
{
    enum config_key key = config_listener_key(name);
    struct bytes base = key == CONFIG_KEY_COUNT ? BYTES("") : bytes_of(broker_keys[key].name);

    return (bytes_starts_with(base, BYTES("ssl.")) || bytes_starts_with(base, BYTES("sasl.")) ||
            key == CONFIG_CONNECTIONS_MAX_REAUTH_MS || key == CONFIG_WEIR_SSL_CRL_LOCATION) &&
           broker_keys[key].use == CONFIG_HONOURED;
}

bool config_is_secret(struct bytes name)
{
    enum config_key key = config_find(name);

    key = key != CONFIG_KEY_COUNT ? key : config_listener_key(name);
    return key == CONFIG_KEY_COUNT || broker_keys[key].type == CONFIG_PASSWORD;
}

bool config_is_listener_limit(struct config_name name)
{
    return name.of_listener &&
           (name.key == CONFIG_MAX_CONNECTIONS || name.key == CONFIG_MAX_CONNECTION_CREATION_RATE);
}

enum err config_new(struct config **out)
{
    struct config *c = mem_zalloc(1, sizeof(*c));

    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for the configuration");
    }
    for (size_t i = 0; i < CONFIG_KEY_COUNT; i++) {
        struct bytes text = bytes_of(broker_keys[i].default_text);
        if (text.len > 0) {
            (void)config_number(broker_keys[i].type, text, &c->values[i].number);
        }
    }
    *out = c;
    return OK;
}

void config_free(struct config *c)
{
    if (c == NULL) {
        return;
    }
    for (size_t i = 0; i < CONFIG_KEY_COUNT; i++) {
        mem_free(c->values[i].text);
    }
    for (int i = 0; i < c->extra_count; i++) {
        mem_free(c->extra[i].name);
        mem_free(c->extra[i].value);
    }
    mem_free(c);
}

/* With a final NUL; NULL: no memory. */
static char *copy_of(struct bytes text)
{
    char *copy = mem_alloc(text.len + 1);

    if (copy != NULL) {
        memcpy(copy, text.at == NULL ? "" : (const char *)text.at, text.len);
        copy[text.len] = 0;
    }
    return copy;
}

/* In place of what is there. */
static enum err store(char **at, struct bytes text)
{
    char *copy = copy_of(text);

    if (copy == NULL) {
        return fail(ERR_NOMEM, "out of memory for a setting");
    }
    mem_free(*at);
    *at = copy;
    return OK;
}

static bool has_open_prefix(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(open_prefixes); i++) {
        if (bytes_starts_with(name, bytes_of(open_prefixes[i]))) {
            return true;
        }
    }
    return false;
}

enum err config_note(struct config *c, struct bytes name, struct bytes value)
{
    int at = 0;

    while (at < c->extra_count && !bytes_equal(name, bytes_of(c->extra[at].name))) {
        at++;
    }
    if (at == CONFIG_EXTRA_MAX) {
        return fail(ERR_LIMIT, "more than %d unknown settings", CONFIG_EXTRA_MAX);
    }
    TRY(store(&c->extra[at].value, value));
    if (at == c->extra_count) {
        TRY(store(&c->extra[at].name, name));
        c->extra_count++;
    }
    return OK;
}

const struct config_extra *config_extra(const struct config *c, int at)
{
    return at < c->extra_count ? &c->extra[at] : NULL;
}

static enum err set_unknown(struct config *c, struct bytes name, struct bytes value,
                            enum config_source from)
{
    const char *near = from == CONFIG_FROM_FILE ? config_mistyped(name) : config_nearest(name);

    if (has_open_prefix(name) || (from == CONFIG_FROM_FILE && near == NULL)) {
        return config_note(c, name, value);
    }
    return near == NULL ? fail(ERR_NOT_FOUND, "there is no setting '%.*s'", BYTES_ARG(name))
                        : fail(ERR_NOT_FOUND, "there is no setting '%.*s': did you mean '%s'?",
                               BYTES_ARG(name), near);
}

enum err config_set(struct config *c, struct bytes name, struct bytes value,
                    enum config_source from)
{
    enum config_key key = config_find(name);
    struct arena arena;

    if (bytes_find(name, 0) >= 0 || bytes_find(value, 0) >= 0) {
        return fail(ERR_USAGE, "%.*s: a setting must not contain a zero byte", BYTES_ARG(name));
    }
    if (key == CONFIG_KEY_COUNT) {
        return set_unknown(c, name, value, from);
    }
    arena_init(&arena, CONFIG_ARENA_BYTES);
    struct bytes why, plain = config_without_units(&broker_keys[key], value, &arena);
    enum err e = config_check_value(&broker_keys[key], plain, &arena, &why);
    if (e != OK) {
        e = fail(ERR_USAGE, "%.*s=%.*s: %.*s", BYTES_ARG(name), BYTES_ARG(value), BYTES_ARG(why));
    } else {
        e = store(&c->values[key].text, plain);
    }
    if (e == OK) {
        c->values[key].from = from;
        if (!config_number(broker_keys[key].type, plain, &c->values[key].number)) {
            c->values[key].number = 0;
        }
    }
    arena_deinit(&arena);
    return e;
}

struct bytes config_text(const struct config *c, enum config_key key)
{
    ASSERT(key < CONFIG_KEY_COUNT);
    const char *text = c->values[key].text;
    return bytes_of(text != NULL ? text : broker_keys[key].default_text);
}

int64_t config_i64(const struct config *c, enum config_key key)
{
    ASSERT(key < CONFIG_KEY_COUNT);
    return c->values[key].number;
}

uint64_t config_us(const struct config *c, enum config_key key)
{
    const int64_t ms = config_i64(c, key);

    return ms < 0 ? 0 : MIN((uint64_t)ms, UINT64_MAX / US_PER_MS) * US_PER_MS;
}

bool config_bool(const struct config *c, enum config_key key)
{
    ASSERT(key < CONFIG_KEY_COUNT && broker_keys[key].type == CONFIG_BOOLEAN);
    return c->values[key].number != 0;
}

bool config_is_set(const struct config *c, enum config_key key)
{
    ASSERT(key < CONFIG_KEY_COUNT);
    return c->values[key].text != NULL;
}

enum config_source config_source(const struct config *c, enum config_key key)
{
    ASSERT(key < CONFIG_KEY_COUNT);
    return c->values[key].from;
}
