/* tools/cli/manual.c: `weir __manual FORM` generates documentation from the tables of commands and settings.
 *
 * WHY      Handwritten pages go out of date. The build runs this to install the man pages and the sample
 *          configuration, and tools/dev runs it to update the tables under docs/. It is an internal command, so the
 *          help does not list it.
 * FORMS    man, man-settings: roff. commands, settings: tables in Markdown. sample: server.properties.
 */
#include "base/version.h"
#include "broker/config/config.h"
#include "tools/cli/cli_internal.h"
#include "tools/records/record_pattern.h"

#include <stdio.h>

/* -- roff -- */

/* Prints text with roff's special characters escaped. */
static void roff(const char *text)
{
    bool first = true;

    for (; *text != 0; text++) {
        if (first && (*text == '.' || *text == '\'')) {
            (void)printf("\\&");
        }
        first = *text == '\n';
        if (*text == '\\') {
            (void)printf("\\e");
        } else if (*text == '-') {
            (void)printf("\\-");
        } else if (*text == '\'') {
            (void)printf("\\(aq");
        } else {
            (void)putchar(*text);
        }
    }
}

static void roff_option(const struct cli_option_use *use)
{
    const struct cli_option_info *info = &cli_options[use->option];

    (void)printf(".TP\n\\fB");
    for (int i = 0; info->names[i] != NULL; i++) {
        (void)fputs(i == 0 ? "" : ", ", stdout);
        roff(info->names[i]);
    }
    (void)printf("\\fR%s", info->kind == CLI_TAKES_VALUE ? " " : "");
    roff(use->value);
    (void)printf("\n");
    roff(use->text);
    (void)printf("\n");
}

/* Prints an indented block without line filling. */
static void roff_lines(const char *const *lines)
{
    (void)printf(".PP\n.RS\n.nf\n");
    for (; *lines != NULL; lines++) {
        roff(*lines);
        (void)printf("\n");
    }
    (void)printf(".fi\n.RE\n");
}

static void roff_command(const struct cli_command *command)
{
    const char *space = command->verb[0] == 0 ? "" : " ";

    (void)printf(".SS \"weir %s%s%s\"\n", command->noun, space, command->verb);
    (void)printf(".B weir %s%s%s\n", command->noun, space, command->verb);
    if (command->arguments[0] != 0) {
        roff(command->arguments);
        (void)printf("\n");
    }
    (void)printf(".PP\n");
    roff(command->text);
    (void)printf("\n");
    if (command->details != NULL) {
        roff(command->details);
        (void)printf("\n");
    }
    for (const struct cli_option_use *use = command->options; use->text != NULL; use++) {
        roff_option(use);
    }
    roff_lines(command->examples);
}

static void man(void)
{
    (void)printf(".TH WEIR 1 \"\" \"weir %s\" \"User Commands\"\n", weir_version);
    (void)printf(".SH NAME\nweir \\- Kafka-compatible streaming server and command line\n");
    (void)printf(
        ".SH SYNOPSIS\n.B weir\n.I NOUN\n[\\fIVERB\\fR] [\\fIARGUMENTS\\fR] "
        "[\\fIOPTIONS\\fR]\n");
    (void)printf(
        ".SH DESCRIPTION\nRuns a broker that implements the Apache Kafka protocol, and inspects "
        "and administers clusters.\n"
        "The client commands also work against Apache Kafka.\n.SH COMMANDS\n");
    for (int i = 0; i < cli_command_count; i++) {
        if (cli_is_listed(&cli_commands[i])) {
            roff_command(&cli_commands[i]);
        }
    }
    (void)printf(".SH POSITIONS\nThe values of \\-\\-from and \\-\\-to:\n");
    roff_lines(cli_position_forms);
    (void)printf(".SH PATTERNS\nFor \\-o of consume and \\-\\-input of produce:\n");
    roff_lines(record_pattern_letters);
    (void)printf(
        ".SH EXIT STATUS\n0 success, 1 the server refused the request, 2 invalid command line, 3 "
        "no "
        "broker reachable,\n4 not found, 5 not authorized, 6 partial success, 7 a check failed, "
        "130 "
        "interrupted.\n");
    (void)printf(
        ".SH ENVIRONMENT\n.TP\n.B WEIR_BOOTSTRAP\nBrokers to connect to when \\-b is not given.\n"
        ".TP\n.B WEIR_PROFILE\nConnection profile to use instead of the current one.\n"
        ".TP\n.B WEIR_REGISTRY\nURL of the schema registry when \\-\\-registry is not given.\n"
        ".TP\n.B KAFKA_*\nBroker settings, named as in the Apache Kafka image: KAFKA_LOG_DIRS "
        "is log.dirs.\n");
    (void)printf(
        ".SH FILES\n.TP\n.I ~/.config/weir/profiles\nConnection profiles; below $XDG_CONFIG_HOME "
        "if that is set.\n");
    (void)printf(".SH SEE ALSO\n.BR weir.properties (5)\n");
}

static void man_settings(void)
{
    (void)printf(".TH WEIR.PROPERTIES 5 \"\" \"weir %s\" \"File Formats\"\n", weir_version);
    (void)printf(".SH NAME\nweir.properties \\- broker settings for weir(1)\n");
    (void)printf(
        ".SH DESCRIPTION\nOne setting per line, as in the server.properties of Apache "
        "Kafka:\n.PP\n.RS\nlog.dirs=/var/lib/weir\n.RE\n.PP\nSettings of Apache Kafka "
        "that are not listed here are accepted but have no effect.\n.SH SETTINGS\n");
    for (int k = 0; k < CONFIG_KEY_COUNT; k++) {
        const struct config_info *info = config_info((enum config_key)k);

        if (info->use == CONFIG_HONOURED) {
            (void)printf(".TP\n.B ");
            roff(info->name);
            (void)printf("\n");
            roff(info->text);
            (void)printf("\nDefault: ");
            roff(info->default_text == NULL || info->default_text[0] == 0 ? "none"
                                                                          : info->default_text);
            (void)printf("\n");
        }
    }
    (void)printf(".SH SEE ALSO\n.BR weir (1)\n");
}

/* -- Markdown -- */

/* Prints a table cell, escaping "|". */
static void cell(const char *text)
{
    for (; *text != 0; text++) {
        (void)printf(*text == '|' ? "\\|" : "%c", *text);
    }
}

static void commands(void)
{
    (void)printf("| command | what it does | example |\n| --- | --- | --- |\n");
    for (int i = 0; i < cli_command_count; i++) {
        const struct cli_command *command = &cli_commands[i];

        if (cli_is_listed(command)) {
            (void)printf("| `%s%s%s` | ", command->noun, command->verb[0] == 0 ? "" : " ",
                         command->verb);
            cell(command->text);
            (void)printf(" | `");
            cell(command->examples[0]);
            (void)printf("` |\n");
        }
    }
}

static void settings_of(const struct config_info *(*info_at)(int), int count)
{
    (void)printf("| setting | default | what it does |\n| --- | --- | --- |\n");
    for (int k = 0; k < count; k++) {
        const struct config_info *info = info_at(k);

        if (info->use == CONFIG_HONOURED) {
            const char *value = info->default_text;

            (void)printf("| `%s` | ", info->name);
            cell(value == NULL || value[0] == 0 ? "-" : value);
            (void)printf(" | ");
            cell(info->text);
            (void)printf(" |\n");
        }
    }
}

static const struct config_info *broker_info(int k)
{
    return config_info((enum config_key)k);
}

static const struct config_info *topic_info(int k)
{
    return topic_config_info((enum topic_config_key)k);
}

static const struct config_info *group_info(int k)
{
    return group_config_info((enum group_config_key)k);
}

static void settings(void)
{
    (void)printf("### Broker\n\n");
    settings_of(broker_info, CONFIG_KEY_COUNT);
    (void)printf("\n### Topics\n\n");
    settings_of(topic_info, TOPIC_CONFIG_KEY_COUNT);
    (void)printf("\n### Groups\n\n");
    settings_of(group_info, GROUP_CONFIG_KEY_COUNT);
}

/* -- the sample configuration -- */

static void sample(void)
{
    static const struct {
        enum config_key key;
        const char *value;
    } shown[] = {
        {CONFIG_LISTENERS, "PLAINTEXT://localhost:9092"},
        {CONFIG_ADVERTISED_LISTENERS, NULL},
        {CONFIG_LOG_DIRS, "/var/lib/weir"},
        {CONFIG_NUM_PARTITIONS, NULL},
        {CONFIG_AUTO_CREATE_TOPICS_ENABLE, NULL},
        {CONFIG_WEIR_NEW_QUEUES_DEDUP_TRANSACTIONS, "true"},
        {CONFIG_WEIR_NEW_QUEUES_DELETE_FINISHED, "true"},
        {CONFIG_WEIR_METRICS_LISTENER, NULL},
        {CONFIG_WEIR_REGISTRY_LISTENER, NULL},
    };

    (void)printf(
        "# Broker settings: see man 5 weir.properties. A Kafka server.properties also works.\n");
    for (size_t i = 0; i < COUNT_OF(shown); i++) {
        const struct config_info *info = config_info(shown[i].key);
        const char *otherwise = info->default_text == NULL ? "" : info->default_text;

        (void)printf("\n# %s\n%s%s=%s\n", info->text, shown[i].value == NULL ? "#" : "", info->name,
                     shown[i].value == NULL ? otherwise : shown[i].value);
    }
}

int command_manual(struct cli *c)
{
    static const struct {
        const char *name;
        void (*print)(void);
    } forms[] = {{"man", man},
                 {"man-settings", man_settings},
                 {"commands", commands},
                 {"settings", settings},
                 {"sample", sample}};

    for (size_t i = 0; i < COUNT_OF(forms); i++) {
        if (bytes_equal(c->arguments[0], bytes_of(forms[i].name))) {
            forms[i].print();
            return CLI_OK;
        }
    }
    return cli_fail(c, CLI_USAGE, "man, man-settings, commands, settings or sample");
}
