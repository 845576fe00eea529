/* tools/api/api_page.h: filters, sorts and paginates the rows that a command has printed as JSON lines. */
#pragma once

#include "tools/api/api_parameters.h"
#include "tools/cli/cli_page.h"

struct api_page {
    struct bytes *rows;
    size_t count;
    size_t total; /* number of matching rows, before offset and limit */
};

bool api_page_has_parameter(struct bytes name);
/* Reads the parameters "search", "sort", "offset" and "limit". Fails with ERR_MALFORMED if one is invalid. */
enum err api_page_wanted(const struct api_parameters *p, struct cli_page *out);
/* Applies `wanted` to the rows, unless the command already has. The rows point into `lines`. Fails with ERR_MALFORMED for an unknown
 * sort field, or with ERR_NOMEM. */
enum err api_page_make(struct arena *a, struct bytes lines, const struct cli_page *wanted,
                       struct api_page *out);
