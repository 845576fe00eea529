/* broker/registry/validation/schema_cache.h: parsed schemas, of which the least recently used are dropped first.
 *
 * An entry is used only while the store has the same schema and the same referenced schemas, so a hard delete followed by an import
 * is noticed. One thread at a time.
 */
#pragma once

#include "base/hash_map.h"
#include "base/list.h"
#include "broker/image/schema_store.h"
#include "protocol/registry/schema_format.h"

/* A store, and a number that differs whenever the store does, such as its image's version. */
struct schema_view {
    const struct schema_store *store;
    int64_t version;
};

struct schema_cache {
    /* Set by the owner; the rest starts as zero. */
    /* The size limit of all entries together. The two newest entries, for a key and a value, stay
     * even if they exceed it. */
    size_t bytes_max;
    size_t entry_bytes_max; /* of one parsed schema with its references */
    size_t text_bytes_max;  /* of the texts that one call may parse */

    uint64_t drops; /* entries freed so far; a result is valid until this changes */
    uint64_t parses;
    size_t bytes;
    struct map entries;
    struct list by_use;
};

/* `stored` is a schema of the view. The function parses it only if `may_parse` is set.
 * ERR_AGAIN: the schema is not cached and may not be parsed, or has more text than text_bytes_max. ERR_NOMEM.
 * ERR_UNSUPPORTED, with err_reason(): it cannot be parsed, for example because a referenced version is gone. */
enum err schema_cache_get(struct schema_cache *cache, struct schema_view view,
                          const struct stored_schema *stored, bool may_parse,
                          const struct schema **out);
void schema_cache_clear(struct schema_cache *cache);
