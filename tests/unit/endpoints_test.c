/* tests/unit/endpoints_test.c: which listeners are opened for clients, and which addresses they advertise. */
#include "broker/config/endpoints.h"
#include "tests/harness/test.h"

struct setting {
    const char *listeners, *advertised, *controllers;
    const char *roles; /* NULL: broker and controller */
};

static struct config *config_with(const struct setting *s)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    CHECK_OK(config_set(c, BYTES("listeners"), bytes_of(s->listeners), CONFIG_FROM_SET));
    if (s->advertised != NULL) {
        CHECK_OK(
            config_set(c, BYTES("advertised.listeners"), bytes_of(s->advertised), CONFIG_FROM_SET));
    }
    if (s->controllers != NULL) {
        CHECK_OK(config_set(c, BYTES("controller.listener.names"), bytes_of(s->controllers),
                            CONFIG_FROM_SET));
    }
    if (s->roles != NULL) {
        CHECK_OK(config_set(c, BYTES("process.roles"), bytes_of(s->roles), CONFIG_FROM_SET));
    }
    return c;
}

/* Formats the advertised addresses as "IN=host:port OUT=host:port", with controller listeners after a '|'. */
static struct bytes advertised(struct arena *arena, const struct endpoints *e)
{
    struct bytes text = BYTES("");

    for (int i = 0; i < e->count + e->count_controllers; i++) {
        CHECK_BYTES_EQ(e->advertised[i].name, e->listeners[i].name);
        text = arena_format(arena, "%.*s%s%.*s=%.*s:%u", BYTES_ARG(text),
                            i == e->count ? "|"
                            : i == 0      ? ""
                                          : " ",
                            BYTES_ARG(e->advertised[i].name), BYTES_ARG(e->advertised[i].host),
                            (unsigned)e->advertised[i].port);
    }
    return text;
}

TEST(each_listener_has_its_own_address)
{
    static const struct {
        struct setting setting;
        const char *advertised;
    } cases[] = {
        {{"PLAINTEXT://:9092", NULL, NULL, NULL}, "PLAINTEXT=:9092"},
        {{"PLAINTEXT://0.0.0.0:9092", NULL, NULL, NULL}, "PLAINTEXT=:9092"},
        {{"PLAINTEXT://[::]:0", NULL, NULL, NULL}, "PLAINTEXT=:0"},
        {{"PLAINTEXT://localhost:9092", NULL, NULL, NULL}, "PLAINTEXT=localhost:9092"},
        {{"IN://:1,OUT://:2", "OUT://example.com:9,IN://inner:1", NULL, NULL},
         "IN=inner:1 OUT=example.com:9"},
        /* controller listeners are not for clients, even if advertised */
        {{"C://:3,IN://:1", "IN://inner:1,C://inner:3", "C", NULL}, "IN=inner:1|C=inner:3"},
        {{"IN://:1,C://:3,D://:4", NULL, "D, C", NULL}, "IN=:1|C=:3 D=:4"},
        {{"IN://:1", "IN://a:1,C://a:3", "C", "broker"}, "IN=a:1"},
        {{"C://:3", "C://a:3", "C", "controller"}, "|C=a:3"},
        {{"PLAINTEXT://:3", NULL, NULL, "controller"}, "|PLAINTEXT=:3"},
        /* a listener missing from advertised.listeners advertises its own address */
        {{"IN://10.0.0.1:1,OUT://:2", "OUT://example.com:9", NULL, NULL},
         "IN=10.0.0.1:1 OUT=example.com:9"},
        /* a single listener uses a single advertised address, whatever its name */
        {{"PLAINTEXT://:9092", "OUT://example.com:9", NULL, NULL}, "PLAINTEXT=example.com:9"},
        {{"PLAINTEXT://:9092", "PLAINTEXT://:9", NULL, NULL}, "PLAINTEXT=:9"},
        /* two listeners with one name advertise the address that the client used */
        {{"PLAINTEXT://a:1,PLAINTEXT://b:2", NULL, NULL, NULL}, "PLAINTEXT=:0 PLAINTEXT=:0"},
        {{"IN://:1,OUT://:2", "IN://first:1,IN://second:2", NULL, NULL}, "IN=first:1 OUT=:2"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct config *c = config_with(&cases[i].setting);
        struct endpoints e;
        CHECK_OK(endpoints_of(c, &e));
        CHECK_BYTES_EQ(advertised(arena, &e), bytes_of(cases[i].advertised));
        config_free(c);
    }
}

TEST(settings_that_do_not_fit_together_are_refused)
{
    static const struct setting cases[] = {
        {"IN://:1,OUT://:2", "EXTERNAL://example.com:9", NULL, NULL},
        {"C://:3", NULL, "C", NULL},
        {"IN://:1", "IN", NULL, NULL},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct config *c = config_with(&cases[i]);
        struct endpoints e;
        CHECK_ERR(endpoints_of(c, &e), ERR_USAGE);
        config_free(c);
    }
}
