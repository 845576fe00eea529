/* protocol/registry/protobuf/lexer.c: splits a .proto file into tokens, and reads names, numbers and strings.
 *
 * Names and numbers are one kind of token, because the stored form must repeat the value of an option exactly as it was written.
 */
#include "protocol/registry/protobuf/lexer.h"

#include "base/hex.h"
#include "base/text.h"

#include <stdarg.h>
#include <stdio.h>

enum { REASON_BYTES = 200, QUOTED_BYTES_MAX = 40 };

/* Each letter of an escape stands for the character at the same position. */
#define ESCAPE_LETTERS     "abfnrtv\\'\""
#define ESCAPED_CHARACTERS "\a\b\f\n\r\t\v\\'\""

static bool is_digit(uint8_t c)
{
    return c >= '0' && c <= '9';
}

static bool is_identifier_character(uint8_t c)
{
    return is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_';
}

static bool is_word_character(uint8_t c)
{
    return is_identifier_character(c) || c == '.' || c == '-' || c == '+';
}

/* Returns the value of a hexadecimal digit. For any other character returns UINT32_MAX, which exceeds every base. */
static uint32_t digit_value(uint8_t c)
{
    return (uint32_t)hex_value(c);
}

static void stop(struct protobuf_lexer *l, enum err e)
{
    l->err = e;
    l->token = PROTOBUF_TOKEN_END;
    l->text = BYTES("");
}

void protobuf_syntax_error(struct protobuf_lexer *l, const char *format, ...)
{
    char reason[REASON_BYTES];
    va_list args;

    if (l->err != OK) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(reason, sizeof(reason), format, args);
    va_end(args);
    stop(l, protobuf_fail_at(ERR_MALFORMED, l->place, "%s", reason));
}

void protobuf_expected(struct protobuf_lexer *l, const char *what)
{
    if (l->token == PROTOBUF_TOKEN_END) {
        protobuf_syntax_error(l, "expected %s, but the text ends", what);
    } else if (l->token == PROTOBUF_TOKEN_STRING) {
        protobuf_syntax_error(l, "expected %s, found a string", what);
    } else if (l->text.at[0] < ' ' || l->text.at[0] > '~') {
        protobuf_syntax_error(l, "expected %s, found the byte 0x%02x", what, l->text.at[0]);
    } else {
        protobuf_syntax_error(l, "expected %s, found `%.*s`", what,
                              BYTES_ARG(bytes_slice(l->text, 0, QUOTED_BYTES_MAX)));
    }
}

bool protobuf_too_deep(struct protobuf_lexer *l, int32_t depth)
{
    if (depth > SCHEMA_NESTING_MAX && l->err == OK) {
        stop(l, protobuf_fail_at(ERR_LIMIT, l->place, "nested more than %d levels deep",
                                 SCHEMA_NESTING_MAX));
    }
    return depth > SCHEMA_NESTING_MAX;
}

static bool looks_at(const struct protobuf_lexer *l, const char pair[2])
{
    return l->source.len - l->at >= 2 && memcmp(l->source.at + l->at, pair, 2) == 0;
}

static void advance(struct protobuf_lexer *l)
{
    if (l->source.at[l->at++] == '\n') {
        l->line++;
        l->line_start = l->at;
    }
}

static void mark_place(struct protobuf_lexer *l)
{
    if (l->has_places) {
        l->place = (struct protobuf_place){l->line, (int32_t)(l->at - l->line_start) + 1};
    }
}

static void skip_block_comment(struct protobuf_lexer *l)
{
    mark_place(l);
    l->at += 2;
    while (l->at < l->source.len && !looks_at(l, "*/")) {
        advance(l);
    }
    if (l->at == l->source.len) {
        protobuf_syntax_error(l, "this comment is not closed");
    } else {
        l->at += 2;
    }
}

static void skip_blanks(struct protobuf_lexer *l)
{
    while (l->at < l->source.len) {
        uint8_t c = l->source.at[l->at];

        if (c == ' ' || (c >= '\t' && c <= '\r')) {
            advance(l);
        } else if (looks_at(l, "/*")) {
            skip_block_comment(l);
        } else if (looks_at(l, "//")) {
            ptrdiff_t end = bytes_find(bytes_slice(l->source, l->at, SIZE_MAX), '\n');

            l->at = end < 0 ? l->source.len : l->at + (size_t)end;
        } else {
            return;
        }
    }
}

/* Returns false if the literal is not closed. */
static bool skip_literal(struct protobuf_lexer *l)
{
    uint8_t quote = l->source.at[l->at++];
    bool is_escaped = false;

    while (l->at < l->source.len) {
        uint8_t c = l->source.at[l->at];

        advance(l);
        if (c == quote && !is_escaped) {
            return true;
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    return false;
}

void protobuf_next(struct protobuf_lexer *l)
{
    if (l->err == OK && l->arena->exhausted) {
        stop(l, ERR_NOMEM);
    }
    if (l->err != OK) {
        return;
    }
    skip_blanks(l);
    mark_place(l);

    size_t start = l->at;

    if (start == l->source.len) {
        l->token = PROTOBUF_TOKEN_END;
    } else if (is_word_character(l->source.at[start])) {
        l->token = PROTOBUF_TOKEN_WORD;
        while (l->at < l->source.len && is_word_character(l->source.at[l->at])) {
            l->at++;
        }
    } else if (l->source.at[start] == '"' || l->source.at[start] == '\'') {
        l->token = PROTOBUF_TOKEN_STRING;
        if (!skip_literal(l)) {
            protobuf_syntax_error(l, "this string is not closed");
            return;
        }
    } else {
        l->token = PROTOBUF_TOKEN_SYMBOL;
        l->at++;
    }
    l->text = bytes_slice(l->source, start, l->at - start);
}

void protobuf_lexer_init(struct protobuf_lexer *l, struct arena *arena, struct bytes source,
                         bool has_places)
{
    *l = (struct protobuf_lexer){
        .arena = arena, .source = source, .line = 1, .has_places = has_places};
    protobuf_next(l);
}

bool protobuf_peek(const struct protobuf_lexer *l, const char *text)
{
    return l->text.len > 0 && l->text.at[0] == (uint8_t)text[0] &&
           bytes_equal(l->text, bytes_of(text));
}

bool protobuf_accept(struct protobuf_lexer *l, const char *text)
{
    bool matches = protobuf_peek(l, text);

    if (matches) {
        protobuf_next(l);
    }
    return matches;
}

void protobuf_expect(struct protobuf_lexer *l, const char *text)
{
    char what[QUOTED_BYTES_MAX];

    if (!protobuf_accept(l, text)) {
        (void)snprintf(what, sizeof(what), "`%s`", text);
        protobuf_expected(l, what);
    }
}

bool protobuf_until(struct protobuf_lexer *l, const char *closing)
{
    if (l->token == PROTOBUF_TOKEN_END || l->arena->exhausted) {
        protobuf_next(l);
        protobuf_expect(l, closing);
        return false;
    }
    return !protobuf_accept(l, closing);
}

static bool is_name(struct bytes text, bool allows_hyphens)
{
    bool begins_part = true;

    for (size_t i = bytes_starts_with(text, BYTES(".")) ? 1 : 0; i < text.len; i++) {
        uint8_t c = text.at[i];
        bool is_inner = c == '.' || is_digit(c) || (c == '-' && allows_hyphens);

        if (is_inner ? begins_part : !is_identifier_character(c)) {
            return false;
        }
        begins_part = c == '.';
    }
    return !begins_part;
}

bool protobuf_is_name(struct bytes text)
{
    return is_name(text, false);
}

bool protobuf_is_identifier(struct bytes text)
{
    return protobuf_is_name(text) && bytes_find(text, '.') < 0;
}

static bool is_sign(struct bytes word)
{
    return bytes_equal(word, BYTES("-")) || bytes_equal(word, BYTES("+"));
}

bool protobuf_is_word(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (!is_word_character(text.at[i])) {
            return false;
        }
    }
    return text.len > 0 && !is_sign(text);
}

/* Copies the text into the arena. Never returns null, so that callers need not check for an exhausted arena. */
static struct bytes keep(struct protobuf_lexer *l, struct bytes text)
{
    struct bytes copy = text.len == 0 ? BYTES("") : arena_copy(l->arena, text);

    return copy.at == NULL ? BYTES("") : copy;
}

static void name_too_long(struct protobuf_lexer *l)
{
    stop(l, protobuf_fail_at(ERR_LIMIT, l->place, "a name is longer than %d bytes",
                             PROTOBUF_NAME_BYTES_MAX));
}

struct bytes protobuf_take_identifier(struct protobuf_lexer *l, const char *what)
{
    if (!is_name(l->text, l->allows_hyphens) || bytes_find(l->text, '.') >= 0) {
        protobuf_expected(l, what);
    } else if (l->text.len > PROTOBUF_NAME_BYTES_MAX) {
        name_too_long(l);
    }
    struct bytes name = keep(l, l->text);

    protobuf_next(l);
    return name;
}

struct bytes protobuf_take_name(struct protobuf_lexer *l, const char *what)
{
    uint8_t joined[PROTOBUF_NAME_BYTES_MAX + 1]; /* has room for a leading dot */
    struct protobuf_lexer start = *l;
    size_t len = 0;

    /* Blanks and comments may surround a dot. */
    while (l->token == PROTOBUF_TOKEN_WORD &&
           (len == 0 || joined[len - 1] == '.' || l->text.at[0] == '.')) {
        if (l->text.len > sizeof(joined) - len) {
            name_too_long(l);
            break;
        }
        memcpy(joined + len, l->text.at, l->text.len);
        len += l->text.len;
        protobuf_next(l);
    }
    struct bytes name = keep(l, (struct bytes){joined, len});

    if (l->err == OK && !is_name(name, l->allows_hyphens)) {
        *l = start;
        protobuf_expected(l, what);
    }
    return name;
}

struct bytes protobuf_take_word(struct protobuf_lexer *l, const char *what)
{
    struct bytes sign = BYTES("");

    if (is_sign(l->text)) {
        sign = l->text;
        protobuf_next(l);
    }
    if (l->token != PROTOBUF_TOKEN_WORD) {
        protobuf_expected(l, what);
    }
    struct bytes word = arena_format(l->arena, "%.*s%.*s", BYTES_ARG(sign), BYTES_ARG(l->text));

    protobuf_next(l);
    return word.at == NULL ? BYTES("") : word;
}

bool protobuf_parse_integer(struct bytes text, uint64_t *out)
{
    uint32_t base = 10;
    size_t first = 0;

    if (text.len > 1 && text.at[0] == '0') {
        base = (text.at[1] | 0x20) == 'x' ? 16 : 8;
        first = base == 16 ? 2 : 1;
    }
    *out = 0;
    for (size_t i = first; i < text.len; i++) {
        uint32_t digit = digit_value(text.at[i]);

        if (digit >= base || *out > (UINT64_MAX - digit) / base) {
            return false;
        }
        *out = *out * base + digit;
    }
    return first < text.len;
}

int32_t protobuf_take_int32(struct protobuf_lexer *l, const char *what)
{
    bool is_negative = protobuf_accept(l, "-");
    size_t first = !is_negative && bytes_starts_with(l->text, BYTES("-")) ? 1 : 0;
    uint64_t magnitude = 0;

    is_negative = is_negative || first > 0;
    if (!protobuf_parse_integer(bytes_slice(l->text, first, SIZE_MAX), &magnitude)) {
        protobuf_expected(l, what);
        return 0;
    }
    if (magnitude > (uint64_t)INT32_MAX + is_negative) {
        protobuf_syntax_error(l, "this number does not fit in 32 bits");
        return 0;
    }
    protobuf_next(l);
    return (int32_t)(is_negative ? -(int64_t)magnitude : (int64_t)magnitude);
}

/* Reads the escape that follows the backslash before `*at`. */
static enum err unescape_one(struct bytes text, size_t *at, bool is_binary, struct buf *out)
{
    if (*at == text.len) {
        return ERR_MALFORMED;
    }
    uint8_t c = text.at[*at];
    bool is_hex = (c | 0x20) == 'x';

    if (!is_hex && digit_value(c) >= 8) {
        ptrdiff_t known = bytes_find(BYTES(ESCAPE_LETTERS), c);

        (*at)++;
        return buf_add_u8(out, known < 0 ? c : BYTES(ESCAPED_CHARACTERS).at[known]);
    }
    size_t first = *at + is_hex, end = MIN(text.len, *at + 3);
    uint32_t base = is_hex ? 16 : 8, value = 0;

    for (*at = first; *at < end && digit_value(text.at[*at]) < base; (*at)++) {
        value = value * base + digit_value(text.at[*at]);
    }
    if (*at == first) {
        return ERR_MALFORMED;
    }
    return is_binary ? buf_add_u8(out, (uint8_t)value) : text_add_character(out, value);
}

enum err protobuf_unescape(struct bytes text, bool is_binary, struct buf *out)
{
    for (size_t at = 0; at < text.len;) {
        uint8_t c = text.at[at++];

        TRY(c == '\\' ? unescape_one(text, &at, is_binary, out) : buf_add_u8(out, c));
    }
    return OK;
}

enum err protobuf_escape(struct bytes text, bool is_binary, struct buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.at[i];
        ptrdiff_t known = bytes_find(BYTES(ESCAPED_CHARACTERS), c);

        if (known >= 0) {
            TRY(buf_add_format(out, "\\%c", BYTES(ESCAPE_LETTERS).at[known]));
        } else if (is_binary && (c < ' ' || c > '~')) {
            TRY(buf_add_format(out, "\\%03o", c));
        } else {
            TRY(buf_add_u8(out, c));
        }
    }
    return OK;
}

struct bytes protobuf_take_string(struct protobuf_lexer *l, bool is_binary)
{
    struct buf content;

    if (l->token != PROTOBUF_TOKEN_STRING) {
        protobuf_expected(l, "a quoted string");
    }
    buf_init(&content, l->source.len);
    while (l->token == PROTOBUF_TOKEN_STRING) {
        struct bytes literal = bytes_slice(l->text, 1, l->text.len - 2);
        enum err e = protobuf_unescape(literal, is_binary, &content);

        if (e == ERR_MALFORMED) {
            protobuf_syntax_error(l, "`\\x` must be followed by a hexadecimal digit");
        } else if (e != OK) {
            l->arena->exhausted = true;
        } else if (!is_binary && !text_is_utf8(literal)) {
            protobuf_syntax_error(l, "this string is not valid UTF-8");
        }
        protobuf_next(l);
    }
    struct bytes text = keep(l, buf_view(&content));

    buf_deinit(&content);
    return text;
}
