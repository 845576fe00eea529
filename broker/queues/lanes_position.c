/* broker/queues/lanes_position.c: the stored form of a reader's position.
 *
 * FORMAT   The order (1 byte), then zig-zag varints. One lane: its offset. Priorities: the floor, then for each lane the three
 *          numbers of struct lane_position, each as the difference to the lane before. Idle lanes take three bytes.
 *          While a lane makes a pass, the order is ORDER_WITH_PASSES, and each lane has pass_ms and pass_offset after those.
 */
#include "broker/queues/lanes.h"

#include "protocol/varint.h"

enum { ORDER_WITH_PASSES = LANES_PRIORITY + 1 }; /* needs FEATURE_LEVEL_2 */

static int lane_count(enum lanes_order order)
{
    return order == LANES_PRIORITY ? LANES_MAX : 1;
}

struct lanes_position lanes_position_at(enum lanes_order order, int64_t offset)
{
    struct lanes_position position = {.order = order, .floor = offset};

    for (int i = 0; i < lane_count(order); i++) {
        position.lanes[i].offset = offset;
    }
    return position;
}

struct lanes_position lanes_position_keeping(int64_t floor, int64_t offset, int64_t now_ms)
{
    struct lanes_position position = {.order = LANES_PRIORITY, .floor = floor};

    ASSERT(floor <= offset && now_ms >= 0);
    for (int i = 0; i < LANES_MAX; i++) {
        position.lanes[i] = (struct lane_position){.offset = offset, .due_ms = now_ms + 1};
    }
    return position;
}

int64_t lanes_position_end(const struct lanes_position *position)
{
    int64_t end = 0;

    for (int i = 0; i < lane_count(position->order); i++) {
        end = MAX(end, position->lanes[i].offset);
    }
    return end;
}

static bool has_passes(const struct lanes_position *position)
{
    for (int i = 0; i < lane_count(position->order); i++) {
        if (position->lanes[i].pass_ms != 0) {
            return true;
        }
    }
    return false;
}

size_t lanes_position_encode(const struct lanes_position *position,
                             uint8_t out[LANES_POSITION_BYTES_MAX])
{
    struct lane_position before = {.offset = position->floor};
    uint8_t *at = out;

    *at++ = has_passes(position) ? (uint8_t)ORDER_WITH_PASSES : (uint8_t)position->order;
    if (position->order != LANES_PRIORITY) {
        return (size_t)(varlong_put(at, position->lanes[0].offset) - out);
    }
    at = varlong_put(at, position->floor);
    for (int i = 0; i < LANES_MAX; i++) {
        const struct lane_position *lane = &position->lanes[i];

        at = varlong_put(at, lane->offset - before.offset);
        at = varlong_put(at, lane->due_ms - before.due_ms);
        at = varlong_put(at, lane->due_offset - before.due_offset);
        if (out[0] == ORDER_WITH_PASSES) {
            at = varlong_put(at, lane->pass_ms);
            at = varlong_put(at, lane->pass_offset);
        }
        before = *lane;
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

static bool take_pass(struct varint_reader *r, struct lane_position *lane)
{
    return take_sum(r, &lane->pass_ms) && take_sum(r, &lane->pass_offset) &&
           (lane->pass_ms == 0 ? lane->pass_offset == 0
                               : lane->pass_ms > lane->due_ms && lane->pass_offset <= lane->offset);
}

enum err lanes_position_decode(struct bytes in, struct lanes_position *out)
{
    if (in.len == 0 || in.at[0] > ORDER_WITH_PASSES) {
        return fail(ERR_MALFORMED, "the position of a share group has an unknown order");
    }
    struct varint_reader r = {in.at + 1, in.at + in.len};
    struct lane_position lane = {0};
    bool valid = take_sum(&r, &lane.offset);

    *out =
        lanes_position_at(in.at[0] == ORDER_WITH_PASSES ? LANES_PRIORITY : in.at[0], lane.offset);
    for (int i = 0; valid && out->order == LANES_PRIORITY && i < LANES_MAX; i++) {
        valid = take_sum(&r, &lane.offset) && take_sum(&r, &lane.due_ms) &&
                take_sum(&r, &lane.due_offset) && lane.offset >= out->floor;
        out->lanes[i] = lane;
        valid = valid && (in.at[0] != ORDER_WITH_PASSES || take_pass(&r, &out->lanes[i]));
    }
    return valid && r.at == r.end
               ? OK
               : fail(ERR_MALFORMED, "the position of a share group is malformed");
}

void lanes_position_truncate(struct lanes_position *position, int64_t end)
{
    position->floor = MIN(position->floor, end);
    for (int i = 0; i < LANES_MAX; i++) {
        position->lanes[i].offset = MIN(position->lanes[i].offset, end);
        position->lanes[i].pass_offset = MIN(position->lanes[i].pass_offset, end);
    }
}
