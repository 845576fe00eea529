/* protocol/registry/schema_finding.c: formats a finding into the scratch arena.
 *
 * Descriptions quote names from schemas, and are later written as JSON, so they must stay valid UTF-8 when they are cut.
 */
#include "protocol/registry/schema_finding.h"

#include "base/text.h"

#include <stdarg.h>
#include <stdio.h>

static struct bytes copy_or_empty(struct arena *scratch, struct bytes text)
{
    struct bytes copy = arena_copy(scratch, text);

    return copy.at == NULL ? BYTES("") : copy;
}

void schema_finding_add(struct schema_comparison *c, struct arena *scratch,
                        struct schema_finding finding, const char *format, ...)
{
    char text[SCHEMA_DESCRIPTION_BYTES_MAX + 1];
    va_list arguments;

    if (c->finding_count == SCHEMA_FINDINGS_MAX) {
        return;
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);

    struct bytes description = bytes_of(text);
    size_t len = 0;
    while (len < description.len && text_character(bytes_slice(description, len, SIZE_MAX)) > 0) {
        len += text_character(bytes_slice(description, len, SIZE_MAX));
    }
    description.len = len;
    c->findings[c->finding_count++] =
        (struct schema_finding){.kind = finding.kind,
                                .path = copy_or_empty(scratch, finding.path),
                                .description = copy_or_empty(scratch, description)};
}
