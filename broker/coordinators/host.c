/* broker/coordinators/host.c: connects a coordinator to its core and its log. Coordinators do not use either directly, so that
 * tests and the simulator can run them in isolation.
 *
 * OWNER    The partition's core.
 * FAILURE  A failed or lost append makes the machine reload from the log (broker/partition/machine_load.c).
 */
#include "broker/coordinators/host.h"

#include "broker/core/node.h"
#include "storage/store.h"

static uint64_t host_now_us(void *context)
{
    return machine_core(context)->now_us;
}

static struct expiry_time host_expiry_now(void *context)
{
    return store_now(machine_core(context)->store);
}

static int64_t host_wall_ms(void *context)
{
    return machine_core(context)->wall_ms;
}

static const struct image *host_image(void *context)
{
    return machine_core(context)->image;
}

static void host_random(void *context, void *at, size_t bytes)
{
    struct env *env = machine_core(context)->env;
    uint8_t *to = at;

    while (bytes > 0) {
        uint64_t r = env_random(env);
        size_t n = MIN(bytes, sizeof(r));

        memcpy(to, &r, n);
        to += n;
        bytes -= n;
    }
}

static void host_timer_add(void *context, struct timer *t, uint64_t delay_us)
{
    core_timer(machine_core(context), t, delay_us);
}

static void host_timer_cancel(void *context, struct timer *t)
{
    timer_wheel_cancel(&machine_core(context)->timers, t);
}

static enum err host_append(void *context, struct bytes batch, int64_t *end_offset)
{
    return machine_append(context, batch, end_offset);
}

static bool host_has_room(void *context, size_t bytes)
{
    return machine_has_room(context, bytes);
}

static bool host_producer_ok(void *context, int64_t producer_id, int16_t producer_epoch)
{
    return machine_producer_ok(context, producer_id, producer_epoch);
}

static void host_lost(void *context)
{
    machine_reload(context);
}

struct coordinator_host coordinator_host_of(struct machine *m)
{
    struct core *c = machine_core(m);

    return (struct coordinator_host){
        .context = m,
        .config = c->config,
        .stats = &c->stats,
        .memory = c->memory,
        .reserve = &c->node->memory_reserve,
        .now_us = host_now_us,
        .wall_ms = host_wall_ms,
        .expiry_now = host_expiry_now,
        .upgrade = c->node->clock.upgrade,
        .node = c->node->broker_id,
        .image = host_image,
        .random = host_random,
        .timer_add = host_timer_add,
        .timer_cancel = host_timer_cancel,
        .append = host_append,
        .has_room = host_has_room,
        .producer_ok = host_producer_ok,
        .lost = host_lost,
    };
}

void *coordinator_state_for(const struct machine *m, struct coordinator_call *call)
{
    if (machine_is_active(m)) {
        return machine_state(m);
    }
    call->refuse(call, machine_is_elsewhere(m) ? KAFKA_NOT_COORDINATOR
                                               : KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
    call->answer(call);
    return NULL;
}
