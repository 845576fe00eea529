/* protocol/registry/json_schema/comparer.h: the state of one comparison, shared by the compare*.c files.
 *
 * A function that compares returns true if the reader accepts what the writer allows. Otherwise it has reported why, unless the
 * comparison is only a trial. Once `err` is set, no result means anything.
 */
#pragma once

#include "protocol/registry/json_schema/pattern.h"
#include "protocol/registry/json_schema/shape.h"

struct comparer {
    struct schema_comparison *result;
    struct arena *scratch;
    const char *writer, *reader; /* "the old schema" and "the new schema", in either order */
    struct schema_search search; /* its step budget limits the whole comparison */
    enum err err;
    struct shapes shapes;
    struct map pairs; /* the verdicts on shapes that references lead to */
    struct pair *deferred;
    int32_t nesting;
    int32_t trials; /* above 0, nothing is reported and the first difference ends a comparison */
    int32_t pass;
    bool needs_another_pass;
};

/* A place in the schema, as a list on the stack. NULL is the root. */
struct schema_path {
    const struct schema_path *outer;
    const char *keyword;
    struct bytes name; /* after the keyword; may be null */
};

/* Two shapes at the same place. */
struct sides {
    struct shape *writer, *reader;
    const struct schema_path *path;
};

/* ---- comparer.c ---- */

/* Charges `steps` to the work limit. False if the comparison should stop: after an error, or because a trial has
 * failed (`ok` is false). */
bool comparer_continues(struct comparer *k, bool ok, int64_t steps);
/* Reports a finding and returns false. The description is the name of the value at `path`, followed by the formatted text. */
bool comparer_report(struct comparer *k, const char *kind, const struct schema_path *path,
                     const char *format, ...) PRINTF_LIKE(4, 5);

/* ---- compare.c ---- */

bool compare_subschemas(struct comparer *k, const struct subschema *writer,
                        const struct subschema *reader, const struct schema_path *path);
bool compare_shapes(struct comparer *k, const struct sides *at);
bool compare_as_trial(struct comparer *k, struct shape *writer, struct shape *reader);
/* Reports TYPE_CHANGED, unless the change is one that Confluent allows. */
bool compare_kinds(struct comparer *k, const struct sides *at);

/* Compares two shapes of which at least one is an allOf, anyOf or oneOf. Defined in compare_combined.c. */
bool compare_combined(struct comparer *k, const struct sides *at);

/* ---- compare_containers.c ---- */
bool compare_objects(struct comparer *k, const struct sides *at);
bool compare_arrays(struct comparer *k, const struct sides *at);

/* ---- compare_values.c ---- */

/* Compares the minimum and maximum sizes or values that apply to the kind of both sides. */
bool compare_bounds(struct comparer *k, const struct sides *at);
bool compare_numbers(struct comparer *k, const struct sides *at);
bool compare_strings(struct comparer *k, const struct sides *at);
/* Compares two enums or two constants. */
bool compare_listed(struct comparer *k, const struct sides *at);
