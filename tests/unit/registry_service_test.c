/* tests/unit/registry_service_test.c: registry requests on one node and in a cluster: consistency, limits, failures and shutdown. */
#include "broker/registry/registry_service.h"

#include "base/mem.h"
#include "broker/calls/metadata_sync.h"
#include "broker/image/schema_store.h"
#include "broker/metadata/schema_records.h"
#include "broker/security/audit_topic.h"
#include "schema/dispatch.h"
#include "schema/registry_write.h"
#include "tests/sim/trio_stage.h"

enum { MS_US = 1000, RECORDS_MAX = 1000, FLOOD = 700, ALLOCATIONS_MAX = 1000 };

#define INT_SCHEMA  BYTES("{\"schema\":\"\\\"int\\\"\"}")
#define LONG_SCHEMA BYTES("{\"schema\":\"\\\"long\\\"\"}")

static const struct caller alice = {.principal = BYTES("User:alice"), .peer.host = "10.9.9.9"};
static const struct caller bob = {.principal = BYTES("User:bob"), .peer.host = "10.9.9.9"};

struct ask {
    struct registry_exchange x;
    struct arena *arena;
    struct bytes body;
    bool ended;
};

static void ask_ended(struct registry_exchange *x)
{
    struct ask *a = CONTAINER_OF(x, struct ask, x);

    CHECK(!a->ended);
    a->ended = true;
    a->body = arena_copy(a->arena, x->response);
}

/* `line` is the method and the target. */
static struct ask *start_as(struct trio *t, int node, const struct caller *caller, const char *line,
                            struct bytes body)
{
    struct ask *a = ARENA_NEW(t->arena, struct ask);
    const char *target = strchr(line, ' ') + 1;
    struct core *c = trio_enter(t, node, TRIO_CORES - 1);

    a->arena = t->arena;
    a->x =
        (struct registry_exchange){.caller = caller,
                                   .method = {(const uint8_t *)line, (size_t)(target - line - 1)},
                                   .target = bytes_of(target),
                                   .body = body,
                                   .done = ask_ended};
    if (registry_start(c, &a->x)) {
        ask_ended(&a->x);
    }
    trio_leave(c);
    return a;
}

static struct ask *await(struct trio *t, struct ask *a)
{
    CHECK(sim_run_until(t->sim, trio_is_true, &a->ended, REGISTRY_TIMEOUT_US + SECOND_US));
    return a;
}

static bool contains(struct bytes text, const char *part)
{
    return text.len > 0 && memmem(text.at, text.len, part, strlen(part)) != NULL;
}

#define EXPECT(t_, ask_, status_, part_)                                                \
    do {                                                                                \
        const struct ask *a_ = await((t_), (ask_));                                     \
        CHECK_SAYS(a_->x.status == (status_) && contains(a_->body, (part_)), "%d %.*s", \
                   a_->x.status, (int)MIN(a_->body.len, (size_t)500), a_->body.at);     \
    } while (false)

static struct ask *get(struct trio *t, int node, const char *line)
{
    return start_as(t, node, &alice, line, BYTES_NULL);
}

static struct ask *post(struct trio *t, int node, const char *subject, struct bytes body)
{
    return start_as(t, node, &alice,
                    (const char *)arena_format(t->arena, "POST /subjects/%s/versions", subject).at,
                    body);
}

/* A valid schema of at least that size, which differs for each number. */
static struct bytes schema_of(struct trio *t, int number, int bytes)
{
    return arena_format(
        t->arena,
        "{\"schema\":\"{\\\"type\\\":\\\"fixed\\\",\\\"name\\\":\\\"F\\\",\\\"size\\\":"
        "1,\\\"doc\\\":\\\"%0*d\\\"}\"}",
        bytes, number);
}

static int controller(const struct trio *t)
{
    return image_controller_id(trio_image(t, 0));
}

static int follower(const struct trio *t, int which)
{
    return (controller(t) + which) % TRIO_NODES;
}

static int32_t version_count(const struct trio *t, int node)
{
    return schema_store_version_count(image_schemas(trio_image(t, node)));
}

TEST(a_registry_write_on_one_node_is_read_on_another_at_once)
{
    for (int voters = 1; voters <= TRIO_NODES; voters += 2) {
        struct trio t = {.count = 3, .voter_count = voters, .arena = arena};

        trio_start(&t);
        const int a = follower(&t, 1), b = follower(&t, 2);
        EXPECT(&t, post(&t, a, "s", INT_SCHEMA), 200, "\"id\":1");
        CHECK(node_core(t.at[a].node, TRIO_CORES - 1)->stats.registry_bytes > 0);
        EXPECT(&t, get(&t, b, "GET /schemas/ids/1"), 200, "int");

        sim_node_pause(t.at[b].machine, 300 * (uint64_t)MS_US);
        EXPECT(&t, post(&t, controller(&t), "s", LONG_SCHEMA), 200, "\"id\":2");
        CHECK_EQ(version_count(&t, b), 1);
        EXPECT(&t, get(&t, b, "GET /subjects/s/versions/latest"), 200, "long");

        sim_node_pause(t.at[b].machine, 300 * (uint64_t)MS_US);
        EXPECT(&t, get(&t, a, "DELETE /subjects/s"), 200, "[1,2]");
        EXPECT(&t, post(&t, b, "s", LONG_SCHEMA), 200, "\"id\":2");
        EXPECT(&t, get(&t, a, "GET /subjects/s/versions"), 200, "[3]");
        EXPECT(&t, get(&t, b, "GET /schemas/ids/3"), 404, "40403");
        trio_free(&t);
    }
}

TEST(without_a_controller_known_schemas_are_served_and_nothing_is_called_missing)
{
    struct trio t = {.count = 3, .arena = arena};

    trio_start(&t);
    const int left = follower(&t, 1), others[] = {controller(&t), follower(&t, 2)};
    EXPECT(&t, post(&t, left, "s", INT_SCHEMA), 200, "\"id\":1");
    trio_down(&t, others[0]);
    trio_down(&t, others[1]);
    CHECK(get(&t, left, "GET /schemas/ids/1")->ended);
    EXPECT(&t, post(&t, left, "s", INT_SCHEMA), 200, "\"id\":1");
    EXPECT(&t, get(&t, left, "GET /subjects/s/versions/latest"), 200, "int");
    EXPECT(&t, get(&t, left, "GET /schemas/ids/2"), 500, "50004");
    EXPECT(&t, post(&t, left, "s", LONG_SCHEMA), 500, "50004");

    struct ask *waiting = post(&t, left, "s", LONG_SCHEMA);
    trio_up(&t, others[0]);
    EXPECT(&t, waiting, 200, "\"id\":2");
    trio_free(&t);
}

static bool is_being_written(void *node)
{
    const struct core *zero = node_core(node, 0);

    return image_schemas(metadata_draft(zero->metadata)) != image_schemas(zero->image);
}

TEST(a_registry_write_with_an_unknown_outcome_is_repeated_unless_it_deletes)
{
    struct trio t = {.count = 3, .arena = arena};

    trio_start(&t);
    for (int deletes = 0; deletes < 2; deletes++) {
        const int lost = controller(&t), node = follower(&t, 1);

        EXPECT(&t, post(&t, node, "s", INT_SCHEMA), 200, "\"id\":1");
        struct ask *a = deletes == 1 ? get(&t, node, "DELETE /subjects/s/versions/latest")
                                     : post(&t, node, "s", LONG_SCHEMA);
        CHECK(sim_run_until(t.sim, is_being_written, t.at[lost].node, SECOND_US));
        trio_down(&t, lost);
        EXPECT(&t, a, deletes == 1 ? 500 : 200, deletes == 1 ? "50003" : "\"id\":2");
        trio_up(&t, lost);
        sim_run_for(t.sim, 5 * (uint64_t)SECOND_US);
    }
    EXPECT(&t, get(&t, 0, "GET /subjects/s/versions"), 200, "[1");

    const int last = controller(&t), others[] = {follower(&t, 1), follower(&t, 2)};
    struct ask *a = post(&t, last, "t", INT_SCHEMA);
    CHECK(sim_run_until(t.sim, is_being_written, t.at[last].node, SECOND_US));
    trio_down(&t, others[0]);
    trio_down(&t, others[1]);
    EXPECT(&t, a, 500, "may still take effect");
    trio_free(&t);
}

static const struct dispatch_row *find_as_an_older_version(int16_t key)
{
    return key == API_REGISTRY_SYNC ? NULL : dispatch_find(key);
}

TEST(the_registry_is_refused_with_advice_below_level_2)
{
    static const char *const levels[][3] = {{"weir.feature.level.max", "0"},
                                            {"weir.feature.level.max", "1"}};

    for (int level = 0; level < 2; level++) {
        struct trio t = {.count = 3, .settings = levels[level], .arena = arena};

        trio_start(&t);
        EXPECT(&t, post(&t, controller(&t), "s", INT_SCHEMA), 422, "upgrade all nodes");
        EXPECT(&t, post(&t, follower(&t, 1), "s", INT_SCHEMA), 422, "upgrade all nodes");
        t.at[controller(&t)].node->options.api_find = find_as_an_older_version;
        EXPECT(&t, get(&t, follower(&t, 1), "GET /subjects"), 422, "upgrade all nodes");
        trio_free(&t);
    }
}

TEST(a_flood_of_registry_writes_is_batched_and_leaves_room_for_other_clients)
{
    struct trio t = {.count = 3, .arena = arena};
    struct ask *asks[FLOOD];
    int accepted = 0;

    trio_start(&t);
    const int node = follower(&t, 1);
    for (int i = 0; i < FLOOD; i++) {
        asks[i] =
            post(&t, node, (const char *)arena_format(arena, "s%d", i).at, schema_of(&t, i, 1));
        accepted += !asks[i]->ended;
    }
    EXPECT(&t, asks[FLOOD - 1], 503, "too many requests");
    EXPECT(&t, start_as(&t, node, &bob, "POST /subjects/b/versions", INT_SCHEMA), 200, "\"id\":");
    CHECK(accepted > FLOOD / 2 && !asks[accepted - 1]->ended);
    for (int i = 0; i < accepted; i++) {
        EXPECT(&t, asks[i], 200, "\"id\":");
    }
    CHECK_EQ(schema_store_highest_id(image_schemas(trio_image(&t, node)), SCHEMA_DEFAULT_CONTEXT),
             accepted + 1);
    trio_free(&t);
}

/* Skips the trial on the receiving node. */
static struct trio_call *write_directly(struct trio *t, int node, const struct caller *caller,
                                        struct registry_write_request in)
{
    in.method = BYTES("POST");
    in.target = BYTES("/subjects/s/versions");
    return trio_call_start(
        t, node, node,
        (struct broker_call){.caller = caller,
                             .api = API_REGISTRY_WRITE,
                             .in = &in,
                             .out = ARENA_NEW(t->arena, struct registry_write_response)});
}

static const struct registry_write_response *written(struct trio *t, struct trio_call *call)
{
    CHECK(sim_run_until(t->sim, trio_is_true, &call->ended, TRIO_PATIENCE_US));
    CHECK_OK(call->err);
    return call->call.out;
}

TEST(slow_registry_writes_let_others_pass_and_large_ones_split_a_batch)
{
    enum { SLOW = 5, WRITES = 9 };
    struct trio t = {.count = 3, .arena = arena};
    struct trio_call *calls[WRITES];

    trio_start(&t);
    for (int i = 0; i < WRITES; i++) {
        calls[i] = write_directly(
            &t, controller(&t), &alice,
            (struct registry_write_request){.body = schema_of(&t, i, i < SLOW ? 1 : 300 << 10),
                                            .slow = i < SLOW});
    }
    for (int i = 0; i < WRITES; i++) {
        CHECK_EQ(written(&t, calls[i])->status, 200);
    }
    CHECK(written(&t, calls[WRITES - 1])->metadata_version <
          written(&t, calls[SLOW - 1])->metadata_version);
    CHECK_EQ(version_count(&t, controller(&t)), WRITES);
    calls[0] = write_directly(&t, follower(&t, 1), &alice,
                              (struct registry_write_request){.body = INT_SCHEMA});
    CHECK_EQ(written(&t, calls[0])->error_code, KAFKA_NOT_CONTROLLER);
    trio_free(&t);
}

TEST(the_largest_schemas_reach_every_node_and_a_full_registry_refuses_more)
{
    static const char *const settings[] = {"weir.registry.schema.max.bytes",
                                           "4194304",
                                           "weir.registry.max.bytes",
                                           "10000000",
                                           "metadata.log.max.record.bytes.between.snapshots",
                                           "1000",
                                           NULL};
    const int large = (4 << 20) - 100;
    struct trio t = {.count = 3, .settings = settings, .arena = arena};

    trio_start(&t);
    const int node = follower(&t, 1), absent = follower(&t, 2);
    trio_down(&t, absent);
    EXPECT(&t, post(&t, node, "a", schema_of(&t, 1, large)), 200, "\"id\":1");
    EXPECT(&t, post(&t, node, "b", schema_of(&t, 2, large)), 200, "\"id\":2");
    EXPECT(&t, post(&t, node, "c", schema_of(&t, 3, large)), 422, "weir.registry.max.bytes");
    EXPECT(&t, get(&t, node, "DELETE /subjects/a"), 200, "[1]");
    EXPECT(&t, get(&t, node, "DELETE /subjects/a?permanent=true"), 200, "[1]");
    sim_run_for(t.sim, 5 * (uint64_t)SECOND_US);
    trio_up(&t, absent);
    sim_run_for(t.sim, 20 * (uint64_t)SECOND_US);
    EXPECT(&t, get(&t, absent, "GET /schemas/ids/2"), 200, "0002");
    EXPECT(&t, post(&t, absent, "c", INT_SCHEMA), 200, "\"id\":3");
    trio_free(&t);
}

TEST(a_small_memory_limit_lowers_the_limits_of_the_registry)
{
    struct trio t = {.count = 1, .arena = arena};
    int count = 0;

    trio_start(&t);
    t.at[0].node->options.memory_bytes = 10 << 20;
    EXPECT(&t, post(&t, 0, "s", schema_of(&t, 0, 200 << 10)), 422, "memory limit allows");
    while (await(&t, post(&t, 0, "s", schema_of(&t, count, 60 << 10)))->x.status == 200) {
        CHECK(++count < RECORDS_MAX);
    }
    EXPECT(&t, post(&t, 0, "s", schema_of(&t, count, 60 << 10)), 422, "raise the memory limit");
    const uint64_t bytes = schema_store_bytes(image_schemas(trio_image(&t, 0)));
    CHECK(bytes > 1 << 20 && bytes < 3 << 20);
    CHECK(memory_held(node_core(t.at[0].node, 1)) >= bytes / TRIO_CORES);
    trio_free(&t);
}

/* A schema named F<number> that takes many times its size when it is parsed. */
static struct bytes dense_schema(struct trio *t, int number, struct bytes references)
{
    enum { BYTES_OF_ITEMS = 10000 };
    char *items = arena_alloc(t->arena, BYTES_OF_ITEMS + 1);

    for (int i = 0; i < BYTES_OF_ITEMS; i++) {
        items[i] = i % 2 == 0 ? '1' : ',';
    }
    return arena_format(t->arena,
                        "{\"schema\":\"{\\\"type\\\":\\\"fixed\\\",\\\"name\\\":\\\"F%d\\\","
                        "\\\"size\\\":1,\\\"x\\\":[%s1]}\",\"references\":[%.*s]}",
                        number, items, BYTES_ARG(references));
}

TEST(a_small_memory_limit_bounds_the_references_that_a_request_parses)
{
    enum { COUNT = 20 };
    struct trio t = {.count = 1, .arena = arena};
    struct bytes references = BYTES("");
    struct ask *asks[COUNT];

    trio_start(&t);
    t.at[0].node->options.memory_bytes = 10 << 20;
    for (int i = 0; i < COUNT; i++) { /* in pairs, which compete for the memory */
        const char *line = (const char *)arena_format(arena, "POST /subjects/s%d/versions", i).at;

        asks[i] = start_as(&t, 0, i % 2 == 0 ? &alice : &bob, line, dense_schema(&t, i, BYTES("")));
        if (i % 2 == 1) {
            EXPECT(&t, asks[i - 1], 200, "\"id\":");
            EXPECT(&t, asks[i], 200, "\"id\":");
        }
        references =
            arena_format(arena, "%.*s%s{\"name\":\"F%d\",\"subject\":\"s%d\",\"version\":1}",
                         BYTES_ARG(references), i == 0 ? "" : ",", i, i);
    }
    EXPECT(&t, post(&t, 0, "all", dense_schema(&t, COUNT, references)), 500, "more memory");
    t.at[0].node->options.memory_bytes = 100 << 20;
    EXPECT(&t, post(&t, 0, "all", dense_schema(&t, COUNT, references)), 200, "\"id\":");
    trio_free(&t);
}

/* The store has the text once, and the list has it once for each subject. */
TEST(a_small_memory_limit_bounds_a_registry_response)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    t.at[0].node->options.memory_bytes = 10 << 20;
    for (int i = 0; i < 20; i++) {
        const char *subject = (const char *)arena_format(arena, "s%d", i).at;

        EXPECT(&t, post(&t, 0, subject, schema_of(&t, 0, 60 << 10)), 200, "\"id\":1");
    }
    EXPECT(&t, get(&t, 0, "GET /schemas"), 422, "in pages");
    for (int round = 0; round < 15; round++) { /* a cancelled request returns its memory */
        struct ask *a = get(&t, 0, "GET /schemas?limit=10");

        sim_run_for(t.sim, (uint64_t)1 << round);
        struct core *c = trio_enter(&t, 0, TRIO_CORES - 1);
        registry_cancel(&a->x);
        trio_leave(c);
    }
    struct ask *on_core_0 = ARENA_NEW(arena, struct ask);
    const struct ask *on_core_1 = get(&t, 0, "GET /schemas?limit=10");
    *on_core_0 = *on_core_1;
    struct core *zero = trio_enter(&t, 0, 0);
    CHECK(!registry_start(zero, &on_core_0->x));
    trio_leave(zero);
    EXPECT(&t, on_core_0, 200, "\"s0\"");
    sim_run_for(t.sim, SECOND_US);
    CHECK(on_core_1->ended && on_core_1->x.status == 200);
    /* a shutdown may interrupt the request at any point */
    for (int round = 0; round < 15; round++) {
        struct ask *a = get(&t, 0, "GET /schemas?limit=10");

        sim_run_for(t.sim, (uint64_t)1 << round);
        trio_stop(&t, 0);
        CHECK(a->ended);
        trio_up(&t, 0);
        t.at[0].node->options.memory_bytes = 10 << 20;
        sim_run_for(t.sim, SECOND_US);
    }
    trio_free(&t);
}

TEST(a_full_writer_queue_refuses_registry_writes_until_it_has_room)
{
    struct trio t = {.count = 1, .arena = arena};
    struct trio_call *calls[8];
    int stored = 0;

    trio_start(&t);
    t.at[0].node->options.memory_bytes = 10 << 20;
    for (int i = 0; i < (int)COUNT_OF(calls); i++) {
        calls[i] = write_directly(
            &t, 0, &alice, (struct registry_write_request){.body = schema_of(&t, i, 60 << 10)});
    }
    for (size_t i = 0; i < COUNT_OF(calls); i++) {
        const struct registry_write_response *out = written(&t, calls[i]);

        CHECK(out->status == 200 || (out->status == 503 && contains(out->body, "too many")));
        stored += out->status == 200;
    }
    CHECK(stored > 0 && stored < (int)COUNT_OF(calls));
    CHECK_EQ(version_count(&t, 0), stored);
    EXPECT(&t, post(&t, 0, "t", schema_of(&t, 100, 60 << 10)), 200, "\"id\":");
    trio_free(&t);
}

/* Deleting this many versions of a subject with the longest name is just too large for one batch. */
enum { LONG_NAME_BYTES = 2048, MANY_VERSIONS = 3476 };

struct many_versions {
    struct metadata_change change;
    struct bytes subject;
    bool ended;
};

static void put_many_versions(struct metadata *m, struct metadata_change *change)
{
    const struct bytes subject = CONTAINER_OF(change, struct many_versions, change)->subject;

    for (int32_t version = 2; version <= MANY_VERSIONS; version++) {
        metadata_put_schema_change(
            m, &(struct schema_change){.kind = SCHEMA_VERSION_PUT,
                                       .version = {subject, version, 1, false}});
    }
}

static void many_versions_ended(struct metadata_change *change)
{
    CHECK_OK(change->err);
    CONTAINER_OF(change, struct many_versions, change)->ended = true;
}

TEST(a_registry_change_larger_than_a_metadata_batch_is_refused_with_advice_that_works)
{
    struct trio t = {.count = 1, .arena = arena};
    struct many_versions fill = {
        .change = {.decide = put_many_versions, .done = many_versions_ended},
        .subject = arena_format(arena, "%0*d", LONG_NAME_BYTES, 0)};
    const char *subject = (const char *)fill.subject.at;
    const char *line = (const char *)arena_format(arena, "DELETE /subjects/%s", subject).at;

    trio_start(&t);
    EXPECT(&t, post(&t, 0, subject, INT_SCHEMA), 200, "\"id\":1");
    struct core *c = trio_enter(&t, 0, 0);
    metadata_submit(c, &fill.change);
    trio_leave(c);
    CHECK(sim_run_until(t.sim, trio_is_true, &fill.ended, TRIO_PATIENCE_US));
    EXPECT(&t, get(&t, 0, line), 422, "too large for one metadata batch");
    EXPECT(&t, get(&t, 0, (const char *)arena_format(arena, "%s/versions/1", line).at), 200, "1");
    EXPECT(&t, get(&t, 0, line), 200, "[2,3,");
    trio_free(&t);
}

static int count_audit_records(struct trio *t, const char *part, const char *other_part)
{
    struct bytes *values = ARENA_ARRAY(t->arena, struct bytes, RECORDS_MAX);
    const int count = trio_read(t, 0, AUDIT_TOPIC, values, RECORDS_MAX);
    int found = 0;

    for (int i = 0; i < count; i++) {
        found += contains(values[i], part) && contains(values[i], other_part);
    }
    return found;
}

TEST(registry_writes_and_denials_are_audited_without_the_schema)
{
    static const char *const secured[] = {"authorizer.class.name",
                                          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                                          "super.users", "User:alice;User:ANONYMOUS", NULL};
    struct trio t = {.count = 3, .settings = secured, .arena = arena};

    trio_start(&t);
    const int node = follower(&t, 1);
    struct ask *asks[] = {post(&t, node, "a-value", schema_of(&t, 1, 1)),
                          post(&t, node, "a-value", schema_of(&t, 1, 1)),
                          post(&t, node, "b-value", schema_of(&t, 2, 10000))};
    for (size_t i = 0; i < COUNT_OF(asks); i++) {
        EXPECT(&t, asks[i], 200, "\"id\":");
    }
    EXPECT(&t, start_as(&t, node, &bob, "POST /subjects/a-value/versions", INT_SCHEMA), 403, "403");
    const struct caller carol = {.principal = BYTES("User:carol")};
    const struct registry_write_request write = {.body = INT_SCHEMA};
    CHECK_EQ(written(&t, write_directly(&t, controller(&t), &carol, write))->status, 403);
    sim_run_for(t.sim, 10 * (uint64_t)SECOND_US);
    CHECK_EQ(count_audit_records(&t, "User:carol", "\"resource\":\"s\""), 1);
    CHECK_EQ(count_audit_records(&t, "RegistryWrite", "User:alice"), 2);
    CHECK_EQ(count_audit_records(&t, "\"subject\":\"b-value\"", "10.9.9.9"), 1);
    CHECK_EQ(count_audit_records(&t, "fixed", "RegistryWrite"), 0);
    CHECK_EQ(count_audit_records(&t, "User:bob", "\"resource\":\"a\""), 1);
    trio_free(&t);
}

/* Each round lets a write get a little further. */
TEST(a_registry_write_can_be_cancelled_or_cut_short_at_any_point)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    for (int round = 0; round < 45; round++) {
        struct ask *a = post(&t, 0, "s", schema_of(&t, round, 1));

        sim_run_for(t.sim, (uint64_t)1 << (round / 3));
        const bool had_ended = a->ended;
        if (round % 3 == 0) {
            struct core *c = trio_enter(&t, 0, TRIO_CORES - 1);

            registry_cancel(&a->x);
            trio_leave(c);
            sim_run_for(t.sim, SECOND_US);
            CHECK_EQ(a->ended, had_ended);
            continue;
        }
        if (round % 3 == 1) {
            trio_stop(&t, 0);
            CHECK(a->ended && (a->x.status == 200 || a->x.status == 503));
        } else {
            trio_down(&t, 0);
        }
        registry_cancel(&a->x);
        trio_up(&t, 0);
    }
    EXPECT(&t, get(&t, 0, "GET /subjects"), 200, "[\"s\"]");
    trio_free(&t);
}

TEST(a_registry_write_without_memory_fails_whole)
{
    struct trio t = {.count = 1, .arena = arena};
    uint64_t left = 0;

    trio_start(&t);
    for (int n = 1; left == 0; n++) {
        const struct bytes body = schema_of(&t, n, 1);
        const char *subject = (const char *)arena_format(arena, "s%d", n).at;

        CHECK(n < ALLOCATIONS_MAX);
        (void)mem_fail_nth((uint64_t)n);
        const struct ask *a = await(&t, post(&t, 0, subject, body));
        left = mem_fail_nth(0);
        const struct schema_store *s = image_schemas(trio_image(&t, 0));
        const struct schema_range found = schema_store_versions(s, bytes_of(subject));
        CHECK_SAYS(a->x.status != 200 || found.end > found.first, "allocation %d", n);
        CHECK_EQ(schema_store_schema_count(s), schema_store_version_count(s));
    }
    trio_free(&t);
}

struct counted_sync {
    struct metadata_sync sync;
    enum err err;
    bool ended;
};

static void sync_ended(struct metadata_sync *sync, enum err e)
{
    struct counted_sync *s = CONTAINER_OF(sync, struct counted_sync, sync);

    s->ended = true;
    s->err = e;
}

static int sync_lookups;

static const struct dispatch_row *find_and_count(int16_t key)
{
    sync_lookups += key == API_REGISTRY_SYNC;
    return dispatch_find(key);
}

TEST(many_registry_syncs_share_few_requests)
{
    struct trio t = {.count = 3, .arena = arena};
    struct counted_sync *syncs = ARENA_ARRAY(arena, struct counted_sync, FLOOD);

    trio_start(&t);
    t.at[controller(&t)].node->options.api_find = find_and_count;
    struct core *c = trio_enter(&t, follower(&t, 1), 1);
    for (int i = 0; i < FLOOD; i++) {
        syncs[i].sync.done = sync_ended;
        metadata_sync_start(c, &syncs[i].sync, SECOND_US);
    }
    metadata_sync_cancel(&syncs[1].sync);
    trio_leave(c);
    sim_run_for(t.sim, 2 * (uint64_t)SECOND_US);
    for (int i = 0; i < FLOOD; i++) {
        CHECK(syncs[i].ended == (i != 1) && syncs[i].err == OK);
    }
    CHECK_EQ(sync_lookups, 2);
    trio_free(&t);
}
