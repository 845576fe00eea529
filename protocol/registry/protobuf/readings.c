/* protocol/registry/protobuf/readings.c: the messages that a payload's indexes can mean.
 *
 * Confluent's Java client counts only the declared messages. Clients that count in a compiled descriptor, as Python's does, also count
 * the types of maps and groups. The stored text does not say where those were among the nested messages, so any number of them may
 * precede the message. The data then decides.
 */
#include "protocol/registry/protobuf/payload.h"

static void add_reading(struct protobuf_readings *r, const struct protobuf_type *type)
{
    if (r->count < PROTOBUF_READINGS_MAX) {
        r->types[r->count++] = type;
    }
}

/* The likelier readings come first: no implicit type is counted, then all are, then fewer. */
static void add_nested(struct protobuf_readings *r, const struct protobuf_type *scope,
                       int32_t index)
{
    const struct protobuf_list declared = scope->explicit_messages;

    if (index < 0 || index >= scope->messages.count) {
        return;
    }
    const struct protobuf_type *as_written = scope->messages.at[index];

    if (index < declared.count) {
        add_reading(r, declared.at[index]);
    }
    for (int32_t at = MAX(index - (scope->messages.count - declared.count), 0);
         at < MIN(index, declared.count) && r->count < PROTOBUF_READINGS_MAX; at++) {
        add_reading(r, declared.at[at]);
    }
    if (as_written->is_implicit && (!as_written->is_map_entry || declared.count == 0)) {
        add_reading(r, as_written);
    }
}

enum err protobuf_read_indexes(const struct protobuf_file *file, struct bytes *payload,
                               struct protobuf_readings *out)
{
    struct varint_reader r = protobuf_reader_of(*payload);
    int32_t count = 0, index = 0;

    out->count = 0;
    if (!varint_take(&r, &count) || count < 0) {
        return fail(ERR_MALFORMED,
                    "the message indexes after the schema id are missing or invalid");
    }
    for (int32_t level = 0; level < MAX(count, 1); level++) {
        if (count > 0 && !varint_take(&r, &index)) {
            return fail(ERR_MALFORMED, "the message indexes after the schema id are truncated");
        }
        if (level == 0) {
            add_nested(out, protobuf_indexed_scope(file), index);
        } else {
            const struct protobuf_readings outer = *out;

            out->count = 0;
            for (int32_t i = 0; i < outer.count; i++) {
                add_nested(out, outer.types[i], index);
            }
        }
        if (out->count == 0) {
            return fail(ERR_MALFORMED, "the message index %d does not exist in the schema", index);
        }
    }
    *payload = (struct bytes){r.at, (size_t)(r.end - r.at)};
    return OK;
}

void protobuf_keep_best(struct protobuf_readings *readings, struct bytes body)
{
    const int32_t count = readings->count;
    enum protobuf_fit best = PROTOBUF_FITS_NOT;

    if (count == 1) {
        return;
    }
    readings->count = 0;
    for (int32_t i = 0; i < count; i++) {
        const struct protobuf_type *type = readings->types[i];
        const enum protobuf_fit fit = protobuf_fit_of(type, body);

        if (fit > best) {
            best = fit;
            readings->count = 0;
        }
        if (fit == best) {
            add_reading(readings, type);
        }
    }
}
