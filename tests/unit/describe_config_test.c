/* tests/unit/describe_config_test.c: settings of brokers as Kafka 4.4 shows them. */
#include "broker/image/describe_config.h"

#include "broker/image/image_edit.h"
#include "tests/harness/test.h"

static struct config *config_or_die(const char *file)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    CHECK_OK(config_parse_properties(c, bytes_of(file)));
    CHECK_OK(config_complete(c));
    return c;
}

/* "name=value@source" of a description and its synonyms. */
static struct bytes shown(struct arena *arena, const struct described_config *d)
{
    struct bytes text = arena_format(arena, "%.*s=%.*s@%d%s:", BYTES_ARG(d->name),
                                     BYTES_ARG(d->value), d->source, d->sensitive ? " secret" : "");

    for (int32_t i = 0; i < d->synonym_count; i++) {
        const struct described_synonym *s = &d->synonyms[i];
        text = arena_format(arena, "%.*s %.*s=%.*s@%d", BYTES_ARG(text), BYTES_ARG(s->name),
                            BYTES_ARG(s->value), s->source);
    }
    return text;
}

TEST(replicas_that_must_have_a_batch_are_a_setting_of_all_brokers)
{
    struct config *c = config_or_die("node.id=5\nmin.insync.replicas=2");
    struct config_view v = config_view_of(c, NULL);
    struct described_config d;

    CHECK(describe_topic_config(&v, TOPIC_CONFIG_MIN_INSYNC_REPLICAS, (struct own_configs){0},
                                arena, &d));
    CHECK_BYTES_EQ(shown(arena, &d), BYTES("min.insync.replicas=2@3: min.insync.replicas=2@3 "
                                           "min.insync.replicas=2@4 min.insync.replicas=1@5"));
    CHECK(describe_cluster_config(&v, CONFIG_MIN_INSYNC_REPLICAS, &d));
    CHECK_EQ(d.source, DESCRIBED_CLUSTER);
    CHECK(!describe_cluster_config(&v, CONFIG_MESSAGE_MAX_BYTES, &d));
    describe_broker_config(&v, CONFIG_BROKER_ID, &d);
    CHECK_BYTES_EQ(shown(arena, &d), BYTES("broker.id=5@4: broker.id=5@4 broker.id=-1@5"));
    config_free(c);
}

TEST(a_time_is_followed_by_the_coarser_ones_that_it_overrules)
{
    struct config *c =
        config_or_die("log.retention.ms=9\nlog.retention.hours=100\nlog.roll.hours=3");
    struct config_view v = config_view_of(c, NULL);
    struct described_config d;

    describe_broker_config(&v, CONFIG_LOG_RETENTION_MS, &d);
    CHECK_BYTES_EQ(shown(arena, &d), BYTES("log.retention.ms=9@4: log.retention.ms=9@4 "
                                           "log.retention.hours=100@4 log.retention.hours=168@5"));
    describe_broker_config(&v, CONFIG_LOG_RETENTION_MINUTES, &d);
    CHECK_BYTES_EQ(shown(arena, &d), BYTES("log.retention.minutes=@5:"));
    describe_broker_config(&v, CONFIG_LOG_RETENTION_HOURS, &d);
    CHECK_BYTES_EQ(shown(arena, &d), BYTES("log.retention.hours=100@4: log.retention.hours=100@4 "
                                           "log.retention.hours=168@5"));
    describe_broker_config(&v, CONFIG_LOG_ROLL_MS, &d);
    CHECK_BYTES_EQ(shown(arena, &d), BYTES("log.roll.ms=@5:"));
    config_free(c);
}

TEST(a_key_without_a_default_is_shown_where_it_is_set)
{
    struct config *c = config_or_die("");
    struct config_view v = config_view_of(c, NULL);
    struct image_config own = {BYTES("internal.segment.bytes"), BYTES("1000")};
    struct described_config d;
    struct topic_settings s;

    CHECK(!describe_topic_config(&v, TOPIC_CONFIG_INTERNAL_SEGMENT_BYTES, (struct own_configs){0},
                                 arena, &d));
    CHECK(describe_topic_config(&v, TOPIC_CONFIG_INTERNAL_SEGMENT_BYTES,
                                (struct own_configs){&own, 1}, arena, &d));
    CHECK_BYTES_EQ(shown(arena, &d),
                   BYTES("internal.segment.bytes=1000@1: internal.segment.bytes=1000@1"));
    topic_settings_resolve(&v, (struct own_configs){&own, 1}, &s);
    CHECK_EQ(s.segment_bytes, 1000);
    config_free(c);
}

/* Lists all settings that are not in config.def, separated by '|'. */
static struct bytes others(struct arena *arena, const struct config_view *v, bool for_all)
{
    struct bytes text = BYTES("");
    struct described_config d;

    for (int32_t i = 0; i < other_configs_count(v, for_all); i++) {
        if (describe_other_config(v, for_all, i, &d)) {
            CHECK(d.read_only);
            text = arena_format(arena, "%.*s%s%.*s", BYTES_ARG(text), text.len > 0 ? "|" : "",
                                BYTES_ARG(shown(arena, &d)));
        }
    }
    return text;
}

TEST(names_that_are_no_keys_are_told_without_their_values)
{
    static const struct image_config one[] = {
        {BYTES("background.threads"), BYTES("3")},
        {BYTES("listener.name.in.max.connections"), BYTES("7")},
        {BYTES("own.key"), BYTES("secret")},
    };
    static const struct image_config all[] = {{BYTES("own.key"), BYTES("x")}};
    struct config *c = config_or_die("node.id=1\nzookeeper.connect=z:2181\nown.key=y");
    const struct image *image = NULL;
    struct image_edit *e = NULL;

    CHECK_OK(image_edit_new(NULL, &e));
    image_edit_resource_put(e, &(struct image_resource){RESOURCE_BROKER, BYTES("1"), one, 3});
    image_edit_resource_put(e, &(struct image_resource){RESOURCE_BROKER, BYTES(""), all, 1});
    CHECK_OK(image_edit_finish(e, 1, &image));
    struct config_view v = config_view_of(c, image);
    CHECK_BYTES_EQ(others(arena, &v, true), BYTES("own.key=@3 secret: own.key=@3"));
    CHECK_BYTES_EQ(others(arena, &v, false),
                   BYTES("own.key=@2 secret: own.key=@2 own.key=@3 own.key=@4|"
                         "listener.name.in.max.connections=7@2: "
                         "listener.name.in.max.connections=7@2 max.connections=2147483647@5|"
                         "zookeeper.connect=@4 secret: zookeeper.connect=@4"));
    image_unref(image);
    config_free(c);
}
