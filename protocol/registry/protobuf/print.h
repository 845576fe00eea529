/* protocol/registry/protobuf/print.h: writes a file as .proto text, in the layout of Confluent's registry. */
#pragma once

#include "protocol/registry/protobuf/tree.h"

/* Appends the stored or the normalized form. Only the normalized form needs a linked file. Returns ERR_LIMIT if
 * `out` is full. The caller must check whether `scratch` is exhausted. */
enum err protobuf_print(const struct protobuf_file *file, bool normalizes, struct arena *scratch,
                        struct buf *out);
