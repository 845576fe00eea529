/* base/text.h: searches text, validates UTF-8 and detects the encoding of text files.
 *
 * Weir uses UTF-8 everywhere. Files from editors and spreadsheets may begin with a byte-order mark, or be UTF-16. Code that
 * reads such files skips the mark, and rejects UTF-16 with an error that names the encoding.
 */
#pragma once

#include "base/bytes.h"

/* The length in bytes of the first UTF-8 character; 0 if it is invalid (truncated, overlong, a surrogate, too large).
 * `text` must not be empty. */
size_t text_character(struct bytes text);
/* Returns true if the text is valid UTF-8 (RFC 3629). */
bool text_is_utf8(struct bytes text);
/* Appends a code point (below 0x110000, not a surrogate) as UTF-8. */
enum err text_add_character(struct buf *to, uint32_t character);

/* Returns the text without its UTF-8 byte-order mark, if it has one. */
struct bytes text_without_mark(struct bytes text);
/* Returns "UTF-16" or "UTF-32" if the text has that encoding, else NULL. It is detected by the byte-order mark, or by a zero
 * byte next to each of the first TEXT_WIDE_LETTERS characters, so that a few zero bytes in binary data do not match. */
enum { TEXT_WIDE_LETTERS = 4 };
const char *text_wide_encoding(struct bytes text);

bool text_contains(struct bytes text, const char *part);
/* Ignores the case of ASCII letters. */
bool text_starts_ignoring_case(struct bytes text, struct bytes prefix);
/* Returns true if every byte of the text is in `characters`, or if the text is empty. */
bool text_consists_of(struct bytes text, const char *characters);
/* Returns true if the text equals an entry of the NULL-terminated list. */
bool text_is_one_of(struct bytes text, const char *const *names);
struct bytes text_without_final_slashes(struct bytes path);
