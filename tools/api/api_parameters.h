/* tools/api/api_parameters.h: the parameters of an API request, from its query or from its JSON body. */
#pragma once

#include "base/json/json_tree.h"

enum { API_PARAMETERS_MAX = 200, API_JSON_VALUES_MAX = 50000 };

struct api_parameter {
    struct bytes name, value; /* neither contains a NUL byte */
};

/* A list is stored as repeated names. Numbers and booleans are stored as text, and JSON nulls are left out. */
struct api_parameters {
    struct api_parameter at[API_PARAMETERS_MAX];
    int count;
    const struct json_node *records; /* the body's "records" array; NULL if it is absent or empty */
};

/* The next three functions return views of their input or of the arena.
 * They fail with ERR_NOMEM, or with ERR_MALFORMED and a reason that the client may see. */
enum err api_percent_decode(struct arena *a, struct bytes text, bool plus_is_space,
                            struct bytes *out);
enum err api_parameters_from_query(struct arena *a, struct bytes query, struct api_parameters *p);
enum err api_parameters_from_json(struct arena *a, struct bytes body, struct api_parameters *p);

/* Returns the last value with that name, or null. */
struct bytes api_parameter(const struct api_parameters *p, const char *name);
/* Leaves *value unchanged if the parameter is absent. Fails with ERR_MALFORMED unless it is an integer from 0 to `max`. */
enum err api_parameter_number(const struct api_parameters *p, const char *name, int64_t max,
                              int64_t *value);
