/* protocol/registry/protobuf/normalize.h: one notation for options, numbers and extensions. Results live in `arena`; the caller checks it. */
#pragma once

#include "protocol/registry/protobuf/tree.h"

/* Returns linked options sorted by full name, with the assignments to one extension merged into one value. */
struct protobuf_list protobuf_normalize_options(struct arena *arena, struct protobuf_list options);
/* Returns a number in decimal without an exponent or needless zeros. Any other word is returned as it is. */
struct bytes protobuf_normalize_number(struct arena *arena, struct bytes word);
/* Returns one `extend` block for each extended message, in the order of first appearance. */
struct protobuf_list protobuf_join_extends(struct arena *arena, struct protobuf_list extends);
