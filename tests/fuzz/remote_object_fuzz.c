/* tests/fuzz/remote_object_fuzz.c: arbitrary bytes as an object of tiered storage, and as changes to a valid one.
 *
 * FORMAT   Byte 0 chooses the mode. The rest is the object, or else triples of a position and a byte to write into a valid object.
 * PASSES   Nothing is read out of bounds. A changed object is rejected unless its checksum was fixed up, and a verified block
 *          consists of whole batches.
 */
#include "base/crc32c.h"
#include "protocol/wire.h"
#include "storage/remote_object.h"

enum { BATCHES = 3, CHANGE_BYTES = 3, UNCHECKED_BYTES = 8, LIST_BYTES_MAX = 1 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Returns true if the index and all blocks are accepted. */
static bool read_object(struct bytes object)
{
    struct remote_index x;
    struct buf aborted;
    struct batch b;

    if (remote_index_parse(object, &x) != OK) {
        return false;
    }
    bool is_whole = remote_object_bytes(&x.summary) == object.len;

    for (uint32_t i = 0; i < x.block_count; i++) {
        struct remote_block block = remote_index_block(&x, i);
        struct bytes rest =
            bytes_slice(object, block.position, block.end_position - block.position);

        ASSERT(remote_index_find(&x, block.end_offset - 1) == i);
        if (remote_block_verify(&x, i, rest) != OK) {
            is_whole = false;
            continue;
        }
        while (rest.len > 0) {
            enum err e = batch_next(&rest, &b);

            ASSERT(e == OK);
        }
    }
    buf_init(&aborted, LIST_BYTES_MAX);
    (void)remote_index_aborted(&x, x.summary.base_offset, x.summary.end_offset, &aborted);
    buf_deinit(&aborted);
    return is_whole;
}

static void write_object(struct remote_writer *w)
{
    struct aborted_transaction a = {.producer_id = 1, .last_offset = 2, .next_first = 3};
    uint8_t batch[BATCH_HEADER_BYTES];

    remote_writer_init(w, (struct uuid){{1}}, 0, 0, LIST_BYTES_MAX);
    for (int i = 0; i < BATCHES; i++) {
        batch_header_write(
            batch, &(struct batch_header){.base_offset = i,
                                          .magic = BATCH_MAGIC,
                                          .length = BATCH_HEADER_BYTES - BATCH_OVERHEAD_BYTES});
        enum err e = remote_writer_add(w, (struct bytes){batch, sizeof(batch)});

        ASSERT(e == OK);
    }
    enum err e = remote_writer_finish(w, &(struct buf){.at = (uint8_t *)&a, .len = sizeof(a)});

    ASSERT(e == OK);
}

static void change_object(struct bytes changes, bool fixes_checksums)
{
    struct remote_writer w, original;

    write_object(&w);
    write_object(&original);
    uint8_t *at = w.bytes.at, *index = at + w.summary.data_bytes;

    for (size_t i = 0; i + CHANGE_BYTES <= changes.len; i += CHANGE_BYTES) {
        at[wire_load_u16(changes.at + i) % w.bytes.len] = changes.at[i + 2];
    }
    if (fixes_checksums) {
        wire_store_u32(index + 4, crc32c(0, (struct bytes){at, w.summary.data_bytes}));
        wire_store_u32(at + w.bytes.len - UNCHECKED_BYTES,
                       crc32c(0, (struct bytes){index, w.summary.index_bytes - UNCHECKED_BYTES}));
    }
    bool is_accepted = read_object(buf_view(&w.bytes));

    ASSERT(fixes_checksums ||
           is_accepted == bytes_equal(buf_view(&w.bytes), buf_view(&original.bytes)));
    remote_writer_deinit(&w);
    remote_writer_deinit(&original);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    struct bytes rest = {data + 1, size - 1};

    if (data[0] % 4 == 0) {
        (void)read_object(rest);
    } else {
        /* Few changes, so that most inputs get past the first check. */
        change_object(bytes_slice(rest, 0, (size_t)(data[0] / 4 % 4) * CHANGE_BYTES),
                      data[0] % 4 > 1);
    }
    return 0;
}
