/* tools/records/record_json.h: a record as a line of JSON: what `consume -o jsonl` prints and `produce --input jsonl` takes.
 *
 *     {"topic":"orders","partition":2,"offset":1042,"timestamp":1763800000000,
 *      "key":"user-1","value":"...","headers":[{"key":"trace","value":"abc"}]}
 *
 * What is not UTF-8 stands as base64 under "key_base64", "value_base64" instead. Printed is all of it, without line
 * breaks. Taken is any part: without "timestamp" it is now, without "partition" the key decides; "topic" and
 * "offset" are not looked at, and a value that is no string is stored as JSON text. Headers may also be one object.
 *
 * A value that was decoded with a schema is its JSON, of any type, followed by "value_schema":{"id":7,"format":"AVRO"}. One that could
 * not be decoded is followed by "value_error". The HTTP API keeps the bytes in "value" or "value_base64", and adds the JSON as the string
 * "value_json", because many JSON parsers round numbers. Both forms can be parsed. Keys have the same members.
 */
#pragma once

#include "base/arena.h"
#include "base/json/json_tree.h"
#include "protocol/record.h"
#include "tools/records/schema_name.h"

#include <stdio.h>

enum { RECORD_JSON_DEPTH_MAX = 2048 };

/* A key or value as JSON with its schema. All zero if it has none. */
struct record_decoded {
    struct bytes json;
    struct schema_name schema;
    const char *format;         /* only printed */
    struct bytes error;         /* only printed: why there is no JSON */
    struct bytes other_message; /* only printed: a Protobuf message that fits as well */
    bool is_raw; /* only parsed: the input has the bytes themselves, which must not be encoded */
};

struct record_json {
    struct bytes topic;
    int32_t partition; /* -1: not said */
    int64_t offset;
    int64_t timestamp_ms; /* -1: not said */
    struct bytes key, value;
    const struct record_header *headers;
    int32_t header_count;
    struct record_decoded key_decoded, value_decoded;
    size_t value_bytes; /* only printed: the size of the whole value, if `value` is just a part */
    size_t json_text_bytes; /* not 0: print the HTTP API's form, with JSON cut to this size */
};

/* What people see and search: the JSON if there is any, or else the bytes. */
struct bytes record_json_shown_key(const struct record_json *r);
struct bytes record_json_shown_value(const struct record_json *r);

/* Without a newline. ERR_NOMEM: the arena is exhausted; part of it was printed. */
enum err record_json_print(FILE *to, struct arena *arena, const struct record_json *r);
/* Everything lives in the arena. ERR_MALFORMED: the crumb says what is wrong. */
enum err record_json_parse(struct arena *arena, struct bytes line, struct record_json *out);
/* The same for an object that is already parsed. *out also points into the tree. */
enum err record_json_from_tree(struct arena *arena, const struct json_node *object,
                               struct record_json *out);
