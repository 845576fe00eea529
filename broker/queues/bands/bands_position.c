/* broker/queues/bands/bands_position.c: the stored form of a reader's position.
 *
 * FORMAT   The first byte is the order, and the rest are zig-zag varints. An order with one band stores only that band's offset.
 *          BANDS_PRIORITY stores the floor, and then offset, due_ms and due_offset for each band. Each of these three is stored as the
 *          difference from the previous band, so an idle band takes three bytes. While any band makes a pass, the first byte is
 *          ORDER_WITH_PASSES, and each band also stores pass_ms and pass_offset after its three numbers.
 */
#include "broker/queues/bands/bands.h"

#include "protocol/varint.h"

enum { ORDER_WITH_PASSES = BANDS_PRIORITY + 1 }; /* needs FEATURE_LEVEL_2 */

static int band_count(enum bands_order order)
{
    return order == BANDS_PRIORITY ? BANDS_MAX : 1;
}

struct bands_position bands_position_at(enum bands_order order, int64_t offset)
{
    struct bands_position position = {.order = order, .floor = offset};

    for (int i = 0; i < band_count(order); i++) {
        position.bands[i].offset = offset;
    }
    return position;
}

struct bands_position bands_position_keeping(int64_t floor, int64_t offset, int64_t now_ms)
{
    struct bands_position position = {.order = BANDS_PRIORITY, .floor = floor};

    ASSERT(floor <= offset && now_ms >= 0);
    for (int i = 0; i < BANDS_MAX; i++) {
        position.bands[i] = (struct band_position){.offset = offset, .due_ms = now_ms + 1};
    }
    return position;
}

int64_t bands_position_end(const struct bands_position *position)
{
    int64_t end = 0;

    for (int i = 0; i < band_count(position->order); i++) {
        end = MAX(end, position->bands[i].offset);
    }
    return end;
}

static bool has_passes(const struct bands_position *position)
{
    for (int i = 0; i < band_count(position->order); i++) {
        if (position->bands[i].pass_ms != 0) {
            return true;
        }
    }
    return false;
}

size_t bands_position_encode(const struct bands_position *position,
                             uint8_t out[BANDS_POSITION_BYTES_MAX])
{
    struct band_position before = {.offset = position->floor};
    uint8_t *at = out;

    *at++ = has_passes(position) ? (uint8_t)ORDER_WITH_PASSES : (uint8_t)position->order;
    if (position->order != BANDS_PRIORITY) {
        return (size_t)(varlong_put(at, position->bands[0].offset) - out);
    }
    at = varlong_put(at, position->floor);
    for (int i = 0; i < BANDS_MAX; i++) {
        const struct band_position *band = &position->bands[i];

        at = varlong_put(at, band->offset - before.offset);
        at = varlong_put(at, band->due_ms - before.due_ms);
        at = varlong_put(at, band->due_offset - before.due_offset);
        if (out[0] == ORDER_WITH_PASSES) {
            at = varlong_put(at, band->pass_ms);
            at = varlong_put(at, band->pass_offset);
        }
        before = *band;
    }
    return (size_t)(at - out);
}

/* Adds the next number to *sum, which must not become negative. */
static bool take_sum(struct varint_reader *r, int64_t *sum)
{
    int64_t difference;

    return varlong_take(r, &difference) && !__builtin_add_overflow(*sum, difference, sum) &&
           *sum >= 0;
}

static bool take_pass(struct varint_reader *r, struct band_position *band)
{
    return take_sum(r, &band->pass_ms) && take_sum(r, &band->pass_offset) &&
           (band->pass_ms == 0 ? band->pass_offset == 0
                               : band->pass_ms > band->due_ms && band->pass_offset <= band->offset);
}

enum err bands_position_decode(struct bytes in, struct bands_position *out)
{
    if (in.len == 0 || in.at[0] > ORDER_WITH_PASSES) {
        return fail(ERR_MALFORMED, "the position of a share group has an unknown order");
    }
    struct varint_reader r = {in.at + 1, in.at + in.len};
    struct band_position band = {0};
    bool valid = take_sum(&r, &band.offset);

    *out =
        bands_position_at(in.at[0] == ORDER_WITH_PASSES ? BANDS_PRIORITY : in.at[0], band.offset);
    for (int i = 0; valid && out->order == BANDS_PRIORITY && i < BANDS_MAX; i++) {
        valid = take_sum(&r, &band.offset) && take_sum(&r, &band.due_ms) &&
                take_sum(&r, &band.due_offset) && band.offset >= out->floor;
        out->bands[i] = band;
        valid = valid && (in.at[0] != ORDER_WITH_PASSES || take_pass(&r, &out->bands[i]));
    }
    return valid && r.at == r.end
               ? OK
               : fail(ERR_MALFORMED, "the position of a share group is malformed");
}

void bands_position_truncate(struct bands_position *position, int64_t end)
{
    position->floor = MIN(position->floor, end);
    for (int i = 0; i < BANDS_MAX; i++) {
        position->bands[i].offset = MIN(position->bands[i].offset, end);
        position->bands[i].pass_offset = MIN(position->bands[i].pass_offset, end);
    }
}
