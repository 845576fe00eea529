/* base/base64.c: three bytes to four digits, and back.
 *
 * The two alphabets differ in their last two digits. Decoding ignores the unused bits of the last digit, as Java does.
 */
#include "base/base64.h"

enum { GROUP_BYTES = 3, GROUP_DIGITS = 4, DIGIT_BITS = 6, DIGIT_COUNT = 1 << DIGIT_BITS };

static const char standard[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
static const char url_safe[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static struct bytes encode(struct arena *a, struct bytes b, const char *digits)
{
    size_t groups = b.len / GROUP_BYTES + (b.len % GROUP_BYTES != 0);
    uint8_t *text = arena_array(a, groups, GROUP_DIGITS);

    if (text == NULL) {
        return BYTES_NULL;
    }
    for (size_t g = 0; g < groups; g++) {
        struct bytes part = bytes_slice(b, g * GROUP_BYTES, GROUP_BYTES);
        uint32_t bits = 0;
        for (size_t i = 0; i < GROUP_BYTES; i++) {
            bits = bits << 8 | (i < part.len ? part.at[i] : 0);
        }
        for (size_t i = 0; i < GROUP_DIGITS; i++) {
            size_t shift = DIGIT_BITS * (GROUP_DIGITS - 1 - i);
            text[g * GROUP_DIGITS + i] =
                i <= part.len ? (uint8_t)digits[(bits >> shift) % DIGIT_COUNT] : (uint8_t)'=';
        }
    }
    return (struct bytes){text, groups * GROUP_DIGITS};
}

static struct bytes without_padding(struct bytes text)
{
    for (int i = 0; i < 2 && text.len > 0 && text.at[text.len - 1] == '='; i++) {
        text.len--;
    }
    return text;
}

static enum err decode(struct arena *a, struct bytes text, const char *digits, struct bytes *out)
{
    uint8_t *at = arena_array(a, text.len / GROUP_DIGITS + 1, GROUP_BYTES);
    uint32_t bits = 0, bit_count = 0;
    size_t len = 0;

    if (at == NULL) {
        return fail(ERR_NOMEM, "out of memory for base64");
    }
    if (text.len % GROUP_DIGITS == 1) {
        return fail(ERR_MALFORMED, "the base64 text is truncated");
    }
    for (size_t i = 0; i < text.len; i++) {
        const char *digit = memchr(digits, text.at[i], DIGIT_COUNT);
        if (digit == NULL) {
            return fail(ERR_MALFORMED, "'%c' is not a base64 character", text.at[i]);
        }
        bits = bits << DIGIT_BITS | (uint32_t)(digit - digits);
        bit_count += DIGIT_BITS;
        if (bit_count >= 8) {
            bit_count -= 8;
            at[len++] = (uint8_t)(bits >> bit_count);
        }
    }
    *out = (struct bytes){at, len};
    return OK;
}

struct bytes base64_encode(struct arena *a, struct bytes b)
{
    return encode(a, b, standard);
}

enum err base64_decode(struct arena *a, struct bytes text, struct bytes *out)
{
    if (text.len % GROUP_DIGITS != 0) {
        return fail(ERR_MALFORMED, "the length of base64 text must be a multiple of four");
    }
    return decode(a, without_padding(text), standard, out);
}

struct bytes base64url_encode(struct arena *a, struct bytes b)
{
    return without_padding(encode(a, b, url_safe));
}

enum err base64url_decode(struct arena *a, struct bytes text, struct bytes *out)
{
    return decode(a, without_padding(text), url_safe, out);
}
