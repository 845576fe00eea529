/* tests/fuzz/segment_file_fuzz.c: an arbitrary segment file, scanned as by `log dump` and `log verify`.
 *
 * FORMAT   Byte 0 chooses whether batch checksums are fixed up; the rest is the file.
 * PASSES   The scan terminates, each step advances, and after damage only a batch that verifies is accepted.
 */
#include "protocol/wire.h"
#include "tests/sim/env_sim.h"
#include "tools/records/segment_file.h"

enum { FILE_BYTES_MAX = 1 << 16, CRC_AT = 17 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void repair_checksums(uint8_t *at, size_t len)
{
    struct batch_header h;

    for (struct bytes rest = {at, len};
         batch_header_read(rest, &h) == OK && batch_size(&h) <= rest.len;) {
        uint8_t *batch = at + (len - rest.len);
        wire_store_u32(batch + CRC_AT, batch_crc((struct bytes){batch, batch_size(&h)}));
        rest = bytes_slice(rest, batch_size(&h), rest.len);
    }
}

static uint64_t behind_damage(struct segment_file *f, uint64_t at, int64_t expected)
{
    struct batch b;
    uint64_t next = 0;
    enum err e = segment_file_resync(f, at + 1, expected, &next);

    ASSERT(e == OK && next > at && next <= f->size);
    ASSERT(next == f->size || segment_file_batch(f, next, &b) == OK);
    return next;
}

static void walk(struct segment_file *f)
{
    int64_t expected = 0;
    uint64_t at = 0;
    struct batch b;
    enum err e;

    while ((e = segment_file_batch(f, at, &b)) != ERR_NOT_FOUND) {
        ASSERT(segment_file_fault(e) != NULL);
        if (e == OK) {
            ASSERT(b.bytes.len == batch_size(&b.header) && b.bytes.len <= f->size - at);
            expected = b.header.base_offset;
            at += b.bytes.len;
            continue;
        }
        bool zero;
        e = segment_file_is_zero(f, at, &zero);
        ASSERT(e == OK);
        at = zero ? f->size : behind_damage(f, at, expected);
    }
    ASSERT(at == f->size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t content[FILE_BYTES_MAX];
    struct segment_file f;

    if (size < 1 || size > sizeof(content)) {
        return 0;
    }
    memcpy(content, data + 1, size - 1);
    if (data[0] % 4 != 0) {
        repair_checksums(content, size - 1);
    }
    struct sim *s = sim_new(1, NULL);
    struct sim_node *n = sim_node_add(s, "10.0.0.1");
    sim_disk_put(sim_node_disk(n), "/segment", (struct bytes){content, size - 1});
    enum err e = segment_file_open(sim_node_env(n), "/segment", &f);
    ASSERT(e == OK);
    walk(&f);
    segment_file_close(&f);
    sim_free(s);
    return 0;
}
