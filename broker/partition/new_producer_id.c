/* broker/partition/new_producer_id.c: one InitProducerId request, owned by an observer of the partition.
 *
 * The request starts when the partition opens, because a producer that gets its id earlier is refused like the lost ones.
 */
#include "broker/partition/new_producer_id.h"

#include "base/mem.h"
#include "broker/calls/task.h"
#include "broker/core/node.h"
#include "schema/apis.h"
#include "schema/init_producer_id.h"
#include "storage/producers/unknown_loss.h"

enum { ARENA_BYTES = 64 << 10, CALL_US = 2 * US_PER_S, RETRY_US = 100 * US_PER_MS };

struct allocation {
    struct partition_observer observer;
    struct partition *partition;
    struct task task;
    struct init_producer_id_response response;
};

static void allocation_free(struct partition_observer *o)
{
    struct allocation *a = CONTAINER_OF(o, struct allocation, observer);

    partition_unobserve(a->partition, o);
    task_deinit(&a->task);
    mem_free(a);
}

static const struct partition_hooks hooks = {.closed = allocation_free};

static void allocated(struct task *t);

static void allocate(struct task *t)
{
    const struct init_producer_id_request in = {.producer_id = -1, .producer_epoch = -1};

    arena_reset(t->arena);
    task_call(t,
              (struct task_call){.to = task_node(t->core->node->broker_id),
                                 .api = API_INIT_PRODUCER_ID,
                                 .in = &in,
                                 .out = &CONTAINER_OF(t, struct allocation, task)->response,
                                 .timeout_us = CALL_US},
              allocated);
}

static void allocated(struct task *t)
{
    struct allocation *a = CONTAINER_OF(t, struct allocation, task);

    if (t->err == OK && a->response.error_code == KAFKA_NONE) {
        unknown_loss_set_new_id(plog_producers(a->partition->log), a->response.producer_id);
    } else if (task_retry(t, RETRY_US, allocate)) {
        return;
    }
    allocation_free(&a->observer);
}

void new_producer_id_request(struct partition *p)
{
    if (p->deleted || p->log == NULL || p->core->node->closing ||
        !unknown_loss_needs_new_id(plog_producers(p->log)) ||
        partition_observer(p, &hooks) != NULL) {
        return;
    }
    struct allocation *a = mem_zalloc(1, sizeof(*a));

    if (a != NULL) {
        a->partition = p;
        partition_observe(p, &a->observer, &hooks);
        task_init(&a->task, p->core, ARENA_BYTES);
        task_sleep(&a->task, 0, allocate); /* the node may still be starting */
    }
}

void new_producer_ids_release(struct core *c)
{
    map_for_each(&c->partitions.by_key, link)
    {
        struct partition_observer *o =
            partition_observer(CONTAINER_OF(link, struct partition, link), &hooks);

        if (o != NULL) {
            allocation_free(o);
        }
    }
}
