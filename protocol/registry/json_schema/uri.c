/* protocol/registry/json_schema/uri.c: splits and merges URIs.
 *
 * Any text is accepted, because real schemas have ids with spaces and other characters that the RFC forbids.
 */
#include "protocol/registry/json_schema/uri.h"

#include <ctype.h>

/* The index of the first of `stops` at or after `from`, or the length. */
static size_t find_any(struct bytes text, size_t from, const char *stops)
{
    while (from < text.len && (text.at[from] == 0 || strchr(stops, text.at[from]) == NULL)) {
        from++;
    }
    return from;
}

struct bytes uri_without_fragment(struct bytes uri)
{
    return bytes_slice(uri, 0, find_any(uri, 0, "#"));
}

struct bytes uri_fragment(struct bytes uri)
{
    return bytes_slice(uri, find_any(uri, 0, "#") + 1, uri.len);
}

size_t uri_scheme_bytes(struct bytes uri)
{
    size_t i = 0;

    while (i < uri.len && (isalnum(uri.at[i]) || find_any(bytes_slice(uri, i, 1), 0, "+-.") == 0)) {
        i++;
    }
    return i > 0 && i < uri.len && uri.at[i] == ':' && isalpha(uri.at[0]) ? i + 1 : 0;
}

/* The length of the scheme and the authority. */
static size_t origin_bytes(struct bytes uri)
{
    size_t scheme = uri_scheme_bytes(uri);

    return bytes_starts_with(bytes_slice(uri, scheme, 2), BYTES("//"))
               ? find_any(uri, scheme + 2, "/?")
               : scheme;
}

/* How much of the base precedes the reference in the result. */
static size_t kept_bytes(struct bytes base, struct bytes reference)
{
    size_t origin = origin_bytes(base), kept = find_any(base, origin, "?");

    if (reference.len == 0) {
        return base.len;
    }
    if (uri_scheme_bytes(reference) > 0) {
        return 0;
    }
    if (reference.at[0] == '/') {
        return bytes_starts_with(reference, BYTES("//")) ? uri_scheme_bytes(base) : origin;
    }
    while (reference.at[0] != '?' && kept > origin && base.at[kept - 1] != '/') {
        kept--;
    }
    return kept;
}

/* Removes "." and ".." segments in place, and returns the new length. */
static size_t remove_dot_segments(uint8_t *at, size_t len)
{
    struct bytes uri = {at, len};
    size_t from = origin_bytes(uri), end = find_any(uri, from, "?");
    bool is_absolute = from < end && at[from] == '/';

    from += is_absolute;
    size_t to = from, floor = from;
    while (from < end) {
        size_t stop = find_any(uri, from, "/?"), next = MIN(stop + 1, end);
        struct bytes segment = bytes_slice(uri, from, stop - from);
        bool is_parent = bytes_equal(segment, BYTES(".."));

        if (is_parent && to > floor) {
            do {
                to--;
            } while (to > floor && at[to - 1] != '/');
        } else if (!bytes_equal(segment, BYTES(".")) && !(is_parent && is_absolute)) {
            memmove(at + to, at + from, next - from);
            to += next - from;
            floor = is_parent ? to : floor;
        }
        from = next;
    }
    memmove(at + to, at + end, len - end);
    return to + len - end;
}

struct bytes uri_resolve(struct arena *arena, struct bytes base, struct bytes reference)
{
    size_t len = kept_bytes(base, reference);
    uint8_t *at = arena_alloc(arena, len + 1 + reference.len);

    if (at == NULL) {
        return BYTES_NULL;
    }
    memcpy(at, base.at, len);
    if (len > uri_scheme_bytes(base) && len == origin_bytes(base) &&
        find_any(reference, 0, "/?") > 0) {
        at[len++] = '/';
    }
    memcpy(at + len, reference.at, reference.len);
    return (struct bytes){at, remove_dot_segments(at, len + reference.len)};
}
