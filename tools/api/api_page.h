/* tools/api/api_page.h: searches, sorts and cuts the rows that a command has printed as JSON lines. */
#pragma once

#include "tools/api/api_parameters.h"

struct api_page {
    struct bytes *rows;
    size_t count;
    size_t total; /* of the rows that match, before offset and limit */
};

bool api_page_has_parameter(struct bytes name);
/* Applies "search", "sort", "offset" and "limit". The rows point into `lines`. ERR_MALFORMED: a parameter is wrong; ERR_NOMEM. */
enum err api_page_make(struct arena *a, struct bytes lines, const struct api_parameters *p,
                       struct api_page *out);

/* The letters a to z count in any case. */
bool api_text_contains(struct bytes text, struct bytes part);
