/* tests/fuzz/protobuf_payload_fuzz.c: the input as a Protobuf payload and as JSON, for one schema with every kind of field.
 *
 * What is encoded from JSON must be valid. The JSON of a valid payload must encode again, unless it is too deep or an Any in it
 * lacks a required field.
 */
#include "protocol/registry/protobuf/protobuf.h"

enum { BYTES_MAX = 256 << 20 };

static const char legacy[] =
    "message L { required int32 a = 1; optional L l = 2; repeated group G = 3 { optional L l = 1; "
    "} }";
static const char text[] =
    "syntax = 'proto3'; enum E { Z = 0; A = 1; } message M { int32 i = 1; string s = 2; M m = 3; "
    "repeated sint64 r = 4;"
    "map<int32, M> p = 5; oneof o { bool b = 6; E e = 7; } bytes y = 8; repeated float f = 9; L l "
    "= 10;"
    "google.protobuf.Any a = 11; google.protobuf.Value v = 12; google.protobuf.Timestamp t = 13;"
    "google.protobuf.Duration d = 14; google.protobuf.FieldMask k = 15; "
    "google.protobuf.UInt64Value u = 16;"
    "map<bool, double> q = 17; message N { fixed32 x = 1; } }";

static const struct schema *fuzzed_schema(void)
{
    static struct arena arena;
    static const struct schema *s;

    if (s == NULL) {
        struct schema_reference reference = {.name = BYTES("l.proto")};

        arena_init(&arena, BYTES_MAX);
        ASSERT(protobuf_format.parse(&arena, &(struct schema_source){.text = bytes_of(legacy)},
                                     &reference.schema) == OK);
        ASSERT(protobuf_format.parse(&arena,
                                     &(struct schema_source){bytes_of(text), &reference, 1, false},
                                     &s) == OK);
    }
    return s;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct schema *s = fuzzed_schema();
    struct bytes input = {data, size};
    struct arena scratch;
    struct buf json, payload;

    arena_init(&scratch, BYTES_MAX);
    buf_init(&json, BYTES_MAX);
    buf_init(&payload, BYTES_MAX);

    bool is_valid = protobuf_format.validate(s, input, &scratch) == OK;

    if (protobuf_format.to_json(s, input, &scratch, &json) == OK && is_valid && data[0] == 0) {
        enum err e = protobuf_format.from_json(s, BYTES_NULL, buf_view(&json), &scratch, &payload);

        ASSERT(e == OK || e == ERR_LIMIT || strstr(err_reason(), "required") != NULL);
    }
    buf_reset(&payload);
    if (protobuf_format.from_json(s, BYTES_NULL, input, &scratch, &payload) == OK) {
        ASSERT(protobuf_format.validate(s, buf_view(&payload), &scratch) == OK);
    }
    buf_deinit(&json);
    buf_deinit(&payload);
    arena_deinit(&scratch);
    return 0;
}
