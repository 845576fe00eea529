/* tests/fuzz/json_schema_fuzz.c: the texts of JSON Schemas.
 *
 * FORMAT   Two schemas, one per line. The second may refer to the first as "r". A schema must be compatible with its stored
 *          form, and what is compatible must be so under the LENIENT policy too.
 */
#include "protocol/registry/json_schema/json_schema.h"

enum { ARENA_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The number of findings; -1 at a limit. */
static int32_t findings(struct arena *arena, const struct schema *writer,
                        const struct schema *reader, bool is_lenient)
{
    struct schema_comparison c = {.reader = reader, .writer = writer, .is_lenient = is_lenient};

    return json_schema_format.compare(&c, arena) == OK ? c.finding_count : -1;
}

static const struct schema *parse(struct arena *arena, struct schema_source source)
{
    const struct schema *s = NULL, *again;
    struct buf text;

    if (json_schema_format.parse(arena, &source, &s) != OK) {
        source.is_stored = true;
        return json_schema_format.parse(arena, &source, &s) == OK ? s : NULL;
    }
    buf_init(&text, ARENA_BYTES);
    ASSERT(json_schema_format.print(s, SCHEMA_FORM_STORED, arena, &text) == OK);
    source.text = buf_view(&text);
    source.is_stored = true;
    enum err e = json_schema_format.parse(arena, &source, &again);
    ASSERT(e != ERR_MALFORMED);
    ASSERT(e != OK || findings(arena, s, again, false) <= 0);
    buf_deinit(&text);
    return s;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = {data, size};
    struct bytes line = bytes_slice(input, 0, (size_t)(bytes_find(input, '\n') + 1));
    struct bytes rest = bytes_slice(input, line.len, size);
    struct arena arena;

    arena_init(&arena, ARENA_BYTES);
    const struct schema *first = parse(&arena, (struct schema_source){.text = line});
    const struct schema_reference reference = {BYTES("r"), first};
    const struct schema *second =
        parse(&arena, (struct schema_source){rest, &reference, first != NULL, false});

    if (first != NULL && second != NULL) {
        ASSERT(findings(&arena, first, second, false) != 0 ||
               findings(&arena, first, second, true) <= 0);
        ASSERT(findings(&arena, second, first, true) <= 0 ||
               findings(&arena, second, first, false) != 0);
    }
    arena_deinit(&arena);
    return 0;
}
