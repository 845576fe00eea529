/* tests/fuzz/queue_state_fuzz.c: messages about queue state, and the records of __share_group_state.
 *
 * INPUT    It is parsed as a request, an answer and a record. It is also read as a row of valid records over a few keys, in any
 *          order, as compaction and an administrator's producer could leave them.
 * PASSES   Messages are encoded to the same bytes again. The table frees all that it counted.
 */
#include "broker/maps/durable_map_table.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse_messages(struct bytes in)
{
    uint8_t head[DURABLE_MAP_REQUEST_HEAD_BYTES];
    struct durable_map_request request;
    struct durable_map_response answer;

    if (durable_map_request_parse(in, &request) == OK) {
        durable_map_request_put(&request, head);
        ASSERT(memcmp(head, in.at, DURABLE_MAP_REQUEST_HEAD_BYTES) == 0);
    }
    if (durable_map_response_parse(in, &answer) == OK) {
        durable_map_response_put(&answer, head);
        ASSERT(memcmp(head, in.at, DURABLE_MAP_RESPONSE_HEAD_BYTES) == 0);
    }
}

static enum err apply_next(struct durable_map_table *t, struct wire_reader *r, struct buf *memory)
{
    uint8_t what = wire_u8(r), ids = wire_u8(r);
    struct durable_map_record in = {.type = DURABLE_MAP_RECORD_PARTITION + what % 3,
                                    .is_tombstone = (what & 0x10) != 0,
                                    .partition = what >> 7,
                                    .group_id = 1 + (uint64_t)(ids & 15),
                                    .key = ids >> 6,
                                    .bytes = bytes_slice(BYTES("abc"), 0, (ids >> 4) & 3)},
                              out;
    struct bytes key, value;

    ASSERT(durable_map_record_encode(&in, memory, &key, &value) == OK);
    ASSERT(durable_map_record_decode(key, value, &out) == OK &&
           out.is_tombstone == in.is_tombstone);
    return durable_map_table_apply(t, &out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = size == 0 ? BYTES("") : (struct bytes){data, size};
    struct wire_reader r = wire_reader_of(in);
    size_t key_len = wire_u8(&r), bytes = 0;
    struct durable_map_table table;
    struct durable_map_record record;
    struct buf memory;
    enum err e = OK;

    parse_messages(in);
    durable_map_table_init(&table, 1, &bytes);
    buf_init(&memory, 1 << 10);
    if (durable_map_record_decode(bytes_slice(in, 1, key_len), bytes_slice(in, 1 + key_len, size),
                                  &record) == OK) {
        e = durable_map_table_apply(&table, &record);
    }
    while (e == OK && r.err == OK) {
        e = apply_next(&table, &r, &memory);
    }
    durable_map_table_deinit(&table);
    ASSERT(bytes == 0);
    buf_deinit(&memory);
    return 0;
}
