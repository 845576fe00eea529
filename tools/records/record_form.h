/* tools/records/record_form.h: parses text lines into records, with the pattern syntax of `consume -o`: `--input '%k\t%v'`.
 *
 *     %k key   %v value   %h headers (a=b,c=d)   %T timestamp (ms)   %p partition   %t %o ignored
 *
 * A field ends at the literal text that follows it in the pattern; the last one takes the rest of the line.
 */
#pragma once

#include "tools/records/record_json.h"

struct record_form;

/* Compiles a pattern into the arena, borrowing its text. On ERR_USAGE, err_reason() describes the mistake. */
enum err record_form_new(struct arena *arena, struct bytes pattern, struct record_form **out);
/* Parses a line. Fields that the pattern lacks are left unchanged in *out; the others point into the line or the arena.
 * Fails with ERR_MALFORMED if the line does not match the pattern, or with ERR_NOMEM. */
enum err record_form_read(const struct record_form *f, struct arena *arena, struct bytes line,
                          struct record_json *out);
