/* base/json/json_text.c: escapes strings and formats floating-point numbers.
 *
 * The shortest form of a number is found by printing it with more and more digits until it reads back the same.
 */
#include "base/json/json_text.h"

#include "base/hex.h"
#include "base/text.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

enum { DELETE = 0x7f, NUMBER_TEXT_BYTES = 32, CHUNK_BYTES = 256 };

/* The length of the first character if it needs no escape, else 0. */
static size_t plain_bytes(struct bytes text, enum json_text_style style)
{
    uint8_t c = text.at[0];

    if (c > DELETE) {
        return text_character(text);
    }
    return c >= ' ' && c != '"' && c != '\\' && (c != DELETE || style == JSON_TEXT_JACKSON);
}

static struct bytes escape(struct json_text_escaper *e, uint8_t c)
{
    /* Each style uses only the first counts[style] of these two-character escapes. */
    static const char characters[] = "\"\\\n\t\r\b\f", letters[] = "\"\\ntrbf";
    static const size_t counts[] = {
        [JSON_TEXT_NUMERIC] = 2, [JSON_TEXT_USUAL] = 4, [JSON_TEXT_JACKSON] = 7};
    const char *found = memchr(characters, c, counts[e->style]);

    if (c > DELETE) {
        return BYTES("\\ufffd");
    }
    if (found != NULL) {
        e->escape[0] = '\\';
        e->escape[1] = letters[found - characters];
        return (struct bytes){(const uint8_t *)e->escape, 2};
    }
    struct bytes byte = {&c, 1}, prefix = BYTES("\\u00");
    char *digits = e->escape + prefix.len;

    memcpy(e->escape, prefix.at, prefix.len);
    (void)(e->style == JSON_TEXT_JACKSON ? hex_encode_upper(byte, digits)
                                         : hex_encode(byte, digits));
    return (struct bytes){(const uint8_t *)e->escape, prefix.len + 2};
}

struct bytes json_text_next(struct json_text_escaper *e, size_t run_bytes)
{
    struct bytes text = e->rest;
    size_t len = 0;

    ASSERT(text.len > 0 && run_bytes > 0);
    while (len < text.len && len < run_bytes) {
        size_t more = plain_bytes((struct bytes){text.at + len, text.len - len}, e->style);
        if (more == 0) {
            break;
        }
        len += more;
    }
    e->rest = bytes_slice(text, MAX(len, (size_t)1), text.len);
    return len > 0 ? (struct bytes){text.at, len} : escape(e, text.at[0]);
}

/* Returns true if all eight bytes are printable ASCII other than a quote or a backslash. Each term of the expression sets a byte's
 * high bit for one kind of excluded character. */
static bool is_plain_word(const uint8_t *at)
{
    const uint64_t ones = UINT64_MAX / UINT8_MAX;
    uint64_t word;

    memcpy(&word, at, sizeof(word));

    uint64_t others = word | (word + ones) | (word - ones * ' ') | ((word ^ ones * '"') - ones) |
                      ((word ^ ones * '\\') - ones);

    return (others & ones << 7) == 0;
}

size_t json_text_plain_prefix(struct bytes text)
{
    size_t len = 0;

    while (text.len - len >= sizeof(uint64_t) && is_plain_word(text.at + len)) {
        len += sizeof(uint64_t);
    }
    while (len < text.len && text.at[len] >= ' ' && text.at[len] < DELETE && text.at[len] != '"' &&
           text.at[len] != '\\') {
        len++;
    }
    return len;
}

/* Takes the printable ASCII at the start of `text`, up to CHUNK_BYTES. All styles escape it alike. Returns the length of `to`. */
static size_t escape_printable(struct bytes *text, uint8_t to[2 * CHUNK_BYTES])
{
    const uint8_t *from = text->at;
    size_t end = MIN(text->len, (size_t)CHUNK_BYTES), at = 0, len = 0;

    while (at < end && from[at] >= ' ' && from[at] < DELETE) {
        size_t next = MIN(at + sizeof(uint64_t), end);

        if (next - at == sizeof(uint64_t) && is_plain_word(from + at)) {
            memcpy(to + len, from + at, sizeof(uint64_t));
            len += sizeof(uint64_t);
            at = next;
        }
        for (; at < next && from[at] >= ' ' && from[at] < DELETE; at++) {
            uint8_t c = from[at];

            to[len] = '\\'; /* overwritten unless it is needed, which avoids a branch */
            len += (size_t)(c == '"') + (size_t)(c == '\\');
            to[len++] = c;
        }
    }
    *text = (struct bytes){from + at, text->len - at};
    return len;
}

enum err json_text_add_styled(struct buf *out, struct bytes text, enum json_text_style style)
{
    struct json_text_escaper e = {.rest = text, .style = style};
    uint8_t chunk[2 * CHUNK_BYTES];

    TRY(buf_add_u8(out, '"'));
    while (e.rest.len > 0) {
        size_t len = escape_printable(&e.rest, chunk);

        TRY(buf_add(out, len > 0 ? (struct bytes){chunk, len} : json_text_next(&e, SIZE_MAX)));
    }
    return buf_add_u8(out, '"');
}

enum err json_text_add_string(struct buf *out, struct bytes text)
{
    return json_text_add_styled(out, text, JSON_TEXT_USUAL);
}

/* Formats the value with as few digits as possible, and returns the precision used. The search can begin at DBL_DIG digits, because
 * a normal (not subnormal) number preserves every decimal of that length, and %g drops trailing zeros. */
static int format_shortest(char text[NUMBER_TEXT_BYTES], double value, bool is_float)
{
    int digits = is_float ? FLT_DIG : DBL_DIG;
    double smallest_normal = is_float ? FLT_MIN : DBL_MIN;

    if (value < smallest_normal && value > -smallest_normal) {
        digits = 1;
    }
    for (;; digits++) {
        int len = snprintf(text, NUMBER_TEXT_BYTES, "%.*g", digits, value);
        ASSERT(len < NUMBER_TEXT_BYTES);
        double back = is_float ? strtof(text, NULL) : strtod(text, NULL);
        if (back == value || digits >= DBL_DECIMAL_DIG) {
            return digits;
        }
    }
}

static enum err add_number(struct buf *out, double value, bool is_float)
{
    char text[NUMBER_TEXT_BYTES];

    if (isnan(value)) {
        return buf_add(out, BYTES("\"NaN\""));
    }
    if (isinf(value)) {
        return buf_add(out, value < 0 ? BYTES("\"-Infinity\"") : BYTES("\"Infinity\""));
    }
    (void)format_shortest(text, value, is_float);
    return buf_add(out, bytes_of(text));
}

enum err json_text_add_double(struct buf *out, double value)
{
    return add_number(out, value, false);
}

enum err json_text_add_float(struct buf *out, float value)
{
    return add_number(out, value, true);
}

int json_text_double_digits(double value)
{
    char text[NUMBER_TEXT_BYTES];
    int digits = format_shortest(text, value, false);
    int len = snprintf(text, sizeof(text), "%.*e", digits - 1, value);

    ASSERT(len < NUMBER_TEXT_BYTES);
    for (size_t end = strcspn(text, "e"); digits > 1 && text[end - 1] == '0'; end--) {
        digits--;
    }
    return digits;
}
