/* tools/records/record_json.c: records as JSON objects, there and back.
 *
 * WHY      What one command prints another can take, so that a pipe copies a topic, whatever bytes are in it.
 * FORMAT   tools/records/record_json.h. Names that are not known are refused: a mistyped "vlaue" must not lose data.
 * OWNER    The arena.
 */
#include "tools/records/record_json.h"

#include "base/json/json_out.h"
#include "base/text.h"
#include "protocol/message_json.h"

/* ---- printing ---- */

/* The names of the members that describe a key, or a value. */
struct names {
    const char *plain, *base64, *json, *json_bytes, *schema, *error;
};

static const struct names key_names = {"key",        "key_base64", "key_json", "key_json_bytes",
                                       "key_schema", "key_error"};
static const struct names value_names = {
    "value", "value_base64", "value_json", "value_json_bytes", "value_schema", "value_error"};

static enum err print_bytes(struct json_out *o, struct arena *arena, const struct names *names,
                            struct bytes b)
{
    if (b.at == NULL || text_is_utf8(b)) {
        json_out_nullable_member(o, names->plain, b);
        return OK;
    }
    struct bytes text = base64_encode(arena, b);
    if (text.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a %s of %zu bytes", names->plain, b.len);
    }
    json_out_string_member(o, names->base64, text);
    return OK;
}

static void print_member(struct json_out *o, const char *name, struct bytes text)
{
    if (text.at != NULL) {
        json_out_string_member(o, name, text);
    }
}

static void print_schema(struct json_out *o, const char *name, const struct record_decoded *d)
{
    char guid[UUID_DASHED_BYTES + 1];

    json_out_open(o, name, '{');
    if (d->schema.id != 0) {
        json_out_int_member(o, "id", d->schema.id);
    } else {
        json_out_string_member(o, "guid", uuid_dashed_text(d->schema.guid, guid));
    }
    print_member(o, "context", d->schema.context);
    print_member(o, "format", bytes_of(d->format));
    print_member(o, "message", d->schema.message);
    print_member(o, "or_message", d->other_message);
    json_out_close(o, '}');
}

static void print_json_text(struct json_out *o, const struct names *names, struct bytes json,
                            size_t bytes_max)
{
    size_t len = MIN(json.len, bytes_max);

    while (len > 0 && len < json.len && text_character(bytes_slice(json, len, json.len)) == 0) {
        len--;
    }
    json_out_string_member(o, names->json, (struct bytes){json.at, len});
    if (len < json.len) {
        json_out_int_member(o, names->json_bytes, (int64_t)json.len);
    }
}

static enum err print_key_or_value(struct json_out *o, struct arena *arena,
                                   const struct record_json *r, bool is_key)
{
    const struct names *names = is_key ? &key_names : &value_names;
    const struct record_decoded *d = is_key ? &r->key_decoded : &r->value_decoded;

    if (d->json.at != NULL && r->json_text_bytes == 0) {
        json_out_raw_member(o, names->plain, d->json);
    } else {
        TRY(print_bytes(o, arena, names, is_key ? r->key : r->value));
    }
    if (d->json.at != NULL && r->json_text_bytes > 0) {
        print_json_text(o, names, d->json, r->json_text_bytes);
    }
    if (d->json.at != NULL) {
        print_schema(o, names->schema, d);
    }
    print_member(o, names->error, d->error);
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

static enum err print_record(struct json_out *o, struct arena *arena, const struct record_json *r)
{
    json_out_open(o, NULL, '{');
    json_out_string_member(o, "topic", r->topic);
    json_out_int_member(o, "partition", r->partition);
    json_out_int_member(o, "offset", r->offset);
    json_out_int_member(o, "timestamp", r->timestamp_ms);
    TRY(print_key_or_value(o, arena, r, true));
    TRY(print_key_or_value(o, arena, r, false));
    json_out_open(o, "headers", '[');
    for (int32_t i = 0; i < r->header_count; i++) {
        json_out_open(o, NULL, '{');
        TRY(print_bytes(o, arena, &key_names, r->headers[i].key));
        TRY(print_bytes(o, arena, &value_names, r->headers[i].value));
        json_out_close(o, '}');
    }
    json_out_close(o, ']');
    if (r->value.len < r->value_bytes) {
        json_out_int_member(o, "value_bytes", (int64_t)r->value_bytes);
    }
    json_out_close(o, '}');
    return OK;
}

enum { LINE_BUFFER_BYTES = 256 };

/* Collects the many short pieces of a record, because one call of stdio for each would be most of the cost. */
struct line_buffer {
    FILE *to;
    size_t len;
    uint8_t at[LINE_BUFFER_BYTES];
};

/* Prints the buffer and then `rest`. Not inlined, so that line_write() needs to save no registers. */
__attribute__((noinline)) static enum err line_flush(struct line_buffer *line, struct bytes rest)
{
    (void)fwrite_unlocked(line->at, 1, line->len, line->to);
    (void)fwrite_unlocked(rest.at, 1, rest.len, line->to);
    line->len = 0;
    return OK;
}

static enum err line_write(void *buffer, struct bytes text)
{
    struct line_buffer *line = buffer;
    const size_t len = line->len;

    if (text.len == 1 && len < sizeof(line->at)) {
        line->at[line->len++] = text.at[0];
        return OK;
    }
    if (text.len > sizeof(line->at) - len) {
        return line_flush(line, text);
    }
    line->len = len + text.len;
    memcpy(line->at + len, text.at, text.len);
    return OK;
}

enum err record_json_print(FILE *to, struct arena *arena, const struct record_json *r)
{
    struct line_buffer line = {.to = to};
    enum err e = print_record(&(struct json_out){.write = line_write, .stream = &line}, arena, r);

    (void)fwrite_unlocked(line.at, 1, line.len, to);
    return e;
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
        return uuid_dashed_parse(text, &out->guid)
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
