/* protocol/registry/protobuf/parse.h: the grammar of .proto files. Errors are left in the lexer. */
#pragma once

#include "protocol/registry/protobuf/lexer.h"

/* Reads a whole file into the cleared `file`, without linking it. */
void protobuf_parse_file(struct protobuf_lexer *l, struct protobuf_file *file);
/* Reads a field from its type to its name, and adds it to `scope`. NULL if the arena is exhausted. */
struct protobuf_field *protobuf_parse_field_head(struct protobuf_lexer *l,
                                                 struct protobuf_type *scope,
                                                 struct protobuf_list *fields);
/* Adds a nested type to `scope`. NULL if the arena is exhausted. */
struct protobuf_type *protobuf_add_type(struct arena *arena, struct protobuf_type *scope);

/* Reads `name = value;` after the word `option`. */
void protobuf_parse_option(struct protobuf_lexer *l, struct protobuf_list *options);
/* Reads `[name = value, ...]` if it follows. `default` and `json_name` go to `field`, unless that is NULL. */
void protobuf_parse_option_list(struct protobuf_lexer *l, struct protobuf_list *options,
                                struct protobuf_field *field);
