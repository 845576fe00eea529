/* tools/records/record_form.c: splits a line into the fields of a record.
 *
 * WHY      Most input text is a key, a separator and a value. Reusing the patterns of `consume -o` lets `produce` read
 *          what `consume` prints, without a second syntax.
 * FORMAT   See tools/records/record_form.h. Bytes are used as they are. {base64} is decoded; {hex} is for output only.
 */
#include "tools/records/record_form.h"

#include "protocol/message_json.h"
#include "tools/records/record_pattern.h"

enum { FIELDS_MAX = 16, SHOWN_BYTES = 64 };

struct field {
    char letter;
    bool base64;
    struct bytes end; /* the literal text after the field; "" if none */
};

struct record_form {
    struct bytes begin; /* the text before the first field */
    struct field fields[FIELDS_MAX];
    int count;
};

static const struct {
    char letter;
    const char *name;
} names[] = {{'k', "key"},       {'v', "value"}, {'h', "headers"}, {'T', "timestamp"},
             {'p', "partition"}, {'t', "topic"}, {'o', "offset"}};

static const char *name_of(char letter)
{
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (names[i].letter == letter) {
            return names[i].name;
        }
    }
    return NULL;
}

/* ---- the pattern ---- */

static enum err add_field(struct record_form *f, const struct record_piece *piece)
{
    if (f->count > 0 && f->fields[f->count - 1].end.len == 0) {
        return fail(ERR_USAGE, "%%%c and %%%c need a separator between them",
                    f->fields[f->count - 1].letter, piece->letter);
    }
    if (name_of(piece->letter) == NULL || bytes_equal(piece->option, BYTES("hex")) ||
        bytes_equal(piece->option, BYTES("iso"))) {
        return fail(ERR_USAGE, "%%%c%s%.*s%s is not an input field; use %%k %%v %%h %%T %%p",
                    piece->letter, piece->option.at == NULL ? "" : "{", BYTES_ARG(piece->option),
                    piece->option.at == NULL ? "" : "}");
    }
    if (f->count == FIELDS_MAX) {
        return fail(ERR_USAGE, "more than %d fields", FIELDS_MAX);
    }
    f->fields[f->count++] = (struct field){.letter = piece->letter,
                                           .base64 = bytes_equal(piece->option, BYTES("base64")),
                                           .end = BYTES("")};
    return OK;
}

static enum err add_text(struct record_form *f, struct arena *arena, struct bytes text)
{
    struct bytes *end = f->count == 0 ? &f->begin : &f->fields[f->count - 1].end;
    uint8_t *joined = ARENA_ARRAY(arena, uint8_t, end->len + text.len);

    if (joined == NULL) {
        return fail(ERR_NOMEM, "out of memory for a pattern");
    }
    if (end->len > 0) {
        memcpy(joined, end->at, end->len);
    }
    memcpy(joined + end->len, text.at, text.len);
    *end = (struct bytes){joined, end->len + text.len};
    return OK;
}

/* Drops a trailing newline from the pattern: `consume -o` needs one, but input lines have none. */
static void drop_line_end(struct record_form *f)
{
    struct bytes *end = &f->fields[f->count - 1].end;

    if (end->len > 0 && end->at[end->len - 1] == '\n') {
        end->len--;
    }
}

enum err record_form_new(struct arena *arena, struct bytes pattern, struct record_form **out)
{
    struct record_form *f = ARENA_NEW(arena, struct record_form);
    struct record_piece piece;

    if (f == NULL) {
        return fail(ERR_NOMEM, "out of memory for a pattern");
    }
    f->begin = BYTES("");
    while (pattern.len > 0) {
        TRY(record_pattern_next(&pattern, &piece));
        if (piece.letter == 0 || piece.letter == '%') {
            TRY(add_text(f, arena, piece.letter == '%' ? BYTES("%") : piece.text));
        } else {
            TRY(add_field(f, &piece));
        }
    }
    if (f->count == 0) {
        return fail(ERR_USAGE, "a pattern needs a field, such as %%k or %%v");
    }
    drop_line_end(f);
    *out = f;
    return OK;
}

/* ---- a line ---- */

/* Escapes literal text for an error message as it is written in a pattern, such as \t for a tab. */
static const char *written(struct bytes text, char out[SHOWN_BYTES])
{
    size_t len = 0;

    out[0] = 0;
    for (size_t i = 0; i < text.len && len + 5 < SHOWN_BYTES; i++) {
        uint8_t c = text.at[i];
        const char *name = c == '\t' ? "\\t" : c == '\n' ? "\\n" : NULL;
        int added = name != NULL ? snprintf(out + len, SHOWN_BYTES - len, "%s", name)
                    : c < ' '    ? snprintf(out + len, SHOWN_BYTES - len, "\\x%02x", c)
                                 : snprintf(out + len, SHOWN_BYTES - len, "%c", c);
        len += (size_t)added;
    }
    return out;
}

/* Returns the index of `what` in `text`, or -1. */
static ptrdiff_t find(struct bytes text, struct bytes what)
{
    for (size_t i = 0; i + what.len <= text.len; i++) {
        if (bytes_starts_with(bytes_slice(text, i, text.len), what)) {
            return (ptrdiff_t)i;
        }
    }
    return -1;
}

static enum err take_number(struct bytes text, const char *name, int64_t max, int64_t *out)
{
    return bytes_to_i64(text, out) == OK && *out >= 0 && *out <= max
               ? OK
               : fail(ERR_MALFORMED, "the %s '%.*s' is not a valid number", name, BYTES_ARG(text));
}

/* Parses headers of the form "a=b,c=d". */
static enum err take_headers(struct arena *arena, struct bytes text, struct record_json *out)
{
    size_t count = text.len > 0;

    for (size_t i = 0; i < text.len; i++) {
        count += text.at[i] == ',';
    }
    struct record_header *headers = ARENA_ARRAY(arena, struct record_header, count);
    if (headers == NULL) {
        return fail(ERR_NOMEM, "out of memory for %zu headers", count);
    }
    for (size_t i = 0; i < count; i++) {
        struct bytes one = bytes_take_until(&text, ',');
        ptrdiff_t equals = bytes_find(one, '=');
        if (equals < 0) {
            return fail(ERR_MALFORMED, "the header '%.*s' is not name=value", BYTES_ARG(one));
        }
        headers[i] = (struct record_header){bytes_slice(one, 0, (size_t)equals),
                                            bytes_slice(one, (size_t)equals + 1, one.len)};
    }
    out->headers = headers;
    out->header_count = (int32_t)count;
    return OK;
}

static enum err take_field(const struct field *f, struct arena *arena, struct bytes text,
                           struct record_json *out)
{
    int64_t number;

    if (f->base64 && base64_decode(arena, text, &text) != OK) {
        return fail(ERR_MALFORMED, "the %s is not base64", name_of(f->letter));
    }
    switch (f->letter) {
    case 'k':
        out->key = text;
        return OK;
    case 'v':
        out->value = text;
        return OK;
    case 'h':
        return take_headers(arena, text, out);
    case 'T':
        return take_number(text, "timestamp", INT64_MAX, &out->timestamp_ms);
    case 'p':
        TRY(take_number(text, "partition", INT32_MAX, &number));
        out->partition = (int32_t)number;
        return OK;
    default:
        return OK;
    }
}

enum err record_form_read(const struct record_form *f, struct arena *arena, struct bytes line,
                          struct record_json *out)
{
    char text[SHOWN_BYTES];

    if (!bytes_starts_with(line, f->begin)) {
        return fail(ERR_MALFORMED, "the line does not begin with '%s'", written(f->begin, text));
    }
    line = bytes_slice(line, f->begin.len, line.len);
    for (int i = 0; i < f->count; i++) {
        const struct field *field = &f->fields[i];
        ptrdiff_t end = field->end.len == 0 ? (ptrdiff_t)line.len : find(line, field->end);
        if (end < 0) {
            return fail(ERR_MALFORMED, "there is no '%s' after the %s", written(field->end, text),
                        name_of(field->letter));
        }
        TRY(take_field(field, arena, bytes_slice(line, 0, (size_t)end), out));
        line = bytes_slice(line, (size_t)end + field->end.len, line.len);
    }
    return OK;
}
