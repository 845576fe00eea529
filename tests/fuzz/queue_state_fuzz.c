/* tests/fuzz/queue_state_fuzz.c: messages about queue state, and the records of __share_group_state.
 *
 * INPUT    It is parsed as a request, an answer and a record. It is also read as a row of valid records over a few keys, in any
 *          order, as compaction and an administrator's producer could leave them.
 * PASSES   Messages are encoded to the same bytes again. The table frees all that it counted.
 */
#include "broker/queues/state_table.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse_messages(struct bytes in)
{
    uint8_t head[STATE_REQUEST_HEAD_BYTES];
    struct state_request request;
    struct state_answer answer;

    if (state_request_parse(in, &request) == OK) {
        state_request_put(&request, head);
        ASSERT(memcmp(head, in.at, STATE_REQUEST_HEAD_BYTES) == 0);
    }
    if (state_answer_parse(in, &answer) == OK) {
        state_answer_put(&answer, head);
        ASSERT(memcmp(head, in.at, STATE_ANSWER_HEAD_BYTES) == 0);
    }
}

static enum err apply_next(struct state_table *t, struct wire_reader *r, struct buf *memory)
{
    uint8_t what = wire_u8(r), ids = wire_u8(r);
    struct state_record in = {.type = STATE_RECORD_PARTITION + what % 3,
                              .is_tombstone = (what & 0x10) != 0,
                              .partition = what >> 7,
                              .group_id = 1 + (uint64_t)(ids & 15),
                              .key = ids >> 6,
                              .bytes = bytes_slice(BYTES("abc"), 0, (ids >> 4) & 3)},
                        out;
    struct bytes key, value;

    ASSERT(state_record_encode(&in, memory, &key, &value) == OK);
    ASSERT(state_record_decode(key, value, &out) == OK && out.is_tombstone == in.is_tombstone);
    return state_table_apply(t, &out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = size == 0 ? BYTES("") : (struct bytes){data, size};
    struct wire_reader r = wire_reader_of(in);
    size_t key_len = wire_u8(&r), bytes = 0;
    struct state_table table;
    struct state_record record;
    struct buf memory;
    enum err e = OK;

    parse_messages(in);
    state_table_init(&table, 1, &bytes);
    buf_init(&memory, 1 << 10);
    if (state_record_decode(bytes_slice(in, 1, key_len), bytes_slice(in, 1 + key_len, size),
                            &record) == OK) {
        e = state_table_apply(&table, &record);
    }
    while (e == OK && r.err == OK) {
        e = apply_next(&table, &r, &memory);
    }
    state_table_deinit(&table);
    ASSERT(bytes == 0);
    buf_deinit(&memory);
    return 0;
}
