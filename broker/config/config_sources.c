/* broker/config/config_sources.c: where settings come from: server.properties, the environment, listeners.
 *
 * WHY      People bring the file and the variables they use with Kafka: the syntax is Java's properties
 *          format (broker/config/properties.c) and the variable names follow the rule of the apache/kafka image.
 * FAILURE  The first bad line ends it: the crumb names its number, the key and what is wrong. A value that a later
 *          line of the same key replaces is never looked at by Kafka, so it may be bad.
 */
#include "broker/config/config_value.h"

#include "broker/config/config_guard.h"
#include "broker/config/image_variables.h"
#include "broker/config/ip_overrides.h"
#include "broker/config/properties.h"

enum { VARIABLE_BYTES_MAX = 64 << 10 };

/* Does this key stand again in what is still to be read? */
static bool stands_again(const struct properties *from, struct bytes key)
{
    struct properties rest;
    struct bytes other, value;
    bool found = false;
    enum err e = properties_open(&rest, from->rest);

    while (e == OK && !found && (e = properties_next(&rest, &other, &value)) == OK) {
        found = bytes_equal(other, key);
    }
    properties_close(&rest);
    return found;
}

/* The newest error with the number of its line before it. */
static enum err fail_at(int line, enum err e)
{
    char why[256];
    struct bytes reason = bytes_of(err_reason());

    (void)bytes_to_cstr(bytes_slice(reason, 0, sizeof(why) - 1), why, sizeof(why));
    return fail(e, "line %d: %s", line, why);
}

static enum err take_settings(struct config *c, struct properties *p)
{
    struct bytes key, value;
    enum err e;

    while ((e = properties_next(p, &key, &value)) == OK) {
        e = config_set(c, key, value, CONFIG_FROM_FILE);
        if (e != OK && !(e == ERR_USAGE && stands_again(p, key))) {
            return fail_at(p->line, e);
        }
    }
    return e == ERR_NOT_FOUND ? OK : fail_at(p->line, e);
}

enum err config_parse_properties(struct config *c, struct bytes text)
{
    struct properties p;
    enum err e = properties_open(&p, text);

    e = e == OK ? take_settings(c, &p) : e;
    properties_close(&p);
    return e;
}

/* KAFKA_LOG_DIRS -> log.dirs; false when it is too long for any key. */
static bool environment_key(struct bytes name, struct buf *out)
{
    for (size_t i = 0; i < name.len; i++) {
        uint8_t c = name.at[i];
        size_t run = 0;
        while (c == '_' && run < 3 && i + run < name.len && name.at[i + run] == '_') {
            run++;
        }
        if (run > 0) {
            c = (uint8_t) " ._-"[run];
            i += run - 1;
        } else if (c >= 'A' && c <= 'Z') {
            c = (uint8_t)(c + 32);
        }
        if (buf_add_u8(out, c) != OK) {
            return false;
        }
    }
    return true;
}

/* Images set many KAFKA_ variables that are not settings, such as KAFKA_HEAP_OPTS. */
static bool looks_like_setting(struct bytes name)
{
    return config_name_of(name).of_listener || image_variable_names_secret(name) ||
           config_successor(name) != NULL || config_mistyped(name) != NULL ||
           bytes_equal(name, BYTES("zookeeper.connect"));
}

static enum err set_variable(struct config *c, struct bytes name, struct bytes value)
{
    struct bytes prefix = BYTES("cfg.");
    bool bitnami = bytes_starts_with(name, prefix);

    if (bytes_equal(name, BYTES("opts"))) {
        return image_variables_take_options(c, value);
    }
    if (bitnami) {
        name = bytes_slice(name, prefix.len, name.len);
    } else if (bytes_equal(name, BYTES("kraft.cluster.id"))) {
        name = BYTES("cluster.id");
        bitnami = true;
    }
    enum config_key key = config_find(name);
    if (key == CONFIG_KEY_COUNT) {
        return bitnami || looks_like_setting(name) ? config_note(c, name, value) : OK;
    }
    /* Bitnami's image skips empty variables. */
    if (bitnami && (value.len == 0 || config_source(c, key) == CONFIG_FROM_ENVIRONMENT)) {
        return OK;
    }
    return config_set(c, name, value, CONFIG_FROM_ENVIRONMENT);
}

enum err config_parse_environment(struct config *c, struct bytes assignment)
{
    struct bytes prefix = BYTES("KAFKA_"), cluster = BYTES("CLUSTER_ID=");
    ptrdiff_t equals = bytes_find(assignment, '=');
    struct buf key;

    if (bytes_starts_with(assignment, cluster)) {
        return config_set(c, BYTES("cluster.id"),
                          bytes_slice(assignment, cluster.len, assignment.len),
                          CONFIG_FROM_ENVIRONMENT);
    }
    if (equals < 0 || !bytes_starts_with(assignment, prefix)) {
        return OK;
    }
    buf_init(&key, VARIABLE_BYTES_MAX);
    struct bytes name = bytes_slice(assignment, prefix.len, (size_t)equals - prefix.len);
    struct bytes value = bytes_slice(assignment, (size_t)equals + 1, assignment.len);
    enum err e = environment_key(name, &key) ? set_variable(c, buf_view(&key), value) : OK;
    buf_deinit(&key);
    return e;
}

static enum err parse_listener(struct bytes text, struct listener_config *out)
{
    struct bytes all = text;
    ptrdiff_t colon = bytes_find(text, ':');
    int64_t port;

    if (colon <= 0 || !bytes_starts_with(bytes_slice(text, (size_t)colon, 3), BYTES("://"))) {
        return fail(ERR_USAGE, "invalid listener '%.*s': expected NAME://host:port",
                    BYTES_ARG(all));
    }
    out->name = bytes_slice(text, 0, (size_t)colon);
    text = bytes_slice(text, (size_t)colon + 3, text.len);
    size_t at = text.len;
    while (at > 0 && text.at[at - 1] != ':') {
        at--;
    }
    if (at == 0 || bytes_to_i64(bytes_slice(text, at, text.len), &port) != OK || port < 0 ||
        port > UINT16_MAX) {
        return fail(ERR_USAGE, "invalid listener '%.*s': expected a port from 0 to 65535",
                    BYTES_ARG(all));
    }
    out->port = (uint16_t)port;
    out->host = bytes_slice(text, 0, at - 1);
    if (out->host.len >= 2 && out->host.at[0] == '[' && out->host.at[out->host.len - 1] == ']') {
        out->host = bytes_slice(out->host, 1, out->host.len - 2);
    }
    return OK;
}

struct listeners {
    struct listener_config *out;
    int count;
    enum err err;
};

static void add_listener(void *context, struct bytes element)
{
    struct listeners *l = context;

    if (l->err != OK) {
        return;
    }
    if (l->count == LISTENER_COUNT_MAX) {
        l->err = fail(ERR_USAGE, "more than %d listeners", LISTENER_COUNT_MAX);
        return;
    }
    l->err = parse_listener(element, &l->out[l->count]);
    l->count += l->err == OK;
}

enum err config_listeners(struct bytes text, struct listener_config out[LISTENER_COUNT_MAX],
                          int *count)
{
    struct listeners l = {.out = out};

    config_list_each(text, add_listener, &l);
    if (l.err == OK) {
        *count = l.count;
    }
    return l.err;
}

static enum err check_connection_limits(const struct config *c)
{
    const struct config_extra *extra;
    int64_t limit;

    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        if (config_is_listener_limit(config_name_of(bytes_of(extra->name))) &&
            (!config_number(CONFIG_INT, bytes_of(extra->value), &limit) || limit < 0)) {
            return fail(ERR_USAGE, "%s=%s: expected a number from 0 to %d", extra->name,
                        extra->value, INT32_MAX);
        }
    }
    if (!ip_overrides_valid(config_text(c, CONFIG_MAX_CONNECTIONS_PER_IP_OVERRIDES), true)) {
        return fail(ERR_USAGE, "max.connections.per.ip.overrides: expected host:count,host:count");
    }
    return OK;
}

enum err config_check(const struct config *c)
{
    struct listener_config listeners[LISTENER_COUNT_MAX];
    int count = 0;

    TRY(config_listeners(config_text(c, CONFIG_LISTENERS), listeners, &count));
    if (count == 0) {
        return fail(ERR_USAGE, "listeners is empty: set at least one, such as PLAINTEXT://:9092");
    }
    TRY(config_listeners(config_text(c, CONFIG_ADVERTISED_LISTENERS), listeners, &count));
    TRY(check_connection_limits(c));
    return config_guards_check(c);
}
