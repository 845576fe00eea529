/* tools/records/record_json.c: records as JSON objects, there and back.
 *
 * WHY      What one command prints another can take, so that a pipe copies a topic, whatever bytes are in it.
 * FORMAT   tools/records/record_json.h. Names that are not known are refused: a mistyped "vlaue" must not lose data.
 * OWNER    The arena; a tree of the JSON library lives only within record_json_parse().
 */
#include "tools/records/record_json.h"

#include "base/text.h"
#include "protocol/message_json.h"
#include "tools/records/json_source.h"
#include "tools/records/json_text.h"

#include <jansson.h>

/* ---- printing ---- */

static enum err print_bytes(FILE *to, struct arena *arena, const char *name, struct bytes b)
{
    if (b.at == NULL || text_is_utf8(b)) {
        (void)fprintf(to, "\"%s\":", name);
        if (b.at == NULL) {
            (void)fputs("null", to);
        } else {
            json_text_print(to, b);
        }
        return OK;
    }
    struct bytes text = base64_encode(arena, b);
    if (text.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a %s of %zu bytes", name, b.len);
    }
    (void)fprintf(to, "\"%s_base64\":\"%.*s\"", name, BYTES_ARG(text));
    return OK;
}

enum err record_json_print(FILE *to, struct arena *arena, const struct record_json *r)
{
    (void)fputs("{\"topic\":", to);
    json_text_print(to, r->topic);
    (void)fprintf(to, ",\"partition\":%d,\"offset\":%" PRId64 ",\"timestamp\":%" PRId64 ",",
                  r->partition, r->offset, r->timestamp_ms);
    TRY(print_bytes(to, arena, "key", r->key));
    (void)fputc(',', to);
    TRY(print_bytes(to, arena, "value", r->value));
    (void)fputs(",\"headers\":[", to);
    for (int32_t i = 0; i < r->header_count; i++) {
        (void)fputs(i == 0 ? "{" : ",{", to);
        TRY(print_bytes(to, arena, "key", r->headers[i].key));
        (void)fputc(',', to);
        TRY(print_bytes(to, arena, "value", r->headers[i].value));
        (void)fputc('}', to);
    }
    (void)fputs("]}", to);
    return OK;
}

/* ---- parsing ---- */

/* A value as the library has read it, and as it was written. */
struct part {
    json_t *tree;
    struct bytes text;
};

/* A string as it is, anything else as JSON text, null as null. */
static enum err take_plain(struct arena *arena, struct part from, struct bytes *out)
{
    if (json_is_null(from.tree)) {
        *out = BYTES_NULL;
        return OK;
    }
    *out = json_is_string(from.tree)
               ? arena_copy(arena, (struct bytes){(const uint8_t *)json_string_value(from.tree),
                                                  json_string_length(from.tree)})
               : json_source_compact(arena, from.text);
    return out->at == NULL ? fail(ERR_NOMEM, "out of memory for a record") : OK;
}

static enum err take_base64(struct arena *arena, const char *name, json_t *from, struct bytes *out)
{
    if (!json_is_string(from)) {
        return fail(ERR_MALFORMED, "\"%s\" must be a string", name);
    }
    struct bytes text = {(const uint8_t *)json_string_value(from), json_string_length(from)};
    enum err e = base64_decode(arena, text, out);
    return e == ERR_MALFORMED ? fail(e, "\"%s\" is not base64", name) : e;
}

/* `wanted` says what the number is. */
static enum err take_integer(struct part from, int64_t max, const char *wanted, int64_t *out)
{
    return bytes_to_i64(from.text, out) == OK && *out >= -1 && *out <= max
               ? OK
               : fail(ERR_MALFORMED, "%s, not %.*s", wanted, BYTES_ARG(from.text));
}

/* {"key": ..., "value": ...} */
static enum err take_header(struct arena *arena, struct part from, struct record_header *out)
{
    struct json_source texts = json_source_of(from.text);
    const char *name;
    json_t *value;

    *out = (struct record_header){BYTES_NULL, BYTES_NULL};
    json_object_foreach(from.tree, name, value)
    {
        struct part part = {value, json_source_next(&texts)};
        enum err e;
        if (strcmp(name, "key") == 0) {
            e = take_plain(arena, part, &out->key);
        } else if (strcmp(name, "value") == 0) {
            e = take_plain(arena, part, &out->value);
        } else if (strcmp(name, "key_base64") == 0) {
            e = take_base64(arena, name, value, &out->key);
        } else if (strcmp(name, "value_base64") == 0) {
            e = take_base64(arena, name, value, &out->value);
        } else {
            e = fail(ERR_MALFORMED, "a header has no \"%s\"", name);
        }
        TRY(e);
    }
    return out->key.at != NULL ? OK : fail(ERR_MALFORMED, "a header needs a \"key\"");
}

/* {"trace": "abc", ...} */
static enum err take_header_object(struct arena *arena, struct part from,
                                   struct record_header *headers)
{
    struct json_source texts = json_source_of(from.text);
    const char *name;
    json_t *value;
    int32_t i = 0;

    json_object_foreach(from.tree, name, value)
    {
        struct part part = {value, json_source_next(&texts)};
        headers[i].key = arena_copy(arena, bytes_of(name));
        TRY(take_plain(arena, part, &headers[i].value));
        i++;
    }
    return OK;
}

static enum err take_headers(struct arena *arena, struct part from, struct record_json *out)
{
    size_t count =
        json_is_object(from.tree) ? json_object_size(from.tree) : json_array_size(from.tree);
    struct record_header *headers = ARENA_ARRAY(arena, struct record_header, count);
    struct json_source texts = json_source_of(from.text);

    if (headers == NULL) {
        return fail(ERR_NOMEM, "out of memory for %zu headers", count);
    }
    out->headers = headers;
    out->header_count = (int32_t)count;
    if (json_is_object(from.tree)) {
        return take_header_object(arena, from, headers);
    }
    if (!json_is_array(from.tree)) {
        return fail(ERR_MALFORMED, "\"headers\" is neither an array nor an object");
    }
    for (size_t i = 0; i < count; i++) {
        struct part header = {json_array_get(from.tree, i), json_source_next(&texts)};
        if (!json_is_object(header.tree)) {
            return fail(ERR_MALFORMED, "a header must be an object with \"key\" and \"value\"");
        }
        TRY(take_header(arena, header, &headers[i]));
    }
    return OK;
}

static enum err take_field(struct arena *arena, const char *name, struct part value,
                           struct record_json *out)
{
    int64_t number;

    if (strcmp(name, "key") == 0) {
        return take_plain(arena, value, &out->key);
    }
    if (strcmp(name, "value") == 0) {
        return take_plain(arena, value, &out->value);
    }
    if (strcmp(name, "key_base64") == 0) {
        return take_base64(arena, name, value.tree, &out->key);
    }
    if (strcmp(name, "value_base64") == 0) {
        return take_base64(arena, name, value.tree, &out->value);
    }
    if (strcmp(name, "headers") == 0) {
        return take_headers(arena, value, out);
    }
    if (strcmp(name, "partition") == 0) {
        TRY(take_integer(value, INT32_MAX, "\"partition\" must be an integer", &number));
        out->partition = (int32_t)number;
        return OK;
    }
    if (strcmp(name, "timestamp") == 0) {
        return take_integer(value, INT64_MAX,
                            "\"timestamp\" must be an integer (milliseconds since 1970)",
                            &out->timestamp_ms);
    }
    if (strcmp(name, "topic") == 0 || strcmp(name, "offset") == 0) {
        return OK;
    }
    return fail(ERR_MALFORMED,
                "unknown field \"%s\": a record has \"key\", \"value\", \"headers\", \"partition\" "
                "and \"timestamp\"; to send whole lines, leave out --input",
                name);
}

/* Why the line is not JSON. */
static enum err refuse(struct bytes line, const char *why)
{
    struct bytes text = bytes_trim(line);
    bool begun = text.len > 0 && (text.at[0] == '{' || text.at[0] == '[');

    if (!text_is_utf8(line)) {
        return fail(ERR_MALFORMED, "it is not UTF-8: save it as UTF-8");
    }
    return fail(ERR_MALFORMED, "not JSON: %s%s", why,
                begun ? "; a record is one whole object on one line, as `jq -c` writes it" : "");
}

enum err record_json_parse(struct arena *arena, struct bytes line, struct record_json *out)
{
    /* As reals, since no integer is too large for these; what a number is its text says. */
    size_t flags = JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL;
    json_error_t error;
    json_t *tree = json_loadb((const char *)line.at, line.len, flags, &error);
    struct json_source texts = json_source_of(line);
    const char *name;
    json_t *value;
    enum err e = OK;

    if (tree == NULL) {
        return refuse(line, error.text);
    }
    *out = (struct record_json){.partition = -1, .offset = -1, .timestamp_ms = -1};
    if (!json_is_object(tree)) {
        e = fail(ERR_MALFORMED, "not a JSON object: expected one per line, such as {\"value\":1}");
    }
    json_object_foreach(tree, name, value)
    {
        struct part part = {value, e == OK ? json_source_next(&texts) : BYTES_NULL};
        e = e == OK ? take_field(arena, name, part, out) : e;
    }
    json_decref(tree);
    return e;
}
