/* base/percent.c: decodes and encodes %XX escapes.
 *
 * Each function allocates the largest possible result, so that one pass is enough.
 */
#include "base/percent.h"

#include "base/hex.h"

enum { ESCAPE_BYTES = 3 };

bool percent_is_valid(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == '%' && hex_number(text, i + 1, 2) < 0) {
            return false;
        }
    }
    return true;
}

struct bytes percent_decode(struct arena *arena, struct bytes text, enum percent_plus plus)
{
    bool plus_is_space = plus == PERCENT_PLUS_IS_SPACE;

    if (bytes_find(text, '%') < 0 && (!plus_is_space || bytes_find(text, '+') < 0)) {
        return text.at == NULL ? BYTES("") : text;
    }
    uint8_t *to = arena_alloc(arena, text.len);
    size_t len = 0;

    for (size_t i = 0; to != NULL && i < text.len; i++) {
        int64_t escaped = text.at[i] == '%' ? hex_number(text, i + 1, 2) : -1;

        if (escaped >= 0) {
            to[len++] = (uint8_t)escaped;
            i += 2;
        } else {
            to[len++] = text.at[i] == '+' && plus_is_space ? ' ' : text.at[i];
        }
    }
    return (struct bytes){to, len};
}

struct bytes percent_encode(struct arena *arena, struct bytes text, const char *kept)
{
    char *to = arena_array(arena, text.len + 1, ESCAPE_BYTES);
    size_t len = 0;

    for (size_t i = 0; to != NULL && i < text.len; i++) {
        uint8_t c = text.at[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');

        if (is_letter || (c >= '0' && c <= '9') || (c != 0 && strchr(kept, c) != NULL)) {
            to[len++] = (char)c;
        } else {
            to[len++] = '%';
            len += hex_encode_upper((struct bytes){&c, 1}, to + len).len;
        }
    }
    return (struct bytes){(const uint8_t *)to, len};
}
