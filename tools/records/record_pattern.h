/* tools/records/record_pattern.h: records as people want to see them: -o '%T{iso} %p:%o %k %v\n'.
 *
 *     %t topic   %p partition   %o offset   %T timestamp (ms; %T{iso})   %k key   %v value   %h headers (a=b,c=d)
 *     %s bytes of the value   %S bytes of the key   %% a percent sign   \n \t \r \0 \\ \xHH
 *     %k %v also {hex} and {base64}
 *
 * Plain %k and %v print the JSON of a decoded record. Sizes, {hex} and {base64} are always those of the stored bytes.
 */
#pragma once

#include "tools/records/record_json.h"

/* The same for the help, a line each; NULL at the end. */
extern const char *const record_pattern_letters[];

/* One step of a pattern. */
struct record_piece {
    char letter;         /* after %, 0: text */
    struct bytes option; /* between braces; null: none */
    struct bytes text;   /* may point to `escaped` */
    char escaped[1];
};

/* Takes a piece off the pattern, which is not empty. ERR_USAGE. */
enum err record_pattern_next(struct bytes *rest, struct record_piece *out);
/* ERR_USAGE: the crumb says what is wrong where. */
enum err record_pattern_check(struct bytes pattern);
/* The pattern must have been checked. A null key or value is printed as `null_text`. ERR_NOMEM. */
enum err record_pattern_print(FILE *to, struct arena *arena, struct bytes pattern,
                              const struct record_json *r, struct bytes null_text);
