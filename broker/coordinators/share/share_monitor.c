/* broker/coordinators/share/share_monitor.c: scans the share groups on a timer, and runs a few probes at a time.
 *
 * The monitor polls because it gets no event when a leader changes. A scan visits each partition of the coordinator's share groups
 * once, and sends nothing unless a partition has changed.
 */
#include "broker/coordinators/share/share_monitor.h"

#include "base/mem.h"
#include "broker/calls/task.h"
#include "broker/coordinators/groups/share/share_work.h"
#include "broker/core/node.h"
#include "schema/apis.h"
#include "schema/describe_share_group_offsets.h"

enum {
    SCAN_US = 5 * US_PER_S,
    SOON_US = 100 * US_PER_MS,
    /* Every metadata change causes a scan, so this delay limits the CPU time that scans take. */
    WAKE_US_PER_GROUP = 5 * US_PER_MS,
    PROBES_MAX = 16,
    PROBE_ARENA_BYTES = 64 << 20,
};

struct probe {
    struct list_link link;
    struct share_monitor *monitor;
    struct bytes group;
    struct task task;
    struct describe_share_group_offsets_response out;
};

static void scan_within(struct share_monitor *u, uint64_t delay_us);

static void probe_free(struct probe *v)
{
    task_deinit(&v->task);
    list_remove(&v->monitor->probes, &v->link);
    mem_free(v);
}

static bool is_complete(const struct describe_share_group_offsets_response_group *group)
{
    for (int32_t i = 0; i < group->topics.len; i++) {
        for (int32_t k = 0; k < group->topics.at[i].partitions.len; k++) {
            if (group->topics.at[i].partitions.at[k].error_code != KAFKA_NONE) {
                return false;
            }
        }
    }
    return group->error_code == KAFKA_NONE;
}

static void probe_done(struct task *t)
{
    struct probe *v = CONTAINER_OF(t, struct probe, task);
    struct share_monitor *u = v->monitor;

    if (t->err == OK && v->out.groups.len == 1 && is_complete(&v->out.groups.at[0])) {
        group_share_probe_succeeded(u->groups, v->group);
    }
    probe_free(v);
    if (list_empty(&u->probes)) {
        scan_within(u, SOON_US);
    }
}

/* Starts a probe; returns false if no more may start now. A probe that cannot start is retried like a failed one. */
static bool probe(void *context, struct bytes group)
{
    struct share_monitor *u = context;
    struct probe *v = mem_zalloc(1, sizeof(*v));
    struct describe_share_group_offsets_request_group one = {.group_id = group, .topics.len = -1};
    struct describe_share_group_offsets_request in = {.groups = {&one, 1}, .weir_records_max = -1};

    if (v == NULL) {
        return false;
    }
    v->monitor = u;
    list_add_last(&u->probes, &v->link);
    task_init(&v->task, u->core, PROBE_ARENA_BYTES);
    v->group = arena_copy(v->task.arena, group);
    task_call(&v->task,
              (struct task_call){.to = task_node(u->core->node->broker_id),
                                 .api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
                                 .in = &in,
                                 .out = &v->out},
              probe_done);
    return u->probes.len < PROBES_MAX;
}

static void scan(struct timer *t)
{
    struct share_monitor *u = CONTAINER_OF(t, struct share_monitor, timer);

    if (u->probes.len < PROBES_MAX) {
        group_share_probe_due(u->groups, probe, u);
    }
    share_monitor_watch(u);
}

static void scan_within(struct share_monitor *u, uint64_t delay_us)
{
    if (group_share_count(u->groups) > 0 &&
        (!timer_pending(&u->timer) || u->timer.due_us > u->core->now_us + delay_us)) {
        timer_wheel_cancel(&u->core->timers, &u->timer);
        u->timer.fire = scan;
        core_timer(u->core, &u->timer, delay_us);
    }
}

void share_monitor_wake(struct share_monitor *u)
{
    uint64_t delay_us = (uint64_t)group_share_count(u->groups) * WAKE_US_PER_GROUP;

    scan_within(u, MIN(MAX(delay_us, (uint64_t)SOON_US), (uint64_t)SCAN_US));
}

void share_monitor_watch(struct share_monitor *u)
{
    scan_within(u, SCAN_US);
}

void share_monitor_close(struct share_monitor *u)
{
    timer_wheel_cancel(&u->core->timers, &u->timer);
    while (!list_empty(&u->probes)) {
        probe_free(CONTAINER_OF(list_first(&u->probes), struct probe, link));
    }
}
