/* tests/unit/own_endpoints_test.c: a broker's automatic addresses, and which one is advertised to each client. */
#include "broker/image/own_endpoints.h"

#include "broker/config/config.h"
#include "tests/harness/test.h"

struct machine {
    struct config *config;
    struct network network;
    struct node node;
    struct core core;
};

static void open_machine(struct machine *m, const char *listeners, const char *published)
{
    memset(m, 0, sizeof(*m));
    m->network = (struct network){
        .addresses = {"172.18.0.2", "10.1.0.2"}, .count = 2, .gateway = "172.18.0.1"};
    CHECK_OK(config_new(&m->config));
    CHECK_OK(config_set(m->config, BYTES("listeners"), bytes_of(listeners), CONFIG_FROM_SET));
    CHECK_OK(
        config_set(m->config, BYTES("weir.published.port"), bytes_of(published), CONFIG_FROM_SET));
    m->node.broker_id = 1;
    m->node.config = m->config;
    m->node.port = 9092;
    m->node.options.network = &m->network;
    m->core.node = &m->node;
    CHECK_OK(endpoints_of(m->config, &m->node.endpoints));
}

/* Formats each endpoint as "listener=host:port". */
static struct bytes said(struct arena *arena, const struct machine *m, bool for_others)
{
    struct image_endpoint at[OWN_ENDPOINTS_MAX];
    int count = own_endpoints(&m->node, for_others, at);
    struct bytes text = BYTES("");

    for (int i = 0; i < count; i++) {
        text = arena_format(arena, "%.*s%s%.*s=%.*s:%u", BYTES_ARG(text), i == 0 ? "" : " ",
                            BYTES_ARG(at[i].listener), BYTES_ARG(at[i].host), (unsigned)at[i].port);
    }
    return text;
}

TEST(a_listener_of_controllers_is_told_as_well)
{
    static struct machine m;

    open_machine(&m, "IN://a:1,CONTROLLER://:9093,OUT://b:2", "0");
    CHECK_OK(config_set(m.config, BYTES("controller.listener.names"), BYTES("CONTROLLER"),
                        CONFIG_FROM_SET));
    CHECK_OK(
        config_set(m.config, BYTES("inter.broker.listener.name"), BYTES("OUT"), CONFIG_FROM_SET));
    CHECK_OK(endpoints_of(m.config, &m.node.endpoints));
    CHECK_BYTES_EQ(said(arena, &m, true), BYTES("OUT=b:2 IN=a:1 CONTROLLER=172.18.0.2:9093 "
                                                "CONTROLLER=10.1.0.2:9093"));
    m.network.count = 0; /* the registration still needs a controller address */
    CHECK_BYTES_EQ(said(arena, &m, true), BYTES("OUT=b:2 IN=a:1 CONTROLLER=localhost:9093"));
    config_free(m.config);
}

TEST(others_are_told_all_addresses_where_none_is_set)
{
    static struct machine m;

    open_machine(&m, "PLAINTEXT://:0", "0");
    CHECK_BYTES_EQ(said(arena, &m, false), BYTES("PLAINTEXT=:0"));
    CHECK_BYTES_EQ(said(arena, &m, true),
                   BYTES("PLAINTEXT=172.18.0.2:9092 PLAINTEXT=10.1.0.2:9092"));
    m.network.count = 0; /* a machine without a network has no address to advertise */
    CHECK_BYTES_EQ(said(arena, &m, true), BYTES("PLAINTEXT=:9092"));
    config_free(m.config);
    open_machine(&m, "IN://:9092,OUT://example.com:9093", "19092");
    CHECK_BYTES_EQ(
        said(arena, &m, true),
        BYTES("IN=172.18.0.2:9092 IN=10.1.0.2:9092 OUT=example.com:9093 IN=localhost:19092"));
    config_free(m.config);
}

/* Returns the "host:port" advertised to a client at way[0] that connected to node 1 at way[1]. */
static struct bytes told(struct arena *arena, struct machine *m, const struct image_broker *b,
                         const char *const way[2])
{
    struct request rq = {
        .core = &m->core, .caller.listener = BYTES("PLAINTEXT"), .local.port = 9092};

    CHECK_OK(bytes_to_cstr(bytes_of(way[0]), rq.caller.peer.host, sizeof(rq.caller.peer.host)));
    CHECK_OK(bytes_to_cstr(bytes_of(way[1]), rq.local.host, sizeof(rq.local.host)));
    const struct image_endpoint *at = endpoint_for_client(&rq, b);
    return at == NULL ? BYTES("none")
                      : arena_format(arena, "%.*s:%u", BYTES_ARG(at->host), (unsigned)at->port);
}

TEST(a_client_is_told_the_address_in_its_own_network)
{
    const struct image_endpoint endpoints[] = {{BYTES("OTHER"), BYTES("172.18.0.3"), 1},
                                               {BYTES("PLAINTEXT"), BYTES("172.17.0.1"), 9092},
                                               {BYTES("PLAINTEXT"), BYTES("172.18.0.3"), 9092},
                                               {BYTES("PLAINTEXT"), BYTES("10.1.0.3"), 9092},
                                               {BYTES("PLAINTEXT"), BYTES("localhost"), 9093}};
    static const struct {
        const char *way[2], *told;
    } cases[] = {
        {{"172.18.0.9", "172.18.0.2"}, "172.18.0.3:9092"},
        {{"10.1.0.9", "10.1.0.2"}, "10.1.0.3:9092"},
        {{"172.18.0.1", "172.18.0.2"}, "localhost:9093"},  /* from the host */
        {{"172.17.0.5", "172.17.0.1"}, "172.18.0.3:9092"}, /* 172.17.0.1 is this node as well */
        {{"127.0.0.1", "127.0.0.1"}, "10.1.0.3:9092"},
    };
    const struct image_broker other = {
        .id = 2, .endpoints = endpoints, .endpoint_count = COUNT_OF(endpoints)};
    static struct machine m;

    open_machine(&m, "PLAINTEXT://:9092", "0");
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_BYTES_EQ(told(arena, &m, &other, cases[i].way), bytes_of(cases[i].told));
    }
    config_free(m.config);
}

TEST(the_address_that_was_reached_is_the_best_unless_a_port_is_published)
{
    static const char *const from_host[] = {"172.18.0.1", "172.18.0.2"}, *const from_container[] = {
                                                                             "172.18.0.9",
                                                                             "172.18.0.2"};
    struct image_endpoint at[OWN_ENDPOINTS_MAX];
    static struct machine m;

    open_machine(&m, "PLAINTEXT://:9092", "0");
    struct image_broker self = {
        .id = 1, .endpoints = at, .endpoint_count = own_endpoints(&m.node, false, at)};
    CHECK_BYTES_EQ(told(arena, &m, &self, from_host), BYTES(":9092"));
    config_free(m.config);
    open_machine(&m, "PLAINTEXT://:9092", "29092");
    self.endpoint_count = own_endpoints(&m.node, false, at);
    CHECK_BYTES_EQ(told(arena, &m, &self, from_host), BYTES("localhost:29092"));
    CHECK_BYTES_EQ(told(arena, &m, &self, from_container), BYTES(":9092"));
    config_free(m.config);
}

TEST(nodes_reach_each_other_in_a_network_that_both_have)
{
    const struct image_endpoint endpoints[] = {
        {BYTES("A"), BYTES("172.18.0.2"), 9092}, /* the same as this node's own address */
        {BYTES("A"), BYTES("localhost"), 9093},
        {BYTES("A"), BYTES("10.1.0.3"), 9092},
        {BYTES("B"), BYTES("node-2"), 7}};
    const struct image_broker other = {
        .id = 2, .endpoints = endpoints, .endpoint_count = COUNT_OF(endpoints)};
    const struct image_broker nowhere = {.id = 3};
    static struct machine m;

    open_machine(&m, "PLAINTEXT://:9092", "0");
    CHECK(endpoint_for_node(&m.node, &other, BYTES_NULL) == &endpoints[2]);
    CHECK(endpoint_for_node(&m.node, &other, BYTES("unknown")) == &endpoints[2]);
    CHECK(endpoint_for_node(&m.node, &other, BYTES("B")) == &endpoints[3]);
    CHECK(endpoint_for_node(&m.node, &nowhere, BYTES_NULL) == NULL);
    config_free(m.config);
}

TEST(addresses_share_what_they_begin_with)
{
    CHECK_EQ(address_shared_bits(BYTES("10.0.0.1"), BYTES("10.0.0.1")), 32);
    CHECK_EQ(address_shared_bits(BYTES("10.0.0.1"), BYTES("10.0.0.2")), 30);
    CHECK_EQ(address_shared_bits(BYTES("10.0.0.1"), BYTES("138.0.0.1")), 0);
    CHECK_EQ(address_shared_bits(BYTES("fd00::1"), BYTES("fd00::1")), 128);
    CHECK_EQ(address_shared_bits(BYTES("fd00::1"), BYTES("10.0.0.1")), -1);
    CHECK_EQ(address_shared_bits(BYTES("example.com"), BYTES("example.com")), -1);
}
