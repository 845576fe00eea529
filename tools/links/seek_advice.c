/* tools/links/seek_advice.c: quotes the words of the command.
 *
 * Any client of the source can choose a group's name.
 */
#include "tools/links/seek_advice.h"

#include "base/text.h"
#include "tools/cli/cli_internal.h"

#include <ctype.h>
#include <stdlib.h>

static void print_word(struct cli *c, struct bytes word)
{
    const struct bytes quoted = cli_quoted(c->arena, word);

    if (cli_plain(c->arena, word).len == word.len && !c->arena->exhausted) {
        (void)fprintf(cli_err(c), " %.*s", BYTES_ARG(quoted));
        return;
    }
    (void)fputs(" $'", cli_err(c));
    for (size_t i = 0; i < word.len; i++) {
        (void)fprintf(cli_err(c), isalnum(word.at[i]) ? "%c" : "\\%03o", word.at[i]);
    }
    (void)fputc('\'', cli_err(c));
}

static void print_option(struct cli *c, const char *name, struct bytes value)
{
    if (value.at != NULL && value.len > 0) {
        (void)fprintf(cli_err(c), " %s", name);
        print_word(c, value);
    }
}

/* The shell's default cluster may be the source, which has the same groups and topics. */
static void print_connection(struct cli *c)
{
    const char *variable = getenv("WEIR_COMMAND_CONFIG");
    struct bytes file = cli_value(c, CLI_OPT_COMMAND_CONFIG);

    if (file.at == NULL && c->profile.at == NULL && variable != NULL) {
        file = bytes_of(variable);
    }
    print_option(c, "-b", cli_bootstrap(c));
    print_option(c, "--profile", c->profile);
    print_option(c, "--command-config", file);
}

void link_print_seek(struct cli *c, struct bytes group, struct bytes topic, const char *partitions)
{
    /* A shell cuts a word at a zero byte, so the command would move another group. */
    if (!text_is_utf8(group) || (group.len > 0 && memchr(group.at, 0, group.len) != NULL)) {
        (void)fprintf(cli_err(c), "  # Use a Kafka client for partitions %s of topic %.*s in group",
                      partitions, BYTES_ARG(topic));
    } else {
        (void)fputs("  weir group seek", cli_err(c));
        if (c->embedding == NULL) {
            print_connection(c);
        } else { /* the HTTP API does not know which listener the operator can reach */
            (void)fputs(" -b \"${STANDBY:?set it to HOST:PORT}\"", cli_err(c));
        }
        (void)fprintf(cli_err(c), " --topic=%.*s -p %s --to start --yes%s", BYTES_ARG(topic),
                      partitions, bytes_starts_with(group, BYTES("-")) ? " --" : "");
    }
    print_word(c, group);
    (void)fputc('\n', cli_err(c));
}
