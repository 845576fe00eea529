/* tools/registry/schema_type.c: tells Avro, Protobuf and JSON Schema apart.
 *
 * Text that does not begin like JSON is taken for Protobuf. A schema that is valid in two languages is never guessed.
 */
#include "tools/registry/schema_type.h"

#include "base/json/json_tree.h"
#include "base/text.h"
#include "protocol/registry/avro/avro.h"
#include "protocol/registry/json_schema/json_schema.h"
#include "protocol/registry/protobuf/protobuf.h"

enum { JSON_DEPTH_MAX = 4 * SCHEMA_NESTING_MAX };

enum err schema_type_check_text(struct bytes *text)
{
    const char *wide = text_wide_encoding(*text);
    int line = 1;

    if (wide != NULL) {
        return fail(ERR_MALFORMED, "the file is %s: save it as UTF-8", wide);
    }
    if (bytes_find(*text, 0) >= 0) {
        return fail(ERR_MALFORMED, "the file is binary; give the schema's source text");
    }
    *text = text_without_mark(*text);
    for (size_t i = 0, len; i < text->len; i += len) {
        len = text_character(bytes_slice(*text, i, text->len));
        line += text->at[i] == '\n';
        if (len == 0) {
            return fail(ERR_MALFORMED,
                        "line %d has a character that is not UTF-8: save the file as UTF-8", line);
        }
    }
    return bytes_trim(*text).len > 0 ? OK : fail(ERR_MALFORMED, "the file is empty");
}

static bool ends_with(struct bytes path, struct bytes extension)
{
    return path.len >= extension.len &&
           bytes_equal_ignoring_case(bytes_slice(path, path.len - extension.len, path.len),
                                     extension);
}

/* The text from the first character that is neither blank nor in a comment. */
static struct bytes after_comments(struct bytes text)
{
    for (text = bytes_trim(text);
         bytes_starts_with(text, BYTES("//")) || bytes_starts_with(text, BYTES("/*"));) {
        struct bytes closing = text.at[1] == '/' ? BYTES("\n") : BYTES("*/");
        const uint8_t *end = memmem(text.at + 2, text.len - 2, closing.at, closing.len);

        text = end == NULL
                   ? BYTES("")
                   : bytes_trim(bytes_slice(text, (size_t)(end - text.at) + closing.len, text.len));
    }
    return text;
}

/* Returns NULL if the JSON could be either Avro or JSON Schema. */
static const struct schema_format *language_of(const struct json_node *json)
{
    static const char *const keywords[] = {
        "$schema", "$id",     "$ref",  "$defs",     "definitions", "properties",
        "oneOf",   "anyOf",   "allOf", "enum",      "const",       "required",
        "format",  "pattern", "title", "maxLength", "minLength"};
    static const char *const avro_types[] = {"record", "error", "enum",  "fixed",  "map",
                                             "int",    "long",  "float", "double", "bytes"};
    const struct json_node *type = json_tree_get(json, "type"),
                           *items = json_tree_get(json, "items");
    struct bytes name = json_tree_string(type);

    if (json->kind != JSON_KIND_OBJECT || json_tree_get(json, "logicalType") != NULL ||
        json_tree_get(json, "fields") != NULL) {
        return &avro_format;
    }
    for (size_t i = 0; i < COUNT_OF(avro_types); i++) {
        if (bytes_equal(name, bytes_of(avro_types[i]))) {
            return &avro_format;
        }
    }
    for (size_t i = 0; i < COUNT_OF(keywords); i++) {
        if (json_tree_get(json, keywords[i]) != NULL) {
            return &json_schema_format;
        }
    }
    if (bytes_equal(name, BYTES("object")) || bytes_equal(name, BYTES("integer")) ||
        bytes_equal(name, BYTES("number")) || (type != NULL && type->kind == JSON_KIND_ARRAY)) {
        return &json_schema_format;
    }
    return items != NULL && items->kind != JSON_KIND_ARRAY ? language_of(items) : NULL;
}

enum err schema_type_detect(struct arena *arena, struct bytes path, struct bytes text,
                            const struct schema_format **out)
{
    const struct json_tree_options options = {.bytes_max = SCHEMA_TEXT_BYTES_MAX,
                                              .depth_max = JSON_DEPTH_MAX,
                                              .allows_comments = true,
                                              .borrows_text = true};
    struct bytes start = after_comments(text);
    const struct json_node *json;

    if (ends_with(path, BYTES(".avdl")) || ends_with(path, BYTES(".avpr"))) {
        return fail(ERR_MALFORMED,
                    "Avro IDL and protocols cannot be registered; convert them to .avsc files with "
                    "avro-tools");
    }
    if (ends_with(path, BYTES(".yaml")) || ends_with(path, BYTES(".yml"))) {
        return fail(ERR_MALFORMED, "a schema in YAML cannot be registered; convert it to JSON");
    }
    if (bytes_starts_with(start, BYTES("```"))) {
        return fail(ERR_MALFORMED, "the schema is in a Markdown code block; remove the ``` lines");
    }
    if (start.len == 0) {
        return fail(ERR_MALFORMED, "the file has only comments");
    }
    *out = ends_with(path, BYTES(".avsc")) ? &avro_format : &protobuf_format;
    if (ends_with(path, BYTES(".avsc")) || ends_with(path, BYTES(".proto")) ||
        (bytes_find(BYTES("{[\""), start.at[0]) < 0 && !ends_with(path, BYTES(".json")))) {
        return OK;
    }
    TRY(json_tree_parse(arena, text, &options, &json));
    if (json_tree_get(json, "type") == NULL &&
        json_tree_string(json_tree_get(json, "schema")).at != NULL) {
        return fail(ERR_MALFORMED,
                    "this is a message of the REST API; give only the text of its `schema`, for "
                    "example from 'jq -r .schema'");
    }
    *out = language_of(json);
    return *out != NULL ? OK
                        : fail(ERR_USAGE,
                               "this could be Avro or JSON Schema; add --type avro or --type json");
}
