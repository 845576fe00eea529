/* broker/registry/validation/subject_name.h: the subject under which a topic's schemas must be registered. Any thread. */
#pragma once

#include "base/arena.h"
#include "broker/image/image.h"
#include "broker/image/schema_store.h"

/* The subject that the strategy names. SUBJECT_BY_TOPIC ignores `record_name`. Null if the arena is exhausted. */
struct bytes subject_name(struct bytes topic, const struct validation_settings *settings,
                          bool is_key, struct bytes record_name, struct arena *arena);

/* The qualified subject that `subject` is an alias of, or else `subject`. Check the arena for exhaustion. */
struct bytes subject_follow_alias(const struct schema_store *store, struct bytes subject,
                                  struct arena *arena);

static inline enum subject_strategy subject_strategy_of(const struct validation_settings *settings,
                                                        bool is_key)
{
    return is_key ? settings->key_strategy : settings->value_strategy;
}
