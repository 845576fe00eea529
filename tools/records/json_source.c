/* tools/records/json_source.c: a minimal tokenizer for JSON that is known to be valid (RFC 8259).
 *
 * WHY      Only strings and brackets have to be understood to find where a value ends.
 * FAILURE  None: invalid JSON yields meaningless slices, but never bytes outside the text.
 */
#include "tools/records/json_source.h"

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

static bool ends_value(uint8_t c)
{
    return is_space(c) || c == ',' || c == ':' || c == ']' || c == '}';
}

/* Returns the length of the first token: a string, a number, a literal, or one punctuation character. */
static size_t token_len(struct bytes text)
{
    size_t i = 1;

    if (text.at[0] == '"') {
        while (i < text.len && text.at[i] != '"') {
            i += text.at[i] == '\\' ? 2 : 1;
        }
        return MIN(i + 1, text.len);
    }
    if (text.at[0] == '{' || text.at[0] == '[' || ends_value(text.at[0])) {
        return 1;
    }
    while (i < text.len && !ends_value(text.at[i])) {
        i++;
    }
    return i;
}

static struct bytes take_token(struct bytes *rest)
{
    while (rest->len > 0 && is_space(rest->at[0])) {
        *rest = bytes_slice(*rest, 1, rest->len);
    }
    struct bytes token = bytes_slice(*rest, 0, rest->len == 0 ? 0 : token_len(*rest));
    *rest = bytes_slice(*rest, token.len, rest->len);
    return token;
}

static bool is_one_of(struct bytes token, const char *characters)
{
    return token.len == 1 && strchr(characters, token.at[0]) != NULL;
}

/* Consumes the rest of the value whose first token is `first`, and returns the whole value. */
static struct bytes take_value(struct bytes *rest, struct bytes first)
{
    int64_t depth = is_one_of(first, "{[");
    struct bytes last = first;

    while (depth > 0 && last.len > 0) {
        last = take_token(rest);
        depth += is_one_of(last, "{[") - is_one_of(last, "}]");
    }
    return (struct bytes){first.at, (size_t)(last.at + last.len - first.at)};
}

struct json_source json_source_of(struct bytes container)
{
    (void)take_token(&container);
    return (struct json_source){container};
}

struct bytes json_source_next(struct json_source *s)
{
    struct bytes first = take_token(&s->rest), next = s->rest;

    if (is_one_of(take_token(&next), ":")) { /* `first` was a member name */
        s->rest = next;
        first = take_token(&s->rest);
    }
    struct bytes value = take_value(&s->rest, first);
    (void)take_token(&s->rest); /* skip the comma or closing bracket */
    return value;
}

struct bytes json_source_compact(struct arena *arena, struct bytes value)
{
    uint8_t *at = arena_alloc(arena, MAX(value.len, 1u));
    size_t len = 0;

    if (at == NULL) {
        return BYTES_NULL;
    }
    for (struct bytes token = take_token(&value); token.len > 0; token = take_token(&value)) {
        memcpy(at + len, token.at, token.len);
        len += token.len;
    }
    return (struct bytes){at, len};
}
