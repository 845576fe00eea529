/* protocol/registry/json_schema/string_format.h: the values of the `format` keyword. */
#pragma once

#include "base/bytes.h"

struct string_format {
    const char *name;
    bool (*matches)(
        struct bytes text); /* takes linear time; NULL if the format cannot be checked */
};

/* NULL for a name that the drafts do not define, such as "int64". */
const struct string_format *string_format_named(struct bytes name);
