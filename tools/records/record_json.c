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

static void print_member(FILE *to, const char *name, struct bytes text)
{
    if (text.at != NULL) {
        (void)fprintf(to, ",\"%s\":", name);
        json_text_print(to, text);
    }
}

static void print_schema(FILE *to, const char *name, const struct record_decoded *d)
{
    char guid[SCHEMA_GUID_TEXT_BYTES + 1];

    if (d->schema.id != 0) {
        (void)fprintf(to, ",\"%s_schema\":{\"id\":%d", name, d->schema.id);
    } else {
        schema_guid_text(d->schema.guid, guid);
        (void)fprintf(to, ",\"%s_schema\":{\"guid\":\"%s\"", name, guid);
    }
    print_member(to, "context", d->schema.context);
    print_member(to, "format", bytes_of(d->format));
    print_member(to, "message", d->schema.message);
    print_member(to, "or_message", d->other_message);
    (void)fputc('}', to);
}

static void print_json_text(FILE *to, const char *name, struct bytes json, size_t bytes_max)
{
    size_t len = MIN(json.len, bytes_max);

    while (len > 0 && len < json.len && text_character(bytes_slice(json, len, json.len)) == 0) {
        len--;
    }
    (void)fprintf(to, ",\"%s_json\":", name);
    json_text_print(to, (struct bytes){json.at, len});
    if (len < json.len) {
        (void)fprintf(to, ",\"%s_json_bytes\":%zu", name, json.len);
    }
}

static enum err print_key_or_value(FILE *to, struct arena *arena, const struct record_json *r,
                                   bool is_key)
{
    const char *name = is_key ? "key" : "value";
    const struct record_decoded *d = is_key ? &r->key_decoded : &r->value_decoded;

    if (d->json.at != NULL && r->json_text_bytes == 0) {
        (void)fprintf(to, "\"%s\":%.*s", name, BYTES_ARG(d->json));
    } else {
        TRY(print_bytes(to, arena, name, is_key ? r->key : r->value));
    }
    if (d->json.at != NULL && r->json_text_bytes > 0) {
        print_json_text(to, name, d->json, r->json_text_bytes);
    }
    if (d->json.at != NULL) {
        print_schema(to, name, d);
    }
    print_member(to, is_key ? "key_error" : "value_error", d->error);
    return OK;
}

struct bytes record_json_shown_key(const struct record_json *r)
{
    return r->key_decoded.json.at != NULL ? r->key_decoded.json : r->key;
}

struct bytes record_json_shown_value(const struct record_json *r)
{
    return r->value_decoded.json.at != NULL ? r->value_decoded.json : r->value;
}

enum err record_json_print(FILE *to, struct arena *arena, const struct record_json *r)
{
    (void)fputs("{\"topic\":", to);
    json_text_print(to, r->topic);
    (void)fprintf(to, ",\"partition\":%d,\"offset\":%" PRId64 ",\"timestamp\":%" PRId64 ",",
                  r->partition, r->offset, r->timestamp_ms);
    TRY(print_key_or_value(to, arena, r, true));
    (void)fputc(',', to);
    TRY(print_key_or_value(to, arena, r, false));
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

static enum err take_schema_member(struct arena *arena, const char *name, struct part from,
                                   struct schema_name *out)
{
    struct bytes text = BYTES_NULL;
    int64_t number = 0;

    if (strcmp(name, "id") == 0 || strcmp(name, "version") == 0) {
        if (bytes_to_i64(from.text, &number) != OK || number < 1 || number > INT32_MAX) {
            return fail(ERR_MALFORMED, "a schema's \"%s\" must be a positive integer", name);
        }
        *(name[0] == 'i' ? &out->id : &out->version) = (int32_t)number;
        return OK;
    }
    TRY(take_plain(arena, from, &text));
    if (strcmp(name, "guid") == 0) {
        return schema_guid_parse(text, &out->guid)
                   ? OK
                   : fail(ERR_MALFORMED, "a schema's \"guid\" must be a UUID");
    }
    if (strcmp(name, "subject") == 0) {
        out->subject = text;
    } else if (strcmp(name, "context") == 0) {
        out->context = text;
    } else if (strcmp(name, "message") == 0) {
        out->message = text;
    } else if (strcmp(name, "format") != 0 && strcmp(name, "or_message") != 0) {
        return fail(ERR_MALFORMED, "a schema has no \"%s\"", name);
    }
    return OK;
}

static enum err take_schema(struct arena *arena, struct part from, struct schema_name *out)
{
    struct json_source texts = json_source_of(from.text);
    const char *name;
    json_t *value;

    out->version = SCHEMA_NAME_LATEST;
    json_object_foreach(from.tree, name, value)
    {
        TRY(take_schema_member(arena, name, (struct part){value, json_source_next(&texts)}, out));
    }
    if ((out->id != 0) + !uuid_is_zero(out->guid) + (out->subject.at != NULL) != 1) {
        return fail(ERR_MALFORMED,
                    "a schema must be an object with one of \"id\", \"guid\" and \"subject\"");
    }
    return OK;
}

/* The members of a line that describe its key, or its value. */
struct side {
    const char *name;
    struct bytes *bytes;
    struct record_decoded *decoded;
    struct bytes source; /* of the member `name` */
};

/* ERR_NOT_FOUND if the member is not one of this side. */
static enum err take_side(struct arena *arena, const char *name, struct part value, struct side *s)
{
    if (strncmp(name, s->name, strlen(s->name)) != 0) {
        return ERR_NOT_FOUND;
    }
    const char *suffix = name + strlen(s->name);
    if (suffix[0] == 0) {
        s->source = value.text;
        return take_plain(arena, value, s->bytes);
    }
    if (strcmp(suffix, "_base64") == 0) {
        s->decoded->is_raw = true;
        return take_base64(arena, name, value.tree, s->bytes);
    }
    if (strcmp(suffix, "_error") == 0) {
        s->decoded->is_raw = true;
        return OK;
    }
    if (strcmp(suffix, "_json") == 0) {
        return take_plain(arena, value, &s->decoded->json);
    }
    return strcmp(suffix, "_schema") == 0 ? take_schema(arena, value, &s->decoded->schema)
                                          : ERR_NOT_FOUND;
}

/* With a schema, a string or a null is JSON too. */
static enum err finish_side(struct arena *arena, const struct side *s)
{
    struct record_decoded *d = s->decoded;

    if (!schema_name_is_set(&d->schema) || d->json.at != NULL || d->is_raw ||
        s->source.at == NULL) {
        return OK;
    }
    d->json = arena_copy(arena, s->source);
    return d->json.at == NULL ? fail(ERR_NOMEM, "out of memory for a record") : OK;
}

static enum err take_field(struct arena *arena, const char *name, struct part value,
                           struct side sides[2], struct record_json *out)
{
    enum err e = take_side(arena, name, value, &sides[name[0] == 'v']);
    int64_t number;

    if (e != ERR_NOT_FOUND) {
        return e;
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
    struct side sides[] = {{"key", &out->key, &out->key_decoded, BYTES_NULL},
                           {"value", &out->value, &out->value_decoded, BYTES_NULL}};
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
        e = e == OK ? take_field(arena, name, part, sides, out) : e;
    }
    json_decref(tree);
    TRY(e);
    TRY(finish_side(arena, &sides[0]));
    return finish_side(arena, &sides[1]);
}
