/* tools/records/json_text.c: writes the pieces of an escaped string to a stream.
 *
 * A record can be large, so the escaped text is never held in memory.
 */
#include "tools/records/json_text.h"

#include "base/json/json_text.h"

void json_text_print(FILE *to, struct bytes text)
{
    struct json_text_escaper e = {.rest = text, .style = JSON_TEXT_USUAL};

    (void)fputc('"', to);
    while (e.rest.len > 0) {
        struct bytes piece = json_text_next(&e, SIZE_MAX);
        (void)fwrite(piece.at, 1, piece.len, to);
    }
    (void)fputc('"', to);
}
