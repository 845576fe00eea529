/* protocol/registry/protobuf/descriptor.h: a file as a binary FileDescriptorProto. */
#pragma once

#include "protocol/registry/protobuf/encoding.h"

/* Builds an unlinked tree in the cleared `file`. It borrows from `descriptor`. Can fail with ERR_MALFORMED or
 * ERR_LIMIT. The caller must check whether the arena is exhausted. */
enum err protobuf_descriptor_read(struct arena *arena, struct bytes descriptor,
                                  struct protobuf_file *file);
/* Appends the descriptor of a linked file. Returns ERR_LIMIT if `out` is full. The caller must check whether
 * `scratch` is exhausted. */
enum err protobuf_descriptor_write(const struct protobuf_file *file, struct arena *scratch,
                                   struct buf *out);
