/* tests/unit/bootstrap_config_test.c: the bootstrap addresses, from Kafka's settings and Weir's. 198.51.100.1 is unassigned. */
#include "broker/cluster/bootstrap_config.h"

#include "base/env_linux.h"
#include "tests/harness/test.h"

#define CONTROLLER                                                                  \
    "listeners=CONTROLLER://127.0.0.1:9093\ncontroller.listener.names=CONTROLLER\n" \
    "process.roles=controller\n"
#define BROKER "listeners=PLAINTEXT://127.0.0.1:9092\nprocess.roles=broker\n"
#define BOTH \
    "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n"
#define SERVERS "controller.quorum.bootstrap.servers="
#define VOTERS  "controller.quorum.voters="

static struct config *config_of(const char *file)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    CHECK_OK(config_parse_properties(c, bytes_of(file)));
    CHECK_OK(config_complete(c));
    return c;
}

static enum err meet(const char *file, struct bootstrap_config *out)
{
    struct env *env = NULL;
    struct config *c = config_of(file);

    CHECK_OK(env_linux_new(&env));
    enum err e = bootstrap_config_of(env, c, out);
    env_linux_free(env);
    config_free(c);
    return e;
}

TEST(settings_say_whom_a_node_meets)
{
    static const struct {
        const char *file;
        int seeds;
        bool begins;
        int voters;
        const char *first;
    } cases[] = {
        {"", 0, false, 0, NULL},
        {BOTH "weir.seeds=a:1\n" SERVERS "localhost:9093", 1, false, 0, "a"},
        {CONTROLLER SERVERS "localhost:9093", 0, false, 0, NULL},
        {BROKER "node.id=2\n" SERVERS "localhost:9093", 1, false, 0, "localhost"},
        {BOTH SERVERS "localhost:9093", 0, false, 0, NULL},
        {BOTH SERVERS "198.51.100.1:9093", 1, false, 0, "198.51.100.1"},
        {BOTH "advertised.listeners=PLAINTEXT://198.51.100.1:9092,CONTROLLER://"
              "198.51.100.1:9093\n" SERVERS "198.51.100.1:9093",
         0, false, 0, NULL},
        {CONTROLLER SERVERS "198.51.100.2:9093,localhost:9093,198.51.100.1:9093", 2, true, 0,
         "198.51.100.1"},
        {CONTROLLER SERVERS "localhost:9094,localhost:9093", 1, true, 0, "localhost"},
        {BROKER "node.id=2\n" VOTERS "1@a:9093", 1, false, 0, "a"},
        {BROKER "node.id=4\n" VOTERS "1@a:1,2@b:1,3@c:1", 0, false, 3, NULL},
        {CONTROLLER "node.id=1\n" VOTERS "1@a:9093\n" SERVERS "198.51.100.1:1", 0, false, 1, NULL},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bootstrap_config m;

        CHECK_OK(meet(cases[i].file, &m));
        CHECK_SAYS(m.seed_count == cases[i].seeds && m.begins == cases[i].begins &&
                       m.voters.count == cases[i].voters,
                   "%s: %d seeds, begins %d, %d voters", cases[i].file, m.seed_count, m.begins,
                   m.voters.count);
        CHECK_SAYS(cases[i].first == NULL || strcmp(m.seeds[0].host, cases[i].first) == 0, "%s: %s",
                   cases[i].file, m.seeds[0].host);
    }
}

TEST(the_order_of_addresses_does_not_matter)
{
    struct bootstrap_config a, b, c;

    CHECK_OK(meet(CONTROLLER SERVERS "localhost:9093,198.51.100.1:9093", &a));
    CHECK_OK(meet(CONTROLLER SERVERS "198.51.100.1:9093, localhost:9093", &b));
    CHECK_OK(meet(CONTROLLER SERVERS "198.51.100.2:9093, localhost:9093", &c));
    CHECK(uuid_equal(a.cluster, b.cluster));
    CHECK(!uuid_equal(a.cluster, c.cluster));
}

TEST(a_broker_cannot_be_named_as_a_controller)
{
    struct bootstrap_config m;

    CHECK_ERR(meet(BROKER "node.id=2\n" SERVERS "localhost:9092", &m), ERR_USAGE);
}
