/* tools/records/record_form.h: lines of text as records, by the patterns that `consume -o` prints them with: `--input '%k\t%v'`.
 *
 *     %k key   %v value   %h headers (a=b,c=d)   %T timestamp (ms)   %p partition   %t %o passed over
 *
 * A field ends where the text behind it in the pattern begins; the last one takes the rest of the line.
 */
#pragma once

#include "tools/records/record_json.h"

struct record_form;

/* In the arena; borrows the pattern. ERR_USAGE: the crumb says what is wrong with it. */
enum err record_form_new(struct arena *arena, struct bytes pattern, struct record_form **out);
/* Fields that the pattern does not have stay as they are in *out; the others borrow the line or lie in the arena.
 * ERR_MALFORMED: the line is not as the pattern says. ERR_NOMEM. */
enum err record_form_read(const struct record_form *f, struct arena *arena, struct bytes line,
                          struct record_json *out);
