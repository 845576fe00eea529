/* broker/coordinators/groups/group_record.c: records of __consumer_offsets: in and out, and who is told of each.
 *
 * FORMAT   key:   int16 kind of record (group_records.json and consumer_group_records.json name them), the key
 *          value: int16 version, the value; null: a tombstone, what the key names is gone
 *          One v2 batch per operation, no compression, no producer id. Kafka writes and reads the same.
 * FUTURE   Kinds and value versions that are not known (a newer Kafka) are passed over.
 * HEADERS  weir.reason, weir.pause_ms: why and how long a rebalance; only people read them.
 *          weir.age_ms: since when a committed offset, or a group without members, ages (coordinator_stamp_header()).
 */
#include "base/log.h"
#include "broker/coordinators/groups/classic/classic.h"
#include "broker/coordinators/groups/consumer/consumer.h"
#include "broker/coordinators/groups/groups_internal.h"
#include "broker/coordinators/groups/offsets/offsets.h"
#include "broker/coordinators/groups/offsets/offsets_pending.h"
#include "broker/coordinators/groups/share/share.h"
#include "broker/coordinators/groups/streams/streams.h"
#include "schema/share_group_records.h"

enum {
    KIND_OFFSET_COMMIT_OLD = 0,
    KIND_OFFSET_COMMIT = 1,
    KIND_GROUP_METADATA = 2,
    VERSION_BYTES = 2,
    HEADERS_MAX = 3,
};

/* ---- out ---- */

static int32_t headers_of(struct groups *g, const struct group_record *r,
                          struct record_header out[HEADERS_MAX])
{
    int32_t count = 0;

    if (r->reason.at != NULL) {
        out[count++] = (struct record_header){BYTES("weir.reason"), r->reason};
    }
    if (r->pause_ms != PAUSE_NONE) {
        out[count++] = (struct record_header){
            BYTES("weir.pause_ms"), arena_format(&g->base.scratch, "%" PRId64, r->pause_ms)};
    }
    if (r->stamp_ms != STAMP_NONE) {
        out[count++] = coordinator_stamp_header(&g->base, r->stamp_ms);
    }
    return count;
}

void groups_put(struct groups *g, struct group *group, const struct group_record *r)
{
    struct record_header headers[HEADERS_MAX];

    if (g->base.broken) {
        return;
    }
    struct batch_builder_record record = {
        .timestamp_ms = groups_wall_ms(g),
        .key = coordinator_encode(&g->base.scratch, r->key_info, r->key_info->key, 0, r->key),
        .value = r->value == NULL
                     ? BYTES_NULL
                     : coordinator_encode(&g->base.scratch, r->value_info, r->value_version,
                                          r->value_version, r->value),
        .headers = headers,
        .header_count = headers_of(g, r, headers),
    };
    if (coordinator_write(&g->base, group == NULL ? NULL : &group->subject, &record) &&
        groups_apply(g, r) != OK) {
        groups_break(g);
    }
}

enum err groups_apply(struct groups *g, const struct group_record *r)
{
    bool known;

    switch (r->key_info->key) {
    case KIND_OFFSET_COMMIT_OLD:
    case KIND_OFFSET_COMMIT:
        if (r->transactional && r->value != NULL) {
            return pending_add(g, r->producer_id, r->key, r->value, r->stamp_ms);
        }
        pending_overtake(g, r->key);
        return offsets_apply(g, r->key, r->value, r->stamp_ms);
    case KIND_GROUP_METADATA:
        return classic_apply(g, r->key, r->value, r->stamp_ms);
    default:
        if (streams_is_record(r->key_info->key)) {
            return streams_apply(g, r);
        }
        return share_is_record(r->key_info->key) ? share_apply(g, r) : consumer_apply(g, r, &known);
    }
}

/* ---- in ---- */

/* Kinds of records that are known, by the number in the key; NULL: passed over. */
static bool infos_of(int16_t kind, struct group_record *out)
{
    static const struct {
        const struct message_info *key, *value;
    } kinds[] = {
        /* The older kind of commit has the same fields. */
        [KIND_OFFSET_COMMIT_OLD] = {&offset_commit_key_message, &offset_commit_value_message},
        [KIND_OFFSET_COMMIT] = {&offset_commit_key_message, &offset_commit_value_message},
        [KIND_GROUP_METADATA] = {&group_metadata_key_message, &group_metadata_value_message},
        [3] = {&consumer_group_metadata_key_message, &consumer_group_metadata_value_message},
        [4] = {&consumer_group_partition_metadata_key_message,
               &consumer_group_partition_metadata_value_message},
        [5] = {&consumer_group_member_metadata_key_message,
               &consumer_group_member_metadata_value_message},
        [6] = {&consumer_group_target_assignment_metadata_key_message,
               &consumer_group_target_assignment_metadata_value_message},
        [7] = {&consumer_group_target_assignment_member_key_message,
               &consumer_group_target_assignment_member_value_message},
        [8] = {&consumer_group_current_member_assignment_key_message,
               &consumer_group_current_member_assignment_value_message},
        [10] = {&share_group_member_metadata_key_message,
                &share_group_member_metadata_value_message},
        [11] = {&share_group_metadata_key_message, &share_group_metadata_value_message},
        [12] = {&share_group_target_assignment_metadata_key_message,
                &share_group_target_assignment_metadata_value_message},
        [13] = {&share_group_target_assignment_member_key_message,
                &share_group_target_assignment_member_value_message},
        [14] = {&share_group_current_member_assignment_key_message,
                &share_group_current_member_assignment_value_message},
        [15] = {&share_group_state_partition_metadata_key_message,
                &share_group_state_partition_metadata_value_message},
        [16] = {&consumer_group_regular_expression_key_message,
                &consumer_group_regular_expression_value_message},
        [17] = {&streams_group_metadata_key_message, &streams_group_metadata_value_message},
        [19] = {&streams_group_member_metadata_key_message,
                &streams_group_member_metadata_value_message},
        [20] = {&streams_group_target_assignment_metadata_key_message,
                &streams_group_target_assignment_metadata_value_message},
        [21] = {&streams_group_target_assignment_member_key_message,
                &streams_group_target_assignment_member_value_message},
        [22] = {&streams_group_current_member_assignment_key_message,
                &streams_group_current_member_assignment_value_message},
        [23] = {&streams_group_topology_key_message, &streams_group_topology_value_message},
    };

    if (kind < 0 || (size_t)kind >= COUNT_OF(kinds) || kinds[kind].key == NULL) {
        return false;
    }
    out->key_info = kinds[kind].key;
    out->value_info = kinds[kind].value;
    return true;
}

/* One framed message after its int16. */
static enum err read_message(struct arena *a, struct bytes from, const struct message_info *m,
                             int16_t version, const void **out)
{
    struct wire_reader r = wire_reader_of(bytes_slice(from, VERSION_BYTES, from.len));
    void *message = arena_alloc(a, m->body->bytes);

    if (message == NULL) {
        return ERR_NOMEM;
    }
    enum err e = message_read(&r, a, m, version, message);
    *out = message;
    return e == ERR_MALFORMED || e == ERR_LIMIT ? fail(ERR_CORRUPT, "%s", m->name) : e;
}

static int16_t number_of(struct bytes b)
{
    return (int16_t)((uint16_t)(b.at[0] << 8) | b.at[1]);
}

enum err group_record_read(struct arena *a, struct bytes key, struct bytes value,
                           struct group_record *out)
{
    *out = (struct group_record){.pause_ms = PAUSE_NONE, .stamp_ms = STAMP_NONE};
    if (key.len < VERSION_BYTES || (value.at != NULL && value.len < VERSION_BYTES)) {
        return fail(ERR_CORRUPT, "cannot decode a record (key %zu bytes, value %zu bytes)", key.len,
                    value.len);
    }
    if (!infos_of(number_of(key), out)) {
        return ERR_UNSUPPORTED;
    }
    TRY(read_message(a, key, out->key_info, 0, &out->key));
    if (value.at == NULL) {
        return OK;
    }
    out->value_version = number_of(value);
    return read_message(a, value, out->value_info, out->value_version, &out->value);
}

bool group_record_is_commit(struct bytes key)
{
    return key.len >= VERSION_BYTES &&
           (number_of(key) == KIND_OFFSET_COMMIT || number_of(key) == KIND_OFFSET_COMMIT_OLD);
}
