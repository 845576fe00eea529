/* tools/cli/cli_csv.c: cells of -o csv and -o spreadsheet.
 *
 * csv is RFC 4180 with the exact bytes. A spreadsheet evaluates a cell that begins with =, +, - or @, even in quotes, so the
 * spreadsheet format puts an apostrophe before that character. It does the same after a semicolon, which separates cells in many
 * locales. Control characters are written as "\x0a", so that they cannot start a cell either.
 */
#include "tools/cli/cli.h"

static bool is_one_of(uint8_t byte, const char *set)
{
    return byte != 0 && strchr(set, byte) != NULL;
}

static void print_exact(struct bytes text)
{
    bool quote = false;

    for (size_t i = 0; i < text.len && !quote; i++) {
        quote = text.at[i] == ',' || text.at[i] == '"' || text.at[i] == '\n' || text.at[i] == '\r';
    }
    if (!quote) {
        (void)fwrite(text.at, 1, text.len, stdout);
        return;
    }
    (void)putchar('"');
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == '"') {
            (void)putchar('"');
        }
        (void)putchar(text.at[i]);
    }
    (void)putchar('"');
}

static void print_harmless(struct bytes text)
{
    bool may_begin_cell = true;

    (void)putchar('"');
    for (size_t i = 0, len; i < text.len; i += MAX(len, 1)) {
        uint8_t first = text.at[i];

        len = cli_plain_len(bytes_slice(text, i, text.len));
        if (len == 0) {
            (void)printf("\\x%02x", first);
        } else {
            (void)fputs(first == '"'                                 ? "\""
                        : may_begin_cell && is_one_of(first, "=+-@") ? "'"
                                                                     : "",
                        stdout);
            (void)fwrite(text.at + i, 1, len, stdout);
        }
        may_begin_cell = first == ';' || (may_begin_cell && is_one_of(first, " \""));
    }
    (void)putchar('"');
}

void cli_print_csv_begin(const struct cli *c)
{
    if (c->for_spreadsheet) {
        (void)fputs("\xef\xbb\xbf",
                    stdout); /* without a byte-order mark, Excel does not assume UTF-8 */
    }
}

void cli_print_csv_cell(struct cli *c, struct bytes text)
{
    if (text.len == 0) {
        return;
    }
    if (c->for_spreadsheet) {
        print_harmless(text);
        return;
    }
    if (c->terminal_err && !c->warned_of_formula && is_one_of(text.at[0], "=+-@")) {
        c->warned_of_formula = true;
        cli_note(c,
                 "warning: a spreadsheet would evaluate some of these cells; -o spreadsheet "
                 "is safe to open");
    }
    print_exact(text);
}
