/* tools/commands/cmd_config.c: `weir config get`, `set` and `unset`. (`config check` is in cmd_broker.c.)
 *
 * FORMAT   Without a target option the commands work on the cluster defaults. The protocol reports only the cluster defaults that
 *          were changed, so `get` reads the settings of one broker and removes that broker's own overrides.
 * FAILURE  Brokers store any unknown broker setting without complaint, so likely mistakes are caught here.
 */
#include "tools/cli/cli_internal.h"

#include "broker/config/config_value.h"
#include "tools/admin/cluster.h"
#include "tools/admin/configs.h"
#include "tools/cli/cli_pattern.h"
#include "tools/cli/client_settings.h"
#include "tools/cli/password.h"

#include <ctype.h>

/* The resources that a command applies to. There is more than one only for the log levels of all brokers. */
struct targets {
    struct configs_target *at;
    int32_t count;
    struct metadata_response_brokers brokers;
};

/* ---- targets ---- */

static int check_target_options(const struct cli *c, int64_t *broker)
{
    struct bytes unused;
    int kinds = cli_has(c, CLI_OPT_TOPIC) + cli_has(c, CLI_OPT_GROUP) +
                (cli_has(c, CLI_OPT_BROKER) || cli_has(c, CLI_OPT_LOGGERS));

    if (kinds > 1 || cli_value_at(c, CLI_OPT_TOPIC, 1, &unused) ||
        cli_value_at(c, CLI_OPT_GROUP, 1, &unused) || cli_value_at(c, CLI_OPT_BROKER, 1, &unused)) {
        return cli_fail(c, CLI_USAGE, "name one target: --topic, --group or --broker");
    }
    return cli_number(c, CLI_OPT_BROKER, -1, broker) ? CLI_OK : CLI_USAGE;
}

static int find_targets(struct cli *c, struct targets *out)
{
    struct metadata_response m = {0};
    int64_t broker = -1;

    CLI_TRY(check_target_options(c, &broker));
    CLI_TRY(cli_connect(c));
    CLI_TRY(cluster_topics(c, c->arena, &BYTES_NULL, 0, &m));
    *out = (struct targets){ARENA_ARRAY(c->arena, struct configs_target, m.brokers.len + 1), 0,
                            m.brokers};
    if (out->at == NULL || m.brokers.len == 0) {
        return cli_fail(c, CLI_REFUSED, "no broker is registered; run 'weir cluster health'");
    }
    if (!cli_has(c, CLI_OPT_BROKER) && !cli_has(c, CLI_OPT_LOGGERS)) {
        struct bytes topic = cli_value(c, CLI_OPT_TOPIC), group = cli_value(c, CLI_OPT_GROUP);
        out->at[out->count++] =
            topic.at != NULL ? (struct configs_target){CONFIGS_TOPIC, topic, CLIENT_ANY_BROKER}
            : group.at != NULL
                ? (struct configs_target){CONFIGS_GROUP, group, CLIENT_ANY_BROKER}
                : (struct configs_target){CONFIGS_BROKER, BYTES(""), CLIENT_ANY_BROKER};
        return CLI_OK;
    }
    for (int32_t i = 0; i < m.brokers.len; i++) {
        if (!cli_has(c, CLI_OPT_BROKER) || m.brokers.at[i].node_id == broker) {
            out->at[out->count++] =
                configs_of_broker(c, cli_has(c, CLI_OPT_LOGGERS) ? CONFIGS_LOGGERS : CONFIGS_BROKER,
                                  m.brokers.at[i].node_id);
        }
    }
    return out->count > 0
               ? CLI_OK
               : cli_fail(c, CLI_NOT_FOUND,
                          "broker %" PRId64 " does not exist or is down; see 'weir cluster status'",
                          broker);
}

/* Suggests a fix for a setting name that the target does not have. Empty if there is no good guess. */
static struct bytes advice_for(struct cli *c, const struct configs_target *t, struct bytes name)
{
    if (t->resource != CONFIGS_BROKER) {
        return config_find(name) != CONFIG_KEY_COUNT ? BYTES("it is a broker setting") : BYTES("");
    }
    if (topic_config_find(name) != TOPIC_CONFIG_KEY_COUNT) {
        const char *keys = topic_config_info(topic_config_find(name))->broker_keys;
        return keys == NULL
                   ? BYTES("it is a topic setting: add --topic TOPIC")
                   : arena_format(
                         c->arena,
                         "it is a topic setting: add --topic TOPIC, or use the broker's %.*s",
                         (int)strcspn(keys, ",*"), keys);
    }
    if (group_config_find(name) != GROUP_CONFIG_KEY_COUNT) {
        return BYTES("it is a group setting: add --group GROUP");
    }
    const char *meant = config_mistyped(name);
    return meant == NULL || config_find(name) != CONFIG_KEY_COUNT
               ? BYTES("")
               : arena_format(c->arena, "did you mean %s?", meant);
}

static int fail_unknown(struct cli *c, const struct configs_target *t, struct bytes name)
{
    struct bytes advice = advice_for(c, t, name);

    return cli_fail(c, CLI_NOT_FOUND, "%.*s has no setting %.*s%s%.*s",
                    BYTES_ARG(configs_target_text(c, t)), BYTES_ARG(name),
                    advice.len > 0 ? "; " : "", BYTES_ARG(advice));
}

/* ---- get ---- */

static const char *source_name(int8_t source)
{
    static const char *const names[] = {
        [CONFIGS_FROM_TOPIC] = "topic",     [CONFIGS_FROM_BROKER] = "broker",
        [CONFIGS_FROM_CLUSTER] = "cluster", [CONFIGS_FROM_STATIC] = "static",
        [CONFIGS_FROM_DEFAULT] = "default", [CONFIGS_FROM_LOGGER] = "logger",
        [CONFIGS_FROM_GROUP] = "group"};

    return source > 0 && source < (int)COUNT_OF(names) && names[source] != NULL ? names[source]
                                                                                : "unknown";
}

/* Replaces a per-broker value with the one it overrides. Synonyms are listed in order of precedence. */
static void drop_broker_override(struct describe_configs_response_config *config)
{
    if (config->config_source != CONFIGS_FROM_BROKER) {
        return;
    }
    config->value = BYTES_NULL;
    config->config_source = CONFIGS_FROM_DEFAULT;
    for (int32_t i = 0; i < config->synonyms.len; i++) {
        const struct describe_configs_response_synonym *s = &config->synonyms.at[i];
        if (s->source != CONFIGS_FROM_BROKER && bytes_equal(s->name, config->name)) {
            config->value = s->value;
            config->config_source = s->source;
            return;
        }
    }
}

static int load(struct cli *c, const struct targets *all, int32_t at,
                struct describe_configs_response_configs *out)
{
    struct configs_target t = all->at[at];
    bool cluster = configs_own_source(&t) == CONFIGS_FROM_CLUSTER;

    if (cluster) {
        int32_t i = 0;
        while (i + 1 < all->brokers.len &&
               client_version(c->client, all->brokers.at[i].node_id, API_DESCRIBE_CONFIGS) < 0) {
            i++;
        }
        t = configs_of_broker(c, CONFIGS_BROKER, all->brokers.at[i].node_id);
    }
    CLI_TRY(configs_describe(c, &t, out));
    for (int32_t i = 0; cluster && i < out->len; i++) {
        drop_broker_override(&out->at[i]);
    }
    return CLI_OK;
}

static bool is_named(struct cli *c, struct bytes name, bool found[CLI_ARGUMENTS_MAX])
{
    bool named = c->argument_count == 0;

    for (int i = 0; i < c->argument_count; i++) {
        if (cli_glob_matches(c->arena, c->arguments[i], name)) {
            named = found[i] = true;
        }
    }
    return named;
}

/* Returns the number of rows added. */
static int add_settings(struct cli *c, struct cli_table *table, const struct configs_target *t,
                        const struct describe_configs_response_configs *configs,
                        bool found[CLI_ARGUMENTS_MAX])
{
    int count = 0;

    for (int32_t i = 0; i < configs->len; i++) {
        const struct describe_configs_response_config *one = &configs->at[i];
        if (!is_named(c, one->name, found) ||
            (cli_has(c, CLI_OPT_CHANGED) && one->config_source != (int8_t)configs_own_source(t))) {
            continue;
        }
        cli_cell(table, one->name);
        cli_cell(table,
                 one->is_sensitive && c->format == CLI_TABLE ? BYTES("(hidden)") : one->value);
        cli_cell(table, bytes_of(source_name(one->config_source)));
        cli_cell(table, one->read_only ? BYTES("true") : BYTES("false"));
        if (t->resource == CONFIGS_LOGGERS) {
            cli_cell_number(table, t->broker);
        }
        count++;
    }
    return count;
}

int command_config_get(struct cli *c)
{
    static const struct cli_column columns[] = {{"NAME", "name", CLI_TEXT},
                                                {"VALUE", "value", CLI_TEXT},
                                                {"SOURCE", "source", CLI_TEXT},
                                                {"READ-ONLY", "read_only", CLI_BOOLEAN},
                                                {"BROKER", "broker", CLI_NUMBER}};
    struct targets targets = {0};
    bool found[CLI_ARGUMENTS_MAX] = {false};
    int exit = CLI_OK, shown = 0, failed = 0;

    CLI_TRY(find_targets(c, &targets));
    struct cli_table *table =
        cli_table_begin(c, columns, (int)COUNT_OF(columns) - !cli_has(c, CLI_OPT_LOGGERS));
    for (int32_t i = 0; i < targets.count; i++) {
        struct describe_configs_response_configs configs;
        int one = load(c, &targets, i, &configs);
        shown += one == CLI_OK ? add_settings(c, table, &targets.at[i], &configs, found) : 0;
        failed += one != CLI_OK;
        exit = one != CLI_OK ? one : exit;
    }
    bool loaded = failed < targets.count;
    for (int i = 0; loaded && i < c->argument_count; i++) {
        if (!found[i] && !cli_is_glob(c->arguments[i])) {
            exit = fail_unknown(c, &targets.at[0], c->arguments[i]);
            failed++;
        }
    }
    return cli_table_end_partly(table, shown, failed, exit);
}

/* ---- set and unset ---- */

/* Finds a broker setting by name, which may have a listener or SASL mechanism prefix. */
static enum config_key broker_key_of(struct bytes name)
{
    enum config_key key = config_name_of(name).key;

    return key != CONFIG_KEY_COUNT ? key : config_listener_key(name);
}

/* Returns NULL if this build knows no such setting for this kind of target. */
static const struct config_info *info_of(const struct configs_target *t, struct bytes name)
{
    if (t->resource == CONFIGS_TOPIC && topic_config_find(name) != TOPIC_CONFIG_KEY_COUNT) {
        return topic_config_info(topic_config_find(name));
    }
    if (t->resource == CONFIGS_GROUP && group_config_find(name) != GROUP_CONFIG_KEY_COUNT) {
        return group_config_info(group_config_find(name));
    }
    enum config_key key = broker_key_of(name);
    return t->resource == CONFIGS_BROKER && key != CONFIG_KEY_COUNT ? config_info(key) : NULL;
}

static bool is_secret(struct bytes name)
{
    enum config_key key = broker_key_of(name);

    return key != CONFIG_KEY_COUNT ? config_info(key)->type == CONFIG_PASSWORD
                                   : client_setting_is_secret(config_name_of(name).base);
}

static struct bytes upper_case(struct arena *arena, struct bytes text)
{
    uint8_t *at = arena_alloc(arena, text.len);

    for (size_t i = 0; at != NULL && i < text.len; i++) {
        at[i] = (uint8_t)toupper(text.at[i]);
    }
    return at == NULL ? text : (struct bytes){at, text.len};
}

/* Puts the value into the form that brokers accept. */
static int prepare(struct cli *c, const struct configs_target *t,
                   struct incremental_alter_configs_request_config *change)
{
    const struct config_info *info = info_of(t, change->name);

    if (t->resource == CONFIGS_LOGGERS) {
        change->value = upper_case(c->arena, change->value);
    } else if (info != NULL) {
        change->value = config_without_units(info, change->value, c->arena);
        if (info->use != CONFIG_HONOURED) {
            cli_note(c, "warning: %s has no effect on Weir brokers", info->name);
        }
    } else if (advice_for(c, t, change->name).len > 0) {
        return fail_unknown(c, t, change->name);
    } else if (t->resource == CONFIGS_BROKER) {
        cli_note(c, "warning: %.*s is not a known broker setting", BYTES_ARG(change->name));
    }
    return CLI_OK;
}

static int apply(struct cli *c, struct incremental_alter_configs_request_configs changes)
{
    static const struct cli_column columns[] = {{"TARGET", "target", CLI_TEXT},
                                                {"NAME", "name", CLI_TEXT},
                                                {"VALUE", "value", CLI_TEXT},
                                                {"RESULT", "result", CLI_TEXT}};
    struct targets targets = {0};
    bool sets = c->command->run == command_config_set;
    int exit = CLI_OK, failed = 0;

    CLI_TRY(find_targets(c, &targets));
    for (int32_t i = 0; sets && i < changes.len; i++) {
        CLI_TRY(prepare(c, &targets.at[0], &changes.at[i]));
    }
    struct cli_table *table = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int32_t i = 0; i < targets.count; i++) {
        int one = configs_alter(c, &targets.at[i], changes);
        failed += one != CLI_OK;
        exit = one != CLI_OK ? one : exit;
        for (int32_t k = 0; one == CLI_OK && k < changes.len; k++) {
            cli_cell(table, configs_target_text(c, &targets.at[i]));
            cli_cell(table, changes.at[k].name);
            cli_cell(table, is_secret(changes.at[k].name) ? BYTES_NULL : changes.at[k].value);
            cli_cell(table,
                     arena_format(c->arena, "%s%s", cli_has(c, CLI_OPT_DRY_RUN) ? "would be " : "",
                                  sets ? "set" : "unset"));
        }
    }
    return cli_table_end_partly(table, targets.count - failed, failed, exit);
}

int command_config_set(struct cli *c)
{
    bool as_two_words = c->argument_count == 2 && bytes_find(c->arguments[0], '=') < 0;
    struct incremental_alter_configs_request_configs changes =
        incremental_alter_configs_request_configs_new(c->arena,
                                                      as_two_words ? 1 : c->argument_count);

    for (int32_t i = 0; i < changes.len; i++) {
        struct bytes text = c->arguments[i];
        ptrdiff_t equals = as_two_words ? (ptrdiff_t)text.len : bytes_find(text, '=');
        if (equals < 0 && is_secret(text)) {
            changes.at[i].name = text;
            if (password_read(c, cli_cstr(c->arena, text), &changes.at[i].value) != CLI_OK) {
                return CLI_USAGE;
            }
            continue;
        }
        if (equals <= 0) {
            return cli_fail(c, CLI_USAGE, "%.*s: expected KEY=VALUE", BYTES_ARG(text));
        }
        changes.at[i].name = bytes_slice(text, 0, (size_t)equals);
        changes.at[i].value =
            as_two_words ? c->arguments[1] : bytes_slice(text, (size_t)equals + 1, text.len);
        changes.at[i].config_operation = CONFIGS_SET;
    }
    return apply(c, changes);
}

int command_config_unset(struct cli *c)
{
    struct incremental_alter_configs_request_configs changes =
        incremental_alter_configs_request_configs_new(c->arena, c->argument_count);

    for (int32_t i = 0; i < changes.len; i++) {
        if (bytes_find(c->arguments[i], '=') >= 0) {
            return cli_fail(c, CLI_USAGE, "%.*s: expected only the name of a setting",
                            BYTES_ARG(c->arguments[i]));
        }
        changes.at[i].name = c->arguments[i];
        changes.at[i].value = BYTES_NULL;
        changes.at[i].config_operation = CONFIGS_DELETE;
    }
    return apply(c, changes);
}
