/* tools/records/record_pattern.c: the little language of -o patterns.
 *
 * WHY      kcat and rpk made people used to it; letters are theirs where they agree.
 * FORMAT   tools/records/record_pattern.h. The size of a null key or value is -1.
 * OWNER    No state: a pattern is walked again for each record.
 */
#include "tools/records/record_pattern.h"

#include "base/hex.h"
#include "protocol/message_json.h"
#include "tools/cli/cli_position.h"

static void drop(struct bytes *rest, size_t count)
{
    *rest = bytes_slice(*rest, count, rest->len);
}

/* What follows a backslash. */
static enum err take_escape(struct bytes *rest, struct record_piece *out)
{
    static const char letters[] = "ntr0\\%", meanings[] = "\n\t\r\0\\%";
    uint8_t c = rest->len > 1 ? rest->at[1] : 0;
    const char *at = c == 0 ? NULL : strchr(letters, c);

    if (at != NULL) {
        out->escaped[0] = meanings[at - letters];
        drop(rest, 2);
    } else if (c == 'x' && rest->len > 3 && hex_value(rest->at[2]) >= 0 &&
               hex_value(rest->at[3]) >= 0) {
        out->escaped[0] = (char)(hex_value(rest->at[2]) * 16 + hex_value(rest->at[3]));
        drop(rest, 4);
    } else {
        return fail(ERR_USAGE, "after a backslash, expected n, t, r, 0, xHH or another backslash");
    }
    out->text = (struct bytes){(const uint8_t *)out->escaped, 1};
    return OK;
}

static enum err take_letter(struct bytes *rest, struct record_piece *out)
{
    uint8_t c = rest->len > 1 ? rest->at[1] : 0;

    if (c == 0 || strchr("tpoTkvhsS%", c) == NULL) {
        return fail(ERR_USAGE,
                    "after a percent sign, expected t p o T k v h s S or another percent sign");
    }
    out->letter = (char)c;
    drop(rest, 2);
    if (rest->len == 0 || rest->at[0] != '{') {
        return OK;
    }
    ptrdiff_t end = bytes_find(*rest, '}');
    if (end < 0) {
        return fail(ERR_USAGE, "%%%c{ without a closing brace", c);
    }
    out->option = bytes_slice(*rest, 1, (size_t)end - 1);
    drop(rest, (size_t)end + 1);
    bool known =
        c == 'T' ? bytes_equal(out->option, BYTES("iso")) || bytes_equal(out->option, BYTES("ms"))
                 : (c == 'k' || c == 'v') && (bytes_equal(out->option, BYTES("hex")) ||
                                              bytes_equal(out->option, BYTES("base64")));
    return known ? OK
                 : fail(ERR_USAGE, "%%%c{%.*s}: expected %%T{iso}, %%T{ms}, %%k{hex}, %%k{base64}",
                        c, BYTES_ARG(out->option));
}

enum err record_pattern_next(struct bytes *rest, struct record_piece *out)
{
    size_t len = 0;

    *out = (struct record_piece){.option = BYTES_NULL};
    if (rest->at[0] == '\\') {
        return take_escape(rest, out);
    }
    if (rest->at[0] == '%') {
        return take_letter(rest, out);
    }
    while (len < rest->len && rest->at[len] != '%' && rest->at[len] != '\\') {
        len++;
    }
    out->text = bytes_slice(*rest, 0, len);
    drop(rest, len);
    return OK;
}

const char *const record_pattern_letters[] = {
    "%k, %v        key and value; also %k{hex}, %v{base64}",
    "%h            headers, as a=b,c=d",
    "%t, %p, %o    topic, partition and offset",
    "%T, %T{iso}   timestamp in milliseconds, or in ISO 8601",
    "%S, %s        size of key and value in bytes; -1 for null",
    "%%, \\n, \\t    percent sign, newline and tab; also \\r, \\0 and \\xHH",
    NULL,
};

enum err record_pattern_check(struct bytes pattern)
{
    struct record_piece piece;

    for (struct bytes rest = pattern; rest.len > 0;) {
        TRY(record_pattern_next(&rest, &piece));
    }
    return OK;
}

/* ---- printing ---- */

static void print(FILE *to, struct bytes b)
{
    if (b.len > 0) {
        (void)fwrite(b.at, 1, b.len, to);
    }
}

static enum err print_bytes(FILE *to, struct arena *arena, struct bytes option, struct bytes b)
{
    if (bytes_equal(option, BYTES("hex"))) {
        for (size_t i = 0; i < b.len; i++) {
            (void)fprintf(to, "%02x", b.at[i]);
        }
        return OK;
    }
    if (option.at != NULL && b.len > 0) {
        b = base64_encode(arena, b);
        if (b.at == NULL) {
            return fail(ERR_NOMEM, "out of memory for base64");
        }
    }
    print(to, b);
    return OK;
}

static void print_headers(FILE *to, const struct record_json *r)
{
    for (int32_t i = 0; i < r->header_count; i++) {
        print(to, i == 0 ? BYTES("") : BYTES(","));
        print(to, r->headers[i].key);
        print(to, BYTES("="));
        print(to, r->headers[i].value);
    }
}

static void print_time(FILE *to, struct bytes option, int64_t ms)
{
    char text[MOMENT_TEXT_BYTES];

    if (bytes_equal(option, BYTES("iso"))) {
        moment_text(ms, text);
        (void)fputs(text, to);
    } else {
        (void)fprintf(to, "%" PRId64, ms);
    }
}

static void print_size(FILE *to, struct bytes b)
{
    (void)fprintf(to, "%" PRId64, b.at == NULL ? INT64_C(-1) : (int64_t)b.len);
}

static enum err print_letter(FILE *to, struct arena *arena, const struct record_piece *piece,
                             const struct record_json *r)
{
    switch (piece->letter) {
    case 't':
        print(to, r->topic);
        return OK;
    case 'p':
        (void)fprintf(to, "%d", r->partition);
        return OK;
    case 'o':
        (void)fprintf(to, "%" PRId64, r->offset);
        return OK;
    case 'T':
        print_time(to, piece->option, r->timestamp_ms);
        return OK;
    case 'k':
        return print_bytes(to, arena, piece->option,
                           piece->option.at == NULL ? record_json_shown_key(r) : r->key);
    case 'v':
        return print_bytes(to, arena, piece->option,
                           piece->option.at == NULL ? record_json_shown_value(r) : r->value);
    case 'h':
        print_headers(to, r);
        return OK;
    case 's':
        print_size(to, r->value);
        return OK;
    case 'S':
        print_size(to, r->key);
        return OK;
    case '%':
        (void)fputc('%', to);
        return OK;
    default:
        print(to, piece->text);
        return OK;
    }
}

enum err record_pattern_print(FILE *to, struct arena *arena, struct bytes pattern,
                              const struct record_json *r, struct bytes null_text)
{
    struct record_piece piece;

    for (struct bytes rest = pattern; rest.len > 0;) {
        TRY(record_pattern_next(&rest, &piece));
        if ((piece.letter == 'k' && r->key.at == NULL) ||
            (piece.letter == 'v' && r->value.at == NULL)) {
            print(to, null_text);
        } else {
            TRY(print_letter(to, arena, &piece, r));
        }
    }
    return OK;
}
