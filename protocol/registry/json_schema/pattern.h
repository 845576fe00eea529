/* protocol/registry/json_schema/pattern.h: the regular expressions of `pattern` and `patternProperties` (ECMA-262).
 *
 * A compiled pattern lives in an arena, needs no cleanup, and may be used by several threads at once.
 */
#pragma once

#include "base/arena.h"

struct schema_pattern;
struct schema_matcher;

/* Returns ERR_MALFORMED if the text is invalid in every dialect, such as an unclosed bracket. Returns
 * ERR_UNSUPPORTED if it may be valid but cannot be run. Can fail with ERR_NOMEM. */
enum err schema_pattern_compile(struct arena *arena, struct bytes text,
                                const struct schema_pattern **out);

/* The state of a series of searches on one thread. Begin with only `steps` set. */
struct schema_search {
    int64_t steps; /* the work that is still allowed; the caller may spend from it too */
    struct schema_matcher *matcher;
};

/* Searches for the pattern anywhere in `text`, which must be valid UTF-8. Returns ERR_LIMIT if the steps run out
 * or the match needs too much memory. Can also fail with ERR_NOMEM. Neither error sets err_reason(). */
enum err schema_pattern_search(const struct schema_pattern *p, struct bytes text,
                               struct schema_search *search, bool *found);
void schema_search_deinit(struct schema_search *search);
