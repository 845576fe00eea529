/* base/text.c: UTF-8 validation and encoding detection.
 *
 * WHY      A file in the wrong encoding would parse without an error, but with garbled names and values. All code that reads
 *          text files shares this check of the first bytes.
 */
#include "base/text.h"

size_t text_character(struct bytes t)
{
    uint8_t a = t.at[0];
    size_t len = a < 0x80 ? 1 : a >= 0xc2 && a < 0xe0 ? 2 : a >= 0xe0 && a < 0xf0 ? 3 : 4;

    if ((a >= 0x80 && a < 0xc2) || a > 0xf4 || len > t.len) {
        return 0;
    }
    for (size_t i = 1; i < len; i++) {
        if ((t.at[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    if ((a == 0xe0 && t.at[1] < 0xa0) || (a == 0xed && t.at[1] > 0x9f) ||
        (a == 0xf0 && t.at[1] < 0x90) || (a == 0xf4 && t.at[1] > 0x8f)) {
        return 0;
    }
    return len;
}

bool text_is_utf8(struct bytes text)
{
    for (size_t i = 0; i < text.len;) {
        size_t len =
            text.at[i] < 0x80 ? 1 : text_character((struct bytes){text.at + i, text.len - i});
        if (len == 0) {
            return false;
        }
        i += len;
    }
    return true;
}

enum err text_add_character(struct buf *to, uint32_t c)
{
    uint8_t out[4];
    size_t len = c < 0x80 ? 1 : c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
    static const uint8_t first[] = {0, 0, 0xc0, 0xe0, 0xf0};

    ASSERT(c < 0x110000);
    for (size_t i = len; i > 1; i--) {
        out[i - 1] = (uint8_t)(0x80 | (c & 0x3f));
        c >>= 6;
    }
    out[0] = (uint8_t)(first[len] | c);
    return buf_add(to, (struct bytes){out, len});
}

struct bytes text_without_mark(struct bytes text)
{
    struct bytes mark = BYTES("\xef\xbb\xbf");

    return bytes_starts_with(text, mark) ? bytes_slice(text, mark.len, text.len) : text;
}

static bool is_letter(uint8_t c)
{
    return (c >= ' ' && c < 0x7f) || c == '\t' || c == '\r' || c == '\n';
}

/* Do the first byte pairs each have an ASCII character at index `at` and a zero in the other byte? */
static bool is_wide(struct bytes text, size_t at)
{
    size_t letters = 0;

    while (letters < TEXT_WIDE_LETTERS && 2 * letters + 1 < text.len &&
           is_letter(text.at[2 * letters + at]) && text.at[2 * letters + 1 - at] == 0) {
        letters++;
    }
    return letters == TEXT_WIDE_LETTERS;
}

const char *text_wide_encoding(struct bytes text)
{
    if (bytes_starts_with(text, BYTES("\xff\xfe\0\0")) ||
        bytes_starts_with(text, BYTES("\0\0\xfe\xff"))) {
        return "UTF-32";
    }
    if (bytes_starts_with(text, BYTES("\xff\xfe")) || bytes_starts_with(text, BYTES("\xfe\xff")) ||
        is_wide(text, 0) || is_wide(text, 1)) {
        return "UTF-16";
    }
    return NULL;
}

bool text_contains(struct bytes text, const char *part)
{
    return text.len > 0 && memmem(text.at, text.len, part, strlen(part)) != NULL;
}

bool text_starts_ignoring_case(struct bytes text, struct bytes prefix)
{
    return bytes_equal_ignoring_case(bytes_slice(text, 0, prefix.len), prefix);
}

bool text_consists_of(struct bytes text, const char *characters)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == 0 || strchr(characters, text.at[i]) == NULL) {
            return false;
        }
    }
    return true;
}

bool text_is_one_of(struct bytes text, const char *const *names)
{
    while (*names != NULL && !bytes_equal(text, bytes_of(*names))) {
        names++;
    }
    return *names != NULL;
}

struct bytes text_without_final_slashes(struct bytes path)
{
    while (path.len > 0 && path.at[path.len - 1] == '/') {
        path.len--;
    }
    return path;
}
