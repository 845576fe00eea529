/* tests/unit/peers_threads_test.c: two nodes on real threads and sockets, with different core counts, so that frames
 * are passed between cores. Also meant to run under ThreadSanitizer.
 *
 * HOW      Each core of node 1 sends numbers, tagged with its index, and node 0 echoes them. A core is done when it has
 *          received ECHOES of them.
 */
#include "base/env_linux.h"
#include "base/log.h"
#include "broker/config/config.h"
#include "broker/node_life.h"
#include "broker/peers/peers.h"
#include "tests/harness/test.h"

#include <stdatomic.h>
#include <stdio.h>

enum {
    CORES_MAX = 3,
    ECHOES = 3000, /* per core */
    WINDOW = 200,
    SECONDS_MAX = 60,
    SECOND_US = 1000 * 1000,
    BODY_BYTES_MAX = 40000,
};

struct number {
    uint16_t port;
    int32_t core;
    uint32_t number;
};

static uint8_t body_bytes[BODY_BYTES_MAX];
static _Atomic int done;
static struct env_poller *waiting;
static uint16_t port_of_0;

static struct caller {
    struct core_chore chore;
    uint32_t sent, heard;
    uint64_t asked_us;
    bool knows, done;
} callers[CORES_MAX];

static const struct peer_cluster cluster = {.cluster_id = {(const uint8_t *)"threads", 7}};

static enum err say(struct core *c, int32_t to, const struct number *n, int32_t partition)
{
    struct bytes body = {body_bytes, n->number % 50 == 0 ? BODY_BYTES_MAX : n->number % 100};

    return peers_send(c, n->number % 5 == 0 ? PEER_BULK : PEER_CONTROL,
                      &(struct peer_message){.node = to,
                                             .kind = PEER_RAFT,
                                             .group = {{1}},
                                             .partition = partition,
                                             .head = {(const uint8_t *)n, sizeof(*n)},
                                             .body = &body,
                                             .body_count = n->number % 5 == 0});
}

/* On node 0: echoes the number to the sending core, by addressing a partition that it owns. */
static void echo(struct core *on, const struct number *n)
{
    struct env_endpoint at = {.host = "127.0.0.1", .port = n->port};

    if (peers_know(on, 1, &at) ==
        OK) { /* otherwise this core has not joined yet, and the sender retries */
        (void)say(on, 1, n, n->core);
    }
}

static void take(struct core *on, const struct peer_message *m)
{
    struct number n;

    ASSERT_ON_CORE(on);
    ASSERT(core_of_partition(on->node, &m->group, m->partition) == on->index);
    ASSERT(m->head.len == sizeof(n));
    memcpy(&n, m->head.at, sizeof(n));
    if (on->node->broker_id == 0) {
        echo(on, &n);
        return;
    }
    struct caller *c = &callers[on->index];
    if (++c->heard >= ECHOES && !c->done) {
        c->done = true;
        (void)atomic_fetch_add(&done, 1);
        env_wake(on->env, waiting);
    }
}

static const struct peer_handler takers[] = {{.kind = PEER_RAFT, .take = take}};

/* Returns a partition that this core owns, so that echoes addressed to it arrive here. */
static int32_t partition_here(const struct core *c)
{
    struct uuid group = {{1}};
    int32_t p = 0;

    while (core_of_partition(c->node, &group, p) != c->index) {
        p++;
    }
    return p;
}

static uint64_t joins(struct core *c, struct core_chore *chore)
{
    (void)chore;
    ASSERT(peers_join(c, &cluster) == OK);
    return UINT64_MAX;
}

static uint64_t calls(struct core *c, struct core_chore *chore)
{
    struct caller *own = CONTAINER_OF(chore, struct caller, chore);
    struct env_endpoint at = {.host = "localhost", .port = port_of_0};
    struct number n = {.port = node_port(c->node), .core = partition_here(c)};

    if (!own->knows) {
        own->knows = true;
        ASSERT(peers_join(c, &cluster) == OK);
        ASSERT(peers_know(c, 0, &at) == OK);
    }
    if (c->now_us - own->asked_us > SECOND_US / 10) {
        own->sent = own->heard; /* some were lost while connections were made */
        own->asked_us = c->now_us;
    }
    while (own->sent < own->heard + WINDOW) {
        n.number = ++own->sent;
        if (say(c, 0, &n, (int32_t)n.number) != OK) {
            break;
        }
    }
    return own->done ? SECOND_US / 10 : 100;
}

static struct node *node_of(struct env *env, struct config *config, const char *id, int cores)
{
    struct node_options options = {.env = env, .config = config, .core_count = cores};
    struct node *n;

    CHECK_OK(
        config_set(config, BYTES("listeners"), BYTES("PLAINTEXT://127.0.0.1:0"), CONFIG_FROM_SET));
    CHECK_OK(config_set(config, BYTES("node.id"), bytes_of(id), CONFIG_FROM_SET));
    CHECK_OK(node_new(&options, &n));
    n->peer_takers = takers;
    n->peer_handler_count = COUNT_OF(takers);
    return n;
}

static void talk(int cores_0, int cores_1)
{
    struct core_chore join[CORES_MAX] = {0};
    struct config *config[2];
    struct env *env;

    log_level_set(LOG_ERROR);
    memset(callers, 0, sizeof(callers));
    atomic_store(&done, 0);
    CHECK_OK(env_linux_new(&env));
    CHECK_OK(env_poller_new(env, &waiting));
    CHECK_OK(config_new(&config[0]));
    CHECK_OK(config_new(&config[1]));
    struct node *zero = node_of(env, config[0], "0", cores_0);
    struct node *one = node_of(env, config[1], "1", cores_1);
    for (int i = 0; i < cores_0; i++) {
        join[i].run = joins;
        core_chore_add(node_core(zero, i), &join[i]);
    }
    CHECK_OK(node_start(zero));
    port_of_0 = node_port(zero);
    for (int i = 0; i < cores_1; i++) {
        callers[i].chore.run = calls;
        core_chore_add(node_core(one, i), &callers[i].chore);
    }
    CHECK_OK(node_start(one));
    for (int i = 0; i < SECONDS_MAX * 10 && atomic_load(&done) < cores_1; i++) {
        struct env_event events[2];
        (void)env_poll(env, waiting, events, COUNT_OF(events), SECOND_US / 10);
    }
    CHECK_EQ(atomic_load(&done), cores_1);
    CHECK_OK(node_stop(zero)); /* while the other node is still sending */
    CHECK_OK(node_stop(one));
    node_free(zero);
    node_free(one);
    config_free(config[0]);
    config_free(config[1]);
    env_poller_free(env, waiting);
    env_linux_free(env);
}

TEST(nodes_with_as_many_cores_talk_on_real_threads)
{
    talk(2, 2);
}

TEST(nodes_with_other_numbers_of_cores_talk_on_real_threads)
{
    talk(3, 2);
    talk(1, 3);
}
