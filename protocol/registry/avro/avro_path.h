/* protocol/registry/avro/avro_path.h: the place of a value in messages, such as `lines[2].price`.
 *
 * A path is built from its end, because errors are found at the innermost value. A path that is too long loses its beginning.
 */
#pragma once

#include "base/bytes.h"

enum { AVRO_PATH_BYTES_MAX = 120, AVRO_EXCERPT_BYTES_MAX = 60 };

/* All zero is the path of the top-level value. */
struct avro_path {
    char text[AVRO_PATH_BYTES_MAX]; /* the last `len` bytes are used */
    size_t len;
    bool is_truncated;
};

void avro_path_prepend_field(struct avro_path *p, struct bytes name);
void avro_path_prepend_index(struct avro_path *p, int64_t index);
/* An empty key gives `[]`, which also stands for any element. */
void avro_path_prepend_key(struct avro_path *p, struct bytes key);

struct avro_path_text {
    char text[AVRO_PATH_BYTES_MAX + sizeof("`...`")];
};

/* Writes the path in backquotes, or `top` for the top-level value. Returns out->text. */
const char *avro_path_format(const struct avro_path *p, const char *top,
                             struct avro_path_text *out);

/* The beginning of a UTF-8 text that a message quotes. */
struct bytes avro_excerpt(struct bytes text);
