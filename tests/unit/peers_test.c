/* tests/unit/peers_test.c: messages between nodes, on a network without random faults. */
#include "tests/harness/test.h"
#include "tests/sim/peers_stage.h"

#include "base/mem.h"
#include "broker/clients/connection.h"
#include "broker/peers/peers_internal.h"

enum { A_WHILE_US = 20 * 1000, SECOND_US = 1000 * 1000, SEEN_MAX = 4096 };

/* What the handlers below have received. Global, so only one stage may exist at a time. */
static struct seen {
    int count;
    struct {
        int32_t at, from, partition;
        int core;
        char text[16];
        size_t body;
    } messages[SEEN_MAX];
    int gone, come;
    struct peer_request *question;
    struct core *asked;
} seen;

static void take(struct core *on, const struct peer_message *m)
{
    ASSERT_ON_CORE(on);
    CHECK(seen.count < SEEN_MAX);
    CHECK_EQ(core_of_partition(on->node, &m->group, m->partition), on->index);
    seen.messages[seen.count].at = on->node->broker_id;
    seen.messages[seen.count].from = m->node;
    seen.messages[seen.count].core = on->index;
    seen.messages[seen.count].partition = m->partition;
    seen.messages[seen.count].body = m->body_count == 0 ? 0 : m->body[0].len;
    CHECK_OK(bytes_to_cstr(m->head, seen.messages[seen.count].text, sizeof(seen.messages[0].text)));
    seen.count++;
}

static void asked(struct core *on, const struct peer_message *m, struct peer_request *q)
{
    if (bytes_equal(m->head, BYTES("later"))) {
        seen.asked = on;
        seen.question = q;
        return;
    }
    peers_respond(on, q, m->head);
}

static void changed(struct core *on, int32_t node, bool alive)
{
    CHECK_EQ(peers_is_alive(on, node), alive);
    seen.come += alive;
    seen.gone += !alive;
}

static const struct peer_handler takers[] = {
    {.kind = PEER_RAFT, .take = take, .asked = asked, .changed = changed}};

static struct peers_stage stage_of(int nodes, int cores)
{
    struct peers_stage s = {.sim = sim_new(7, NULL), .takers = takers, .taker_count = 1};

    log_level_set(LOG_ERROR);
    seen = (struct seen){0};
    for (int i = 0; i < nodes; i++) {
        (void)stage_add(&s, cores);
    }
    return s;
}

static void stage_end(struct peers_stage *s)
{
    stage_free(s);
    sim_free(s->sim);
}

static void tell(struct peers_stage *s, int from, int to, const char *text)
{
    struct core *c = stage_enter(s, from, 0);

    CHECK_OK(
        peers_send(c, PEER_CONTROL,
                   &(struct peer_message){.node = to, .kind = PEER_RAFT, .head = bytes_of(text)}));
    stage_leave(c);
}

TEST(a_message_arrives_at_the_other_node)
{
    struct peers_stage s = stage_of(2, 1);

    stage_meet(&s);
    tell(&s, 0, 1, "one");
    sim_run_for(s.sim, A_WHILE_US);
    tell(&s, 1, 0, "two");
    sim_run_for(s.sim, A_WHILE_US);
    CHECK_EQ(seen.count, 2);
    CHECK_EQ(seen.messages[0].at, 1);
    CHECK_EQ(seen.messages[0].from, 0);
    CHECK(strcmp(seen.messages[0].text, "one") == 0);
    CHECK(strcmp(seen.messages[1].text, "two") == 0);
    CHECK_EQ(seen.come, 2);
    stage_end(&s);
}

TEST(a_message_arrives_on_the_core_that_owns_its_partition)
{
    static const int cores[][2] = {{1, 1}, {4, 4}, {1, 3}, {3, 1}, {4, 6}, {3, 2}};
    enum { PARTITIONS = 40 };

    for (size_t i = 0; i < COUNT_OF(cores); i++) {
        struct peers_stage s = stage_of(0, 0);
        (void)stage_add(&s, cores[i][0]);
        (void)stage_add(&s, cores[i][1]);
        stage_meet(&s);
        for (int32_t p = 0; p < PARTITIONS; p++) {
            struct uuid topic = {{1}};
            struct core *c = stage_enter(&s, 0, core_of_partition(s.nodes[0].node, &topic, p));
            CHECK_OK(peers_send(c, (enum peer_channel)(p % PEER_CHANNELS),
                                &(struct peer_message){
                                    .node = 1, .kind = PEER_RAFT, .group = topic, .partition = p}));
            stage_leave(c);
        }
        sim_run_for(s.sim, SECOND_US); /* take() checks the receiving core */
        CHECK_EQ(seen.count, PARTITIONS);
        CHECK(stage_all_alive(&s));
        stage_end(&s);
    }
}

TEST(messages_to_the_node_itself_arrive_later)
{
    struct peers_stage s = stage_of(1, 2);
    struct core *c = stage_enter(&s, 0, 1);

    CHECK(peers_is_alive(c, 0));
    for (int32_t p = 0; p < 10; p++) {
        CHECK_OK(peers_send(
            c, PEER_BULK,
            &(struct peer_message){.node = 0, .kind = PEER_RAFT, .group = {{1}}, .partition = p}));
    }
    CHECK_EQ(seen.count, 0);
    stage_leave(c);
    sim_run_for(s.sim, A_WHILE_US);
    CHECK_EQ(seen.count, 10);
    stage_end(&s);
}

TEST(large_messages_arrive_whole_and_in_order)
{
    struct peers_stage s = stage_of(2, 1);
    enum { COUNT = 12, STEP = 70000 };
    uint8_t *payload = arena_alloc(arena, (size_t)COUNT * STEP);

    memset(payload, 7, (size_t)COUNT * STEP);
    stage_meet(&s);
    for (int i = 0; i < COUNT; i++) {
        struct bytes body[] = {{payload, 3}, {payload, (size_t)i * STEP}};
        struct core *c = stage_enter(&s, 0, 0);
        CHECK_OK(peers_send(c, PEER_BULK,
                            &(struct peer_message){.node = 1,
                                                   .kind = PEER_RAFT,
                                                   .partition = i,
                                                   .body = body,
                                                   .body_count = COUNT_OF(body)}));
        stage_leave(c);
        sim_run_for(s.sim, SECOND_US / 4);
    }
    CHECK_EQ(seen.count, COUNT);
    for (int i = 0; i < COUNT; i++) {
        CHECK_EQ(seen.messages[i].partition, i);
        CHECK_EQ(seen.messages[i].body, 3 + (size_t)i * STEP);
    }
    stage_end(&s);
}

TEST(a_channel_that_is_full_refuses_messages)
{
    struct peers_stage s = stage_of(2, 1);
    uint8_t *payload = arena_alloc(arena, PEER_CONTROL_MESSAGE_BYTES_MAX + 1);
    struct bytes body = {payload, PEER_CONTROL_MESSAGE_BYTES_MAX};
    struct peer_message m = {.node = 1, .kind = PEER_RAFT, .body = &body, .body_count = 1};
    int taken = 0;

    memset(payload, 0, PEER_CONTROL_MESSAGE_BYTES_MAX + 1);
    stage_meet(&s);
    struct core *c = stage_enter(&s, 0, 0);
    while (taken < SEEN_MAX && peers_send(c, PEER_CONTROL, &m) == OK) {
        taken++;
    }
    CHECK(taken > 1 && taken < 100);
    CHECK_ERR(peers_send(c, PEER_CONTROL, &m), ERR_LIMIT);
    stage_leave(c);
    sim_run_for(s.sim, SECOND_US);
    CHECK_EQ(seen.count, taken);
    c = stage_enter(&s, 0, 0);
    CHECK_OK(peers_send(c, PEER_CONTROL, &m));
    body.len++;
    CHECK_ERR(peers_send(c, PEER_CONTROL, &m), ERR_LIMIT);
    m.node = 4;
    CHECK_ERR(peers_send(c, PEER_CONTROL, &m), ERR_LIMIT);
    body.len = 1;
    CHECK_ERR(peers_send(c, PEER_CONTROL, &m), ERR_NOT_FOUND);
    stage_leave(c);
    stage_end(&s);
}

TEST(a_message_that_the_other_node_has_no_memory_for_is_refused_here)
{
    struct peers_stage s = stage_of(1, 1); /* accepts at most 4 MiB */
    struct bytes body = {arena_alloc(arena, 5 << 20), 5 << 20};
    struct peer_message m = {.kind = PEER_RAFT, .body = &body, .body_count = 1};

    memset((void *)(uintptr_t)body.at, 0, body.len);
    s.memory_bytes = 1 << 30;
    (void)stage_add(&s, 1);
    stage_meet(&s);
    for (int i = 0; i < 3;
         i++) { /* the first message opens the connection, and is too large for it */
        struct core *c = stage_enter(&s, 1, 0);
        enum err e = peers_send(c, PEER_BULK, &m);
        CHECK_EQ(e, i < 2 ? OK : ERR_LIMIT);
        stage_leave(c);
        sim_run_for(s.sim, SECOND_US);
        body.len = i == 0 ? 3 << 20 : 5 << 20;
    }
    CHECK_EQ(seen.count, 1);
    CHECK_EQ(seen.messages[0].body, 3 << 20);
    stage_end(&s);
}

/* ---- liveness ---- */

TEST(heartbeats_are_read_while_a_message_larger_than_the_receive_memory_arrives)
{
    struct peers_stage s = stage_of(2, 1);
    struct bytes body = {memset(arena_alloc(arena, 3 << 20), 0, 3 << 20), 3 << 20};
    struct peer_message m = {.node = 1, .kind = PEER_RAFT, .body = &body, .body_count = 1};
    struct sim_profile profile = *sim_profile_of(s.sim);

    profile.buffer_bytes_min = profile.buffer_bytes_max = 64 << 10;
    sim_profile_set(s.sim, &profile);
    sim_net_latency_set(s.nodes[0].machine, s.nodes[1].machine, 50000, 50000);
    stage_meet(&s);
    sim_run_for(s.sim, SECOND_US);
    struct core *c = stage_enter(&s, 0, 0);
    CHECK_OK(peers_send(c, PEER_BULK, &m));
    stage_leave(c);
    sim_run_for(s.sim, 2 * SECOND_US);
    CHECK_EQ(seen.count, 0); /* the message is still in flight */
    sim_run_for(s.sim, 20 * SECOND_US);
    CHECK_EQ(seen.gone, 0);
    CHECK_EQ(seen.count, 1);
    stage_end(&s);
}

TEST(a_dead_node_is_noticed_and_found_again)
{
    struct peers_stage s = stage_of(3, 2);

    stage_meet(&s);
    CHECK(sim_run_until(s.sim, stage_all_alive, &s, PEER_HEAL_US));
    sim_node_power_off(s.nodes[2].machine);
    stage_down(&s, 2);
    sim_run_for(s.sim, (PEER_SILENT_BEATS + 2) * PEER_BEAT_US);
    CHECK(!stage_alive(&s, 0, 0, 2) && !stage_alive(&s, 0, 1, 2) && !stage_alive(&s, 1, 1, 2));
    CHECK(stage_alive(&s, 0, 0, 1));
    CHECK_EQ(seen.gone, 4);
    (void)sim_node_restart(s.nodes[2].machine);
    CHECK(stage_up(&s, 2));
    stage_know_all(&s, 2);
    CHECK(sim_run_until(s.sim, stage_all_alive, &s, PEER_HEAL_US));
    stage_end(&s);
}

TEST(a_node_that_is_forgotten_is_not_alive)
{
    struct peers_stage s = stage_of(2, 1);

    stage_meet(&s);
    CHECK(sim_run_until(s.sim, stage_all_alive, &s, PEER_HEAL_US));
    struct core *c = stage_enter(&s, 0, 0);
    peers_forget(c, 1);
    CHECK(!peers_is_alive(c, 1));
    stage_leave(c);
    sim_run_for(s.sim, SECOND_US);
    CHECK(stage_alive(&s, 1, 0, 0));
    CHECK_EQ(seen.gone, 0);
    stage_end(&s);
}

TEST(a_node_with_a_hung_core_is_not_alive_for_those_that_need_that_core)
{
    struct peers_stage s = stage_of(1, 2);

    (void)stage_add(&s, 4);
    stage_meet(&s);
    CHECK(sim_run_until(s.sim, stage_all_alive, &s, PEER_HEAL_US));
    struct peer_message m = {.node = 1, .kind = PEER_RAFT, .group = {{1}}};
    struct core *c = stage_enter(&s, 0, 1);
    while (core_of_partition(s.nodes[1].node, &m.group, m.partition) != 3) {
        m.partition++;
    }
    CHECK_OK(peers_send(c, PEER_CONTROL, &m));
    stage_leave(c);
    node_core(s.nodes[1].node, 3)->stopped = true; /* this core stops running after the message */
    sim_run_for(s.sim, 3 * PEER_BEAT_US); /* it looks asleep until it is its turn to be pinged */
    sim_run_for(s.sim, (PEER_SILENT_BEATS + 2) * PEER_BEAT_US);
    CHECK(stage_alive(&s, 0, 0, 1));
    CHECK(!stage_alive(&s, 0, 1, 1));
    sim_node_kill(s.nodes[1].machine);
    stage_down(&s, 1);
    stage_end(&s);
}

/* ---- accepting connections ---- */

static char log_text[8192];

static void keep_log(void *context, const char *text, size_t len)
{
    size_t have = strlen(log_text);

    (void)context;
    if (have + len < sizeof(log_text)) {
        memcpy(log_text + have, text, len);
        log_text[have + len] = '\0';
    }
}

static int times_logged(const char *words)
{
    int n = 0;

    for (const char *at = log_text; (at = strstr(at, words)) != NULL; at++) {
        n++;
    }
    return n;
}

static void log_keep(void)
{
    log_text[0] = '\0';
    log_level_set(LOG_INFO);
    log_sink(keep_log, NULL);
}

TEST(a_node_of_another_cluster_is_refused_in_words_that_both_sides_log)
{
    struct peers_stage s = stage_of(1, 2);

    s.cluster_id = "another";
    (void)stage_add(&s, 1);
    log_keep();
    stage_know(&s, 1, 0);
    sim_run_for(s.sim, 20 * (uint64_t)SECOND_US);
    CHECK(!stage_alive(&s, 1, 0, 0));
    CHECK_EQ(times_logged("cannot connect to a node"), 1);
    CHECK_EQ(times_logged("connection from a node closed"), 1);
    CHECK_EQ(times_logged("node 1 belongs to cluster another, node 0 to cluster stage"), 2);
    stage_end(&s);
}

TEST(the_second_node_with_the_same_number_is_refused)
{
    struct peers_stage s = stage_of(3, 1);
    struct env_endpoint zero = stage_address(0);

    log_keep();
    stage_know(&s, 1, 0);
    sim_run_for(s.sim, SECOND_US);
    s.nodes[2].node->broker_id = 1;
    struct core *c = stage_enter(&s, 2, 0);
    CHECK_OK(peers_join(c, &s.nodes[2].cluster));
    CHECK_OK(peers_know(c, 0, &zero));
    stage_leave(c);
    sim_run_for(s.sim, 20 * (uint64_t)SECOND_US);
    CHECK(stage_alive(&s, 1, 0, 0));
    CHECK(!stage_alive(&s, 2, 0, 0));
    CHECK_EQ(times_logged("two nodes have node.id 1: the other one is at 10.0.0.2"), 2);
    sim_node_kill(s.nodes[1].machine); /* once the first node is gone, the second is accepted */
    stage_down(&s, 1);
    sim_run_for(s.sim, PEER_HEAL_US);
    CHECK(stage_alive(&s, 2, 0, 0));
    stage_end(&s);
}

TEST(a_connection_beyond_the_limit_is_refused_in_words_that_both_sides_log)
{
    struct peers_stage s = stage_of(3, 1);

    node_core(s.nodes[0].node, 0)->peers->inbound_count_max = 1;
    log_keep();
    stage_meet(&s);
    sim_run_for(s.sim, PEER_HEAL_US);
    CHECK(stage_alive(&s, 1, 0, 0) != stage_alive(&s, 2, 0, 0));
    CHECK_EQ(times_logged("node 0 has reached its limit of 1 connections"), 2);
    stage_end(&s);
}

TEST(a_node_accepts_both_channels_of_59_nodes_with_64_cores)
{
    struct peers_stage s = stage_of(1, CORE_COUNT_MAX);
    struct sim_profile profile = *sim_profile_of(s.sim);

    profile.buffer_bytes_min = profile.buffer_bytes_max = 1024;
    sim_profile_set(s.sim, &profile);
    sim_node_handles_max_set(s.nodes[0].machine, 20000);
    for (int node = 1; node < STAGE_NODE_MAX; node++) {
        stage_know(&s, stage_add(&s, CORE_COUNT_MAX), 0);
        for (int i = 0; i < CORE_COUNT_MAX; i++) {
            struct core *c = stage_enter(&s, node, i);
            CHECK_OK(peers_send(c, PEER_BULK, &(struct peer_message){.kind = PEER_RAFT}));
            stage_leave(c);
        }
        sim_run_for(s.sim, A_WHILE_US / 10);
    }
    sim_run_for(s.sim, A_WHILE_US);
    CHECK_EQ(seen.count, (STAGE_NODE_MAX - 1) * CORE_COUNT_MAX);
    CHECK_EQ(seen.come, seen.count);
    for (int node = 0; node < STAGE_NODE_MAX; node++) {
        sim_node_kill(s.nodes[node].machine);
        stage_down(&s, node);
    }
    stage_end(&s);
}

TEST(clients_leave_the_descriptors_that_a_growing_cluster_needs)
{
    enum { FILES = 600 };
    struct peers_stage s = stage_of(0, 0);
    struct env_endpoint to = stage_address(0);
    struct sim_node *client = sim_node_add(s.sim, "10.0.1.1");
    int socket;

    s.files_max = FILES;
    (void)stage_add(&s, 1);
    s.files_max = 0;
    (void)stage_add(&s, CORE_COUNT_MAX);
    log_keep();
    stage_know_all(&s, 0);
    sim_run_for(s.sim, SECOND_US);
    struct core *zero = node_core(s.nodes[0].node, 0);
    size_t all = zero->node->descriptors.connections;

    for (size_t i = 0; i < all; i++) {
        CHECK_OK(env_connect(sim_node_env(client), &to, &socket));
        sim_run_for(s.sim, A_WHILE_US / 10);
    }
    sim_run_for(s.sim, 5 * CONNECTION_GREETING_US);
    CHECK(peers_descriptors(zero) >= (1 + CORE_COUNT_MAX) * PEER_CHANNELS);
    CHECK_EQ(zero->stats.connections_open, all - peers_descriptors(zero));
    CHECK_EQ(times_logged("too few file descriptors"), 0);
    stage_know(&s, 0, stage_add(&s, CORE_COUNT_MAX));
    sim_run_for(s.sim, SECOND_US);
    stage_know(&s, 2, 0);
    sim_run_for(s.sim, SECOND_US);
    CHECK_EQ(times_logged("too few file descriptors"), 1);
    sim_node_kill(client);
    stage_end(&s);
}

/* Sends the bytes to a node and returns whether it has closed the connection afterwards. */
static bool closed_after(struct peers_stage *s, struct bytes b)
{
    struct env *env = sim_node_env(s->nodes[1].machine);
    struct env_endpoint to = stage_address(0);
    struct env_slice slice = {(void *)(uintptr_t)b.at, b.len};
    uint8_t text[1024];
    size_t got;
    int socket;

    CHECK_OK(env_connect(env, &to, &socket));
    sim_run_for(s->sim, A_WHILE_US);
    CHECK_OK(env_send(env, socket, &slice, 1, &got));
    sim_run_for(s->sim, A_WHILE_US);
    enum err e = env_receive(env, socket, text, sizeof(text), &got);
    e = e == OK ? env_receive(env, socket, text, sizeof(text), &got) : e;
    env_close_socket(env, socket);
    return e != ERR_AGAIN;
}

TEST(a_node_comes_in_where_clients_have_taken_all_places)
{
    struct peers_stage s = stage_of(0, 0);
    struct env_endpoint to = stage_address(0);
    int clients[4];

    s.connections_max = "2";
    (void)stage_add(&s, 1);
    s.connections_max = NULL;
    (void)stage_add(&s, 2);
    struct env *env = sim_node_env(sim_node_add(s.sim, "10.0.1.1"));
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        CHECK_OK(env_connect(env, &to, &clients[i]));
        sim_run_for(s.sim, A_WHILE_US);
    }
    stage_know(&s, 1, 0);
    sim_run_for(s.sim, SECOND_US);
    CHECK(stage_alive(&s, 1, 0, 0) && stage_alive(&s, 1, 1, 0));
    sim_run_for(s.sim, 2 * CONNECTION_GREETING_US); /* the two silent connections time out */
    CHECK_EQ(node_core(s.nodes[0].node, 0)->stats.connections_open, 2);
    env_close_socket(env, clients[3]);
    CHECK_OK(env_connect(env, &to, &clients[3]));
    sim_run_for(s.sim, A_WHILE_US);
    CHECK_EQ(node_core(s.nodes[0].node, 0)->stats.connections_open, 3);
    struct env_slice request = {(void *)(uintptr_t) "\0\0\0\x0a\0\x12\0\0\0\0\0\1\0", 14};
    size_t sent;
    CHECK_OK(env_send(env, clients[3], &request, 1, &sent));
    sim_run_for(s.sim, A_WHILE_US);
    CHECK_EQ(node_core(s.nodes[0].node, 0)->stats.connections_open, 2);
    for (size_t i = 0; i < COUNT_OF(clients); i++) {
        env_close_socket(env, clients[i]);
    }
    stage_end(&s);
}

TEST(a_node_without_a_cluster_closes_what_begins_as_a_node_does)
{
    struct peers_stage s = stage_of(2, 1);
    struct core *c = stage_enter(&s, 0, 0);

    peers_free(c);
    stage_leave(c);
    log_keep();
    CHECK(closed_after(&s, BYTES("\xffWPN\0\1\0\1\0\5hello")));
    CHECK_EQ(times_logged("connection closed"), 1);
    CHECK_EQ(times_logged("negative frame size"), 1);
    CHECK_EQ(node_core(s.nodes[0].node, 0)->stats.connections_open, 0);
    stage_end(&s);
}

TEST(what_begins_as_a_node_does_and_goes_on_as_none_is_closed)
{
    struct peers_stage s = stage_of(2, 1);

    CHECK(closed_after(&s, BYTES("\xffWPN\0\1\0\1\0\5hello")));
    CHECK(closed_after(&s, BYTES("\xffWPNhello hello hello")));
    CHECK(!closed_after(&s, BYTES("\xffWPN\0")));
    sim_run_for(s.sim, 2 * SECOND_US);
    CHECK_EQ(sim_node_handle_count(s.nodes[0].machine), 1); /* only the listening socket */
    stage_end(&s);
}

/* ---- requests ---- */

static struct answer {
    int count;
    enum err err;
    char text[16];
} answer;

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes text)
{
    ASSERT_ON_CORE(on);
    (void)call;
    answer.count++;
    answer.err = e;
    CHECK_OK(bytes_to_cstr(text, answer.text, sizeof(answer.text)));
}

static void ask(struct peers_stage *s, struct peer_call *call, int to, enum peer_kind kind,
                const char *text)
{
    struct core *c = stage_enter(s, 0, 0);

    answer = (struct answer){0};
    call->done = answered;
    peers_call(
        c, call,
        &(struct peer_message){
            .node = to, .kind = kind, .group = {{1}}, .partition = 5, .head = bytes_of(text)},
        SECOND_US);
    CHECK_EQ(answer.count, 0);
    stage_leave(c);
}

TEST(a_question_is_answered_once)
{
    struct peers_stage s = stage_of(2, 3);
    struct peer_call call;

    stage_meet(&s);
    for (int to = 0; to < 2; to++) {
        ask(&s, &call, to, PEER_RAFT, "well?");
        sim_run_for(s.sim, 5 * (uint64_t)SECOND_US);
        CHECK_EQ(answer.count, 1);
        CHECK_OK(answer.err);
        CHECK(strcmp(answer.text, "well?") == 0);
    }
    stage_end(&s);
}

TEST(a_question_without_an_answer_says_why)
{
    struct peers_stage s = stage_of(2, 1);
    struct peer_call call;

    stage_meet(&s);
    ask(&s, &call, 1, PEER_LEADERS, "nobody knows");
    sim_run_for(s.sim, SECOND_US / 2);
    CHECK_ERR(answer.err, ERR_UNSUPPORTED);
    ask(&s, &call, 3, PEER_RAFT, "nobody there");
    sim_run_for(s.sim, SECOND_US / 2);
    CHECK_ERR(answer.err, ERR_NOT_FOUND);
    ask(&s, &call, 1, PEER_RAFT, "later");
    sim_run_for(s.sim, 2 * SECOND_US);
    CHECK_ERR(answer.err, ERR_AGAIN);
    struct core *c = stage_enter(&s, 1, 0);
    peers_respond(c, seen.question, BYTES("too late"));
    stage_leave(c);
    ask(&s, &call, 1, PEER_RAFT, "later");
    sim_run_for(s.sim, SECOND_US / 2);
    CHECK_EQ(answer.count, 0);
    sim_net_reset(s.nodes[0].machine, s.nodes[1].machine);
    sim_run_for(s.sim, SECOND_US / 4);
    CHECK_EQ(answer.count, 1);
    CHECK_ERR(answer.err, ERR_CLOSED);
    stage_end(&s);
}

TEST(a_node_that_is_in_no_cluster_can_ask_but_not_tell)
{
    struct peers_stage s = stage_of(0, 0);
    struct env_endpoint at;
    struct peer_call call;

    s.cluster_id = "";
    (void)stage_add(&s, 1);
    s.cluster_id = NULL;
    (void)stage_add(&s, 2);
    struct core *c = stage_enter(&s, 0, 0);
    at = stage_address(1);
    CHECK_OK(peers_know(c, -5, &at));
    CHECK_ERR(peers_send(c, PEER_BULK, &(struct peer_message){.node = -5, .kind = PEER_RAFT}),
              ERR_NOT_FOUND);
    stage_leave(c);
    sim_run_for(s.sim, SECOND_US);
    CHECK(stage_alive(&s, 0, 0, -5));
    ask(&s, &call, -5, PEER_RAFT, "may I?");
    sim_run_for(s.sim, SECOND_US);
    CHECK_OK(answer.err);
    CHECK(strcmp(answer.text, "may I?") == 0);
    stage_know(&s, 0, 1);
    sim_run_for(s.sim, SECOND_US);
    CHECK(stage_alive(&s, 0, 0, 1));
    tell(&s, 0, 1, "hello");
    sim_run_for(s.sim, SECOND_US);
    CHECK_EQ(seen.count, 0);
    stage_end(&s);
}

TEST(a_node_known_by_number_and_by_address_keeps_both_connections)
{
    struct peers_stage s = stage_of(2, 1);
    struct env_endpoint at = stage_address(1);

    stage_meet(&s);
    CHECK(sim_run_until(s.sim, stage_all_alive, &s, PEER_HEAL_US));
    struct core *c = stage_enter(&s, 0, 0);
    CHECK_OK(peers_know(c, -1, &at));
    stage_leave(c);
    sim_run_for(s.sim, 2 * SECOND_US);
    CHECK(stage_alive(&s, 0, 0, 1) && stage_alive(&s, 0, 0, -1));
    CHECK_EQ(seen.gone, 0);
    stage_end(&s);
}

/* ---- host names ---- */

static void know_by_name(struct peers_stage *s, const char *name)
{
    struct env_endpoint at = {.port = STAGE_PORT};
    struct core *c = stage_enter(s, 0, 0);

    (void)snprintf(at.host, sizeof(at.host), "%s", name);
    CHECK_OK(peers_know(c, 1, &at));
    stage_leave(c);
}

TEST(a_node_keeps_its_name_and_not_its_address)
{
    struct peers_stage s = stage_of(3, 1);

    sim_node_name_set(s.nodes[1].machine, "");
    log_keep();
    know_by_name(&s, "weir-1");
    sim_run_for(s.sim, 20 * (uint64_t)SECOND_US);
    CHECK_EQ(times_logged("cannot connect to a node"), 1);
    CHECK_EQ(times_logged("weir-1: no such host"), 1);
    sim_node_name_set(s.nodes[1].machine, "weir-1");
    sim_run_for(s.sim, PEER_HEAL_US);
    CHECK(stage_alive(&s, 0, 0, 1));
    sim_node_power_off(s.nodes[1].machine);
    stage_down(&s, 1);
    sim_node_name_set(s.nodes[1].machine, "");
    sim_node_name_set(s.nodes[2].machine, "weir-1");
    s.nodes[2].node->broker_id = 1;
    struct core *c = stage_enter(&s, 2, 0);
    CHECK_OK(peers_join(c, &s.nodes[2].cluster));
    stage_leave(c);
    sim_run_for(s.sim, PEER_HEAL_US);
    CHECK(stage_alive(&s, 0, 0, 1));
    stage_end(&s);
}

TEST(a_name_that_cannot_be_looked_up_any_more_costs_no_connection)
{
    struct peers_stage s = stage_of(2, 1);
    struct peer_call call;

    know_by_name(&s, "node-1");
    sim_run_for(s.sim, PEER_HEAL_US);
    sim_node_name_set(s.nodes[1].machine, "");
    for (int restarts = 0; restarts < 2; restarts++) {
        ask(&s, &call, 1, PEER_RAFT, "well?"); /* opens the connection for large messages */
        sim_run_for(s.sim, A_WHILE_US);
        CHECK_OK(answer.err);
        CHECK(stage_alive(&s, 0, 0, 1));
        sim_node_kill(s.nodes[1].machine);
        stage_down(&s, 1);
        (void)sim_node_restart(s.nodes[1].machine);
        CHECK(stage_up(&s, 1));
        sim_run_for(s.sim, PEER_HEAL_US);
    }
    stage_end(&s);
}

TEST(a_name_that_is_being_looked_up_may_be_forgotten)
{
    struct peers_stage s = stage_of(2, 1);
    struct peer_call calls[4];

    for (int i = 0; i < 4; i++) {
        know_by_name(&s, "node-1");
        ask(&s, &calls[i], 1, PEER_RAFT, "well?");
        if (i == 3) {
            break; /* the node stops meanwhile */
        }
        struct core *c = stage_enter(&s, 0, 0);
        peers_forget(c, 1);
        stage_leave(c);
        sim_run_for(s.sim, i == 0 ? 1 : A_WHILE_US);
        if (i > 0) {
            CHECK(answer.count >= 1);
            CHECK_ERR(answer.err, ERR_CLOSED);
        }
    }
    stage_end(&s);
}

/* ---- no memory ---- */

TEST(an_allocation_that_fails_costs_messages_and_nothing_else)
{
    struct peers_stage s = stage_of(0, 0);
    uint8_t *payload = arena_alloc(arena, 50000);
    struct bytes body = {payload, 50000};
    struct peer_call call;
    uint64_t at = 0;

    memset(payload, 1, body.len);
    (void)stage_add(&s, 1);
    (void)stage_add(&s, 3);
    log_level_set(LOG_OFF);
    for (bool reached = true; reached; at++) {
        CHECK(at < 1000);
        (void)mem_fail_nth(at + 1);
        struct env_endpoint to = stage_address(1);
        struct core *c = stage_enter(&s, 0, 0);
        enum err e = peers_know(c, 1, &to);
        for (int32_t p = 0; p < 6 && e == OK; p++) {
            (void)peers_send(c, (enum peer_channel)(p % PEER_CHANNELS),
                             &(struct peer_message){.node = 1,
                                                    .kind = PEER_RAFT,
                                                    .group = {{1}},
                                                    .partition = p,
                                                    .body = &body,
                                                    .body_count = p % PEER_CHANNELS});
        }
        stage_leave(c);
        ask(&s, &call, 1, PEER_RAFT, "well?");
        sim_run_for(s.sim, PEER_HEAL_US);
        reached = mem_fail_nth(0) == 0;
        CHECK_EQ(answer.count, 1);
        CHECK(e != OK || stage_alive(&s, 0, 0, 1));
        c = stage_enter(&s, 0, 0);
        peers_forget(c, 1);
        stage_leave(c);
        sim_run_for(s.sim, SECOND_US);
        seen.count = 0;
    }
    CHECK(at > 10);
    CHECK_OK(answer.err);
    stage_end(&s);
}
