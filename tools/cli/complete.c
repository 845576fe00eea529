/* tools/cli/complete.c: shell completion.
 *
 * WHY      The scripts that `weir completion` prints contain no word lists. They call this program on each Tab, so
 *          completion knows the commands of this build, and the topics and groups of the broker.
 * FORMAT   weir __complete -- WORD... gets the words after "weir"; the last may be partial. It prints one candidate per
 *          line. If it prints none, the shell completes file names.
 * FAILURE  Errors are not shown. If the broker does not respond within NAMES_WAIT_MS, no names are offered.
 */
#include "broker/config/config.h"
#include "protocol/message.h"
#include "protocol/registry/client/schema_fetch.h"
#include "tools/admin/group_view.h"
#include "tools/admin/txn_view.h"
#include "tools/cli/cli_internal.h"
#include "tools/cli/profile.h"
#include "tools/links/link_view.h"
#include "tools/registry/registry_address.h"
#include "tools/registry/registry_client.h"

#include <stdio.h>

enum { NAMES_WAIT_MS = 300 };

static const char bash_script[] =
    "_weir() {\n"
    "    local word=${COMP_WORDS[COMP_CWORD]}\n"
    "    mapfile -t COMPREPLY < <(weir __complete -- \"${COMP_WORDS[@]:1:COMP_CWORD}\" "
    "2>/dev/null)\n"
    "    [[ ${#COMPREPLY[@]} -eq 1 && ${COMPREPLY[0]} == *= ]] && compopt -o nospace\n"
    "    [[ $word == *=* ]] && COMPREPLY=()\n"
    "}\n"
    "complete -o default -F _weir weir\n";

static const char zsh_script[] =
    "#compdef weir\n"
    "_weir() {\n"
    "    local -a found\n"
    "    found=(${(f)\"$(weir __complete -- \"${(@)words[2,CURRENT]}\" 2>/dev/null)\"})\n"
    "    if (( ${#found} )); then compadd -- $found; else _files; fi\n"
    "}\n"
    "compdef _weir weir\n";

static const char fish_script[] =
    "function __weir_complete\n"
    "    set -l words (commandline -opc) (commandline -ct)\n"
    "    weir __complete -- $words[2..-1] 2>/dev/null\n"
    "end\n"
    "complete -c weir -a '(__weir_complete)'\n";

int command_completion(struct cli *c)
{
    static const struct {
        const char *shell, *script;
    } scripts[] = {{"bash", bash_script}, {"zsh", zsh_script}, {"fish", fish_script}};

    for (size_t i = 0; i < COUNT_OF(scripts); i++) {
        if (bytes_equal(c->arguments[0], bytes_of(scripts[i].shell))) {
            (void)fputs(scripts[i].script, stdout);
            return CLI_OK;
        }
    }
    return cli_fail(c, CLI_USAGE, "weir completion %.*s: use bash, zsh or fish",
                    BYTES_ARG(c->arguments[0]));
}

/* -- parsing the partial command line -- */

struct line {
    struct bytes words[CLI_ARGUMENTS_MAX];
    int count;
    struct bytes noun, verb; /* BYTES_NULL if not typed yet */
    int arguments;           /* number of complete arguments after noun and verb */
    enum cli_option waiting; /* the option whose value is being typed, or CLI_OPT_COUNT_OF */
    struct bytes typed;      /* the last word, which is being completed */
};

static bool noun_has_verbs(struct bytes noun)
{
    return cli_command_find(noun, BYTES("")) == NULL;
}

static void read_line(struct cli *c, struct line *l)
{
    l->waiting = CLI_OPT_COUNT_OF;
    l->typed = l->words[l->count - 1];
    for (int i = 0; i + 1 < l->count; i++) {
        struct bytes word = l->words[i];

        if (l->waiting != CLI_OPT_COUNT_OF) {
            c->values[c->value_count++] = (struct cli_value){l->waiting, l->words[i - 1], word};
            l->waiting = CLI_OPT_COUNT_OF;
        } else if (word.len > 1 && word.at[0] == '-') {
            enum cli_option o = cli_option_find(word);

            l->waiting = o != CLI_OPT_COUNT_OF && cli_options[o].kind == CLI_TAKES_VALUE
                             ? o
                             : CLI_OPT_COUNT_OF;
        } else if (l->noun.at == NULL) {
            l->noun = word;
        } else if (l->verb.at == NULL && noun_has_verbs(l->noun)) {
            l->verb = word;
        } else {
            l->arguments++;
        }
    }
}

static void offer(const struct line *l, const char *text)
{
    if (bytes_starts_with(bytes_of(text), l->typed)) {
        (void)printf("%s\n", text);
    }
}

/* Skips names with control characters, which would break the line format or act as terminal escapes. */
static void offer_name(const struct line *l, struct bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.at[i] < ' ' || name.at[i] == 0x7f) {
            return;
        }
    }
    if (bytes_starts_with(name, l->typed)) {
        (void)printf("%.*s\n", BYTES_ARG(name));
    }
}

/* -- candidates -- */

static bool reach_broker(struct cli *c)
{
    return profile_apply(c) == CLI_OK && cli_connect_within(c, NAMES_WAIT_MS, 0) == CLI_OK;
}

static void offer_profiles(struct cli *c, const struct line *l)
{
    struct profile_file f;

    if (profiles_load(c, &f) != CLI_OK) {
        return;
    }
    for (const struct profile_line *line = f.first; line != NULL; line = line->next) {
        if (line->is_heading) {
            offer_name(l, line->profile);
        }
    }
}

static void offer_setting(struct cli *c, const struct line *l, const struct config_info *info,
                          const char *suffix)
{
    if (info->use == CONFIG_HONOURED) {
        offer_name(l, arena_format(c->arena, "%s%s", info->name, suffix));
    }
}

/* Offers topic, group or broker settings, depending on the options typed so far. */
static void offer_settings(struct cli *c, const struct line *l, const char *suffix)
{
    bool topic = cli_has(c, CLI_OPT_TOPIC) || bytes_equal(l->noun, BYTES("topic")),
         group = cli_has(c, CLI_OPT_GROUP);

    for (int k = 0; topic && k < TOPIC_CONFIG_KEY_COUNT; k++) {
        offer_setting(c, l, topic_config_info((enum topic_config_key)k), suffix);
    }
    for (int k = 0; group && k < GROUP_CONFIG_KEY_COUNT; k++) {
        offer_setting(c, l, group_config_info((enum group_config_key)k), suffix);
    }
    for (int k = 0; !topic && !group && k < CONFIG_KEY_COUNT; k++) {
        offer_setting(c, l, config_info((enum config_key)k), suffix);
    }
}

static void offer_topics(struct cli *c, const struct line *l)
{
    struct metadata_response m;

    if (!reach_broker(c) || client_metadata(c->client, c->arena, NULL, 0, &m) != OK) {
        return;
    }
    for (int32_t i = 0; i < m.topics.len; i++) {
        if (!m.topics.at[i].is_internal) {
            offer_name(l, m.topics.at[i].name);
        }
    }
}

static void offer_groups(struct cli *c, const struct line *l)
{
    struct group_view v;

    if (!reach_broker(c) || group_view_load(c, GROUP_VIEW_QUIET, &v) != CLI_OK) {
        return;
    }
    for (int32_t i = 0; i < v.count; i++) {
        offer_name(l, v.groups[i].name);
    }
}

static void offer_transactions(struct cli *c, const struct line *l)
{
    struct txn_view v;

    if (!reach_broker(c) || txn_view_ids(c, &v) != CLI_OK) {
        return;
    }
    for (int32_t i = 0; i < v.count; i++) {
        offer_name(l, v.at[i].id);
    }
}

/* Only the cluster's own registry is asked, because another may be slow to answer. */
static void offer_subjects(struct cli *c, const struct line *l)
{
    struct registry_address address;
    struct registry_client *r = NULL;
    struct subject_list subjects;

    if (!reach_broker(c) || registry_address_of_command(c, &address) != CLI_OK ||
        address.url_count > 0 || registry_connect_at(c, &address, &r) != CLI_OK) {
        return;
    }
    bool is_read = schema_fetch_subjects(r, c->arena, l->typed, false, &subjects) == OK;
    for (size_t i = 0; is_read && i < subjects.count; i++) {
        offer_name(l, subjects.at[i]);
    }
    registry_close(r);
}

static void offer_nouns(const struct line *l)
{
    for (int i = 0; i < cli_command_count; i++) {
        bool again = i > 0 && strcmp(cli_commands[i].noun, cli_commands[i - 1].noun) == 0;

        if (cli_is_listed(&cli_commands[i]) && !again) {
            offer(l, cli_commands[i].noun);
        }
    }
}

static void offer_verbs(const struct line *l)
{
    for (int i = 0; i < cli_command_count; i++) {
        if (cli_command_find(l->noun, bytes_of(cli_commands[i].verb)) == &cli_commands[i]) {
            offer(l, cli_commands[i].verb);
        }
    }
}

/* Offers only long option names, since they are self-explanatory. */
static void offer_options(const struct line *l, const struct cli_command *command)
{
    for (int o = 0; o < CLI_OPT_COUNT_OF; o++) {
        const char *name = cli_option_name((enum cli_option)o);

        if (command == NULL || cli_command_option(command, bytes_of(name)) != NULL) {
            offer(l, name);
        }
    }
}

static void offer_value(struct cli *c, const struct line *l)
{
    static const struct {
        enum cli_option option;
        const char *values[8];
    } fixed[] = {{CLI_OPT_OUTPUT, {"table", "json", "jsonl", "csv", "name", "spreadsheet"}},
                 {CLI_OPT_PARTITIONER, {"murmur2", "crc32", "fnv1a"}},
                 {CLI_OPT_CODEC, {"none", "gzip", "snappy", "lz4", "zstd"}},
                 {CLI_OPT_ACKS, {"all", "1", "0"}},
                 {CLI_OPT_INPUT, {"lines", "jsonl"}},
                 {CLI_OPT_ISOLATION, {"committed", "uncommitted"}},
                 {CLI_OPT_TYPE, {"avro", "protobuf", "json"}},
                 {CLI_OPT_MODE, {"readwrite", "readonly", "import"}},
                 {CLI_OPT_COMPATIBILITY,
                  {"none", "backward", "backward_transitive", "forward", "forward_transitive",
                   "full", "full_transitive"}},
                 {CLI_OPT_FROM, {"start", "end"}},
                 {CLI_OPT_TO, {"start", "end"}}};

    for (size_t i = 0; i < COUNT_OF(fixed); i++) {
        for (int n = 0; fixed[i].option == l->waiting && fixed[i].values[n] != NULL; n++) {
            offer(l, fixed[i].values[n]);
        }
    }
    if (l->waiting == CLI_OPT_TOPIC || l->waiting == CLI_OPT_LIKE) {
        offer_topics(c, l);
    } else if (l->waiting == CLI_OPT_GROUP || l->waiting == CLI_OPT_TO_GROUP) {
        offer_groups(c, l);
    } else if (l->waiting == CLI_OPT_PROFILE) {
        offer_profiles(c, l);
    } else if (l->waiting == CLI_OPT_UNSET && bytes_starts_with(l->noun, BYTES("schema"))) {
        offer(l, "compatibility");
        offer(l, "mode");
    } else if (l->waiting == CLI_OPT_SET || l->waiting == CLI_OPT_UNSET ||
               (l->waiting == CLI_OPT_CONFIG && bytes_equal(l->noun, BYTES("topic")))) {
        offer_settings(c, l, l->waiting == CLI_OPT_UNSET ? "" : "=");
    }
}

static void offer_links(struct cli *c, const struct line *l)
{
    struct describe_links_response rs;
    bool is_supported;

    if (!reach_broker(c) || link_is_supported(c, &is_supported) != OK || !is_supported ||
        link_query(c, c->arena, BYTES_NULL, false, &rs) != OK) {
        return;
    }
    for (int32_t i = 0; i < rs.links.len; i++) {
        offer_name(l, rs.links.at[i].name);
    }
}

static void offer_argument(struct cli *c, const struct line *l, const struct cli_command *command)
{
    const char *takes = command->arguments;

    if (l->arguments > 0 && (strstr(takes, "...") == NULL || strchr(takes, ' ') != NULL)) {
        return; /* only the first argument is a name that can be completed */
    }
    if (bytes_equal(l->noun, BYTES("txn"))) {
        offer_transactions(c, l);
    } else if (strstr(takes, "LINK") != NULL) {
        offer_links(c, l);
    } else if (strstr(takes, "SUBJECT") != NULL || command->run == command_schema_list) {
        offer_subjects(c, l);
    } else if (strstr(takes, "GROUP") != NULL || bytes_equal(l->noun, BYTES("group"))) {
        offer_groups(c, l);
    } else if (strstr(takes, "TOPIC") != NULL || bytes_equal(l->noun, BYTES("topic")) ||
               bytes_equal(l->noun, BYTES("partition"))) {
        offer_topics(c, l);
    } else if (strstr(takes, "PROFILE") != NULL) {
        offer_profiles(c, l);
    } else if (strstr(takes, "KEY") != NULL) {
        offer_settings(c, l, strchr(takes, '=') != NULL ? "=" : "");
    } else if (strstr(takes, "SHELL") != NULL) {
        offer(l, "bash");
        offer(l, "zsh");
        offer(l, "fish");
    }
}

int command_complete(struct cli *c)
{
    struct line *l = ARENA_ARRAY(c->arena, struct line, 1);

    if (l == NULL || c->argument_count == 0) {
        return CLI_OK;
    }
    memcpy(l->words, c->arguments, sizeof(l->words));
    l->count = c->argument_count;
    c->argument_count = 0; /* keeps group_view_load() from using the words as a group filter */
    read_line(c, l);
    const struct cli_command *command =
        l->noun.at == NULL ? NULL
                           : cli_command_find(l->noun, l->verb.at == NULL ? BYTES("") : l->verb);

    if (l->waiting != CLI_OPT_COUNT_OF) {
        offer_value(c, l);
    } else if (l->typed.len > 0 && l->typed.at[0] == '-') {
        offer_options(l, command);
    } else if (l->noun.at == NULL) {
        offer_nouns(l);
    } else if (command == NULL && l->verb.at == NULL) {
        offer_verbs(l);
    } else if (command != NULL) {
        offer_argument(c, l, command);
    }
    return CLI_OK;
}
