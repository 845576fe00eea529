/* tests/unit/forward_caller_test.c: what a controller with an authorizer does with requests from other nodes. */
#include "broker/controller/controller_call.h"
#include "schema/create_topics.h"
#include "tests/sim/trio_stage.h"

static const char *const open_authorizer[] = {
    "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found", "true", NULL};

struct forwarding {
    struct controller_call call;
    bool ended, answered;
};

static void forwarded(struct controller_call *call, struct bytes answer)
{
    struct forwarding *f = CONTAINER_OF(call, struct forwarding, call);

    f->ended = true;
    f->answered = answer.at != NULL;
}

static bool creates_topic(struct trio *t, struct bytes head, struct bytes name)
{
    struct create_topics_request_topic topic = {
        .name = name, .num_partitions = 1, .replication_factor = 1};
    const struct create_topics_request in = {.topics = {&topic, 1}};
    struct forwarding f = {.call = {.frame = controller_frame(t->arena, API_CREATE_TOPICS, &in),
                                    .head = head,
                                    .done = forwarded}};
    int controller = image_controller_id(trio_image(t, 0));
    struct core *c = trio_enter(t, (controller + 1) % t->count, 0);

    controller_call_start(c, &f.call);
    trio_leave(c);
    CHECK(sim_run_until(t->sim, trio_is_true, &f.ended, TRIO_PATIENCE_US));
    sim_run_for(t->sim, SECOND_US);
    CHECK_EQ(image_topic_by_name(trio_image(t, controller), name) != NULL, f.answered);
    return f.answered;
}

TEST(a_forwarded_request_without_a_caller_is_refused)
{
    struct trio t = {.count = 3, .settings = open_authorizer, .arena = arena};
    struct bytes head = controller_head(arena, &(struct caller){.principal = BYTES("User:ann")});

    trio_start(&t);
    CHECK(creates_topic(&t, head, BYTES("named")));
    CHECK(!creates_topic(&t, BYTES("v"), BYTES("older")));
    CHECK(!creates_topic(&t, BYTES(""), BYTES("oldest")));
    CHECK(!creates_topic(&t, bytes_slice(head, 0, head.len - 1), BYTES("cut")));
    trio_free(&t);
}
