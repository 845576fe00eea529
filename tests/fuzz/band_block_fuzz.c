/* tests/fuzz/band_block_fuzz.c: a block of the band index as it is read from disk, and a stored position of a reader.
 *
 * INPUT    It is decoded as it is. It also describes a valid block and one byte to change in it, after which the checksum is renewed.
 * PASSES   What is decoded is encoded to the same bytes, or for a position to the same position.
 */
#include "base/crc32c.h"
#include "broker/queues/bands/band_block.h"
#include "broker/queues/bands/bands.h"
#include "protocol/wire.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool decodes(struct bytes in)
{
    struct band_summary s;
    struct band_detail *d;
    struct buf again;

    if (band_block_decode(in, &s, &d) != OK) {
        return false;
    }
    buf_init(&again, BAND_BLOCK_BYTES_MAX);
    ASSERT(band_block_encode(&s, d, &again) == OK && bytes_equal(buf_view(&again), in));
    buf_deinit(&again);
    band_detail_free(d);
    return true;
}

static void change_a_valid_block(struct bytes in)
{
    struct wire_reader r = wire_reader_of(in);
    uint16_t at = wire_u16(&r);
    uint8_t value = wire_u8(&r);
    struct band_summary s = {0};
    struct band_detail *d = band_detail_new(0);
    struct buf block;

    do {
        uint8_t band = wire_u8(&r) % BAND_COUNT;

        ASSERT(band_block_add(&s, d, band, wire_u8(&r) % 4) == OK);
    } while (r.err == OK && d->count < BAND_BLOCK_RECORDS);
    buf_init(&block, BAND_BLOCK_BYTES_MAX);
    ASSERT(band_block_encode(&s, d, &block) == OK && decodes(buf_view(&block)));
    block.at[at % block.len] ^= value;
    ASSERT(decodes(buf_view(&block)) == (value == 0));
    wire_store_u32(block.at, crc32c(0, bytes_slice(buf_view(&block), sizeof(uint32_t), block.len)));
    (void)decodes(buf_view(&block));
    buf_deinit(&block);
    band_detail_free(d);
}

static void decode_position(struct bytes in)
{
    uint8_t bytes[BANDS_POSITION_BYTES_MAX];
    struct bands_position once, twice;

    if (bands_position_decode(in, &once) == OK) {
        ASSERT(bands_position_decode((struct bytes){bytes, bands_position_encode(&once, bytes)},
                                     &twice) == OK);
        ASSERT(once.order == twice.order && once.floor == twice.floor &&
               memcmp(once.bands, twice.bands, sizeof(once.bands)) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes in = size == 0 ? BYTES("") : (struct bytes){data, size};

    (void)decodes(in);
    change_a_valid_block(in);
    decode_position(in);
    return 0;
}
