/* tests/fuzz/json_payload_fuzz.c: payloads for JSON Schemas.
 *
 * FORMAT   A schema on the first line, and then a payload. Converting a payload must not change the verdict on it.
 */
#include "protocol/registry/json_schema/json_schema.h"

enum { ARENA_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, size};
    struct bytes line = bytes_slice(input, 0, (size_t)(bytes_find(input, '\n') + 1));
    struct bytes payload = bytes_slice(input, line.len, size);
    struct schema_source source = {.text = line};
    const struct schema *s;
    struct arena arena;
    struct buf out;

    arena_init(&arena, ARENA_BYTES);
    buf_init(&out, ARENA_BYTES);
    if (json_schema_format.parse(&arena, &source, &s) == OK) {
        if (json_schema_format.from_json(s, BYTES_NULL, payload, &arena, &out) == OK) {
            ASSERT(json_schema_format.validate(s, buf_view(&out), &arena) != ERR_MALFORMED);
        }
        (void)json_schema_format.to_json(s, payload, &arena, &out);
        ASSERT(bytes_find(buf_view(&out), '\n') < 0);
    }
    buf_deinit(&out);
    arena_deinit(&arena);
    return 0;
}
