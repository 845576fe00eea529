/* broker/config/properties.c: the syntax of server.properties.
 *
 * WHY      Users reuse files that Kafka has read for years, with every quirk that the format allows. So the rules are exactly those
 *          of java.util.Properties, except for the encoding.
 * FORMAT   LF, CR or CR LF ends a line. Lines that are empty or begin with '#' or '!' are skipped. A line that ends in an odd number
 *          of '\' continues on the next, whose indent is dropped. The key ends at the first unescaped '=', ':' or blank. One '=' or
 *          ':' and the blanks around it are the separator; the rest is the value, including trailing blanks. '\t', '\n', '\r',
 *          '\f' and '\uXXXX' are escapes; any other '\' is dropped.
 * ENCODING Java reads the file as Latin-1, so "Köln" in UTF-8, which is what editors write today, would become "KÃ¶ln". Weir reads a
 *          file as UTF-8 if it is valid UTF-8, and otherwise as Latin-1.
 */
#include "broker/config/properties.h"

#include "base/hex.h"
#include "base/text.h"

enum { SURROGATE_HIGH = 0xd800, SURROGATE_LOW = 0xdc00, SURROGATE_END = 0xe000 };

enum err properties_open(struct properties *p, struct bytes text)
{
    const char *wide = text_wide_encoding(text);

    *p = (struct properties){.rest = text_without_mark(text), .next_line = 1};
    buf_init(&p->raw, PROPERTIES_LINE_BYTES_MAX);
    buf_init(&p->text, 2 * PROPERTIES_LINE_BYTES_MAX); /* a byte of Latin-1 may become two */
    p->latin1 = !text_is_utf8(p->rest);
    return wide == NULL ? OK : fail(ERR_USAGE, "the file is %s: save it as UTF-8", wide);
}

void properties_close(struct properties *p)
{
    buf_deinit(&p->raw);
    buf_deinit(&p->text);
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\f';
}

static bool is_end(uint8_t c)
{
    return c == '\n' || c == '\r';
}

static struct bytes without_indent(struct bytes text)
{
    while (text.len > 0 && is_blank(text.at[0])) {
        text = bytes_slice(text, 1, text.len);
    }
    return text;
}

/* Consumes one physical line, and returns it without its indent and line break. */
static struct bytes take_line(struct properties *p)
{
    size_t len = 0;

    while (len < p->rest.len && !is_end(p->rest.at[len])) {
        len++;
    }
    struct bytes line = bytes_slice(p->rest, 0, len);
    len += len + 1 < p->rest.len && p->rest.at[len] == '\r' && p->rest.at[len + 1] == '\n' ? 2 : 1;
    p->rest = bytes_slice(p->rest, len, p->rest.len);
    p->next_line++;
    return without_indent(line);
}

static bool is_continued(struct bytes line)
{
    size_t backslashes = 0;

    while (backslashes < line.len && line.at[line.len - 1 - backslashes] == '\\') {
        backslashes++;
    }
    return backslashes % 2 == 1;
}

/* Reads the next logical line into p->raw, skipping comments and empty lines. */
static enum err take_logical(struct properties *p)
{
    buf_reset(&p->raw);
    while (p->rest.len > 0) {
        int number = p->next_line;
        struct bytes line = take_line(p);
        if (p->raw.len == 0) {
            p->line = number;
            if (line.len == 0 || line.at[0] == '#' || line.at[0] == '!') {
                continue;
            }
        }
        bool more = is_continued(line);
        TRY(buf_add(&p->raw, bytes_slice(line, 0, line.len - more)));
        if (!more) {
            return OK;
        }
    }
    return p->raw.len > 0 ? OK : ERR_NOT_FOUND;
}

/* ---- escapes ---- */

/* Parses the four hexadecimal digits after "\u". Returns -1 if they are missing. */
static int32_t code_unit(struct bytes text)
{
    return (int32_t)hex_number(text, 0, 4);
}

static bool is_between(int32_t unit, int32_t from, int32_t to)
{
    return unit >= from && unit < to;
}

/* Decodes the digits after "\u", and a second "\uXXXX" if the two are a surrogate pair. A lone surrogate becomes '?', as in
 * Java. */
static enum err add_unicode(struct properties *p, struct bytes *text)
{
    int32_t unit = code_unit(*text);
    uint32_t character = (uint32_t)unit;

    if (unit < 0) {
        return fail(ERR_USAGE,
                    "\\u must be followed by four hexadecimal digits; write a backslash as \\\\");
    }
    *text = bytes_slice(*text, 4, text->len);
    if (is_between(unit, SURROGATE_HIGH, SURROGATE_END)) {
        int32_t low = bytes_starts_with(*text, BYTES("\\u"))
                          ? code_unit(bytes_slice(*text, 2, text->len))
                          : -1;
        character = '?';
        if (unit < SURROGATE_LOW && is_between(low, SURROGATE_LOW, SURROGATE_END)) {
            character = 0x10000 + (uint32_t)((unit - SURROGATE_HIGH) << 10) +
                        (uint32_t)(low - SURROGATE_LOW);
            *text = bytes_slice(*text, 6, text->len);
        }
    }
    return text_add_character(&p->text, character);
}

static uint8_t control_character(uint8_t c)
{
    return c == 't' ? '\t' : c == 'n' ? '\n' : c == 'r' ? '\r' : c == 'f' ? '\f' : c;
}

static enum err add_unescaped(struct properties *p, struct bytes text)
{
    while (text.len > 0) {
        uint8_t c = text.at[0];
        bool escape = c == '\\' && text.len > 1;

        text = bytes_slice(text, escape ? 2 : 1, text.len);
        if (escape && text.at[-1] == 'u') {
            TRY(add_unicode(p, &text));
            continue;
        }
        c = escape ? control_character(text.at[-1]) : c;
        TRY(p->latin1 ? text_add_character(&p->text, c) : buf_add_u8(&p->text, c));
    }
    return OK;
}

enum err properties_next(struct properties *p, struct bytes *key, struct bytes *value)
{
    TRY(take_logical(p));
    struct bytes raw = buf_view(&p->raw);
    size_t end = 0;
    while (end < raw.len && raw.at[end] != '=' && raw.at[end] != ':' && !is_blank(raw.at[end])) {
        end += raw.at[end] == '\\' && end + 1 < raw.len ? 2 : 1;
    }
    struct bytes rest = without_indent(bytes_slice(raw, end, raw.len));
    if (rest.len > 0 && (rest.at[0] == '=' || rest.at[0] == ':')) {
        rest = without_indent(bytes_slice(rest, 1, rest.len));
    }
    buf_reset(&p->text);
    TRY(add_unescaped(p, bytes_slice(raw, 0, end)));
    size_t key_len = p->text.len;
    TRY(add_unescaped(p, rest));
    *key = bytes_slice(buf_view(&p->text), 0, key_len);
    *value = bytes_slice(buf_view(&p->text), key_len, p->text.len);
    return OK;
}
