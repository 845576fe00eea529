/* tests/fuzz/sidecar_fuzz.c: arbitrary bytes as a log's checkpoint, index or producer state file.
 *
 * FORMAT   Byte 0 chooses the kind. Byte 1 chooses whether checksums are fixed up, so that the input reaches the
 *          parser. The rest is the file.
 * PASSES   The file is rejected, or its contents are unchanged after being written and read again.
 */
#include "base/crc32c.h"
#include "protocol/wire.h"
#include "storage/producers/producers.h"
#include "storage/recovery/checkpoint.h"

enum {
    HEAD = 2,
    FILE_BYTES_MAX = 1 << 16,
    WRITTEN_BYTES_MAX = 1 << 20,
    CRC_AT = 4, /* checksum position in a checkpoint or index; covers all later bytes */
    CRC_FROM = 8,
    PRODUCERS_CRC_AT = 12, /* covers everything but the checksum itself */
    PRODUCERS_CRC_END = 16,
    PRODUCERS_MAX = 100,
    SEGMENT_BYTES = 1 << 20,
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void repair(uint8_t *at, size_t len)
{
    if (len >= CRC_FROM) {
        wire_store_u32(at + CRC_AT, crc32c(0, (struct bytes){at + CRC_FROM, len - CRC_FROM}));
    }
}

static void repair_producers(uint8_t *at, size_t len)
{
    if (len >= PRODUCERS_CRC_END) {
        uint32_t crc = crc32c(0, (struct bytes){at, PRODUCERS_CRC_AT});
        crc = crc32c(crc, (struct bytes){at + PRODUCERS_CRC_END, len - PRODUCERS_CRC_END});
        wire_store_u32(at + PRODUCERS_CRC_AT, crc);
    }
}

static void checkpoint(uint8_t *at, size_t len, bool mended)
{
    struct checkpoint c, again;
    struct buf written;

    if (mended) {
        repair(at, len);
    }
    if (checkpoint_read((struct bytes){at, len}, &c) != OK) {
        return;
    }
    buf_init(&written, WRITTEN_BYTES_MAX);
    enum err e = checkpoint_write(&c, &written);
    ASSERT(e == OK && written.len == len);
    e = checkpoint_read(buf_view(&written), &again);
    ASSERT(e == OK && again.next_offset == c.next_offset && again.start_offset == c.start_offset);
    ASSERT(bytes_equal(again.producers, c.producers));
    checkpoint_deinit(&again);
    checkpoint_deinit(&c);
    buf_deinit(&written);
}

static void index_file(uint8_t *at, size_t len, bool mended)
{
    struct index x;

    if (mended) {
        repair(at, len);
    }
    if (index_read((struct bytes){at, len}, 0, SEGMENT_BYTES, &x) != OK) {
        return;
    }
    for (uint32_t i = 0; i < x.count; i++) {
        ASSERT(x.at[i].position < SEGMENT_BYTES);
        ASSERT(index_find_offset(&x, x.at[i].offset) == &x.at[i]);
        (void)index_find_time(&x, x.at[i].max_timestamp_before);
    }
    index_deinit(&x);
}

static void producers(uint8_t *at, size_t len, bool mended)
{
    struct producers *p, *again;
    struct buf first, second;
    enum err e = producers_new(PRODUCERS_MAX, 1, &p);

    ASSERT(e == OK);
    e = producers_new(PRODUCERS_MAX, 2, &again);
    ASSERT(e == OK);
    if (mended) {
        repair_producers(at, len);
    }
    if (producers_restore(p, (struct bytes){at, len}) == OK) {
        buf_init(&first, WRITTEN_BYTES_MAX);
        buf_init(&second, WRITTEN_BYTES_MAX);
        e = producers_snapshot(p, &first);
        ASSERT(e == OK);
        e = producers_restore(again, buf_view(&first));
        ASSERT(e == OK);
        e = producers_snapshot(again, &second);
        ASSERT(e == OK && bytes_equal(buf_view(&first), buf_view(&second)));
        buf_deinit(&first);
        buf_deinit(&second);
    }
    producers_free(p);
    producers_free(again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const kinds[])(uint8_t * at, size_t len, bool mended) = {checkpoint, index_file,
                                                                           producers};
    static uint8_t file[FILE_BYTES_MAX];

    if (size >= HEAD && size - HEAD <= sizeof(file)) {
        memcpy(file, data + HEAD, size - HEAD);
        kinds[data[0] % COUNT_OF(kinds)](file, size - HEAD, data[1] % 8 != 0);
    }
    return 0;
}
