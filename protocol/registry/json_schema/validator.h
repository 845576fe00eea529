/* protocol/registry/json_schema/validator.h: the state of one validation, shared by validate.c and validate_values.c.
 *
 * A check returns true if the value matches. Otherwise it has set `mismatch` or `err`. Once `err` is set, no result means anything.
 */
#pragma once

#include "base/hash_map.h"
#include "protocol/registry/json_schema/mismatch.h"
#include "protocol/registry/json_schema/pattern.h"

struct validator {
    const struct json_schema *schema;
    struct arena *scratch;
    struct schema_search search; /* its step budget limits the whole validation */
    enum err err;
    struct mismatch mismatch;
    int32_t nesting;  /* nesting depth of the subschemas being applied */
    int32_t trials;   /* how many of the subschemas being applied are alternatives */
    struct buf marks; /* a stack of flags: which items or members of a value have been evaluated */
    /* Cached results of references that were costly to check within an alternative. */
    struct map results;
};

enum { NO_MARKS = -1 };

/* A subschema being applied to a value. */
struct visit {
    const struct visit *outer;
    const struct subschema *schema;
    const struct json_node *value;
    int32_t depth; /* nesting depth of the value */
    /* Where the value's flags begin in validator.marks; NO_MARKS if no flags are needed. */
    ptrdiff_t marks;
};

typedef bool rule_check(struct validator *v, const struct visit *at, const struct rule *rule);

/* Returns false if the work allowed is used up, or `err` is set. */
static inline bool validator_spend(struct validator *v, int64_t steps)
{
    v->search.steps -= steps;
    if (v->search.steps < 0 && v->err == OK) {
        v->err = ERR_LIMIT;
    }
    return v->err == OK;
}

/* Records a mismatch, and returns false. */
static inline bool validator_reject(struct validator *v, const struct visit *at,
                                    const struct rule *rule, int64_t found)
{
    v->mismatch =
        (struct mismatch){.rule = rule, .value = at->value, .depth = at->depth, .found = found};
    return false;
}

/* True if the pattern is found in the text. Sets no mismatch. */
bool validator_search(struct validator *v, const struct schema_pattern *pattern, struct bytes text);
/* True if the object has all the properties in `names`, an array of strings. */
bool validator_has_all(struct validator *v, const struct visit *at, const struct rule *rule,
                       const struct json_node *names);
/* The check of a keyword that has no subschemas; NULL for other keywords. */
rule_check *validator_value_check(enum keyword keyword);
