/* protocol/registry/protobuf/descriptor.h: a file as a binary FileDescriptorProto. */
#pragma once

#include "protocol/registry/protobuf/encoding.h"

/* Builds an unlinked tree in the cleared `file`. It borrows from `descriptor`. ERR_MALFORMED, ERR_LIMIT; the caller checks the
 * arena. */
enum err protobuf_descriptor_read(struct arena *arena, struct bytes descriptor,
                                  struct protobuf_file *file);
/* Appends the descriptor of a linked file. ERR_LIMIT if `out` is full; the caller checks `scratch`. */
enum err protobuf_descriptor_write(const struct protobuf_file *file, struct arena *scratch,
                                   struct buf *out);
