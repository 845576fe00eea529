/* protocol/registry/avro/avro_path.c: builds paths in a fixed buffer.
 *
 * Map keys come from payloads, so control characters are replaced.
 */
#include "protocol/registry/avro/avro_path.h"

#include <stdio.h>

struct bytes avro_excerpt(struct bytes text)
{
    size_t len = MIN(text.len, (size_t)AVRO_EXCERPT_BYTES_MAX);

    while (len > 0 && len < text.len && (text.at[len] & 0xc0) == 0x80) {
        len--;
    }
    return (struct bytes){text.at, len};
}

static void prepend(struct avro_path *p, const char *before, struct bytes middle, const char *after)
{
    char part[AVRO_EXCERPT_BYTES_MAX + sizeof("[]")];

    if (p->is_truncated) {
        return;
    }
    size_t len = (size_t)snprintf(part, sizeof(part), "%s%.*s%s", before,
                                  BYTES_ARG(avro_excerpt(middle)), after);

    if (len > sizeof(p->text) - p->len) {
        p->is_truncated = true;
        return;
    }
    p->len += len;
    memcpy(p->text + sizeof(p->text) - p->len, part, len);
}

void avro_path_prepend_field(struct avro_path *p, struct bytes name)
{
    prepend(p, ".", name, "");
}

void avro_path_prepend_index(struct avro_path *p, int64_t index)
{
    char digits[sizeof("-9223372036854775808")];

    if (!p->is_truncated) {
        (void)snprintf(digits, sizeof(digits), "%" PRId64, index);
        prepend(p, "[", bytes_of(digits), "]");
    }
}

void avro_path_prepend_key(struct avro_path *p, struct bytes key)
{
    prepend(p, "[", key, "]");
}

const char *avro_path_format(const struct avro_path *p, const char *top, struct avro_path_text *out)
{
    if (p->len == 0) {
        (void)snprintf(out->text, sizeof(out->text), "%s", top);
        return out->text;
    }
    const char *start = p->text + sizeof(p->text) - p->len;
    int dot = *start == '.';

    (void)snprintf(out->text, sizeof(out->text), "`%s%.*s`", p->is_truncated ? "..." : "",
                   (int)p->len - dot, start + dot);
    for (char *c = out->text; *c != '\0'; c++) {
        if ((uint8_t)*c < ' ' || *c == '\x7f') {
            *c = '?';
        }
    }
    return out->text;
}
