/* tests/unit/share_rights_test.c: dead letters, expiry and filters are authorized as the group's owner and consumer. */
#include "broker/queues/share_core.h"
#include "broker/security/owner.h"
#include "schema/alter_configs.h"
#include "schema/create_acls.h"
#include "schema/delete_acls.h"
#include "schema/share_group_heartbeat.h"
#include "tests/sim/share_requests.h"

#define LETTERS   BYTES("dlq.jobs")
#define TARGET    "errors.deadletterqueue.topic.name", "dlq.jobs"
#define COPY      "errors.deadletterqueue.copy.record.enable", "true"
#define SHORT_TTL "weir.share.ttl.ms", "1"
#define SECURED                                                                         \
    "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", \
        "super.users", "User:admin", "offsets.topic.num.partitions", "1",               \
        "share.coordinator.state.topic.num.partitions", "1"
#define USER(name) (&(struct caller){.principal = BYTES("User:" name), .peer.host = "10.1.0.7"})
#define TEAM       USER("team")
#define ADMIN      USER("admin")

enum { SETTLE_MS = 12000 }; /* longer than the longest retry and a worker's liveness timeout */

static void allow_from(struct trio *t, const char *host, enum acl_operation operation,
                       enum acl_resource type, struct bytes name)
{
    struct create_acls_request in = {.creations = create_acls_request_creations_new(t->arena, 1)};
    struct create_acls_response out;

    in.creations.at[0].resource_type = (int8_t)type;
    in.creations.at[0].resource_name = name;
    in.creations.at[0].resource_pattern_type = ACL_LITERAL;
    in.creations.at[0].principal = TEAM->principal;
    in.creations.at[0].host = bytes_of(host);
    in.creations.at[0].operation = (int8_t)operation;
    in.creations.at[0].permission_type = ACL_ALLOW;
    stage_request(t, NULL, API_CREATE_ACLS, &in, &out);
    CHECK_EQ(out.results.at[0].error_code, KAFKA_NONE);
}

static void allow(struct trio *t, enum acl_operation operation, struct bytes topic)
{
    allow_from(t, "*", operation, ACL_TOPIC, topic);
}

static void revoke(struct trio *t, enum acl_operation operation, struct bytes topic)
{
    struct delete_acls_request in = {.filters = delete_acls_request_filters_new(t->arena, 1)};
    struct delete_acls_response out;

    in.filters.at[0].resource_type_filter = ACL_TOPIC;
    in.filters.at[0].resource_name_filter = topic;
    in.filters.at[0].pattern_type_filter = ACL_LITERAL;
    in.filters.at[0].principal_filter = in.filters.at[0].host_filter = BYTES_NULL;
    in.filters.at[0].operation = (int8_t)operation;
    in.filters.at[0].permission_type = ACL_ALLOW;
    stage_request(t, NULL, API_DELETE_ACLS, &in, &out);
    CHECK_EQ(out.filter_results.at[0].matching_acls.len, 1);
}

/* A null value deletes the setting. */
static enum kafka_error set_as(struct trio *t, const struct caller *caller, const char *name,
                               const char *value)
{
    struct incremental_alter_configs_request_config config = {
        .name = bytes_of(name),
        .config_operation = (int8_t)(value == NULL),
        .value = value == NULL ? BYTES_NULL : bytes_of(value)};
    struct incremental_alter_configs_request_resource resource = {
        .resource_type = RESOURCE_GROUP, .resource_name = GROUP, .configs = {&config, 1}};
    struct incremental_alter_configs_request in = {.resources = {&resource, 1}};
    struct incremental_alter_configs_response out;

    stage_request(t, caller, API_INCREMENTAL_ALTER_CONFIGS, &in, &out);
    return out.responses.at[0].error_code;
}

/* The team may do everything to the group and read the dead letters. */
static void start(struct trio *t, const char *const *group)
{
    stage_start(t, NULL, group);
    stage_create(t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
    allow_from(t, "*", ACL_ALL, ACL_GROUP, GROUP);
    allow(t, ACL_READ, LETTERS);
}

static struct stage_call *fetch_as(struct trio *t, const struct caller *caller, int records_max)
{
    struct stage_call *c = stage_call(t, "a", records_max);

    c->call.caller = caller;
    c->call.wait_us = US_PER_S;
    CHECK_EQ(stage_do(t, c)->part.result.error, KAFKA_NONE);
    return c;
}

static void reject_one(struct trio *t)
{
    stage_produce(t, (struct stage_batch){0});
    stage_settle(t, fetch_as(t, ADMIN, 1), SHARE_ACK_REJECT);
}

static struct share_admin status(struct trio *t)
{
    return stage_admin(t, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE});
}

/* Checks the state after the queue has settled. `advice` is NULL if the queue is not paused. */
static void expect(struct trio *t, int letters, int lag, const char *advice)
{
    struct bytes values[16];

    stage_run_ms(t, SETTLE_MS);

    struct share_admin a = status(t);

    CHECK_EQ(stage_topic(t, LETTERS) == NULL ? 0 : trio_read(t, 0, LETTERS, values, 16), letters);
    CHECK_EQ(a.summary.lag, lag);
    CHECK_EQ(a.status.stop, advice == NULL ? QUEUE_RUNNING : QUEUE_STOP_NOT_AUTHORIZED);
    CHECK_SAYS(advice == NULL || strstr(a.status.advice, advice) != NULL, "%s", a.status.advice);
}

static void restart(struct trio *t)
{
    trio_stop(t, 0);
    trio_up(t, 0);
    stage_run_ms(t, 1000);
    CHECK_EQ(status(t).error, KAFKA_NONE);
}

TEST(share_dead_letters_need_the_rights_of_the_owner_at_the_time_of_each_write)
{
    struct trio t = {.count = 3,
                     .arena = arena,
                     .settings = PAIRS(SECURED, "super.users",
                                       "User:admin;User:ANONYMOUS")}; /* the nodes do not log in */

    start(&t, PAIRS(COPY));
    CHECK_EQ(set_as(&t, TEAM, TARGET), KAFKA_NONE);
    reject_one(&t);
    allow_from(&t, "10.2.0.0/16", ACL_READ, ACL_TOPIC, JOBS);
    expect(&t, 0, 1, "User:team (from 10.1.0.7) lacks Read on the topic jobs");
    revoke(&t, ACL_READ, JOBS);
    allow_from(&t, "10.1.0.0/16", ACL_READ, ACL_TOPIC, JOBS);
    expect(&t, 0, 1, "lacks Write on the topic dlq.jobs");
    allow(&t, ACL_WRITE, LETTERS);
    expect(&t, 1, 0, NULL);

    revoke(&t, ACL_READ, JOBS);
    expect(&t, 1, 0, NULL);
    reject_one(&t);
    expect(&t, 1, 1, "lacks Read");
    CHECK_EQ(set_as(&t, ADMIN, TARGET), KAFKA_NONE);
    expect(&t, 2, 0, NULL);
    CHECK(strcmp(status(&t).status.owner, "User:admin") == 0);
    trio_free(&t);
}

TEST(share_dead_letter_topics_are_created_only_with_the_right_of_the_owner)
{
    struct trio t = {
        .count = 1,
        .arena = arena,
        .settings = PAIRS(SECURED, "errors.deadletterqueue.auto.create.topics.enable", "true")};

    stage_start(&t, NULL, NULL);
    allow_from(&t, "*", ACL_ALTER_CONFIGS, ACL_GROUP, GROUP);
    allow(&t, ACL_READ, JOBS);
    allow(&t, ACL_WRITE, LETTERS);
    CHECK_EQ(set_as(&t, TEAM, TARGET), KAFKA_NONE);
    reject_one(&t);
    expect(&t, 0, 1, "lacks Create on the topic dlq.jobs");
    allow(&t, ACL_CREATE, LETTERS);
    expect(&t, 1, 0, NULL);
    trio_free(&t);
}

TEST(share_records_do_not_expire_by_the_settings_of_a_user_without_read)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(SECURED)};

    start(&t, PAIRS(COPY));
    allow(&t, ACL_WRITE, LETTERS);
    CHECK_EQ(set_as(&t, ADMIN, TARGET), KAFKA_NONE);
    CHECK_EQ(fetch_as(&t, ADMIN, 1)->count, 0);
    stage_run_ms(&t, SETTLE_MS);
    CHECK_EQ(set_as(&t, TEAM, SHORT_TTL), KAFKA_NONE);
    stage_produce(&t, (struct stage_batch){.count = 2, .key = "secret"});
    expect(&t, 0, 2, "owner User:team");
    CHECK_EQ(stage_describe(&t).depth.ready, 2);

    /* The lag must not reveal whether a key matches. */
    CHECK_EQ(set_as(&t, TEAM, "weir.share.ttl.ms", NULL), KAFKA_NONE);
    CHECK_EQ(set_as(&t, TEAM, "weir.share.filter", "key = guess"), KAFKA_NONE);
    restart(&t);
    expect(&t, 0, 2, "owner User:team");
    CHECK_EQ(set_as(&t, ADMIN, "weir.share.filter", NULL), KAFKA_NONE);
    expect(&t, 0, 2, NULL);
    CHECK_ACQUIRED(fetch_as(&t, ADMIN, 2), 0, 1);
    trio_free(&t);
}

static bool awaits_review(struct trio *t)
{
    struct core *c = stage_enter_partition(t, 0)->core;
    bool awaits = c->share_core->reviewed_image_number != c->share_core->image_number;

    trio_leave(c);
    return awaits;
}

TEST(share_groups_are_not_visited_for_each_metadata_change_but_follow_the_last)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(SECURED)};

    start(&t, PAIRS(COPY));
    CHECK_EQ(fetch_as(&t, ADMIN, 1)->count, 0);
    stage_produce(&t, (struct stage_batch){.count = 2});
    expect(&t, 0, 2, NULL);
    CHECK_EQ(set_as(&t, ADMIN, TARGET), KAFKA_NONE);
    CHECK_EQ(set_as(&t, ADMIN, SHORT_TTL), KAFKA_NONE);
    CHECK(awaits_review(&t));
    expect(&t, 2, 0, NULL);
    CHECK(!awaits_review(&t));
    trio_free(&t);
}

TEST(share_topics_do_not_expire_for_a_consumer_that_has_lost_read)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(SECURED)};

    start(&t, PAIRS(COPY, TARGET));
    CHECK_EQ(set_as(&t, ADMIN, SHORT_TTL), KAFKA_NONE);
    allow(&t, ACL_READ, JOBS);
    CHECK_EQ(fetch_as(&t, TEAM, 1)->count, 0);
    stage_produce(&t, (struct stage_batch){0});
    expect(&t, 1, 0, NULL);
    CHECK_EQ(fetch_as(&t, TEAM, 1)->count, 0);
    revoke(&t, ACL_READ, JOBS);
    stage_produce(&t, (struct stage_batch){0});
    expect(&t, 1, 1, "consumer User:team");
    restart(&t);
    expect(&t, 1, 1, "consumer User:team");
    CHECK_EQ(fetch_as(&t, ADMIN, 1)->count, 0);
    restart(&t);
    stage_produce(&t, (struct stage_batch){0});
    expect(&t, 3, 0, NULL);
    trio_free(&t);
}

static void join(struct trio *t, const struct caller *caller, struct bytes topic)
{
    struct share_group_heartbeat_request in = {.group_id = GROUP,
                                               .member_id = caller->principal,
                                               .rack_id = BYTES_NULL,
                                               .subscribed_topic_names = {&topic, 1}};
    struct share_group_heartbeat_response out;

    stage_request(t, caller, API_SHARE_GROUP_HEARTBEAT, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
}

static struct share_admin status_of_added(struct trio *t)
{
    return stage_admin(t, (struct share_admin){.partition = 1, .action = SHARE_ADMIN_DESCRIBE});
}

TEST(share_groups_are_not_attached_to_a_topic_by_a_user_with_only_describe)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(SECURED)};

    start(&t, PAIRS(COPY, TARGET));
    CHECK_EQ(set_as(&t, ADMIN, SHORT_TTL), KAFKA_NONE);
    allow(&t, ACL_DESCRIBE, JOBS);
    stage_find_coordinator(&t);
    CHECK_EQ(stage_seek(&t, TEAM, 0), KAFKA_TOPIC_AUTHORIZATION_FAILED);
    join(&t, TEAM, JOBS);
    stage_add_partition(&t);
    join(&t, TEAM, JOBS);
    join(&t, ADMIN, LETTERS);
    stage_run_ms(&t, SETTLE_MS);
    CHECK(!status(&t).summary.exists && !status_of_added(&t).summary.exists);

    allow(&t, ACL_READ, JOBS);
    join(&t, TEAM, JOBS);
    CHECK_EQ(status_of_added(&t).summary.start_offset, 0);
    CHECK(strcmp(status_of_added(&t).status.consumer, "client 10.1.0.7 User:team") == 0);
    trio_free(&t);
}

TEST(share_groups_without_an_owner_work_unless_expiry_would_reveal_records)
{
    struct trio t = {
        .count = 1, .arena = arena, .settings = PAIRS(SECURED, "weir.feature.level.max", "1")};

    start(&t, PAIRS(COPY));
    CHECK_EQ(set_as(&t, TEAM, TARGET), KAFKA_NONE);
    reject_one(&t);
    expect(&t, 1, 0, NULL);
    CHECK(status(&t).status.owner[0] == 0 && strstr(status(&t).status.advice, "level 2") != NULL);

    CHECK_EQ(set_as(&t, TEAM, SHORT_TTL), KAFKA_NONE);
    stage_produce(&t, (struct stage_batch){0});
    expect(&t, 1, 1, "User:team may read its dead letters but not the topic");
    CHECK_EQ(fetch_as(&t, ADMIN, 1)->count, 0);
    expect(&t, 1, 1, "no owner");
    allow_from(&t, "10.2.0.0/16", ACL_READ, ACL_TOPIC, JOBS);
    expect(&t, 2, 0, NULL);

    trio_set(t.at[0].config, "weir.feature.level.max", "2");
    restart(&t);
    stage_produce(&t, (struct stage_batch){0});
    expect(&t, 3, 0, NULL);
    CHECK(strstr(status(&t).status.advice, "To become the owner, review") != NULL);
    CHECK_EQ(set_as(&t, ADMIN, TARGET), KAFKA_NONE);
    CHECK_EQ(status(&t).status.advice[0], 0);
    trio_free(&t);
}

TEST(share_groups_without_an_owner_do_not_reveal_records_to_users_that_no_acl_names)
{
    struct trio t = {.count = 1,
                     .arena = arena,
                     .settings = PAIRS(SECURED, "weir.feature.level.max", "1",
                                       "allow.everyone.if.no.acl.found", "true")};

    stage_start(&t, NULL, PAIRS(COPY));
    stage_create(&t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
    allow(&t, ACL_READ, JOBS);
    CHECK_EQ(fetch_as(&t, TEAM, 1)->count, 0);
    CHECK_EQ(set_as(&t, USER("other"), TARGET), KAFKA_NONE);
    CHECK_EQ(set_as(&t, USER("other"), SHORT_TTL), KAFKA_NONE);
    stage_produce(&t, (struct stage_batch){0});
    expect(&t, 0, 1, "User:* may read its dead letters but not the topic");
    allow(&t, ACL_READ, LETTERS);
    expect(&t, 1, 0, NULL);
    trio_free(&t);
}

TEST(share_state_without_a_consumer_reveals_no_records_when_the_group_gets_an_owner)
{
    for (int by_header = 0; by_header < 2; by_header++) {
        struct trio t = {
            .count = 1, .arena = arena, .settings = PAIRS(SECURED, "weir.feature.level.max", "1")};
        const struct stage_batch expired = {.headers = PAIRS("weir-expires", "1")};

        start(&t, by_header ? PAIRS(COPY, TARGET) : PAIRS(COPY, TARGET, SHORT_TTL));
        stage_configure(&t, RESOURCE_TOPIC, JOBS,
                        PAIRS("weir.queue", by_header ? "true" : "false"));
        CHECK_EQ(stage_admin(&t, (struct share_admin){.start_offset = 0}).error, KAFKA_NONE);
        trio_set(t.at[0].config, "weir.feature.level.max", "2");
        restart(&t);
        CHECK_EQ(set_as(&t, ADMIN, TARGET), KAFKA_NONE);
        stage_produce(&t, expired);
        expect(&t, 0, 1, "not known who attached the group to the topic jobs, and User:team may");

        allow(&t, ACL_READ, JOBS);
        expect(&t, 1, 0, NULL);
        revoke(&t, ACL_READ, JOBS);
        stage_produce(&t, expired);
        expect(&t, 1, 1, "start a worker");
        CHECK_EQ(fetch_as(&t, ADMIN, 1)->count, 0);
        expect(&t, 2, 0, NULL);
        trio_free(&t);
    }
}

TEST(share_owners_are_checked_once_the_cluster_has_an_authorizer)
{
    struct trio t = {.count = 1, .arena = arena};
    static const char *const secured[] = {SECURED};

    stage_start(&t, NULL, NULL);
    stage_create(&t, LETTERS, PAIRS("errors.deadletterqueue.group.enable", "true"));
    CHECK_EQ(set_as(&t, &(struct caller){.is_node = false}, TARGET), KAFKA_NONE);
    reject_one(&t);
    expect(&t, 1, 0, NULL);
    trio_set(t.at[0].config, secured[0], secured[1]);
    trio_set(t.at[0].config, secured[2], secured[3]);
    restart(&t);
    reject_one(&t);
    expect(&t, 1, 1, "User:ANONYMOUS (from no address) lacks Read");
    trio_free(&t);
}

TEST(share_owners_cannot_be_set_or_removed_and_go_with_the_last_setting)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(SECURED)};
    struct alter_configs_request_config config = {.name = BYTES("weir.share.ttl.ms"),
                                                  .value = BYTES("5")};
    struct alter_configs_request_resource resource = {
        .resource_type = RESOURCE_GROUP, .resource_name = GROUP, .configs = {&config, 1}};
    struct alter_configs_request replace = {.resources = {&resource, 1}, .validate_only = true};
    struct alter_configs_response out;

    start(&t, NULL);
    CHECK_EQ(fetch_as(&t, ADMIN, 1)->count, 0);
    CHECK_EQ(set_as(&t, TEAM, "weir.owner", "node - Node:internal"), KAFKA_INVALID_CONFIG);
    CHECK_EQ(set_as(&t, TEAM, "weir.owner", NULL), KAFKA_NONE);
    CHECK_EQ(set_as(&t, USER("other"), SHORT_TTL), KAFKA_GROUP_AUTHORIZATION_FAILED);
    stage_request(&t, ADMIN, API_ALTER_CONFIGS, &replace, &out);
    CHECK(strcmp(status(&t).status.owner, "User:team") == 0);
    replace.validate_only = false;
    stage_request(&t, ADMIN, API_ALTER_CONFIGS, &replace, &out);
    CHECK(strcmp(status(&t).status.owner, "User:admin") == 0);
    CHECK_EQ(set_as(&t, TEAM, "weir.share.ttl.ms", NULL), KAFKA_NONE);
    CHECK(image_resource_find(trio_image(&t, 0), RESOURCE_GROUP, GROUP) == NULL);
    trio_free(&t);
}

static bool reads_without_acls(const struct config *config, struct bytes text)
{
    struct caller owner;

    owner_of(config, text, &owner);
    return caller_allowed(&owner, NULL, ACL_READ, ACL_TOPIC, JOBS);
}

TEST(owner_texts_keep_the_principal_and_give_no_rights_if_they_are_malformed)
{
    static const char *const secured[] = {SECURED};
    static const char *const malformed[] = {"", "node", "node -", "node - ", "root - User:admin"};
    const struct caller odd = {.principal = BYTES("User:CN=a b, O=node - x"), .peer.host = "::1"};
    struct config *config;
    struct caller read;

    CHECK_OK(config_new(&config));
    trio_set(config, secured[0], secured[1]);
    trio_set(config, secured[2], secured[3]);
    owner_of(config, owner_text(arena, &odd), &read);
    CHECK_BYTES_EQ(read.principal, odd.principal);
    CHECK(strcmp(read.peer.host, "::1") == 0 && read.checks == CALLER_DENIED_BY_DEFAULT);
    CHECK(reads_without_acls(config, owner_text(arena, ADMIN)));
    CHECK(reads_without_acls(config, owner_text(arena, &CALLER_NODE)));
    for (size_t i = 0; i < COUNT_OF(malformed); i++) {
        CHECK(!reads_without_acls(config, bytes_of(malformed[i])));
    }
    config_free(config);
}

TEST(share_added_partitions_inherit_the_consumer_of_their_topic)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(SECURED)};

    start(&t, NULL);
    allow(&t, ACL_READ, JOBS);
    stage_find_coordinator(&t);
    CHECK_EQ(stage_seek(&t, TEAM, 0), KAFKA_NONE);
    stage_add_partition(&t);
    stage_run_ms(&t, 3000);
    CHECK(strcmp(status_of_added(&t).status.consumer, "client 10.1.0.7 User:team") == 0);
    trio_free(&t);
}
