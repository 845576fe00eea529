/* broker/queues/share_fence.c: compares and stores fences.
 *
 * The stored value is u32 epoch, u64 begun_ms.
 */
#include "broker/queues/share_fence.h"

#include "protocol/wire.h"

enum { VALUE_BYTES = 12 };

bool share_fence_refuses(struct share_fence fence, struct share_fence deletion)
{
    return fence.begun_ms > 0 && deletion.epoch <= fence.epoch &&
           deletion.begun_ms <= fence.begun_ms;
}

void share_fence_raise(struct share_fence *fence, struct share_fence deletion)
{
    /* Ignore huge epochs, because the coordinator must be able to raise its epoch above the fence. */
    if (deletion.epoch >= 0 && deletion.epoch < INT32_MAX / 4 && deletion.begun_ms > 0) {
        fence->epoch = MAX(fence->epoch, deletion.epoch);
        fence->begun_ms = MAX(fence->begun_ms, deletion.begun_ms);
    }
}

void share_fence_save(struct share_fence fence, const struct partition *p,
                      struct durable_map *stored, struct bytes group, uint64_t key)
{
    uint8_t value[VALUE_BYTES];
    struct wire_writer w = wire_writer_of(value, sizeof(value));

    if (fence.begun_ms > 0 && p->core->feature_level >= FEATURE_LEVEL_2) {
        wire_put_u32(&w, (uint32_t)fence.epoch);
        wire_put_u64(&w, (uint64_t)fence.begun_ms);
        durable_map_put(stored, group, key, (struct bytes){value, sizeof(value)});
    }
}

struct share_fence share_fence_load(struct bytes value)
{
    struct wire_reader r = wire_reader_of(value);
    struct share_fence read = {.epoch = (int32_t)wire_u32(&r)}, fence = {0};

    read.begun_ms = (int64_t)wire_u64(&r);
    if (r.err == OK) {
        share_fence_raise(&fence, read);
    }
    return fence;
}
