/* broker/registry/api/target.c: splits and decodes a request's target.
 *
 * Escapes are checked once for the whole target. A parameter is decoded only when a route asks for it.
 */
#include "broker/registry/api/target.h"

#include "base/percent.h"

enum err rest_target_parse(struct arena *arena, struct bytes text, struct rest_target *out)
{
    *out = (struct rest_target){.arena = arena};
    if (!percent_is_valid(text)) {
        return ERR_MALFORMED;
    }
    struct bytes path = bytes_take_until(&text, '?');

    out->query = text;
    while (path.len > 0) {
        struct bytes segment = bytes_take_until(&path, '/');

        if (segment.len == 0) {
            continue;
        }
        if (out->segment_count == REST_SEGMENTS_MAX) {
            return ERR_NOT_FOUND;
        }
        out->segments[out->segment_count++] =
            percent_decode(arena, segment, PERCENT_PLUS_IS_LITERAL);
    }
    return arena->exhausted ? ERR_NOMEM : OK;
}

struct bytes rest_target_next(const struct rest_target *t, struct bytes *query, const char *name)
{
    while (query->len > 0) {
        struct bytes value = bytes_take_until(query, '&');

        if (bytes_equal(bytes_take_until(&value, '='), bytes_of(name))) {
            return percent_decode(t->arena, value, PERCENT_PLUS_IS_SPACE);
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
