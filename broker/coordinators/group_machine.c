/* broker/coordinators/group_machine.c: adapts the group coordinator to the callbacks of struct machine_kind.
 *
 * WHY      broker/partition/machine.c replays the log and tracks durability for every kind of coordinator.
 * OWNER    The partition's core.
 */
#include "broker/coordinators/group_machine.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config_value.h"
#include "broker/controller/topic_plan.h"
#include "broker/coordinators/host.h"
#include "broker/coordinators/rewind_monitor.h"
#include "broker/coordinators/share/share_monitor.h"
#include "broker/core/node.h"
#include "broker/image/features.h"

/* The machine's state. */
struct hosted_groups {
    struct machine *machine;
    struct groups *groups;
    struct share_monitor monitor;
    struct rewind_monitor rewind;
    uint64_t begun_us; /* when loading began */
};

static enum err create(struct machine *m, void **state)
{
    struct coordinator_host host = coordinator_host_of(m);
    struct hosted_groups *h = mem_zalloc(1, sizeof(*h));

    if (h == NULL) {
        return fail(ERR_NOMEM, "out of memory for group coordinator of partition %d",
                    machine_partition(m));
    }
    h->machine = m;
    h->begun_us = machine_core(m)->now_us;
    enum err e = groups_new(&host, machine_partition(m), &h->groups);
    if (e != OK) {
        mem_free(h);
        return e;
    }
    h->monitor = (struct share_monitor){.core = machine_core(m), .groups = h->groups};
    rewind_monitor_init(&h->rewind, machine_core(m), h->groups);
    *state = h;
    return OK;
}

static enum err load(void *state, struct bytes batch)
{
    return groups_load(((struct hosted_groups *)state)->groups, batch);
}

static enum err load_end(void *state)
{
    return groups_load_end(((struct hosted_groups *)state)->groups);
}

static void loaded(void *state, int64_t end_offset)
{
    struct hosted_groups *h = state;

    groups_loaded(h->groups, end_offset);
    rewind_monitor_wake(&h->rewind);
    share_monitor_wake(&h->monitor);
    if (groups_count(h->groups) > 0) {
        log_info("groups loaded", "partition=%d groups=%zu end_offset=%" PRId64 " ms=%" PRIu64,
                 machine_partition(h->machine), groups_count(h->groups), end_offset,
                 (machine_core(h->machine)->now_us - h->begun_us) / 1000);
    }
}

static void committed(void *state, int64_t end_offset)
{
    struct hosted_groups *h = state;

    groups_durable(h->groups, end_offset);
    if (offsets_need_rewind(h->groups)) {
        rewind_monitor_wake(&h->rewind);
    }
    share_monitor_watch(&h->monitor);
}

static void lost(void *state)
{
    groups_append_lost(((struct hosted_groups *)state)->groups);
}

static void ended(void *state, const struct batch_end_transaction *end)
{
    struct hosted_groups *h = state;

    groups_transaction_ended(h->groups, end->producer_id, end->commit);
    if (offsets_need_rewind(h->groups)) {
        rewind_monitor_wake(&h->rewind);
    }
}

static void image_changed(void *state, const struct image *old)
{
    struct hosted_groups *h = state;

    groups_image_changed(h->groups, old);
    if (offsets_need_rewind(h->groups)) {
        rewind_monitor_wake(&h->rewind);
    }
    share_monitor_wake(&h->monitor);
}

static void destroy(void *state)
{
    struct hosted_groups *h = state;

    rewind_monitor_deinit(&h->rewind);
    share_monitor_close(&h->monitor);
    if (machine_core(h->machine)->node->closing) {
        groups_forget_calls(h->groups);
    }
    groups_free(h->groups);
    mem_free(h);
}

const struct machine_kind group_machine = {
    .topic = OFFSETS_TOPIC,
    .role = PLOG_OFFSETS,
    .create = create,
    .load = load,
    .load_end = load_end,
    .loaded = loaded,
    .committed = committed,
    .lost = lost,
    .ended = ended,
    .image_changed = image_changed,
    .destroy = destroy,
};

/* ---- requests ---- */

void group_machine_run(struct machine *m, struct coordinator_call *call, group_operation *operation)
{
    const struct hosted_groups *h = coordinator_state_for(m, call);

    if (h != NULL) {
        groups_run(h->groups, call, operation);
    }
}

struct group_request {
    struct coordinator_request request;
    group_operation *operation;
};

static void run(struct machine *m, struct coordinator_request *r)
{
    group_machine_run(m, &r->call, CONTAINER_OF(r, struct group_request, request)->operation);
}

struct coordinator_request *group_request_new(struct request *rq, const void *in, void *out,
                                              group_operation *operation)
{
    struct group_request *r = ARENA_NEW(rq->arena, struct group_request);

    if (r == NULL) {
        return NULL;
    }
    coordinator_request_init(&r->request, rq, in, out);
    r->request.topic = OFFSETS_TOPIC;
    r->request.run = run;
    r->operation = operation;
    return &r->request;
}

enum kafka_error group_consumer_protocol_refusal(const struct request *rq)
{
    struct bytes protocols =
        config_text(rq->core->node->config, CONFIG_GROUP_COORDINATOR_REBALANCE_PROTOCOLS);

    return config_list_has(protocols, BYTES("consumer")) &&
                   feature_is_on(rq->image, GROUP_VERSION_FEATURE)
               ? KAFKA_NONE
               : KAFKA_UNSUPPORTED_VERSION;
}

const struct groups *group_machine_groups(const struct machine *m)
{
    return machine_is_active(m) ? ((const struct hosted_groups *)machine_state(m))->groups : NULL;
}

bool group_machine_awaits_promotion(const struct machine *m)
{
    const struct hosted_groups *h = machine_state(m);

    return offsets_await_promotion(h->groups, h->rewind.deleted_end);
}

enum kafka_error group_streams_protocol_refusal(const struct request *rq)
{
    struct bytes protocols =
        config_text(rq->core->node->config, CONFIG_GROUP_COORDINATOR_REBALANCE_PROTOCOLS);

    return config_list_has(protocols, BYTES("streams")) &&
                   feature_is_on(rq->image, STREAMS_VERSION_FEATURE)
               ? KAFKA_NONE
               : KAFKA_UNSUPPORTED_VERSION;
}
