/* protocol/registry/protobuf/lexer.h: the tokens of a .proto file.
 *
 * The first error is sticky: it is kept in `err`, and the lexer then stays at the end of the text. An exhausted arena is such an
 * error too. Every text that is returned is a copy in the arena.
 */
#pragma once

#include "protocol/registry/protobuf/tree.h"

enum protobuf_token {
    PROTOBUF_TOKEN_END,
    PROTOBUF_TOKEN_WORD,   /* a name with its dots, or a number with its sign */
    PROTOBUF_TOKEN_STRING, /* one literal with its quotes */
    PROTOBUF_TOKEN_SYMBOL, /* any other character */
};

struct protobuf_lexer {
    struct arena *arena;
    struct bytes source;
    size_t at, line_start; /* offsets in `source` */
    int32_t line;
    bool has_places; /* errors name a line; false for generated text */
    /* names may have hyphens; Confluent stores such schemas, although no compiler accepts them */
    bool allows_hyphens;
    enum err err;

    /* The current token. */
    enum protobuf_token token;
    struct bytes text;
    struct protobuf_place place;
};

/* Reads the first token. */
void protobuf_lexer_init(struct protobuf_lexer *l, struct arena *arena, struct bytes source,
                         bool has_places);
void protobuf_next(struct protobuf_lexer *l);
/* Stops with ERR_MALFORMED at the current token. */
void protobuf_syntax_error(struct protobuf_lexer *l, const char *format, ...) PRINTF_LIKE(2, 3);
/* Like protobuf_syntax_error(), saying "expected `what`" and what was found. */
void protobuf_expected(struct protobuf_lexer *l, const char *what);
/* Stops with ERR_LIMIT and returns true if `depth` is past SCHEMA_NESTING_MAX. */
bool protobuf_too_deep(struct protobuf_lexer *l, int32_t depth);

/* Is the current token this word or symbol? */
bool protobuf_peek(const struct protobuf_lexer *l, const char *text);
/* Skips the current token and returns true if the token is `text`. */
bool protobuf_accept(struct protobuf_lexer *l, const char *text);
void protobuf_expect(struct protobuf_lexer *l, const char *text);
/* For loops over a block: false after skipping `closing`, and after an error. */
bool protobuf_until(struct protobuf_lexer *l, const char *closing);

/* `what` names the token in an error. */
struct bytes protobuf_take_identifier(struct protobuf_lexer *l, const char *what);
/* Reads identifiers joined by dots, possibly with a leading dot. */
struct bytes protobuf_take_name(struct protobuf_lexer *l, const char *what);
/* Reads any word. White space may separate a sign from the rest of the word. */
struct bytes protobuf_take_word(struct protobuf_lexer *l, const char *what);
int32_t protobuf_take_int32(struct protobuf_lexer *l, const char *what);
/* Joins adjacent literals. See protobuf_unescape() for `is_binary`. */
struct bytes protobuf_take_string(struct protobuf_lexer *l, bool is_binary);

bool protobuf_is_identifier(struct bytes text);
/* Would protobuf_take_name() return all of `text`? */
bool protobuf_is_name(struct bytes text);
/* Would protobuf_take_word() return all of `text`? */
bool protobuf_is_word(struct bytes text);
/* Reads a decimal, octal or hexadecimal integer without a sign. */
bool protobuf_parse_integer(struct bytes text, uint64_t *out);
/* Appends a literal's content. A numeric escape is a byte if `is_binary`, and otherwise a Latin-1 character, as in
 * Confluent. Returns ERR_MALFORMED for an incomplete escape. */
enum err protobuf_unescape(struct bytes text, bool is_binary, struct buf *out);
/* Appends text with the escapes that a literal needs. If `is_binary`, everything except printable ASCII is escaped. */
enum err protobuf_escape(struct bytes text, bool is_binary, struct buf *out);
