/* tools/records/record_json.c: records as JSON objects, there and back.
 *
 * WHY      What one command prints another can take, so that a pipe copies a topic, whatever bytes are in it.
 * FORMAT   tools/records/record_json.h. Names that are not known are refused: a mistyped "vlaue" must not lose data.
 * OWNER    The arena.
 */
#include "tools/records/record_json.h"

#include "base/text.h"
#include "protocol/message_json.h"
#include "tools/records/json_text.h"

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

static bool is_named(const struct json_member *m, const char *name)
{
    return bytes_equal(m->name, bytes_of(name));
}

/* Copies valid JSON without the whitespace between its tokens. Unlike json_tree_print(), this keeps each escape as it was written. */
static enum err compact(struct arena *arena, struct bytes json, struct bytes *out)
{
    uint8_t *to = arena_alloc(arena, json.len);
    bool in_string = false, is_escaped = false;

    if (to == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    *out = (struct bytes){to, 0};
    for (size_t i = 0; i < json.len; i++) {
        in_string = in_string != (json.at[i] == '"' && !is_escaped);
        is_escaped = json.at[i] == '\\' && !is_escaped;
        if (in_string || json.at[i] > ' ') {
            to[out->len++] = json.at[i];
        }
    }
    return OK;
}

/* A string as it is, anything else as JSON text, null as null. */
static enum err take_plain(struct arena *arena, const struct json_member *m, struct bytes *out)
{
    *out = json_tree_string(&m->value);
    return out->at != NULL || m->value.kind == JSON_KIND_NULL ? OK : compact(arena, m->source, out);
}

static enum err take_base64(struct arena *arena, const struct json_member *m, struct bytes *out)
{
    if (m->value.kind != JSON_KIND_STRING) {
        return fail(ERR_MALFORMED, "\"%.*s\" must be a string", BYTES_ARG(m->name));
    }
    enum err e = base64_decode(arena, m->value.text, out);
    return e == ERR_MALFORMED ? fail(e, "\"%.*s\" is not base64", BYTES_ARG(m->name)) : e;
}

/* `wanted` says what the number is. */
static enum err take_integer(struct bytes text, int64_t max, const char *wanted, int64_t *out)
{
    return bytes_to_i64(text, out) == OK && *out >= -1 && *out <= max
               ? OK
               : fail(ERR_MALFORMED, "%s, not %.*s", wanted, BYTES_ARG(text));
}

/* {"key": ..., "value": ...} */
static enum err take_header(struct arena *arena, const struct json_node *from,
                            struct record_header *out)
{
    if (from->kind != JSON_KIND_OBJECT) {
        return fail(ERR_MALFORMED, "a header must be an object with \"key\" and \"value\"");
    }
    for (int32_t i = 0; i < from->count; i++) {
        const struct json_member *m = &from->members[i];
        struct bytes *to = bytes_starts_with(m->name, BYTES("key")) ? &out->key : &out->value;

        if (is_named(m, "key") || is_named(m, "value")) {
            TRY(take_plain(arena, m, to));
        } else if (is_named(m, "key_base64") || is_named(m, "value_base64")) {
            TRY(take_base64(arena, m, to));
        } else {
            return fail(ERR_MALFORMED, "a header has no \"%.*s\"", BYTES_ARG(m->name));
        }
    }
    return out->key.at != NULL ? OK : fail(ERR_MALFORMED, "a header needs a \"key\"");
}

/* An array of headers, or {"trace": "abc", ...} */
static enum err take_headers(struct arena *arena, const struct json_node *from,
                             struct record_json *out)
{
    struct record_header *headers = ARENA_ARRAY(arena, struct record_header, from->count);

    if (headers == NULL) {
        return fail(ERR_NOMEM, "out of memory for %d headers", from->count);
    }
    if (from->kind != JSON_KIND_ARRAY && from->kind != JSON_KIND_OBJECT) {
        return fail(ERR_MALFORMED, "\"headers\" is neither an array nor an object");
    }
    out->headers = headers;
    out->header_count = from->count;
    for (int32_t i = 0; i < from->count; i++) {
        if (from->kind == JSON_KIND_ARRAY) {
            TRY(take_header(arena, &from->items[i], &headers[i]));
        } else {
            headers[i].key = from->members[i].name;
            TRY(take_plain(arena, &from->members[i], &headers[i].value));
        }
    }
    return OK;
}

static enum err take_schema_member(struct arena *arena, const struct json_member *m,
                                   struct schema_name *out)
{
    struct bytes text = BYTES_NULL;
    int64_t number = 0;

    if (is_named(m, "id") || is_named(m, "version")) {
        if (bytes_to_i64(m->source, &number) != OK || number < 1 || number > INT32_MAX) {
            return fail(ERR_MALFORMED, "a schema's \"%.*s\" must be a positive integer",
                        BYTES_ARG(m->name));
        }
        *(is_named(m, "id") ? &out->id : &out->version) = (int32_t)number;
        return OK;
    }
    TRY(take_plain(arena, m, &text));
    if (is_named(m, "guid")) {
        return schema_guid_parse(text, &out->guid)
                   ? OK
                   : fail(ERR_MALFORMED, "a schema's \"guid\" must be a UUID");
    }
    if (is_named(m, "subject")) {
        out->subject = text;
    } else if (is_named(m, "context")) {
        out->context = text;
    } else if (is_named(m, "message")) {
        out->message = text;
    } else if (!is_named(m, "format") && !is_named(m, "or_message")) {
        return fail(ERR_MALFORMED, "a schema has no \"%.*s\"", BYTES_ARG(m->name));
    }
    return OK;
}

static enum err take_schema(struct arena *arena, const struct json_node *from,
                            struct schema_name *out)
{
    out->version = SCHEMA_NAME_LATEST;
    for (int32_t i = 0; from->kind == JSON_KIND_OBJECT && i < from->count; i++) {
        TRY(take_schema_member(arena, &from->members[i], out));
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
static enum err take_side(struct arena *arena, const struct json_member *m, struct side *s)
{
    if (!bytes_starts_with(m->name, bytes_of(s->name))) {
        return ERR_NOT_FOUND;
    }
    struct bytes suffix = bytes_slice(m->name, strlen(s->name), m->name.len);
    if (suffix.len == 0) {
        s->source = m->source;
        return take_plain(arena, m, s->bytes);
    }
    if (bytes_equal(suffix, BYTES("_base64"))) {
        s->decoded->is_raw = true;
        return take_base64(arena, m, s->bytes);
    }
    if (bytes_equal(suffix, BYTES("_error"))) {
        s->decoded->is_raw = true;
        return OK;
    }
    if (bytes_equal(suffix, BYTES("_json"))) {
        return take_plain(arena, m, &s->decoded->json);
    }
    return bytes_equal(suffix, BYTES("_schema"))
               ? take_schema(arena, &m->value, &s->decoded->schema)
               : ERR_NOT_FOUND;
}

/* With a schema, a string or a null is JSON too. */
static void finish_side(const struct side *s)
{
    struct record_decoded *d = s->decoded;

    if (schema_name_is_set(&d->schema) && d->json.at == NULL && !d->is_raw) {
        d->json = s->source;
    }
}

static enum err take_field(struct arena *arena, const struct json_member *m, struct side sides[2],
                           struct record_json *out)
{
    enum err e = take_side(arena, m, &sides[bytes_starts_with(m->name, BYTES("value"))]);
    int64_t number;

    if (e != ERR_NOT_FOUND) {
        return e;
    }
    if (is_named(m, "headers")) {
        return take_headers(arena, &m->value, out);
    }
    if (is_named(m, "partition")) {
        TRY(take_integer(m->source, INT32_MAX, "\"partition\" must be an integer", &number));
        out->partition = (int32_t)number;
        return OK;
    }
    if (is_named(m, "timestamp")) {
        return take_integer(m->source, INT64_MAX,
                            "\"timestamp\" must be an integer (milliseconds since 1970)",
                            &out->timestamp_ms);
    }
    if (is_named(m, "topic") || is_named(m, "offset")) {
        return OK;
    }
    return fail(
        ERR_MALFORMED,
        "unknown field \"%.*s\": a record has \"key\", \"value\", \"headers\", \"partition\" "
        "and \"timestamp\"; to send whole lines, leave out --input",
        BYTES_ARG(m->name));
}

enum err record_json_from_tree(struct arena *arena, const struct json_node *object,
                               struct record_json *out)
{
    struct side sides[] = {{"key", &out->key, &out->key_decoded, BYTES_NULL},
                           {"value", &out->value, &out->value_decoded, BYTES_NULL}};

    *out = (struct record_json){.partition = -1, .offset = -1, .timestamp_ms = -1};
    if (object->kind != JSON_KIND_OBJECT) {
        return fail(ERR_MALFORMED,
                    "not a JSON object: expected one per line, such as {\"value\":1}");
    }
    for (int32_t i = 0; i < object->count; i++) {
        TRY(take_field(arena, &object->members[i], sides, out));
    }
    finish_side(&sides[0]);
    finish_side(&sides[1]);
    return OK;
}

/* Why the line is not JSON. */
static enum err refuse(struct bytes line, const char *why)
{
    struct bytes text = bytes_trim(line);
    bool begun = text.len > 0 && (text.at[0] == '{' || text.at[0] == '[');
    struct bytes reason = bytes_of(why), prefix = BYTES("invalid JSON at line 1");

    if (!text_is_utf8(line)) {
        return fail(ERR_MALFORMED, "it is not UTF-8: save it as UTF-8");
    }
    if (bytes_starts_with(reason, prefix)) { /* the caller knows the real line number */
        reason = bytes_slice(reason, prefix.len + strlen(", "), reason.len);
    }
    return fail(ERR_MALFORMED, "not JSON: %.*s%s", BYTES_ARG(reason),
                begun ? "; a record is one whole object on one line, as `jq -c` writes it" : "");
}

enum err record_json_parse(struct arena *arena, struct bytes line, struct record_json *out)
{
    const struct json_tree_options options = {
        .bytes_max = SIZE_MAX, .depth_max = RECORD_JSON_DEPTH_MAX, .rejects_duplicates = true};
    const struct json_node *tree = NULL;
    enum err e = json_tree_parse(arena, line, &options, &tree);

    if (e != OK) {
        return e == ERR_NOMEM ? e : refuse(line, err_reason());
    }
    return record_json_from_tree(arena, tree, out);
}
