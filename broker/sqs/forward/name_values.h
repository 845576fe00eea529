/* broker/sqs/forward/name_values.h: one type for the lists of attributes and tags in metadata records and requests.
 *
 * The generator makes a type for each such list. All have the layout of struct name_values, so NAME_VALUES() views any of them, and
 * NAME_VALUES_STORE() assigns one. Lists are immutable: a change makes a copy. Any thread.
 */
#pragma once

#include "base/arena.h"

struct message_tag;

struct __attribute__((may_alias)) name_value {
    struct bytes name, value;
    struct message_tag *unknown_tags;
};

struct name_values {
    struct name_value *at;
    int32_t len;
};

#define NAME_VALUES_CHECK(list) \
    sizeof(char[sizeof(*(list).at) == sizeof(struct name_value) ? 1 : -1])
#define NAME_VALUES(list) \
    ((void)NAME_VALUES_CHECK(list), (struct name_values){(void *)(list).at, (list).len})
#define NAME_VALUES_STORE(list, values) \
    ((void)NAME_VALUES_CHECK(list), (list).at = (void *)(values).at, (list).len = (values).len)

/* Returns null if the name is absent. */
struct bytes name_values_find(struct name_values list, struct bytes name);
struct bytes name_values_get(struct name_values list, const char *name);
/* True if the value is "true", in any case. */
bool name_values_is_true(struct name_values list, const char *name);

/* Returns a copy in which `changes` replace the entries with their names, or are appended. A null value removes the entry. Of two changes
 * with one name the last counts. The texts are not copied. The result is empty if the arena is exhausted. */
struct name_values name_values_merge(struct arena *arena, struct name_values list,
                                     struct name_values changes);
/* Like name_values_merge(), for one change. */
struct name_values name_values_with(struct arena *arena, struct name_values list, struct bytes name,
                                    struct bytes value);
