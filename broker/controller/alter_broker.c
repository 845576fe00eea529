/* broker/controller/alter_broker.c: decides which broker settings may be changed at run time.
 *
 * KAFKA    Kafka accepts unknown names and per-listener keys ("listener.name.NAME.KEY"), because plug-ins have their own settings.
 *          Weir stores and reports them too. Tools compare Kafka's error messages, so the three entries of rules[] use its wording.
 * WEIR     A setting that Weir reads only at startup is rejected, because its new value would be reported without being in effect.
 * LIMITS   At most OTHERS_MAX settings with unknown names are accepted.
 */
#include "broker/controller/alter_config.h"

#include "broker/config/config_guard.h"
#include "broker/config/config_value.h"
#include "broker/config/ip_overrides.h"

#include <stdlib.h>

enum { OTHERS_MAX = 256, NAMES_BYTES_MAX = 1 << 20 };

struct candidate {
    struct bytes name;
    struct config_name parts;
    const struct config_info *info; /* NULL means unknown setting */
    bool for_all;                   /* set as the cluster-wide default, not for one broker */
};

static struct candidate candidate_of(struct bytes name, bool for_all)
{
    struct candidate c = {.name = name, .parts = config_name_of(name), .for_all = for_all};

    c.info = c.parts.key == CONFIG_KEY_COUNT ? NULL : config_info(c.parts.key);
    return c;
}

static bool is_fixed(const struct candidate *c)
{
    return !c->parts.of_listener && c->info != NULL && c->info->mode == CONFIG_READ_ONLY;
}

static bool wants_a_listener(const struct candidate *c)
{
    return bytes_starts_with(c->name, BYTES("ssl.key.")) ||
           bytes_starts_with(c->name, BYTES("ssl.keystore.")) ||
           bytes_starts_with(c->name, BYTES("ssl.truststore."));
}

static bool wants_a_broker(const struct candidate *c)
{
    return c->for_all && c->info != NULL && c->info->mode == CONFIG_PER_BROKER;
}

static const struct {
    bool (*applies)(const struct candidate *c);
    const char *text;
} rules[] = {
    {is_fixed, "Cannot update these configs dynamically"},
    {wants_a_listener,
     "These security configs can be dynamically updated only per-listener using "
     "the listener prefix"},
    {wants_a_broker,
     "Cannot update these configs at default cluster level, broker id must be specified"},
};

/* Returns "text: [name, name]" for the settings that violate the rule, or BYTES_NULL if none does. */
static struct bytes refused_by(size_t rule, struct own_configs next, bool for_all,
                               struct arena *arena)
{
    struct bytes said = BYTES_NULL;
    struct buf names;
    enum err e = OK;

    buf_init(&names, NAMES_BYTES_MAX);
    for (int32_t i = 0; e == OK && i < next.len; i++) {
        struct candidate c = candidate_of(next.at[i].key, for_all);
        if (rules[rule].applies(&c)) {
            e = buf_add_format(&names, "%s%.*s", names.len > 0 ? ", " : "", BYTES_ARG(c.name));
        }
    }
    if (names.len > 0) {
        said = arena_format(arena, "%s: [%.*s]", rules[rule].text, BYTES_ARG(buf_view(&names)));
    }
    buf_deinit(&names);
    return said;
}

/* Returns why the value is invalid or would not take effect, or BYTES_NULL if it is acceptable. */
static struct bytes wrong_about(const struct candidate *c, struct bytes value, struct arena *arena)
{
    struct bytes why;

    if (c->info == NULL) {
        return BYTES_NULL;
    }
    if (!c->parts.of_listener && !config_is_dynamic(c->parts.key)) {
        return arena_format(
            arena, "%s is read only at startup: change it in the configuration and restart.",
            c->info->name);
    }
    if (config_check_value(c->info, value, arena, &why) != OK) {
        return arena_format(arena, "Invalid value %.*s for configuration %s: %.*s",
                            BYTES_ARG(value), c->info->name, BYTES_ARG(why));
    }
    return BYTES_NULL;
}

struct bytes broker_configs_wrong(struct own_configs next, bool for_all, struct arena *arena)
{
    struct bytes wrong = BYTES_NULL;
    int32_t others = 0;

    for (size_t i = 0; wrong.at == NULL && i < COUNT_OF(rules); i++) {
        wrong = refused_by(i, next, for_all, arena);
    }
    for (int32_t i = 0; wrong.at == NULL && i < next.len; i++) {
        struct candidate c = candidate_of(next.at[i].key, for_all);
        wrong = wrong_about(&c, next.at[i].value, arena);
        others += config_find(c.name) == CONFIG_KEY_COUNT;
    }
    if (wrong.at == NULL && others > OTHERS_MAX) {
        return arena_format(arena, "More than %d unknown settings.", OTHERS_MAX);
    }
    return wrong;
}

static bool is_positive(struct bytes number)
{
    char text[64];

    return bytes_to_cstr(number, text, sizeof(text)) == OK && strtod(text, NULL) > 0;
}

const char *broker_config_unenforceable(struct bytes name, struct bytes value)
{
    enum config_key key = config_name_of(name).key;

    if (key == CONFIG_MAX_CONNECTIONS_PER_IP_OVERRIDES && !ip_overrides_valid(value, false)) {
        return "Expected address:count,address:count. Host names are resolved only at startup";
    }
    if (key == CONFIG_LOG_CLEANER_IO_MAX_BYTES_PER_SECOND && !is_positive(value)) {
        return "Value must be a positive number. To remove the limit, delete the setting";
    }
    return config_guard(key, value);
}

bool broker_configs_lock_out(const struct config_view *next)
{
    enum config_level from;

    return config_view_i64(next, CONFIG_MAX_CONNECTIONS) == 0 ||
           (config_view_i64(next, CONFIG_MAX_CONNECTIONS_PER_IP) == 0 &&
            config_view_text(next, CONFIG_MAX_CONNECTIONS_PER_IP_OVERRIDES, &from).len == 0);
}
