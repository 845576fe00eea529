/* protocol/registry/wire_format.h: how a record names the schema of its key or value, as Confluent's serializers write it.
 *
 *     identifier = byte 0 and a 4-byte big-endian id, or byte 1 and a 16-byte GUID; for Protobuf, then the message indexes
 *
 * The identifier is a prefix of the key or value, or it is the header __key_schema_id or __value_schema_id. As in Confluent's
 * deserializers, the last header with that name takes precedence over the prefix, unless its value is null. Any thread.
 */
#pragma once

#include "base/uuid.h"
#include "protocol/record.h"
#include "protocol/registry/schema_format.h"

#define WIRE_FORMAT_KEY_HEADER   "__key_schema_id"
#define WIRE_FORMAT_VALUE_HEADER "__value_schema_id"

/* both sizes include the leading magic byte */
enum { WIRE_FORMAT_ID_BYTES = 5, WIRE_FORMAT_GUID_BYTES = 17 };

/* A key or value, taken apart. The slices point into the record. */
struct wire_field {
    bool has_guid; /* the identifier is a GUID, not an id */
    bool is_in_header;
    int32_t id; /* as written, so possibly negative */
    struct uuid guid;
    /* what follows the id or GUID in a header: Protobuf's message indexes */
    struct bytes header_rest;
    struct bytes data; /* the key or value without a prefix */
};

/* Reads the identifier of the record's key or value. Only `key`, `value` and `headers` of the record are used.
 * Returns ERR_NOT_FOUND if the key or value is null. Returns ERR_MALFORMED, with err_reason(), if it has no
 * identifier. */
enum err wire_format_read(const struct record *record, bool is_key, struct wire_field *out);
/* Like wire_format_read(), but formats no reason, so it is much faster for data that has no identifier. */
bool wire_format_find(const struct record *record, bool is_key, struct wire_field *out);

/* A quick test that rules out most data without an identifier. `data` is the record's key or value. */
static inline bool wire_format_may_have_id(const struct record *record, struct bytes data)
{
    return record->headers.len > 0 || (data.len >= WIRE_FORMAT_ID_BYTES && data.at[0] <= 1);
}

/* The payload for the operations of `format`. It is a copy in `arena` only for Protobuf with the identifier in a
 * header. Returns ERR_MALFORMED if that header has no message indexes. Can also fail with ERR_NOMEM. */
enum err wire_format_payload(const struct wire_field *field, const struct schema_format *format,
                             struct arena *arena, struct bytes *out);

/* Append an identifier without message indexes; the payload from from_json() follows it. They fail only as buf_add() does. */
enum err wire_format_add_id(struct buf *out, int32_t id);
enum err wire_format_add_guid(struct buf *out, struct uuid guid);

/* True for the Avro schema "bytes". Confluent's serializers write such a value without its length, so any payload is valid. */
bool wire_format_is_raw(const struct schema *s);
