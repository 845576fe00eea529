/* tests/fuzz/protobuf_forms.h: what must hold for every Protobuf schema that parses.
 *
 * Its stored and its normalized text parse again, the stored text prints as itself, and the schema is compatible with it.
 */
#pragma once

#include "protocol/registry/protobuf/protobuf.h"

enum { FORMS_BYTES_MAX = 256 << 20 };

/* Returns the printed schema, or null if a limit is exceeded. */
static inline struct bytes printed(struct arena *arena, const struct schema *s,
                                   enum schema_form form)
{
    struct buf out;

    buf_init(&out, SCHEMA_TEXT_BYTES_MAX);

    struct bytes text = protobuf_format.print(s, form, arena, &out) == OK
                            ? arena_copy(arena, buf_view(&out))
                            : BYTES_NULL;

    buf_deinit(&out);
    return text;
}

static inline void check_forms(struct arena *arena, struct bytes text, bool is_stored)
{
    struct schema_source source = {.text = text, .is_stored = is_stored};
    struct schema_comparison c = {0};

    if (protobuf_format.parse(arena, &source, &c.writer) != OK) {
        return;
    }
    source.text = printed(arena, c.writer, SCHEMA_FORM_STORED);
    if (source.text.at == NULL) {
        return;
    }
    ASSERT(protobuf_format.parse(arena, &source, &c.reader) == OK);
    ASSERT(bytes_equal(printed(arena, c.reader, SCHEMA_FORM_STORED), source.text));
    ASSERT(protobuf_format.compare(&c, arena) == OK && (c.finding_count == 0 || is_stored));
    (void)printed(arena, c.writer, SCHEMA_FORM_SERIALIZED);
    source.text = printed(arena, c.writer, SCHEMA_FORM_NORMALIZED);
    ASSERT(protobuf_format.parse(arena, &source, &c.reader) == OK || is_stored);
}
