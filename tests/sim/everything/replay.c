/* tests/sim/everything/replay.c: new groups join a topic with weir.replay.until.ms, as after the failover of an unread link.
 *
 * CHECKED  A member that fetches its offset gets the log start or an error, whatever happens to the coordinator and the leader.
 *          Without faults it gets the log start.
 */
#include "protocol/first_offsets.h"
#include "schema/consumer_group_heartbeat.h"
#include "schema/offset_fetch.h"
#include "tests/sim/everything/replicas.h"

#define TOPIC "replayed"

enum { LEVEL_TRIES = 20, REQUEST_TRIES = 240, GROUPS_MAX = 8, REBALANCE_MS = 60000, LEAVES = -1 };

struct replay_model {
    bool is_active;
    int group; /* those before it have got their offset */
};

/* Joins if *epoch is 0. Returns false after an error. */
static bool send_heartbeat(struct world *w, int coordinator, struct bytes group, int32_t *epoch)
{
    struct bytes topic = BYTES(TOPIC);
    struct consumer_group_heartbeat_request in;
    struct consumer_group_heartbeat_response out;

    consumer_group_heartbeat_request_init(&in);
    in.group_id = in.member_id = group;
    in.member_epoch = *epoch;
    in.rebalance_timeout_ms = REBALANCE_MS;
    in.subscribed_topic_names = (struct string_array){&topic, 1};
    in.topic_partitions.len = 0;
    if (!script_try(w->admin, coordinator, API_CONSUMER_GROUP_HEARTBEAT, &in, &out)) {
        return false;
    }
    *epoch = out.member_epoch;
    return out.error_code == KAFKA_NONE;
}

/* Returns true if the current group has got its offset. */
static bool try_group(struct world *w, struct replay_model *s)
{
    const struct bytes id = bytes_of(world_text(w, "replay-%d", s->group));
    const int coordinator = script_try_coordinator(w->admin, world_any_broker(w), id);
    int32_t epoch = 0, partition = 0;
    struct offset_fetch_request_group_topic topic = {.topic_id = script_topic_id(w->admin, TOPIC),
                                                     .name = BYTES(TOPIC),
                                                     .partition_indexes = {&partition, 1}};
    struct offset_fetch_request_group group = {
        .group_id = id, .member_epoch = -1, .topics = {&topic, 1}};
    const struct offset_fetch_request in = {.groups = {&group, 1}};
    struct offset_fetch_response out;

    if (!send_heartbeat(w, coordinator, id, &epoch) ||
        !script_try(w->admin, coordinator, API_OFFSET_FETCH, &in, &out) ||
        out.groups.at->error_code != KAFKA_NONE) {
        return false;
    }
    const struct offset_fetch_response_group_partition p = *out.groups.at->topics.at->partitions.at;

    /* The second heartbeat shows that the session has outlasted the fetch. */
    if (p.error_code != KAFKA_NONE || !send_heartbeat(w, coordinator, id, &epoch)) {
        return false;
    }
    SCENARIO_CHECK(p.committed_offset == 0, "group %.*s starts at %" PRId64 " during a replay",
                   BYTES_ARG(id), p.committed_offset);
    (void)send_heartbeat(w, coordinator, id, &(int32_t){LEAVES});
    s->group++;
    return true;
}

static void set_up(struct world *w, void *state)
{
    struct replay_model *s = state;
    struct script_topic topic = {
        .name = TOPIC,
        .partitions = 1,
        .replicas = w->replicas,
        .settings = {FIRST_OFFSET_SETTING, world_number(w, INT64_MAX), "retention.ms", "-1"}};

    for (int i = 0; i < LEVEL_TRIES && !s->is_active; i++) {
        script_sleep(w->admin, 100 * (uint64_t)MS_US);
        s->is_active = image_allows(replicas_image(w), FEATURE_LEVEL_8);
    }
    for (int32_t i = 0; i < w->replicas; i++) {
        topic.brokers[i] = i;
    }
    if (s->is_active) {
        script_create(w->admin, &topic);
        (void)script_try_produce(w->admin, TOPIC, 0,
                                 &(struct batch_builder_record){.value = BYTES("unread")}, 1);
    }
}

static void act(struct world *w, void *state)
{
    struct replay_model *s = state;

    if (s->is_active && s->group < GROUPS_MAX && world_chance(w, 30)) {
        (void)try_group(w, s);
    }
}

static void verify(struct world *w, void *state)
{
    struct replay_model *s = state;

    for (int i = 0; s->is_active && !try_group(w, s); i++) {
        SCENARIO_CHECK(i < REQUEST_TRIES, "without faults, a group gets no offset during a replay");
        script_sleep(w->admin, SECOND_US / 2);
    }
}

const struct part replay_part = {
    .state_bytes = sizeof(struct replay_model), .set_up = set_up, .act = act, .verify = verify};
