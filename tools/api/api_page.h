/* tools/api/api_page.h: searches, sorts and cuts the rows that a command has printed as JSON lines. */
#pragma once

#include "tools/api/api_parameters.h"
#include "tools/cli/cli_page.h"

struct api_page {
    struct bytes *rows;
    size_t count;
    size_t total; /* of the rows that match, before offset and limit */
};

bool api_page_has_parameter(struct bytes name);
/* Reads "search", "sort", "offset" and "limit". ERR_MALFORMED: one is wrong. */
enum err api_page_wanted(const struct api_parameters *p, struct cli_page *out);
/* Applies them, unless the command has done so. The rows point into `lines`. ERR_MALFORMED: no such field to sort by; ERR_NOMEM. */
enum err api_page_make(struct arena *a, struct bytes lines, const struct cli_page *wanted,
                       struct api_page *out);
