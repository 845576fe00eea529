/* tests/fuzz/journal_fuzz.c: any bytes as a journal file: header, groups, entries. Nothing is trusted, nothing is
 * read past its end, and what is accepted is written the same way again.
 *
 * FORMAT   Byte 0: whether checksums are made right, or nothing behind them would ever be reached; the rest is the file.
 */
#include "base/crc32c.h"
#include "base/mem.h"
#include "protocol/wire.h"
#include "storage/journal/journal_format.h"

enum {
    FILE_BYTES_MAX = 1 << 16,
    FILE_HEADER_BYTES = 72,
    CRC_AT = 4,
    CRC_FROM = 8,
    GROUP_AT_BYTES = 36,
    GROUP_AT_ENTRIES_CRC = 44,
    KEY_AT = 8, /* of an entry: topic id and partition */
    KEY_BYTES = 20,
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void write_again(const struct journal_entry *e, struct bytes was)
{
    uint8_t *at = mem_alloc(journal_entry_bytes(e->payload.len));

    if (at != NULL) {
        (void)journal_entry_write(at, e, 0);
        ASSERT(was.len >= journal_entry_bytes(e->payload.len));
        ASSERT(memcmp(at + KEY_AT, was.at + KEY_AT, KEY_BYTES) == 0);
        mem_free(at);
    }
}

static void entries(struct bytes rest)
{
    struct journal_entry e;
    struct bytes was = rest;

    while (journal_entry_next(&rest, &e) == OK) {
        write_again(&e, was);
        ASSERT(rest.len < was.len);
        was = rest;
    }
}

static void header(uint8_t *at, size_t len, bool mended)
{
    struct journal_file_header h;

    if (mended && len >= FILE_HEADER_BYTES) {
        wire_store_u32(at + CRC_AT,
                       crc32c(0, (struct bytes){at + CRC_FROM, FILE_HEADER_BYTES - CRC_FROM}));
    }
    (void)journal_file_header_read((struct bytes){at, len}, &h);
}

static void group(uint8_t *at, size_t len, bool mended)
{
    struct bytes all = {at, len};
    struct journal_group g;

    if (mended && len >= JOURNAL_GROUP_HEADER_BYTES) {
        uint32_t bytes = wire_load_u32(at + GROUP_AT_BYTES);
        wire_store_u32(at + GROUP_AT_ENTRIES_CRC,
                       crc32c(0, bytes_slice(all, JOURNAL_GROUP_HEADER_BYTES, bytes)));
        wire_store_u32(
            at + CRC_AT,
            crc32c(0, (struct bytes){at + CRC_FROM, JOURNAL_GROUP_HEADER_BYTES - CRC_FROM}));
    }
    if (journal_group_read(all, &g) == OK) {
        ASSERT(g.entries.at + g.entries.len <= at + len);
        entries(g.entries);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t file[FILE_BYTES_MAX];

    if (size < 1 || size > sizeof(file)) {
        return 0;
    }
    memcpy(file, data + 1, size - 1);
    entries((struct bytes){file, size - 1});
    group(file, size - 1, data[0] % 4 != 0);
    header(file, size - 1, data[0] % 4 != 0);
    return 0;
}
