/* protocol/registry/protobuf/validate.c: checks a payload against its schema.
 *
 * One pass reads each byte once and allocates nothing. It cannot decide on required fields in every case, because a message may
 * come in several parts that merge. So if one seems to be missing, a second pass decodes the payload and decides.
 */
#include "protocol/registry/protobuf/payload.h"

#include "base/text.h"

enum { TRACKED_REQUIRED_MAX = 63 }; /* required fields tracked per message, one bit each */

struct observations {
    bool may_lack_required, has_unknown_fields;
};

/* The fields of one message. */
struct body {
    const struct protobuf_type *type;
    const struct protobuf_path *path;
    /* the field number of the tag that ends a group; 0 for a message that ends with its bytes */
    int32_t group_number;
    struct observations *observations;
};

static enum err check_body(struct varint_reader *r, const struct body *body);

static enum err with_path(enum err e, const struct protobuf_path *path)
{
    return e == OK ? OK : protobuf_fail_in(e, path, "%s", err_reason());
}

static enum err check_packed(const struct protobuf_field *field, struct bytes packed)
{
    struct varint_reader r = protobuf_reader_of(packed);
    struct protobuf_item element = {.wire = protobuf_wire_of(field->kind)};

    while (r.at < r.end) {
        TRY(protobuf_read_value(&r, &element, 0));
    }
    return OK;
}

static enum err fail_wire_type(const struct protobuf_field *field, enum protobuf_wire wire,
                               const struct protobuf_path *path)
{
    static const char *const names[] = {"a varint", "a 64-bit value",     "a length-prefixed value",
                                        "a group",  "the end of a group", "a 32-bit value"};

    return protobuf_fail_in(ERR_MALFORMED, path, "expected %.*s, found %s",
                            BYTES_ARG(field->type == NULL ? field->type_name : field->type->name),
                            names[wire]);
}

/* Text that was printed from a descriptor shows a group as a message field, so both encodings are accepted for those. */
static bool accepts_group(const struct protobuf_type *owner, const struct protobuf_field *field)
{
    return field->kind == PROTOBUF_GROUP ||
           (field->kind == PROTOBUF_MESSAGE && owner->file->syntax != PROTOBUF_PROTO3 &&
            !field->type->is_map_entry);
}

static enum err check_field(struct varint_reader *r, const struct body *body,
                            const struct protobuf_field *field, struct protobuf_item *item)
{
    struct protobuf_path path = protobuf_path_to(body->path, field->name);
    enum protobuf_wire wire = protobuf_wire_of(field->kind);

    if (field->kind == PROTOBUF_UNRESOLVED) {
        return protobuf_fail_in(ERR_UNSUPPORTED, &path,
                                "the schema does not define the type `%.*s`",
                                BYTES_ARG(field->type_name));
    }
    if (item->wire == PROTOBUF_WIRE_GROUP && accepts_group(body->type, field)) {
        return check_body(r, &(struct body){field->type, &path, item->number, body->observations});
    }
    if (item->wire != wire && (item->wire != PROTOBUF_WIRE_BYTES || wire == PROTOBUF_WIRE_GROUP ||
                               field->label != PROTOBUF_REPEATED)) {
        return fail_wire_type(field, item->wire, &path);
    }
    TRY(with_path(protobuf_read_value(r, item, 0), &path));
    if (item->wire != wire) {
        return with_path(check_packed(field, item->bytes), &path);
    }
    if (field->kind == PROTOBUF_MESSAGE) {
        struct varint_reader inner = protobuf_reader_of(item->bytes);

        return check_body(&inner, &(struct body){field->type, &path, 0, body->observations});
    }
    /* The libraries do not check the strings of proto2. */
    if (field->kind == PROTOBUF_STRING && body->type->file->syntax == PROTOBUF_PROTO3 &&
        !text_is_utf8(item->bytes)) {
        return protobuf_fail_in(ERR_MALFORMED, &path, "the string is not valid UTF-8");
    }
    return OK;
}

static enum err check_body(struct varint_reader *r, const struct body *body)
{
    int32_t required_count = body->type->required_count;
    uint64_t seen = 0;
    bool is_closed = false;

    TRY(protobuf_check_depth(body->path));
    while (r->at < r->end && !is_closed) {
        struct protobuf_item item;

        TRY(with_path(protobuf_read_tag(r, &item), body->path));

        const struct protobuf_field *field = protobuf_field_of(body->type, item.number);

        if (item.wire == PROTOBUF_WIRE_GROUP_END && item.number == body->group_number) {
            is_closed = true;
        } else if (field == NULL) {
            body->observations->has_unknown_fields = true;
            TRY(with_path(protobuf_read_value(r, &item, body->path->depth), body->path));
        } else {
            TRY(check_field(r, body, field, &item));
            if (field->label == PROTOBUF_REQUIRED && required_count <= TRACKED_REQUIRED_MAX) {
                seen |= UINT64_C(1) << field->required_index;
            }
        }
    }
    if (body->group_number != 0 && !is_closed) {
        return protobuf_fail_in(ERR_MALFORMED, body->path, "the group is not closed");
    }
    if (required_count > TRACKED_REQUIRED_MAX || seen != (UINT64_C(1) << required_count) - 1) {
        body->observations->may_lack_required = true;
    }
    return OK;
}

enum protobuf_fit protobuf_fit_of(const struct protobuf_type *type, struct bytes body)
{
    const struct protobuf_path path = protobuf_path_to(NULL, type->name);
    struct varint_reader r = protobuf_reader_of(body);
    struct observations observations = {0};

    if (check_body(&r, &(struct body){type, &path, 0, &observations}) != OK) {
        return PROTOBUF_FITS_NOT;
    }
    if (observations.may_lack_required) {
        return PROTOBUF_FITS_WITHOUT_REQUIRED;
    }
    return observations.has_unknown_fields ? PROTOBUF_FITS_WITH_UNKNOWN_FIELDS
                                           : PROTOBUF_FITS_EXACTLY;
}

enum err protobuf_check_encoding(const struct protobuf_type *type, struct bytes body,
                                 const struct protobuf_path *path)
{
    struct varint_reader r = protobuf_reader_of(body);
    struct observations ignored = {0};

    return check_body(&r, &(struct body){type, path, 0, &ignored});
}

enum err protobuf_check_required(const struct protobuf_type *type, struct protobuf_list values,
                                 const struct protobuf_path *path)
{
    int32_t present = 0;

    for (int32_t i = 0; i < values.count; i = protobuf_run_end(values, i, protobuf_by_field)) {
        present +=
            (*(const struct protobuf_field *const *)values.at[i])->label == PROTOBUF_REQUIRED;
    }
    for (int32_t i = 0; present < type->required_count && i < type->fields.count; i++) {
        const struct protobuf_field *field = type->fields.at[i];

        if (field->label == PROTOBUF_REQUIRED &&
            protobuf_search(values, &field, protobuf_by_field) == NULL) {
            struct protobuf_path missing = protobuf_path_to(path, field->name);

            return protobuf_fail_in(ERR_MALFORMED, &missing, "this required field is missing");
        }
    }
    return OK;
}

static enum err check_merged(struct arena *scratch, const struct protobuf_type *type,
                             struct protobuf_list parts, const struct protobuf_path *path)
{
    struct protobuf_list values = protobuf_decode(scratch, type, parts);

    TRY(protobuf_check_required(type, values, path));
    for (int32_t first = 0, end = 0; first < values.count; first = end) {
        const struct protobuf_field *field =
            ((const struct protobuf_value *)values.at[first])->field;
        struct protobuf_path inner = protobuf_path_to(path, field->name);

        end = field->label == PROTOBUF_REPEATED
                  ? first + 1
                  : protobuf_run_end(values, first, protobuf_by_field);
        if (field->kind == PROTOBUF_MESSAGE || field->kind == PROTOBUF_GROUP) {
            TRY(check_merged(scratch, field->type, protobuf_slice(values, first, end), &inner));
        }
    }
    return OK;
}

enum err protobuf_validate(const struct protobuf_file *file, struct bytes payload,
                           struct arena *scratch)
{
    struct protobuf_readings readings;
    struct observations observations = {0};

    TRY(protobuf_read_indexes(file, &payload, &readings));
    protobuf_keep_best(&readings, payload);

    const struct protobuf_type *type = readings.types[0];
    struct protobuf_path path = protobuf_path_to(NULL, type->name);
    struct varint_reader r = protobuf_reader_of(payload);

    TRY(check_body(&r, &(struct body){type, &path, 0, &observations}));
    return observations.may_lack_required
               ? check_merged(scratch, type, protobuf_whole(scratch, payload), &path)
               : OK;
}
