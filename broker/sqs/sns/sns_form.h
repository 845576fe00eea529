/* broker/sqs/sns/sns_form.h: the parameters of an SNS request (application/x-www-form-urlencoded).
 *
 * Lists and maps are flattened into names such as "Attributes.entry.1.key". sns_form_list() turns them back into one form for each
 * item. Everything is allocated in the caller's arena, or points into the parsed text. Any thread.
 */
#pragma once

#include "base/arena.h"

enum { SNS_FORM_FIELDS_MAX = 4096 };

struct sns_field {
    struct bytes name, value; /* decoded; a value can have any bytes */
};

/* All parameters, or those of one list item. */
struct sns_form {
    const struct sns_field *fields; /* sorted by name */
    int32_t count;
    size_t prefix_len; /* the start of the names that identifies the list item */
};

/* Fails with ERR_MALFORMED or ERR_LIMIT, which err_reason() explains, or with ERR_NOMEM. */
enum err sns_form_parse(struct arena *arena, struct bytes text, struct sns_form *out);

/* Returns a parameter's value, or null if it is absent. In an item of a list of strings, the value's name is "". */
struct bytes sns_form_get(const struct sns_form *form, const char *name);

/* Returns the items of a list such as "Tags.member", in the order of their numbers. There are none if the arena is exhausted. */
const struct sns_form *sns_form_list(struct arena *arena, const struct sns_form *form,
                                     const char *name, int32_t *count);
