/* tests/unit/protobuf_parse.h: what the tests of Protobuf schemas share. */
#pragma once

#include "protocol/registry/protobuf/protobuf.h"
#include "tests/harness/test.h"

#define PROTO3 "syntax='proto3';"

enum { PROTO_TEST_BYTES_MAX = 256 << 20 };

/* These fail the test on an error. Their results live in `arena`, and texts end with a NUL. */
/* `dependency` is NULL, or the text of the reference "d.proto". */
const struct schema *proto_parse(struct arena *arena, const char *text, const char *dependency);
const struct schema *proto_parse_stored(struct arena *arena, const char *text);
const char *proto_print(struct arena *arena, const struct schema *s, enum schema_form form);
const char *proto_to_json(struct arena *arena, const struct schema *s, struct bytes payload);
struct bytes proto_from_json(struct arena *arena, const struct schema *s, const char *message,
                             const char *json);
/* `before`, then `count` times `unit` with each # replaced by a number from 1 on, then `after`. */
const char *proto_repeat(struct arena *arena, const char *before, const char *unit, int count,
                         const char *after);
/* Replaces each ' with ". */
const char *proto_json(struct arena *arena, const char *text);
/* Checks the code, and that err_reason() contains `reason`. */
void proto_check_error(enum err got, enum err want, const char *reason);
void proto_check_refused(struct bytes text, enum err want, const char *reason);
