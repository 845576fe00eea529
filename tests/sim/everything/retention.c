/* tests/sim/everything/retention.c: a topic whose records expire within seconds.
 *
 * CHECKED  No acknowledged record is deleted early. In the end every replica has deleted all of them.
 *          If the topic has a share group, no leader offers it a record that an earlier leader has deleted.
 *          A replica that knows of no share group keeps what expires while it is cut off, because the first group may have begun.
 */
#include "broker/image/internal_topics.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "schema/alter_share_group_offsets.h"
#include "schema/find_coordinator.h"
#include "tests/sim/everything/replicas.h"

#define TOPIC "events"

enum { RECORDS_MAX = 512, VALUE_BYTES = 300, CLOCK_SLACK_US = 20 * MS_US };

struct retention {
    int64_t retention_ms;
    struct {
        int64_t offset;
        uint64_t sent_us;
    } acked[RECORDS_MAX];
    int count;
    bool wants_group, has_group;
    int64_t deleted_end; /* the highest log start that a leader with the group has moved to */
    struct {
        int32_t epoch; /* in which it leads with the group; 0: it does not */
        int64_t start;
    } seen[CLUSTER_BROKERS_MAX];
    int32_t deleted_epoch;
    uint64_t reached_us[CLUSTER_BROKERS_MAX]; /* when the broker last had a link from another one */
};

static void draw(struct world *w, void *state)
{
    ((struct retention *)state)->retention_ms = world_pick(w, "events_retention_ms", 1, 2000, 6000);
    ((struct retention *)state)->wants_group = world_option(w, "events_group", 50);
}

static void set_up(struct world *w, void *state)
{
    const struct retention *r = state;

    script_create(w->admin,
                  &(struct script_topic){TOPIC,
                                         1,
                                         {SCRIPT_SPREAD},
                                         w->replicas,
                                         {"retention.ms", world_number(w, r->retention_ms)}});
}

static void check_not_early(struct world *w, const struct retention *r)
{
    const struct partition *leader = replicas_leader(w, TOPIC, 0);

    for (int i = 0; leader != NULL && i < r->count; i++) {
        uint64_t age_us = sim_now(w->sim) - r->acked[i].sent_us;

        SCENARIO_CHECK(r->acked[i].offset >= plog_start(leader->log) ||
                           age_us + CLOCK_SLACK_US >= (uint64_t)r->retention_ms * MS_US,
                       "offset %" PRId64 " of " TOPIC " is deleted after only %" PRIu64 " ms",
                       r->acked[i].offset, age_us / MS_US);
    }
}

static bool leads_group(const struct partition *p)
{
    struct share_leader *l =
        p == NULL ? NULL : share_leader_active((struct partition *)(uintptr_t)p);
    const struct share_partition *sp = l == NULL ? NULL : share_leader_peek(l, BYTES(TOPIC));

    return sp != NULL && share_partition_is_started(sp) &&
           p->core->feature_level >= FEATURE_LEVEL_8;
}

static void try_add_group(struct world *w)
{
    struct bytes group = BYTES(TOPIC);
    const struct find_coordinator_request find = {.key = BYTES(""),
                                                  .coordinator_keys = {&group, 1}};
    struct find_coordinator_response found;
    struct alter_share_group_offsets_request_partition partition = {0};
    struct alter_share_group_offsets_request_topic topic = {.topic_name = BYTES(TOPIC),
                                                            .partitions = {&partition, 1}};
    const struct alter_share_group_offsets_request in = {.group_id = group, .topics = {&topic, 1}};
    struct alter_share_group_offsets_response out;

    if (script_try(w->admin, world_any_broker(w), API_FIND_COORDINATOR, &find, &found) &&
        found.coordinators.len == 1 && found.coordinators.at[0].error_code == KAFKA_NONE) {
        (void)script_try(w->admin, found.coordinators.at[0].node_id, API_ALTER_SHARE_GROUP_OFFSETS,
                         &in, &out);
    }
}

static void check_if_cut_off(struct world *w, struct retention *r, int broker)
{
    for (int i = 0; i < w->cluster.count; i++) {
        if (i != broker &&
            !sim_net_is_cut(w->cluster.brokers[i].machine, w->cluster.brokers[broker].machine)) {
            r->reached_us[broker] = sim_now(w->sim);
            return;
        }
    }
    const struct partition *p =
        world_is_up(w, broker) ? script_replica(w->admin, broker, TOPIC, 0) : NULL;

    if (p == NULL || !replica_is_replicated(&p->replica) ||
        image_topic_by_name(p->core->image, SHARE_STATE_TOPIC) != NULL) {
        return;
    }
    for (int i = 0; i < r->count && r->acked[i].offset < plog_start(p->log); i++) {
        const uint64_t expiry_us = r->acked[i].sent_us + (uint64_t)r->retention_ms * MS_US;

        SCENARIO_CHECK(expiry_us <= r->reached_us[broker] + CLOCK_SLACK_US,
                       "broker %d has deleted offset %" PRId64 " of " TOPIC " while it was cut off",
                       broker, r->acked[i].offset);
    }
}

/* A full disk may delete without a stored log start. */
static void watch(struct world *w, void *state)
{
    struct retention *r = state;

    for (int i = 0; i < w->cluster.count; i++) {
        check_if_cut_off(w, r, i);
    }
    for (int i = 0; r->has_group && i < w->cluster.count; i++) {
        const struct partition *p =
            world_is_up(w, i) ? script_replica(w->admin, i, TOPIC, 0) : NULL;

        if (p == NULL || !leads_group(p)) {
            r->seen[i].epoch = 0;
            continue;
        }
        const int32_t epoch = p->replica.role.epoch;
        const int64_t start = plog_start(p->log);

        if (r->seen[i].epoch == epoch && start > MAX(r->seen[i].start, r->deleted_end)) {
            r->deleted_end = start;
            r->deleted_epoch = epoch;
        }
        r->seen[i].epoch = epoch;
        r->seen[i].start = start;
        SCENARIO_CHECK(epoch <= r->deleted_epoch || start >= r->deleted_end ||
                           plog_state(p->log) != OK || world_has(w, "full_disks") ||
                           world_has(w, "no_room"),
                       "offset %" PRId64 " of " TOPIC " has reappeared on broker %d", start, i);
    }
}

static void act(struct world *w, void *state)
{
    struct retention *r = state;
    const uint64_t sent_us = sim_now(w->sim);
    const struct batch_builder_record record = {
        .value = bytes_of(world_text(w, "%*s", VALUE_BYTES, ""))};
    struct script_ack ack = script_try_produce(w->admin, TOPIC, 0, &record, 1);

    if (ack.error == KAFKA_NONE && r->count < RECORDS_MAX) {
        r->acked[r->count].offset = ack.offset;
        r->acked[r->count++].sent_us = sent_us;
    }
    check_not_early(w, r);
    const struct partition *leader = replicas_leader(w, TOPIC, 0);

    r->has_group = r->has_group || leads_group(leader);
    if (r->wants_group && !r->has_group && leader != NULL &&
        leader->core->feature_level >= FEATURE_LEVEL_8) {
        try_add_group(w);
    }
}

static const char *pending(struct world *w, void *state)
{
    check_not_early(w, state);
    for (int i = 0; i < w->cluster.count; i++) {
        const struct partition *p = script_replica(w->admin, i, TOPIC, 0);

        if (p != NULL && plog_start(p->log) < plog_end(p->log)) {
            return world_text(w, "broker %d keeps the expired offsets %" PRId64 " to %" PRId64, i,
                              plog_start(p->log), plog_end(p->log));
        }
    }
    return NULL;
}

const struct part retention_part = {.state_bytes = sizeof(struct retention),
                                    .draw = draw,
                                    .set_up = set_up,
                                    .act = act,
                                    .watch = watch,
                                    .pending = pending};
