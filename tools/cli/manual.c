/* tools/cli/manual.c: `weir __manual FORM` prints the manual that is made of the tables of commands and settings.
 *
 * WHY      A page that is written by hand tells lies sooner or later. The build runs this to install the man pages
 *          and the sample configuration, and tools/dev to renew the tables under docs/. It is no command for
 *          people, so the help does not list it.
 * FORMS    man, man-settings: roff. commands, settings: tables in Markdown. sample: server.properties.
 */
#include "broker/config/config.h"
#include "tools/cli/cli_internal.h"
#include "tools/records/record_pattern.h"

#include <stdio.h>

/* -- roff -- */

/* A text in which roff finds no commands of its own. */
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

static void roff_command(const struct cli_command *command)
{
    (void)printf(".SS ");
    (void)printf("\"weir %s%s%s\"\n", command->noun, command->verb[0] == 0 ? "" : " ",
                 command->verb);
    (void)printf(".B weir %s %s\n", command->noun, command->verb);
    if (command->arguments[0] != 0) {
        roff(command->arguments);
        (void)printf("\n");
    }
    (void)printf(".PP\n");
    roff(command->text);
    (void)printf("\n.PP\nOptions:");
    for (int o = 0; o < CLI_OPT_COUNT_OF; o++) {
        if ((command->options & (UINT64_C(1) << o)) != 0) {
            (void)printf(" ");
            roff(cli_options[o].names[0]);
        }
    }
    (void)printf(" \\-h\n.PP\n.RS\n.nf\n");
    roff(command->example);
    (void)printf("\n.fi\n.RE\n");
}

static void roff_options(void)
{
    (void)printf(".SH OPTIONS\n");
    for (int o = 0; o < CLI_OPT_COUNT_OF; o++) {
        (void)printf(".TP\n.B ");
        for (int i = 0; i < 3 && cli_options[o].names[i] != NULL; i++) {
            (void)printf(i == 0 ? "" : ", ");
            roff(cli_options[o].names[i]);
        }
        (void)printf(" ");
        roff(cli_options[o].value == NULL ? "" : cli_options[o].value);
        (void)printf("\n");
        roff(cli_options[o].text);
        (void)printf("\n");
    }
}

static void man(void)
{
    (void)printf(".TH WEIR 1 \"\" \"weir %s\" \"User Commands\"\n", WEIR_VERSION);
    (void)printf(
        ".SH NAME\nweir \\- streaming server for clients of Apache Kafka, and its "
        "command line\n");
    (void)printf(
        ".SH SYNOPSIS\n.B weir\n.I NOUN\n[\\fIVERB\\fR] [\\fIARGUMENTS\\fR] "
        "[\\fIOPTIONS\\fR]\n");
    (void)printf(
        ".SH DESCRIPTION\nA broker that speaks the protocol of Apache Kafka, and the "
        "commands to look at one and to change it.\n"
        "They work against Apache Kafka as well.\n.SH COMMANDS\n");
    for (int i = 0; i < cli_command_count; i++) {
        if (cli_is_listed(&cli_commands[i])) {
            roff_command(&cli_commands[i]);
        }
    }
    roff_options();
    (void)printf(".SH PATTERNS\nFor \\-o of consume and \\-\\-input of produce:\n");
    for (int i = 0; record_pattern_letters[i] != NULL; i++) {
        (void)printf(".PP\n");
        roff(record_pattern_letters[i]);
        (void)printf("\n");
    }
    (void)printf(
        ".SH EXIT STATUS\n0 done, 1 the server refused, 2 wrong command line, 3 no "
        "broker, 4 not found,\n5 not allowed, 6 partly done, 7 a check failed, 130 "
        "interrupted.\n");
    (void)printf(
        ".SH ENVIRONMENT\n.TP\n.B WEIR_BOOTSTRAP\nThe broker to ask, where \\-b does not "
        "name one.\n.TP\n.B KAFKA_*\nSettings of the broker, as in the images of Apache "
        "Kafka: KAFKA_LOG_DIRS is log.dirs.\n");
    (void)printf(".SH SEE ALSO\n.BR weir.properties (5)\n");
}

static void man_settings(void)
{
    (void)printf(".TH WEIR.PROPERTIES 5 \"\" \"weir %s\" \"File Formats\"\n", WEIR_VERSION);
    (void)printf(".SH NAME\nweir.properties \\- settings of the broker of weir(1)\n");
    (void)printf(
        ".SH DESCRIPTION\nOne setting a line, as in the server.properties of Apache "
        "Kafka:\n.PP\n.RS\nlog.dirs=/var/lib/weir\n.RE\n.PP\nSettings of Apache Kafka "
        "that are not listed here are taken without effect.\n.SH SETTINGS\n");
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

/* A cell: "|" would end it. */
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
            cell(command->example);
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

/* -- the sample -- */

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
        {CONFIG_WEIR_METRICS_LISTENER, NULL},
    };

    (void)printf(
        "# Settings of the broker: man 5 weir.properties. A server.properties of Apache "
        "Kafka works, too.\n");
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
