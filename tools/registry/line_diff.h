/* tools/registry/line_diff.h: the difference between two texts, line by line. No I/O. */
#pragma once

#include "base/arena.h"

enum { LINE_DIFF_EDITS_MAX = 2000 };

struct diff_line {
    char change;       /* ' ', '-' or '+' */
    struct bytes text; /* without its line end; points into the input */
};

struct line_diff {
    struct diff_line *lines; /* all lines of both texts, in order */
    int32_t count;
    bool has_changes;
};

/* The result is a shortest one up to LINE_DIFF_EDITS_MAX changed lines. Beyond that, everything from the first to
 * the last difference counts as replaced. Can fail with ERR_NOMEM. */
enum err line_diff_make(struct arena *arena, struct bytes before, struct bytes after,
                        struct line_diff *out);
