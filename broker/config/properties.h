/* broker/config/properties.h: a file of settings, read setting by setting as java.util.Properties reads it.
 *
 *     struct properties p;
 *     enum err e = properties_open(&p, text);
 *     while (e == OK && (e = properties_next(&p, &key, &value)) == OK) ...
 *     properties_close(&p);                                              also after an error
 */
#pragma once

#include "base/bytes.h"

struct properties {
    struct bytes rest; /* not read yet */
    bool latin1;
    int line; /* line on which the current setting begins, counted from 1 */
    int next_line;
    struct buf raw,
        text; /* the current logical line; `raw` is as written, `text` is its unescaped key and value */
};

/* Borrows the text until properties_close(). Fails with ERR_USAGE if the text is UTF-16 or UTF-32. */
enum err properties_open(struct properties *p, struct bytes text);
/* Returns the next setting. Key and value are UTF-8 and valid until the next call. ERR_NOT_FOUND: end of file. ERR_USAGE: invalid
 * escape. ERR_LIMIT: the line exceeds PROPERTIES_LINE_BYTES_MAX. p->line has the position of an error. */
enum { PROPERTIES_LINE_BYTES_MAX = 256 << 10 };
enum err properties_next(struct properties *p, struct bytes *key, struct bytes *value);
void properties_close(struct properties *p);
