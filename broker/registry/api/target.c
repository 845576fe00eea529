/* broker/registry/api/target.c: splits and decodes a request's target.
 *
 * Escapes are checked once for the whole target. A parameter is decoded only when a route asks for it.
 */
#include "broker/registry/api/target.h"

int rest_hex_digit(uint8_t c)
{
    int lower = c | ('a' - 'A');

    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

/* Removes and returns what precedes the first `separator`. */
static struct bytes take_until(struct bytes *text, uint8_t separator)
{
    ptrdiff_t at = bytes_find(*text, separator);
    struct bytes head = bytes_slice(*text, 0, at < 0 ? text->len : (size_t)at);

    *text = bytes_slice(*text, head.len + 1, text->len);
    return head;
}

static bool has_valid_escapes(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == '%' && (i + 2 >= text.len || rest_hex_digit(text.at[i + 1]) < 0 ||
                                  rest_hex_digit(text.at[i + 2]) < 0)) {
            return false;
        }
    }
    return true;
}

/* The escapes are valid. Returns null if the arena is exhausted. */
static struct bytes decode(struct arena *arena, struct bytes text, bool plus_is_space)
{
    if (bytes_find(text, '%') < 0 && (!plus_is_space || bytes_find(text, '+') < 0)) {
        return text;
    }
    uint8_t *to = arena_alloc(arena, text.len);
    size_t len = 0;

    for (size_t i = 0; to != NULL && i < text.len; i++) {
        uint8_t c = text.at[i] == '+' && plus_is_space ? ' ' : text.at[i];

        if (c == '%') {
            c = (uint8_t)(rest_hex_digit(text.at[i + 1]) * 16 + rest_hex_digit(text.at[i + 2]));
            i += 2;
        }
        to[len++] = c;
    }
    return (struct bytes){to, len};
}

enum err rest_target_parse(struct arena *arena, struct bytes text, struct rest_target *out)
{
    *out = (struct rest_target){.arena = arena};
    if (!has_valid_escapes(text)) {
        return ERR_MALFORMED;
    }
    struct bytes path = take_until(&text, '?');

    out->query = text;
    while (path.len > 0) {
        struct bytes segment = take_until(&path, '/');

        if (segment.len == 0) {
            continue;
        }
        if (out->segment_count == REST_SEGMENTS_MAX) {
            return ERR_NOT_FOUND;
        }
        out->segments[out->segment_count++] = decode(arena, segment, false);
    }
    return arena->exhausted ? ERR_NOMEM : OK;
}

struct bytes rest_target_next(const struct rest_target *t, struct bytes *query, const char *name)
{
    while (query->len > 0) {
        struct bytes value = take_until(query, '&');

        if (bytes_equal(take_until(&value, '='), bytes_of(name))) {
            return value.len > 0 ? decode(t->arena, value, true) : BYTES("");
        }
    }
    return BYTES_NULL;
}

struct bytes rest_target_parameter(const struct rest_target *t, const char *name)
{
    struct bytes query = t->query;

    return rest_target_next(t, &query, name);
}

bool rest_target_flag(const struct rest_target *t, const char *name)
{
    return bytes_equal_ignoring_case(rest_target_parameter(t, name), BYTES("true"));
}
