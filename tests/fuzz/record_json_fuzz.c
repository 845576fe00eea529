/* tests/fuzz/record_json_fuzz.c: a line of `produce --input jsonl`.
 *
 * PASSES   A record that parses is unchanged after being printed and parsed again.
 */
#include "tools/records/record_json.h"

#include <stdlib.h>

enum { ARENA_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool same(struct bytes a, struct bytes b)
{
    return (a.at == NULL) == (b.at == NULL) && bytes_equal(a, b);
}

static void check_printed(struct arena *arena, const struct record_json *r)
{
    struct record_json again;
    char *text = NULL;
    size_t len = 0;
    FILE *f = open_memstream(&text, &len);

    ASSERT(f != NULL);
    enum err e = record_json_print(f, arena, r);
    ASSERT(e == OK);
    (void)fclose(f);
    e = record_json_parse(arena, (struct bytes){(const uint8_t *)text, len}, &again);
    ASSERT(e == OK);
    ASSERT(same(r->key, again.key) && same(r->value, again.value));
    ASSERT(r->partition == again.partition && r->timestamp_ms == again.timestamp_ms);
    ASSERT(r->header_count == again.header_count);
    for (int32_t i = 0; i < r->header_count; i++) {
        ASSERT(same(r->headers[i].key, again.headers[i].key));
        ASSERT(same(r->headers[i].value, again.headers[i].value));
    }
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct arena arena;
    struct record_json r;

    arena_init(&arena, ARENA_BYTES);
    if (record_json_parse(&arena, (struct bytes){data, size}, &r) == OK) {
        /* These fields can be printed only if a decoder has set them. */
        r.key_decoded = r.value_decoded = (struct record_decoded){0};
        check_printed(&arena, &r);
    }
    arena_deinit(&arena);
    return 0;
}
