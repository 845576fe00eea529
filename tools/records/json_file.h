/* tools/records/json_file.h: a JSON writer that prints to a stdio stream. */
#pragma once

#include "base/json/json_out.h"

#include <stdio.h>

static inline enum err json_file_write(void *file, struct bytes text)
{
    enum {
        SHORT_BYTES = 16
    }; /* most pieces are shorter, and cost less to copy than a call of fwrite() */

    if (text.len > SHORT_BYTES) {
        (void)fwrite_unlocked(text.at, 1, text.len, file);
        return OK;
    }
    for (size_t i = 0; i < text.len; i++) {
        (void)putc_unlocked(text.at[i], file);
    }
    return OK;
}

/* Only one thread may use the stream. The writer needs no cleanup. As for other output, ferror() reports a failed write. */
static inline struct json_out json_file(FILE *file)
{
    return (struct json_out){.write = json_file_write, .stream = file};
}
