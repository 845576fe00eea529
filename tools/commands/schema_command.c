/* tools/commands/schema_command.c: arguments and output of the `weir schema` commands.
 *
 * Control characters in a schema are printed as JSON escapes, so an Avro or JSON schema keeps its meaning.
 */
#include "tools/commands/schema_command.h"

#include "base/text.h"

enum { INDENTED_BYTES_MAX = 16 * SCHEMA_TEXT_BYTES_MAX };

int schema_command_run(struct cli *c, int (*run)(struct cli *c, struct registry_client *r))
{
    struct registry_client *r = NULL;
    bool takes_subject = strstr(c->command->arguments, "SUBJECT") != NULL;

    if (takes_subject && c->argument_count > 0 && c->arguments[0].len == 0) {
        return cli_fail(c, CLI_USAGE, "the subject is empty");
    }
    CLI_TRY(registry_connect(c, &r));
    const int exit = run(c, r);
    registry_close(r);
    return exit == CLI_OK && c->arena->exhausted ? cli_no_memory(c) : exit;
}

bool schema_version_parse(struct bytes text, int32_t *out)
{
    int64_t number = -1;

    if (!bytes_equal(text, BYTES("latest")) &&
        (bytes_to_i64(text, &number) != OK || number < 1 || number > INT32_MAX)) {
        return false;
    }
    *out = (int32_t)number;
    return true;
}

int schema_arguments(const struct cli *c, struct schema_link *out)
{
    *out = (struct schema_link){.subject = c->arguments[0]};
    if (c->argument_count > 1 && !schema_version_parse(c->arguments[1], &out->version)) {
        return cli_fail(c, CLI_USAGE, "version %.*s: expected a number from 1, or latest",
                        BYTES_ARG(c->arguments[1]));
    }
    return CLI_OK;
}

struct bytes schema_indented(struct arena *arena, const struct schema *schema)
{
    struct buf out;

    buf_init(&out, INDENTED_BYTES_MAX);
    enum err e = schema->format->print(schema, SCHEMA_FORM_INDENTED, arena, &out);
    struct bytes text = registry_keep(arena, &out, OK);
    return e == OK ? text : BYTES_NULL;
}

/* Decodes one valid UTF-8 character of at most three bytes. */
static unsigned code_point(struct bytes character)
{
    static const uint8_t first_bits[] = {0, 0x7f, 0x1f, 0x0f};
    unsigned code = character.at[0] & first_bits[character.len];

    for (size_t i = 1; i < character.len; i++) {
        code = code << 6 | (character.at[i] & 0x3fu);
    }
    return code;
}

void schema_print_text(FILE *out, struct bytes text)
{
    enum { REPLACEMENT_CHARACTER = 0xfffd };

    while (text.len > 0) {
        size_t len = text_character(text);

        if (text.at[0] == '\n' || text.at[0] == '\t' || cli_plain_len(text) > 0) {
            (void)fwrite(text.at, 1, len, out);
        } else if (!bytes_starts_with(text, BYTES("\r\n"))) {
            (void)fprintf(out, "\\u%04x",
                          len == 0 ? REPLACEMENT_CHARACTER : code_point(bytes_slice(text, 0, len)));
        }
        text = bytes_slice(text, MAX(len, 1u), text.len);
    }
}

void schema_subject_cell(const struct cli *c, struct cli_table *t, struct bytes subject)
{
    cli_cell(t, c->format == CLI_NAME || (c->format == CLI_CSV && c->terminal_out)
                    ? cli_plain(c->arena, subject)
                    : subject);
}

bool schema_prints_text(const struct cli *c)
{
    return c->format == CLI_TABLE || c->format == CLI_PATTERN;
}
