/* tests/unit/outbound_test.c: the client for other clusters, against a scripted broker and against Weir. */
#include "base/base64.h"
#include "broker/outbound/outbound_settings.h"
#include "schema/list_groups.h"
#include "tests/sim/trio_stage.h"
#include "tests/unit/outbound_server.h"
#include "tests/unit/tls_pipe.h"

enum { CALL_ARENA_BYTES = 1 << 20 };

struct stage {
    struct arena *arena;
    struct sim *sim;
    struct bare_core *core;
    struct outbound *client;
    int ended;
};

struct listing {
    struct outbound_call call;
    struct list_groups_request in;
    struct list_groups_response out;
    struct stage *stage;
    enum err err;
    struct bytes reason;
    int order;
    bool has_ended, frees_client;
};

static void stage_connect(struct stage *s, const char *bootstrap, const char *properties)
{
    if (s->core == NULL) {
        s->core = ARENA_NEW(s->arena, struct bare_core);
        bare_core_start(s->core, s->sim, "10.0.9.9");
    }
    struct core *c = bare_core_enter(s->core);
    outbound_free(s->client);
    CHECK_OK(outbound_new(c,
                          &(struct outbound_options){.bootstrap = bytes_of(bootstrap),
                                                     .properties = bytes_of(properties)},
                          &s->client));
}

static void stage_disconnect(struct stage *s)
{
    (void)bare_core_enter(s->core);
    outbound_free(s->client);
    sim_run_for(s->sim, SECOND_US);
    CHECK_EQ(sim_node_handle_count(s->core->machine), 0);
    bare_core_free(s->core);
}

static void listed(struct outbound_call *call, enum err e)
{
    struct listing *l = CONTAINER_OF(call, struct listing, call);

    CHECK(!l->has_ended && !outbound_is_pending(call));
    uint64_t fails_in = mem_fail_nth(0); /* spares the test's own arena */
    l->has_ended = true;
    l->err = e;
    l->order = l->stage->ended++;
    l->reason = arena_copy(l->stage->arena, bytes_of(call->reason));
    (void)mem_fail_nth(fails_in);
    if (l->frees_client) {
        outbound_free(l->stage->client);
        l->stage->client = NULL;
    }
}

static struct listing *listing_new(struct stage *s)
{
    struct listing *l = ARENA_NEW(s->arena, struct listing);

    list_groups_request_init(&l->in);
    l->stage = s;
    l->call = (struct outbound_call){
        .api = API_LIST_GROUPS, .in = &l->in, .out = &l->out, .arena = s->arena, .done = listed};
    return l;
}

static struct listing *start(struct listing *l, int32_t broker)
{
    (void)bare_core_enter(l->stage->core);
    outbound_start(l->stage->client, broker, &l->call);
    CHECK(!l->has_ended);
    return l;
}

static enum err await(struct listing *l)
{
    CHECK(
        sim_run_until(l->stage->sim, trio_is_true, &l->has_ended, 5 * (uint64_t)TRIO_PATIENCE_US));
    return l->err;
}

static enum err list(struct stage *s, int32_t broker)
{
    return await(start(listing_new(s), broker));
}

static bool has(struct bytes text, const char *part)
{
    return text.len > 0 && memmem(text.at, text.len, part, strlen(part)) != NULL;
}

static void check_fails(struct stage *s, int32_t broker, enum err e, const char *part)
{
    struct listing *l = start(listing_new(s), broker);

    CHECK_SAYS(await(l) == e && has(l->reason, part), "%s: %.*s", err_name(l->err),
               BYTES_ARG(l->reason));
    CHECK(!has(l->reason, "hunter2") && !has(l->reason, ".c:"));
}

/* ---- against a scripted broker ---- */

/* Lists as many groups as *context says, and marks the response with its number. */
static bool list_groups(struct server *s, struct server_peer *p, const struct frame_request *rq)
{
    struct list_groups_response rs;

    list_groups_response_init(&rs);
    rs.throttle_time_ms = s->served;
    rs.groups =
        list_groups_response_groups_new(&s->arena, s->context == NULL ? 0 : *(int *)s->context);
    for (int32_t i = 0; i < rs.groups.len; i++) {
        rs.groups.at[i].group_id = BYTES("a group with a name of a fair length");
    }
    server_respond(s, p, rq, &rs);
    return true;
}

/* Sends the bytes of *context, or closes the connection if there is no context. */
static bool send_bytes(struct server *s, struct server_peer *p, const struct frame_request *rq)
{
    (void)rq;
    return s->context != NULL && buf_add(&p->out, *(struct bytes *)s->context) == OK;
}

static struct stage stage_with(struct arena *arena, struct server *server)
{
    struct stage s = {.arena = arena, .sim = sim_new(test_random(), NULL)};

    *server = (struct server){.host = "10.0.0.1", .cluster_id = "first", .serve = list_groups};
    server_start(server, s.sim);
    stage_connect(&s, server->host, "");
    return s;
}

static void stage_free(struct stage *s, struct server *server)
{
    stage_disconnect(s);
    server_free(server);
    sim_free(s->sim);
}

TEST(outbound_pipelines_calls_in_order_and_skips_cancelled_ones)
{
    struct server server;
    struct stage s = stage_with(arena, &server);
    struct listing *calls[200];

    CHECK_OK(list(&s, SERVER_ID));
    CHECK_BYTES_EQ(outbound_cluster_id(s.client), BYTES("first"));
    sim_net_latency_set(server.machine, s.core->machine, 100 * US_PER_MS, 100 * US_PER_MS);
    uint64_t began = sim_now(s.sim);
    for (size_t i = 0; i < COUNT_OF(calls); i++) {
        calls[i] = start(listing_new(&s), SERVER_ID);
    }
    sim_run_for(s.sim, 50 * US_PER_MS);
    outbound_cancel(&calls[0]->call);   /* sent */
    outbound_cancel(&calls[198]->call); /* not sent yet */
    CHECK_OK(await(calls[199]));
    CHECK(sim_now(s.sim) - began < SECOND_US);
    CHECK(!calls[0]->has_ended && !calls[198]->has_ended);
    for (int i = 1; i < 198; i++) {
        CHECK(calls[i]->err == OK && calls[i]->order == i);
        CHECK_EQ(calls[i]->out.throttle_time_ms, i + 2);
    }
    CHECK_EQ(server.accepted, 2); /* the look-up, and the broker */
    stage_free(&s, &server);
}

TEST(outbound_refuses_one_call_and_keeps_the_connection)
{
    struct server server;
    struct stage s = stage_with(arena, &server);
    struct listing *in_arena = listing_new(&s), *in_frame = listing_new(&s), *new = listing_new(&s);
    struct listing *decoded = listing_new(&s), *fitting = listing_new(&s);
    struct arena small[2];
    struct buf frames[3];
    int groups = 20000;

    server.context = &groups;
    server.version_max = 2;
    for (int i = 0; i < 3; i++) {
        buf_init(&frames[i], i == 0 ? 1000 : CALL_ARENA_BYTES);
        arena_init(&small[i % 2], 100 << 10);
    }
    in_arena->call.arena = &small[0];
    in_frame->call.frame = &frames[0];
    decoded->call.arena = &small[1];
    decoded->call.frame = &frames[1];
    fitting->call.frame = &frames[2];
    new->call.version_min = 3;
    CHECK_ERR(await(start(in_arena, OUTBOUND_ANY_BROKER)), ERR_LIMIT);
    CHECK_ERR(await(start(in_frame, OUTBOUND_ANY_BROKER)), ERR_LIMIT);
    CHECK_ERR(await(start(decoded, OUTBOUND_ANY_BROKER)), ERR_LIMIT);
    CHECK_ERR(await(start(new, OUTBOUND_ANY_BROKER)), ERR_UNSUPPORTED);
    CHECK_OK(await(start(fitting, OUTBOUND_ANY_BROKER)));
    CHECK(fitting->out.groups.len == groups && fitting->call.version == 2);
    CHECK_EQ(frames[2].len, in_frame->call.response_bytes);
    CHECK_EQ(server.accepted, 1);
    for (int i = 0; i < 3; i++) {
        buf_deinit(&frames[i]);
    }
    arena_deinit(&small[0]);
    arena_deinit(&small[1]);
    stage_free(&s, &server);
}

TEST(outbound_writes_nothing_into_a_call_that_was_cancelled_during_its_response)
{
    struct server server;
    struct stage s = stage_with(arena, &server);
    struct listing *l = listing_new(&s);
    struct buf frame;
    int groups = 50000;

    server.context = &groups;
    buf_init(&frame, SERVER_BYTES_MAX);
    l->call.frame = &frame;
    start(l, OUTBOUND_ANY_BROKER);
    while (l->call.response_bytes == 0) {
        CHECK(sim_step(s.sim));
    }
    CHECK(!l->has_ended);
    outbound_cancel(&l->call);
    frame.at[l->call.response_bytes - 1] = 'x';
    CHECK_OK(list(&s, OUTBOUND_ANY_BROKER));
    CHECK(frame.at[l->call.response_bytes - 1] == 'x' && server.accepted == 1);
    buf_deinit(&frame);
    stage_free(&s, &server);
}

TEST(outbound_survives_nonsense_silence_and_hang_ups)
{
    struct server server;
    struct stage s = stage_with(arena, &server);
    struct bytes answers[] = {
        BYTES("HTTP/1.1 400 Bad Request\r\n\r\n"),  BYTES("\0\0\0\1\0\0\0\2"),
        BYTES("\xff\xff\xff\xff\0\0\0\2"),          BYTES("\0\0\0\6\0\0\0\2\0\0"),
        BYTES("\0\0\1\0\0\0\0\2 and then nothing"), BYTES("")};

    server.serve = send_bytes;
    for (size_t i = 0; i < COUNT_OF(answers); i++) {
        server.context = &answers[i];
        check_fails(&s, OUTBOUND_ANY_BROKER, i < 4 ? ERR_MALFORMED : ERR_CLOSED,
                    i < 4 ? "10.0.0.1:9092" : "request.timeout.ms");
    }
    server.context = NULL;
    uint64_t began = sim_now(s.sim);
    for (int i = 0; i < 5; i++) {
        check_fails(&s, SERVER_ID, ERR_CLOSED, "10.0.0.1:9092");
    }
    CHECK(sim_now(s.sim) - began > 500 * US_PER_MS); /* the client backs off */
    server.scripts_greeting = true;
    check_fails(&s, OUTBOUND_ANY_BROKER, ERR_CLOSED, "if the listener uses TLS");
    server.scripts_greeting = false;
    server.serve = list_groups;
    CHECK_OK(list(&s, SERVER_ID));
    check_fails(&s, SERVER_ID + 1, ERR_NOT_FOUND, "no live broker 8");
    stage_free(&s, &server);
}

TEST(outbound_waits_for_a_long_poll_and_closes_idle_connections)
{
    struct server server;
    struct stage s = stage_with(arena, &server);
    struct listing *slow = listing_new(&s), *other = listing_new(&s);

    CHECK_OK(list(&s, SERVER_ID));
    sim_node_pause(server.machine, 40 * (uint64_t)SECOND_US);
    slow->call.wait_ms = 20 * 1000;
    other->call.channel = 1;
    start(slow, SERVER_ID);
    CHECK_ERR(await(start(other, SERVER_ID)), ERR_CLOSED);
    CHECK_OK(await(slow));
    sim_run_for(s.sim, 1000 * (uint64_t)SECOND_US);
    CHECK(sim_node_handle_count(s.core->machine) == 0 && s.core->core.timers.len == 0);
    CHECK_OK(list(&s, SERVER_ID));
    stage_free(&s, &server);
}

TEST(outbound_follows_a_broker_that_moves_but_not_into_another_cluster)
{
    struct server server, moved = {.host = "10.0.0.2", .cluster_id = "first", .serve = list_groups};
    struct stage s = stage_with(arena, &server);

    server_start(&moved, s.sim);
    sim_node_name_set(moved.machine, "second.example");
    stage_connect(&s, "nowhere.example, 10.0.0.1:1, SSL://10.0.0.1:9092,second.example", "");
    CHECK_OK(list(&s, SERVER_ID));
    sim_node_kill(server.machine);
    sim_run_for(s.sim, SECOND_US);
    CHECK_OK(list(&s, SERVER_ID));
    CHECK(server.served == 1 && moved.served == 1);
    moved.cluster_id = "other";
    sim_net_reset(moved.machine, s.core->machine);
    sim_run_for(s.sim, SECOND_US);
    check_fails(&s, SERVER_ID, ERR_EXISTS, "cluster other, not to cluster first");
    check_fails(&s, OUTBOUND_ANY_BROKER, ERR_EXISTS, "cluster other");
    CHECK_EQ(moved.served, 1);
    server_free(&moved);
    stage_free(&s, &server);
}

TEST(outbound_can_be_freed_at_any_moment)
{
    struct server server;
    struct stage s = stage_with(arena, &server);

    for (int steps = 0; steps < 120; steps++) {
        stage_connect(&s, server.host, "");
        struct listing *first = start(listing_new(&s), steps % 3 == 0 ? 99 : SERVER_ID);
        struct listing *second = start(listing_new(&s), steps % 3 == 0 ? 99 : SERVER_ID);

        first->frees_client = true;
        for (int i = 0; i < steps && sim_step(s.sim) && s.client != NULL; i++) {
            CHECK(!second->has_ended);
        }
        stage_connect(&s, server.host, "");
        sim_run_for(s.sim, SECOND_US);
        CHECK(!second->has_ended && !outbound_is_pending(&second->call));
    }
    CHECK(s.ended > 0);
    stage_free(&s, &server);
}

TEST(outbound_recovers_from_each_failed_allocation)
{
    struct server server;
    struct stage s = stage_with(arena, &server);
    uint64_t nth = 0;

    for (bool was_reached = true; was_reached;) {
        struct listing *l = listing_new(&s);
        struct buf frame;

        stage_connect(&s, server.host, "client.id=test");
        buf_init(&frame, CALL_ARENA_BYTES);
        l->call.frame = &frame;
        s.core->fails_in = ++nth;
        (void)await(start(l, SERVER_ID));
        was_reached = s.core->fails_in == 0;
        s.core->fails_in = 0;
        CHECK(was_reached || l->err == OK);
        CHECK_OK(list(&s, SERVER_ID));
        buf_deinit(&frame);
    }
    CHECK(nth > 5);
    stage_free(&s, &server);
}

/* ---- against Weir ---- */

static const char *identity(struct arena *arena)
{
    static const char *const names[] = {"CN", "localhost", NULL};
    struct buf pem;

    buf_init(&pem, TLS_STORE_BYTES_MAX);
    tls_pipe_identity(names, &pem);
    struct bytes text = arena_format(arena, "%.*s", BYTES_ARG(buf_view(&pem)));
    buf_deinit(&pem);
    return (const char *)text.at;
}

TEST(outbound_logs_in_and_renews_its_session)
{
    static const char *const settings[] = {
        "listener.security.protocol.map",
        "PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms",
        "PLAIN",
        "connections.max.reauth.ms",
        "3000",
        "listener.name.plaintext.plain.sasl.jaas.config",
        "org.apache.kafka.common.security.plain.PlainLoginModule required user_ann=\"right\";",
        NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};

    trio_start(&t);
    struct stage s = {.arena = arena, .sim = t.sim};
    stage_connect(&s, "10.0.0.1", "");
    check_fails(&s, 0, ERR_CLOSED, "needs a login");
    stage_connect(&s, "10.0.0.1",
                  "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=ann\n"
                  "sasl.password=hunter2");
    check_fails(&s, 0, ERR_USAGE, "refused the PLAIN login");
    stage_connect(&s, "10.0.0.1",
                  "security.protocol=SASL_PLAINTEXT\nsasl.mechanisms=PLAIN\nsasl.username=ann\n"
                  "sasl.password=right");
    for (int i = 0; i < 40; i++) {
        struct listing *first = start(listing_new(&s), 0);

        CHECK_OK(list(&s, 0));
        CHECK(first->has_ended && first->err == OK);
        sim_run_for(s.sim, i % 10 == 9 ? 5 * SECOND_US : 400 * US_PER_MS);
    }
    stage_disconnect(&s);
    trio_free(&t);
}

/* ---- settings ---- */

TEST(outbound_settings_never_name_a_file_of_the_broker)
{
#define SASL(mechanism) "security.protocol=SASL_SSL\nsasl.mechanism=" mechanism "\n"
#define KERBEROS        SASL("GSSAPI") "sasl.kerberos.service.name=kafka\n"
    static const char *const refused[][2] = {
        {"security.protocol=SSL\nssl.keystore.location=/hunter2", "names a file"},
        {"security.protocol=SSL\nssl.key.location=/hunter2", "names a file"},
        {"security.protocol=SSL\nssl.ca.location=/hunter2", "names a file"},
        {"security.protocol=SSL\nssl.crl.location=/hunter2\nweir.file.crl=!", "names a file"},
        {"schema.registry.ssl.ca.location=/hunter2", "names a file"},
        {KERBEROS "sasl.kerberos.keytab=/hunter2", "names a file"},
        {KERBEROS, "needs a keytab"},
        {SASL("OAUTHBEARER") "sasl.oauthbearer.token.endpoint.url=FILE:/hunter2", "names a file"},
        {SASL("PLAIN") "sasl.username=a\nsasl.password=${env:hunter2}", "config provider"},
        {SASL("PLAIN") "sasl.jaas.config=hunter2", "sasl.jaas.config"},
        {SASL("PLAIN"), "sasl.password"},
        {"sasl.password=hunter2", "without security.protocol"},
        {"security.protocol=SSL\nssl.engine.factory.class=hunter2", "not supported"},
        {"security.protocol=hunter2", "must be"},
        {"request.timeout.ms=hunter2", "must be a number"},
        {"\n\na=\\uhunter2", "line 3"},
    };

    for (size_t i = 0; i < COUNT_OF(refused); i++) {
        CHECK_ERR(outbound_settings_check(bytes_of(refused[i][0])), ERR_USAGE);
        CHECK_SAYS(strstr(err_reason(), refused[i][1]) != NULL &&
                       strstr(err_reason(), "hunter2") == NULL,
                   "%s: %s", refused[i][0], err_reason());
    }
    CHECK_OK(outbound_settings_check(BYTES_NULL));
    CHECK_OK(outbound_settings_check(BYTES("acks=all\ngroup.id=g")));
    CHECK_BYTES_EQ(outbound_settings_summary(
                       arena, BYTES(SASL("SCRAM-SHA-512") "sasl.username=ann\nsasl.password=x")),
                   BYTES("SASL_SSL, SCRAM-SHA-512 as ann"));
    CHECK_ERR(outbound_check_bootstrap(BYTES("")), ERR_USAGE);
    CHECK_ERR(outbound_check_bootstrap(BYTES("a:1,b:x")), ERR_USAGE);
}

TEST(outbound_settings_carry_the_content_of_their_files)
{
    struct sim *sim = sim_new(1, NULL);
    struct env *env = sim_node_env(sim_node_add(sim, "10.0.0.1"));
    const char *pem = identity(arena);
    struct bytes text, properties = BYTES(
                           "security.protocol=SSL\nssl.keystore.location=/store\n"
                           "ssl.truststore.location=/store\\");
    int file;

    CHECK_ERR(outbound_settings_embed(env, arena, properties, &text), ERR_USAGE);
    CHECK_OK(env_open(env, "/store", ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    CHECK_ERR(outbound_settings_embed(env, arena, properties, &text), ERR_USAGE);
    CHECK_OK(env_write(env, file, &(struct env_slice){(void *)(uintptr_t)pem, 100}, 1, 0));
    CHECK_ERR(outbound_settings_embed(env, arena, properties, &text), ERR_USAGE);
    CHECK_OK(env_write(env, file, &(struct env_slice){(void *)(uintptr_t)pem, strlen(pem)}, 1, 0));
    CHECK_OK(outbound_settings_embed(env, arena, properties, &text));
    CHECK_OK(outbound_settings_check(text));
    CHECK(has(text, (const char *)arena_format(arena, "%.*s",
                                               BYTES_ARG(base64_encode(arena, bytes_of(pem))))
                        .at));
    CHECK_BYTES_EQ(outbound_settings_summary(arena, text), BYTES("SSL, client certificate"));
    CHECK_OK(env_close(env, file));
    sim_free(sim);
}
