/* tools/records/json_text.c: JSON strings (RFC 8259 section 7) out of bytes that may be anything.
 *
 * WHY      Records hold any bytes; what is printed must be JSON all the same. Printing needs no tree in
 *          memory, so this does not go through the JSON library, which reads (tools/records/record_json.c).
 */
#include "tools/records/json_text.h"

#include "base/text.h"

static void print_character(FILE *to, struct bytes text, size_t len)
{
    uint8_t c = text.at[0];

    if (len == 0) {
        (void)fputs("\\ufffd", to);
    } else if (c == '"' || c == '\\') {
        (void)fprintf(to, "\\%c", c);
    } else if (c == '\n') {
        (void)fputs("\\n", to);
    } else if (c == '\t') {
        (void)fputs("\\t", to);
    } else if (c < 0x20 || c == 0x7f) {
        (void)fprintf(to, "\\u%04x", c);
    } else {
        (void)fwrite(text.at, 1, len, to);
    }
}

void json_text_print(FILE *to, struct bytes text)
{
    (void)fputc('"', to);
    while (text.len > 0) {
        size_t len = text_character(text);
        print_character(to, text, len);
        text = bytes_slice(text, MAX(len, 1u), text.len);
    }
    (void)fputc('"', to);
}
