/* tests/unit/forward_test.c: a node forwards its client's requests to the controller. */
#include "broker/clients/kept_responses.h"
#include "broker/controller/auto_create.h"
#include "broker/controller/controller_call.h"
#include "broker/controller/topic_plan.h"
#include "broker/image/internal_topics.h"
#include "protocol/frame.h"
#include "schema/apis.h"
#include "schema/create_topics.h"
#include "schema/describe_quorum.h"
#include "schema/incremental_alter_configs.h"
#include "schema/init_producer_id.h"
#include "tests/sim/pair_stage.h"

/* Builds a request frame, including its size field. */
static struct bytes frame_of(struct arena *arena, int16_t key, const void *request)
{
    const struct api_info *api = api_find(key);
    const struct frame_request head = {
        .api = api, .key = key, .version = api->last_stable, .correlation_id = 7};
    size_t body = message_size(api->request, api->last_stable, request);
    size_t total = frame_request_size(&head) + body;
    uint8_t *at = arena_alloc(arena, total);
    struct wire_writer w = wire_writer_of(at, total);

    frame_write_request(&w, &head, body);
    message_write(&w, api->request, api->last_stable, request);
    return (struct bytes){at, total};
}

static void ask(struct place *p, int16_t key, const void *request, void *out)
{
    struct bytes frame = frame_of(p->arena, key, request);
    struct env_slice slice = {(void *)(uintptr_t)frame.at, frame.len};
    size_t sent = 0;

    CHECK_OK(env_send(p->client, p->socket, &slice, 1, &sent));
    CHECK_EQ(sent, frame.len);
    p->asked = key;
    p->out = out;
}

/* Runs for this long, and decodes the response if one arrived. */
static void run(struct place *p, uint64_t us)
{
    const struct api_info *api = api_find(p->asked);
    uint8_t *at = arena_alloc(p->arena, ANSWER_BYTES_MAX);
    struct frame_response f;
    size_t got = 0;

    sim_run_for(p->sim, us);
    enum err e = env_receive(p->client, p->socket, at, ANSWER_BYTES_MAX, &got);
    if (e == ERR_AGAIN) {
        return;
    }
    CHECK_OK(e);
    CHECK(got > FRAME_LENGTH_BYTES);
    CHECK_EQ(wire_load_u32(at), got - FRAME_LENGTH_BYTES);
    CHECK_OK(frame_read_response((struct bytes){at + FRAME_LENGTH_BYTES, got - FRAME_LENGTH_BYTES},
                                 api, api->last_stable, &f));
    CHECK_EQ(f.correlation_id, 7);
    struct wire_reader r = wire_reader_of(f.body);
    CHECK_OK(message_read(&r, p->arena, api->response, api->last_stable, p->out));
    p->answers++;
}

static bool knows(const struct place *p, int id, struct bytes topic)
{
    return image_topic_by_name(node_core(p->at[id].node, 0)->image, topic) != NULL;
}

static struct create_topics_request creation(struct arena *arena, struct bytes name)
{
    struct create_topics_request in;

    create_topics_request_init(&in);
    in.topics = create_topics_request_topics_new(arena, 1);
    in.topics.at[0].name = name;
    in.topics.at[0].num_partitions = 3;
    in.topics.at[0].replication_factor = -1;
    return in;
}

TEST(a_topic_asked_for_at_any_node_is_made_by_the_controller)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct create_topics_request in = creation(arena, BYTES("t"));
    struct create_topics_response out;

    place_init(p, arena);
    for (int again = 0; again < 2; again++) {
        ask(p, API_CREATE_TOPICS, &in, &out);
        run(p,
            3 * SECOND_US); /* the first node waits for the change, which its own log never gets */
        CHECK_EQ(p->answers, 1 + again);
        CHECK_EQ(out.topics.len, 1);
        CHECK_EQ(out.topics.at[0].error_code, again ? KAFKA_TOPIC_ALREADY_EXISTS : KAFKA_NONE);
    }
    CHECK(knows(p, CONTROLLER, BYTES("t")));
    CHECK(!knows(p, FIRST, BYTES("t")));
    place_free(p);
}

static const struct describe_quorum_response_partition *
quorum(struct place *p, struct bytes topic, int32_t partition, struct describe_quorum_response *out)
{
    struct describe_quorum_request in;

    describe_quorum_request_init(&in);
    in.topics = describe_quorum_request_topics_new(p->arena, 1);
    in.topics.at[0].topic_name = topic;
    in.topics.at[0].partitions = describe_quorum_request_partitions_new(p->arena, 1);
    in.topics.at[0].partitions.at[0].partition_index = partition;
    ask(p, API_DESCRIBE_QUORUM, &in, out);
    run(p, 3 * SECOND_US);
    CHECK_EQ(out->topics.len, 1);
    CHECK_EQ(out->topics.at[0].partitions.len, 1);
    return &out->topics.at[0].partitions.at[0];
}

TEST(the_replicas_of_the_metadata_log_are_described_by_the_controller)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct describe_quorum_response out;

    place_init(p, arena);
    const struct describe_quorum_response_partition *log =
        quorum(p, BYTES("__cluster_metadata"), 0, &out);
    const struct node *controller = p->at[CONTROLLER].node;
    CHECK_EQ(log->error_code, KAFKA_NONE);
    CHECK_EQ(log->leader_id, CONTROLLER);
    CHECK_EQ(log->current_voters.len, 1);
    CHECK_EQ(log->current_voters.at[0].replica_id, CONTROLLER);
    CHECK(uuid_equal(log->current_voters.at[0].replica_directory_id, controller->directory_id));
    CHECK_EQ(log->current_voters.at[0].log_end_offset, log->high_watermark);
    CHECK_EQ(log->observers.len, 1); /* every registered node gets the log */
    CHECK_EQ(log->observers.at[0].replica_id, FIRST);
    CHECK_EQ(out.nodes.len, 1);
    CHECK_EQ(out.nodes.at[0].node_id, CONTROLLER);
    CHECK_BYTES_EQ(out.nodes.at[0].listeners.at[0].host, bytes_of(p->at[CONTROLLER].host));
    CHECK_EQ(quorum(p, BYTES("__cluster_metadata"), 1, &out)->error_code,
             KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK_EQ(quorum(p, BYTES("t"), 0, &out)->error_code, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    place_free(p);
}

TEST(producer_ids_of_all_nodes_come_from_the_controller)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct init_producer_id_request in;
    struct init_producer_id_response out;

    place_init(p, arena);
    init_producer_id_request_init(&in);
    in.transactional_id = BYTES_NULL;
    for (int i = 0; i < 3; i++) {
        ask(p, API_INIT_PRODUCER_ID, &in, &out);
        run(p, SECOND_US);
        CHECK_EQ(p->answers, i + 1);
        CHECK_EQ(out.error_code, KAFKA_NONE);
        CHECK_EQ(out.producer_id, i);
    }
    CHECK(image_version(node_core(p->at[CONTROLLER].node, 0)->image) > 0);
    CHECK_EQ(image_version(node_core(p->at[FIRST].node, 0)->image), 0);
    place_free(p);
}

TEST(topics_made_on_first_use_are_made_by_the_controller)
{
    struct place *p = ARENA_NEW(arena, struct place);

    place_init(p, arena);
    struct core *c = node_core(p->at[FIRST].node, 1);
    (void)core_act_as(c);
    topic_auto_create(c, BYTES("used"));
    topic_auto_create(c, BYTES("bad name"));
    internal_topic_create(c, OFFSETS_TOPIC);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(p->sim, SECOND_US);
    CHECK(knows(p, CONTROLLER, BYTES("used")));
    CHECK(knows(p, CONTROLLER, OFFSETS_TOPIC));
    CHECK(!knows(p, FIRST, BYTES("used")));
    CHECK(list_empty(&c->auto_creations));
    CHECK_EQ(c->auto_topics.len, 0);
    place_free(p);
}

static struct incremental_alter_configs_request alteration(struct arena *arena, int8_t type,
                                                           struct bytes name, struct bytes key,
                                                           struct bytes value)
{
    struct incremental_alter_configs_request in;

    incremental_alter_configs_request_init(&in);
    in.resources = incremental_alter_configs_request_resources_new(arena, 1);
    in.resources.at[0].resource_type = type;
    in.resources.at[0].resource_name = name;
    in.resources.at[0].configs = incremental_alter_configs_request_configs_new(arena, 1);
    in.resources.at[0].configs.at[0].name = key;
    in.resources.at[0].configs.at[0].value = value;
    return in;
}

TEST(settings_are_changed_by_the_controller_and_loggers_by_the_node_itself)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct incremental_alter_configs_response out;

    place_init(p, arena);
    struct incremental_alter_configs_request in =
        alteration(arena, RESOURCE_BROKER, BYTES(""), BYTES("message.max.bytes"), BYTES("5000"));
    ask(p, API_INCREMENTAL_ALTER_CONFIGS, &in, &out);
    run(p, 3 * SECOND_US);
    CHECK_EQ(p->answers, 1);
    CHECK_EQ(out.responses.at[0].error_code, KAFKA_NONE);
    CHECK_EQ(image_resource_count(node_core(p->at[CONTROLLER].node, 0)->image), 1);
    CHECK_EQ(image_resource_count(node_core(p->at[FIRST].node, 0)->image), 0);
    in = alteration(arena, RESOURCE_BROKER, BYTES("1"), BYTES("background.threads"), BYTES("9"));
    ask(p, API_INCREMENTAL_ALTER_CONFIGS, &in, &out);
    run(p, 3 * SECOND_US);
    CHECK_EQ(out.responses.at[0].error_code,
             KAFKA_NONE); /* broker 1's setting, changed on broker 2 */
    CHECK_EQ(image_resource_count(node_core(p->at[CONTROLLER].node, 0)->image), 2);
    in = alteration(arena, 8, BYTES("1"), BYTES("root"), BYTES("ERROR"));
    ask(p, API_INCREMENTAL_ALTER_CONFIGS, &in, &out);
    run(p, 3 * SECOND_US);
    CHECK_EQ(p->answers, 3);
    CHECK_EQ(out.responses.at[0].error_code, KAFKA_NONE); /* node 2 would refuse it */
    place_free(p);
}

TEST(a_controller_that_comes_back_in_time_is_asked_again)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct create_topics_request in = creation(arena, BYTES("t"));
    struct create_topics_response out;

    place_init(p, arena);
    sim_node_power_off(p->at[CONTROLLER].machine);
    node_free(p->at[CONTROLLER].node);
    ask(p, API_CREATE_TOPICS, &in, &out);
    run(p, 2 * SECOND_US);
    CHECK_EQ(p->answers, 0);
    (void)sim_node_restart(p->at[CONTROLLER].machine);
    node_up(p, CONTROLLER);
    meet(p, CONTROLLER);
    run(p, 6 * SECOND_US);
    CHECK_EQ(p->answers, 1);
    CHECK_EQ(out.topics.at[0].error_code, KAFKA_NONE);
    CHECK(knows(p, CONTROLLER, BYTES("t")));
    place_free(p);
}

static bool is_being_served(void *place)
{
    const struct place *p = place;

    return !list_empty(&node_core(p->at[CONTROLLER].node, 0)->forwarded);
}

/* After a reconnection, the first node's own log may hold an election, which would make it forget the fixture's controller. */
static void run_with_same_controller(struct place *p, int seconds)
{
    for (; seconds > 0 && p->answers == 0; seconds--) {
        name_controller_again(p, FIRST);
        run(p, SECOND_US);
    }
}

TEST(a_request_that_is_resent_to_the_same_controller_is_executed_once)
{
    /* The resent request arrives after the first has finished, or while that waits for the disk. */
    for (uint32_t is_slow = 0; is_slow < 2; is_slow++) {
        struct place *p = ARENA_NEW(arena, struct place);
        struct create_topics_request in = creation(arena, BYTES("t"));
        struct create_topics_response out;

        place_init(p, arena);
        struct sim_profile profile = *sim_profile_of(p->sim);
        profile.sync_us_min = profile.sync_us_max = is_slow ? 3 * SECOND_US : 1000;
        sim_profile_set(p->sim, &profile);
        ask(p, API_CREATE_TOPICS, &in, &out);
        CHECK(sim_run_until(p->sim, is_being_served, p, SECOND_US));
        sim_net_cut(p->at[CONTROLLER].machine, p->at[FIRST].machine);
        run(p, SECOND_US);
        sim_net_heal_all(p->sim);
        run_with_same_controller(p, 19);
        CHECK_EQ(p->answers, 1);
        CHECK_EQ(out.topics.at[0].error_code, KAFKA_NONE);
        place_free(p);
    }
}

TEST(kept_responses_are_limited_in_number_and_size)
{
    struct core *c = ARENA_NEW(arena, struct core);
    uint8_t *large =
        memset(arena_alloc(arena, KEPT_RESPONSES_BYTES_MAX + 1), 0, KEPT_RESPONSES_BYTES_MAX + 1);

    for (uint64_t id = 1; id <= KEPT_RESPONSES_MAX + 1; id++) {
        kept_responses_add(c, FIRST, id, BYTES("response"));
    }
    kept_responses_add(c, FIRST, 1, (struct bytes){large, KEPT_RESPONSES_BYTES_MAX + 1});
    CHECK(kept_responses_find(c, FIRST, 1).at == NULL);
    CHECK(kept_responses_find(c, CONTROLLER, 2).at == NULL);
    CHECK_BYTES_EQ(kept_responses_find(c, FIRST, 2), BYTES("response"));
    kept_responses_add(c, FIRST, 1, (struct bytes){large, KEPT_RESPONSES_BYTES_MAX});
    CHECK_EQ(c->kept_responses.len, 1);
    kept_responses_free(c);
}

TEST(a_node_that_stops_gives_up_what_it_has_asked_the_controller)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct create_topics_request in = creation(arena, BYTES("t"));
    struct create_topics_response out;

    place_init(p, arena);
    sim_node_power_off(p->at[CONTROLLER].machine);
    node_free(p->at[CONTROLLER].node);
    p->at[CONTROLLER].node = NULL;
    ask(p, API_CREATE_TOPICS, &in, &out);
    struct core *c = node_core(p->at[FIRST].node, 1);
    (void)core_act_as(c);
    topic_auto_create(c, BYTES("used"));
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(p->sim, SECOND_US / 2);
    place_free(p); /* the sanitizers check for leaks */
}

/* ---- what another node sends ---- */

struct question {
    struct peer_call call;
    int status; /* -1 until the response arrives */
};

static void told(struct core *on, struct peer_call *call, enum err e, struct bytes answer)
{
    (void)on;
    CHECK_OK(e);
    CHECK(answer.len > 0);
    CONTAINER_OF(call, struct question, call)->status = answer.at[0];
}

static int status_of(struct place *p, int node, struct bytes frame)
{
    struct core *c = node_core(p->at[FIRST].node, 0);
    struct question q = {.call = {.done = told}, .status = -1};

    (void)core_act_as(c);
    c->now_us = env_now_us(c->env);
    peers_call(c, &q.call,
               &(struct peer_message){
                   .node = node, .kind = PEER_CONTROLLER, .body = &frame, .body_count = 1},
               SECOND_US);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(p->sim, 2 * SECOND_US);
    return q.status;
}

TEST(the_controller_refuses_what_is_no_request_for_it)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct create_topics_request in = creation(arena, BYTES("t"));
    struct bytes whole = frame_of(arena, API_CREATE_TOPICS, &in);
    struct bytes frame = bytes_slice(whole, FRAME_LENGTH_BYTES, whole.len);

    place_init(p, arena);
    CHECK_EQ(status_of(p, FIRST, frame), CONTROLLER_ELSEWHERE);
    CHECK(!knows(p, FIRST, BYTES("t")));
    for (size_t len = 0; len < frame.len; len += 7) {
        CHECK_EQ(status_of(p, CONTROLLER, bytes_slice(frame, 0, len)), CONTROLLER_REFUSED);
    }
    CHECK(!knows(p, CONTROLLER, BYTES("t")));
    CHECK_EQ(status_of(p, CONTROLLER, frame), CONTROLLER_ANSWERED);
    CHECK(knows(p, CONTROLLER, BYTES("t")));
    ((uint8_t *)(uintptr_t)frame.at)[1] = API_METADATA; /* any broker can serve that */
    CHECK_EQ(status_of(p, CONTROLLER, frame), CONTROLLER_REFUSED);
    place_free(p);
}
