/* protocol/registry/protobuf/link.h: resolves the names in a parsed file, and builds its indexes. */
#pragma once

#include "protocol/registry/protobuf/tree.h"

enum { PROTOBUF_DEPENDENCIES_MAX = 1000 }; /* direct and indirect references of one schema */

/* Only the references and `is_stored` of `source` are used. A stored schema may have unknown types and duplicates,
 * which a new one may not. Can fail with ERR_MALFORMED or ERR_LIMIT. The caller must check whether the arena is
 * exhausted. */
enum err protobuf_link(struct arena *arena, struct protobuf_file *file,
                       const struct schema_source *source);
