/* tests/fuzz/avro_schema_fuzz.c: the text of one or two Avro schemas, separated by a line feed.
 *
 * The second may use the types of the first. Every form of a valid schema must parse again, and the stored form must not change
 * after that. The two schemas are also compared.
 */
#include "protocol/registry/avro/avro.h"

enum { MEMORY_BYTES_MAX = 256 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Replaces the source's text with the printed form, and parses it. */
static const struct schema *reparse(struct arena *arena, const struct schema *s,
                                    enum schema_form form, struct schema_source *source)
{
    struct buf text;

    buf_init(&text, MEMORY_BYTES_MAX);
    ASSERT(avro_format.print(s, form, arena, &text) == OK);
    source->text = arena_copy(arena, buf_view(&text));
    source->is_stored = true;
    buf_deinit(&text);

    enum err e = avro_format.parse(arena, source, &s);

    ASSERT(e == OK || source->text.len > SCHEMA_TEXT_BYTES_MAX);
    return e == OK ? s : NULL;
}

static const struct schema *check(struct arena *arena, struct schema_source source)
{
    const struct schema *s = NULL;

    if (avro_format.parse(arena, &source, &s) != OK) {
        source.is_stored = true;
        if (avro_format.parse(arena, &source, &s) != OK) {
            return NULL;
        }
    }
    (void)reparse(arena, s, SCHEMA_FORM_NORMALIZED, &source);
    (void)reparse(arena, s, SCHEMA_FORM_INDENTED, &source);
    (void)reparse(arena, s, SCHEMA_FORM_RESOLVED, &source);

    /* As in Java, the first round moves an alias without a namespace into its type's namespace. */
    const struct schema *again = reparse(arena, s, SCHEMA_FORM_STORED, &source);

    again = again != NULL ? reparse(arena, again, SCHEMA_FORM_STORED, &source) : NULL;
    if (again != NULL) {
        struct bytes stored = source.text;

        (void)reparse(arena, again, SCHEMA_FORM_STORED, &source);
        ASSERT(bytes_equal(stored, source.text));
    }
    return s;
}

static void compare(struct arena *arena, const struct schema *reader, const struct schema *writer)
{
    struct schema_comparison c = {.reader = reader, .writer = writer};

    if (reader == NULL || writer == NULL || avro_format.compare(&c, arena) != OK) {
        return;
    }
    for (int32_t i = 0; i < c.finding_count; i++) {
        ASSERT(c.findings[i].path.len > 0 && c.findings[i].description.len > 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes all = {data, size};
    ptrdiff_t end = size == 0 ? -1 : bytes_find(all, '\n');
    struct schema_source one = {.text = bytes_slice(all, 0, end < 0 ? size : (size_t)end)};
    struct schema_source two = {.text = bytes_slice(all, one.text.len + 1, size)};
    struct arena arena;

    arena_init(&arena, MEMORY_BYTES_MAX);

    struct schema_reference first = {BYTES("first"), check(&arena, one)};
    const struct schema *second = check(&arena, two);

    if (first.schema != NULL && second == NULL) {
        two.references = &first;
        two.reference_count = 1;
        second = check(&arena, two);
    }
    compare(&arena, first.schema, second);
    compare(&arena, second, first.schema);
    arena_deinit(&arena);
    return 0;
}
