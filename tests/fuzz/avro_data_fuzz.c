/* tests/fuzz/avro_data_fuzz.c: a value for an Avro schema, as a payload and as JSON.
 *
 * If the input's first line is a schema, the rest is the value. Otherwise all of it is, for a built-in schema with every kind of
 * type. The JSON of a valid payload must be accepted again, and what JSON is encoded to must be valid.
 */
#include "protocol/registry/avro/avro.h"

enum { MEMORY_BYTES_MAX = 64 << 20, OUTPUT_BYTES_MAX = 1 << 18 };

static const char built_in[] =
    "{\"type\":\"array\",\"items\":[\"null\",\"boolean\",\"float\",\"double\",\"string\","
    "{\"type\":\"int\",\"logicalType\":\"date\"},"
    "{\"type\":\"long\",\"logicalType\":\"timestamp-nanos\"},"
    "{\"type\":\"bytes\",\"logicalType\":\"decimal\",\"precision\":200,\"scale\":3},"
    "{\"type\":\"fixed\",\"name\":\"U\",\"size\":16,\"logicalType\":\"uuid\"},"
    "{\"type\":\"enum\",\"name\":\"E\",\"symbols\":[\"A\",\"B\"]},"
    "{\"type\":\"array\",\"items\":\"null\"},"
    "{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"r\",\"default\":null,"
    "\"type\":[\"null\",\"int\",{\"type\":\"map\",\"values\":\"R\"}]}]}]}";

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The result is in the arena. */
static enum err convert(struct arena *arena, const struct schema *s, bool is_json,
                        struct bytes *value)
{
    struct buf out;

    buf_init(&out, OUTPUT_BYTES_MAX);

    enum err e = is_json ? avro_format.from_json(s, BYTES_NULL, *value, arena, &out)
                         : avro_format.to_json(s, *value, arena, &out);

    *value = arena_copy(arena, buf_view(&out));
    buf_deinit(&out);
    return e;
}

static void check_payload(struct arena *arena, const struct schema *s, struct bytes value)
{
    if (convert(arena, s, false, &value) != OK) {
        return;
    }
    /* The first round may drop entries of a map that repeat a key. */
    struct bytes texts[2];

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        enum err e = convert(arena, s, true, &value);

        e = e == OK ? convert(arena, s, false, &value) : e;
        ASSERT(e != ERR_MALFORMED);
        if (e != OK) {
            return;
        }
        texts[i] = value;
    }
    ASSERT(bytes_equal(texts[0], texts[1]));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes all = {data, size};
    ptrdiff_t end = size == 0 ? -1 : bytes_find(all, '\n');
    struct schema_source source = {.text = bytes_slice(all, 0, end < 0 ? 0 : (size_t)end),
                                   .is_stored = true};
    struct bytes value = bytes_slice(all, source.text.len + 1, size);
    const struct schema *s = NULL;
    struct arena arena;

    arena_init(&arena, MEMORY_BYTES_MAX);
    if (avro_format.parse(&arena, &source, &s) != OK) {
        source.text = bytes_of(built_in);
        value = all;
        ASSERT(avro_format.parse(&arena, &source, &s) == OK);
    }
    check_payload(&arena, s, value);
    if (convert(&arena, s, true, &value) == OK) {
        ASSERT(avro_format.validate(s, value, &arena) != ERR_MALFORMED);
        check_payload(&arena, s, value);
    }
    arena_deinit(&arena);
    return 0;
}
