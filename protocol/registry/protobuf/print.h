/* protocol/registry/protobuf/print.h: writes a file as .proto text, in the layout of Confluent's registry. */
#pragma once

#include "protocol/registry/protobuf/tree.h"

/* Appends the stored or the normalized form. Only the normalized form needs a linked file. ERR_LIMIT if `out` is full; the caller
 * checks `scratch`. */
enum err protobuf_print(const struct protobuf_file *file, bool normalizes, struct arena *scratch,
                        struct buf *out);
