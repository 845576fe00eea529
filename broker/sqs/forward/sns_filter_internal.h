/* broker/sqs/forward/sns_filter_internal.h: a compiled filter policy. For sns_filter_compile.c and sns_filter_match.c only. */
#pragma once

#include "base/json/json_tree.h"
#include "broker/sqs/forward/sns_filter.h"

#include <float.h>

enum sns_operator {
    SNS_IS_NULL,
    SNS_IS_BOOLEAN,
    SNS_EQUALS,
    SNS_EQUALS_IGNORING_CASE,
    SNS_PREFIX,
    SNS_SUFFIX,
    SNS_WILDCARD,
    SNS_IN_RANGE,
    SNS_IN_NETWORK,
    SNS_EXISTS,
    SNS_ANYTHING_BUT,
};

/* One entry in the array of a key. */
struct sns_test {
    enum sns_operator op;
    bool is_true;                    /* SNS_IS_BOOLEAN, SNS_EXISTS */
    struct bytes text;               /* the string, or the network's address */
    int64_t low, high;               /* SNS_IN_RANGE: inclusive, in millionths */
    int prefix_bits;                 /* SNS_IN_NETWORK */
    const struct sns_test *excluded; /* SNS_ANYTHING_BUT */
    int32_t excluded_count;
};

struct sns_condition {
    enum { SNS_ALL_OF, SNS_ANY_OF, SNS_KEY } kind;
    int32_t count; /* the number of parts or tests */
    const struct sns_condition *parts;
    struct bytes path; /* SNS_KEY: the names of nested keys, joined by dots */
    const struct sns_test *tests;
};

struct sns_filter {
    enum sns_filter_scope scope;
    struct sns_condition root;
};

/* Converts a number to millionths. Numbers far outside the range of a policy are clamped. */
static inline int64_t sns_millionths(double number)
{
    const double limit = 1e12;

    /* Without the last factor, a rounding error would make 1.000001 a millionth too small. */
    return (int64_t)(MAX(MIN(number, limit), -limit) * 1e6 * (1 + DBL_EPSILON));
}
