/* protocol/registry/wire_format.c: reads and writes schema identifiers.
 *
 * A header has precedence, so the headers of every record are searched before its prefix is read.
 */
#include "protocol/registry/wire_format.h"

#include "protocol/registry/avro/avro.h"
#include "protocol/registry/avro/avro_schema.h"
#include "protocol/registry/protobuf/protobuf.h"
#include "protocol/varint.h"
#include "protocol/wire.h"

enum { MAGIC_ID = 0, MAGIC_GUID = 1 };

static struct bytes last_header(struct bytes headers, struct bytes name)
{
    struct bytes value = BYTES_NULL;
    struct record_header h;

    while (headers.len > 0 && record_header_next(&headers, &h)) {
        value = bytes_equal(h.key, name) ? h.value : value;
    }
    return value;
}

/* Takes the id or GUID off the front of `rest`. */
static bool take_identifier(struct bytes *rest, struct wire_field *out)
{
    size_t len;

    if (rest->len >= WIRE_FORMAT_ID_BYTES && rest->at[0] == MAGIC_ID) {
        out->id = (int32_t)wire_load_u32(rest->at + 1);
        len = WIRE_FORMAT_ID_BYTES;
    } else if (rest->len >= WIRE_FORMAT_GUID_BYTES && rest->at[0] == MAGIC_GUID) {
        out->has_guid = true;
        memcpy(out->guid.at, rest->at + 1, sizeof(out->guid.at));
        len = WIRE_FORMAT_GUID_BYTES;
    } else {
        return false;
    }
    *rest = (struct bytes){rest->at + len, rest->len - len};
    return true;
}

static struct bytes header_name(bool is_key)
{
    return is_key ? BYTES(WIRE_FORMAT_KEY_HEADER) : BYTES(WIRE_FORMAT_VALUE_HEADER);
}

bool wire_format_find(const struct record *record, bool is_key, struct wire_field *out)
{
    *out = (struct wire_field){.data = is_key ? record->key : record->value};
    if (out->data.at == NULL) {
        return false;
    }
    out->header_rest = last_header(record->headers, header_name(is_key));
    out->is_in_header = out->header_rest.at != NULL;
    return take_identifier(out->is_in_header ? &out->header_rest : &out->data, out);
}

enum err wire_format_read(const struct record *record, bool is_key, struct wire_field *out)
{
    const struct bytes name = header_name(is_key);

    if (wire_format_find(record, is_key, out)) {
        return OK;
    }
    if (out->data.at == NULL) {
        return ERR_NOT_FOUND;
    }
    if (out->is_in_header) {
        return fail(ERR_MALFORMED, "the header %.*s is not a schema id or GUID", BYTES_ARG(name));
    }
    return fail(ERR_MALFORMED,
                "it does not begin with a zero byte and a 4-byte id, and there is no header %.*s",
                BYTES_ARG(name));
}

/* The length of the message indexes that `rest` begins with, or 0. Deserializers ignore what follows them in a header. */
static size_t indexes_len(struct bytes rest)
{
    struct varint_reader r = {rest.at, rest.at + rest.len};
    int32_t count = 0, index = 0;

    if (!varint_take(&r, &count) || count < 0) {
        return 0;
    }
    for (int32_t i = 0; i < count; i++) {
        if (!varint_take(&r, &index)) {
            return 0;
        }
    }
    return (size_t)(r.at - rest.at);
}

enum err wire_format_payload(const struct wire_field *field, const struct schema_format *format,
                             struct arena *arena, struct bytes *out)
{
    *out = field->data;
    if (!field->is_in_header || format != &protobuf_format) {
        return OK;
    }
    size_t len = indexes_len(field->header_rest);

    if (len == 0) {
        return fail(ERR_MALFORMED, "the header with the schema id has no valid message indexes");
    }
    uint8_t *joined = arena_alloc(arena, len + field->data.len);

    if (joined == NULL) {
        return fail(ERR_NOMEM, "not enough memory for the payload");
    }
    memcpy(joined, field->header_rest.at, len);
    memcpy(joined + len, field->data.at, field->data.len);
    *out = (struct bytes){joined, len + field->data.len};
    return OK;
}

enum err wire_format_add_id(struct buf *out, int32_t id)
{
    uint8_t prefix[WIRE_FORMAT_ID_BYTES] = {MAGIC_ID};

    wire_store_u32(prefix + 1, (uint32_t)id);
    return buf_add(out, (struct bytes){prefix, sizeof(prefix)});
}

enum err wire_format_add_guid(struct buf *out, struct uuid guid)
{
    uint8_t prefix[WIRE_FORMAT_GUID_BYTES] = {MAGIC_GUID};

    memcpy(prefix + 1, guid.at, sizeof(guid.at));
    return buf_add(out, (struct bytes){prefix, sizeof(prefix)});
}

bool wire_format_is_raw(const struct schema *s)
{
    return s->format == &avro_format && avro_schema_of(s)->root->kind == AVRO_BYTES;
}
