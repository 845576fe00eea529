/* protocol/registry/protobuf/builtin.h: the files that a schema can import without a reference.
 *
 * They are Google's well-known and common types, and Confluent's metadata and decimal types.
 */
#pragma once

#include "protocol/registry/protobuf/tree.h"

struct protobuf_builtin {
    const char *path, *package;
    const char *imports[2];
    const char *declarations[3]; /* in parts, because C limits the length of a literal */
};

/* The file at `index`, or NULL after the last. */
const struct protobuf_builtin *protobuf_builtin_at(size_t index);
/* Builds the file's tree, without linking it. NULL if the arena is exhausted. */
struct protobuf_file *protobuf_builtin_parse(struct arena *arena,
                                             const struct protobuf_builtin *builtin);
/* Recognizes a linked type by its full name and its fields, so also when it comes from a reference. */
enum protobuf_well_known protobuf_well_known_of(const struct protobuf_type *type);
