/* broker/image/schema_redirect.h: makes a schema follow a version that gets another number. Any thread. */
#pragma once

#include "base/arena.h"
#include "broker/image/schema_store.h"

/* Replaces s->references with a copy in `arena`, in which those to `old` name `version`. The GUID stays, because records may carry it.
 * Returns false if the arena is exhausted. */
static inline bool schema_redirect(struct stored_schema *s, struct stored_version old,
                                   int32_t version, struct arena *arena)
{
    struct stored_reference *all = ARENA_ARRAY(arena, struct stored_reference, s->reference_count);

    if (all == NULL) {
        return false;
    }
    for (int32_t i = 0; i < s->reference_count; i++) {
        all[i] = s->references[i];
        if (all[i].version == old.version && bytes_equal(all[i].target, old.subject)) {
            all[i].version = version;
        }
    }
    s->references = all;
    return true;
}
