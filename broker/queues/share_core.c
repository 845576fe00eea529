/* broker/queues/share_core.c: the caches of a core's share groups.
 *
 * A timer runs only while the caches are in use, so an idle core holds no memory for them and does not wake up.
 */
#include "broker/queues/share_core.h"

#include "base/mem.h"
#include "broker/core/node.h"

enum {
    IDLE_US = 2 * US_PER_S,
    /* Memory use at which new groups are refused; above MEMORY_HIGH_PERCENT, so that large groups
     * do not lock out new ones. */
    NEW_GROUPS_PERCENT = 90,
    SPARE_BYTES_MAX = 2 << 20,    /* total for all spare buffers */
    UNPACKED_BYTES_MAX = 4 << 20, /* total for all open batches except the newest */
};

static void close_batch(struct share_open_batch *batch)
{
    buf_deinit(&batch->unpacked);
    *batch = (struct share_open_batch){0};
}

static void empty_caches(struct share_core *sc)
{
    for (int i = 0; i < SHARE_OPEN_BATCHES; i++) {
        close_batch(&sc->batches[i]);
    }
    while (sc->spare_count > 0) {
        buf_deinit(&sc->spare[--sc->spare_count]);
    }
}

static void check_idle(struct timer *t)
{
    struct share_core *sc = CONTAINER_OF(t, struct share_core, idle_timer);

    if (sc->uses == sc->uses_seen) {
        empty_caches(sc);
        return;
    }
    sc->uses_seen = sc->uses;
    core_timer(sc->core, t, IDLE_US);
}

static uint64_t use(struct share_core *sc)
{
    if (!timer_pending(&sc->idle_timer)) {
        core_timer(sc->core, &sc->idle_timer, IDLE_US);
    }
    return ++sc->uses;
}

struct share_core *share_core_get(struct core *c)
{
    if (c->node->closing) {
        return NULL;
    }
    if (c->share_core == NULL && (c->share_core = mem_zalloc(1, sizeof(*c->share_core))) != NULL) {
        c->share_core->core = c;
        c->share_core->image_number = 1;
        c->share_core->idle_timer.fire = check_idle;
    }
    return c->share_core;
}

void share_core_free(struct core *c)
{
    struct share_core *sc = c->share_core;

    if (sc != NULL) {
        ASSERT(list_empty(&sc->leaders));
        timer_wheel_cancel(&c->timers, &sc->idle_timer);
        empty_caches(sc);
        mem_free(sc);
        c->share_core = NULL;
    }
}

void share_post(struct core *c, int to, struct message *m)
{
    if (!c->node->closing) {
        mailbox_send(c, to, m);
    }
}

enum memory_pressure share_core_pressure(struct share_core *sc)
{
    const struct memory_account *a = &sc->core->memory[MEMORY_QUEUES];

    if (sc->pressure_us != sc->core->now_us || a->bytes > sc->pressure_bytes + a->chunk_bytes) {
        sc->pressure = memory_pressure(a);
        sc->pressure_us = sc->core->now_us;
        sc->pressure_bytes = a->bytes;
    }
    return sc->pressure;
}

bool share_core_admits_group(struct share_core *sc)
{
    struct memory_account *a = &sc->core->memory[MEMORY_QUEUES];
    const bool admits = memory_excess(a, NEW_GROUPS_PERCENT) == 0;

    a->refusals += !admits;
    return admits;
}

struct buf share_buffer_take(struct core *c)
{
    struct share_core *sc = c->share_core;
    struct buf buffer;

    if (sc != NULL && sc->spare_count > 0) {
        return sc->spare[--sc->spare_count];
    }
    buf_init(&buffer, INT32_MAX);
    return buffer;
}

void share_buffer_give(struct core *c, struct buf *buffer)
{
    struct share_core *sc = buffer->cap == 0 ? NULL : share_core_get(c);
    size_t bytes = buffer->cap;

    for (int i = 0; sc != NULL && i < sc->spare_count; i++) {
        bytes += sc->spare[i].cap;
    }
    if (sc == NULL || sc->spare_count == SHARE_SPARE_BUFFERS || bytes > SPARE_BYTES_MAX) {
        buf_deinit(buffer);
        return;
    }
    (void)use(sc);
    buf_reset(buffer);
    sc->spare[sc->spare_count++] = *buffer;
    *buffer = (struct buf){0};
}

struct share_open_batch *share_open_batch(struct share_core *sc, const void *log,
                                          int64_t base_offset, uint32_t crc)
{
    struct share_open_batch *oldest = &sc->batches[0];
    size_t bytes = 0;

    for (int i = 0; i < SHARE_OPEN_BATCHES; i++) {
        struct share_open_batch *batch = &sc->batches[i];

        if (batch->log == log && batch->base_offset == base_offset && batch->crc == crc) {
            batch->used = use(sc);
            return batch;
        }
        oldest = batch->used < oldest->used ? batch : oldest;
    }
    close_batch(oldest);
    for (int i = 0; i < SHARE_OPEN_BATCHES; i++) {
        if (bytes + sc->batches[i].unpacked.cap > UNPACKED_BYTES_MAX) {
            close_batch(&sc->batches[i]);
        }
        bytes += sc->batches[i].unpacked.cap;
    }
    *oldest = (struct share_open_batch){
        .log = log, .base_offset = base_offset, .crc = crc, .used = use(sc)};
    return oldest;
}
