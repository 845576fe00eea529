/* tests/unit/link_control_test.c: creating and changing links, discovering topics, rights, secrets and the dry run. */
#include "tests/sim/link_stage.h"

#include "broker/core/request.h"
#include "broker/links/step_report.h"
#include "broker/metadata/link_records.h"
#include "broker/security/authorizer.h"
#include "schema/create_acls.h"
#include "schema/delete_acls.h"
#include "schema/dispatch.h"
#include "schema/metadata.h"
#include "schema/plan_link.h"
#include "schema/update_mirrors.h"
#include "tools/records/record_text.h"

#define PASSWORD "s3cr3t-word"
#define LOGIN                                                                              \
    BYTES(                                                                                 \
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=ann\nsasl." \
        "password=" PASSWORD "\n")
#define SECURED \
    PAIRS("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")

static const struct caller ann = {.principal = {(const uint8_t *)"User:ann", 8}};

static const struct link_record *stored_link(struct trio *t)
{
    return image_link_by_name(trio_image(t, stage_any_node(t)), LINK);
}

static void check_invalid(struct trio *t, struct create_link_request in, const char *part)
{
    const struct create_link_response out = link_create(t, NULL, in);

    CHECK_EQ(out.error_code, KAFKA_INVALID_REQUEST);
    CHECK_SAYS(text_has(out.error_message, part), "%.*s", BYTES_ARG(out.error_message));
    CHECK(!text_has(out.error_message, PASSWORD));
}

#define CHECK_INVALID(trio_, field_, value_, part_)                    \
    do {                                                               \
        struct create_link_request in_ = link_request(SOURCE_ADDRESS); \
        in_.field_ = (value_);                                         \
        check_invalid((trio_), in_, (part_));                          \
    } while (0)

TEST(link_settings_are_validated)
{
    struct trio t = {.count = 1, .arena = arena};
    struct bytes step = BYTES("nonsense");

    trio_start(&t);
    CHECK_INVALID(&t, name, BYTES("a b"), "name");
    CHECK_INVALID(&t, link_id, (struct uuid){{0}}, "id");
    CHECK_INVALID(&t, bootstrap_servers, BYTES(""), "invalid");
    CHECK_INVALID(&t, bootstrap_servers, BYTES("ann:" PASSWORD "@10.0.0.9:9092"), "no user");
    CHECK_INVALID(&t, properties, BYTES("security.protocol=" PASSWORD), "security.protocol");
    CHECK_INVALID(&t, registry_url, BYTES("file:///schemas"), "http://");
    CHECK_INVALID(&t, registry_url, BYTES("http://ann:" PASSWORD "@10.0.0.9"), "no user");
    CHECK_INVALID(&t, topics, BYTES("("), "topics");
    CHECK_INVALID(&t, excluded_topics, BYTES("*"), "excluded topics");
    CHECK_INVALID(&t, groups, BYTES("["), "groups");
    CHECK_INVALID(&t, skipped_steps, ((struct string_array){&step, 1}), "nonsense");
    CHECK_INVALID(&t, replication_factor, 0, "replication factor");
    CHECK_INVALID(&t, rate_limit, -5, "rate limit");
    CHECK(stored_link(&t) == NULL);
    trio_free(&t);
}

TEST(link_needs_feature_level_3)
{
    struct trio t = {.count = 1, .settings = PAIRS("weir.feature.level.max", "2"), .arena = arena};

    trio_start(&t);
    check_invalid(&t, link_request(SOURCE_ADDRESS), "feature level");
    trio_free(&t);
}

TEST(link_requests_can_be_repeated_and_the_number_of_links_is_limited)
{
    struct trio t = {.count = 1, .arena = arena};
    struct create_link_request in = link_request(BYTES("10.0.0.9:9092"));
    struct delete_link_request deletion = {.name = LINK, .link_id = in.link_id};
    struct delete_link_response deleted;

    trio_start(&t);
    in.paused = true;
    CHECK_EQ(link_create(&t, NULL, in).error_code, KAFKA_NONE);
    CHECK_EQ(link_create(&t, NULL, in).error_code, KAFKA_NONE);
    in.link_id = uuid_random(3, 4);
    CHECK_EQ(link_create(&t, NULL, in).error_code, KAFKA_DUPLICATE_RESOURCE);
    for (int i = 1; i <= LINK_COUNT_MAX; i++) {
        in.name = arena_format(arena, "link%d", i);
        in.link_id = uuid_random(5, (uint64_t)i);
        CHECK_EQ(link_create(&t, NULL, in).error_code,
                 i < LINK_COUNT_MAX ? KAFKA_NONE : KAFKA_POLICY_VIOLATION);
    }
    for (int i = 0; i < 2; i++) {
        link_call(&t, NULL, API_DELETE_LINK, &deletion, &deleted);
        CHECK_EQ(deleted.error_code, KAFKA_NONE);
    }
    deletion.link_id = (struct uuid){{0}};
    link_call(&t, NULL, API_DELETE_LINK, &deletion, &deleted);
    CHECK_EQ(deleted.error_code, KAFKA_RESOURCE_NOT_FOUND);
    CHECK_EQ(link_alter(&t, NULL, link_alteration()), KAFKA_RESOURCE_NOT_FOUND);
    CHECK_EQ(link_act(&t, "failover", NULL), KAFKA_RESOURCE_NOT_FOUND);
    CHECK_EQ(link_act(&t, "explode", NULL), KAFKA_INVALID_REQUEST);
    trio_free(&t);
}

TEST(link_secrets_are_not_shown_audited_or_sent_to_a_new_address)
{
    struct trio t = {.count = 1, .settings = PAIRS("weir.audit.enable", "true"), .arena = arena};
    struct create_link_request in = link_request(BYTES("10.0.0.9:9092"));
    struct alter_link_request change = link_alteration();
    struct bytes records[32];
    int audited = 0;

    trio_start(&t);
    in.properties = LOGIN;
    CHECK_EQ(link_create(&t, &ann, in).error_code, KAFKA_NONE);
    change.bootstrap_servers = BYTES("10.0.0.8:9092");
    CHECK_EQ(link_alter(&t, &ann, change), KAFKA_INVALID_REQUEST);
    change.properties = LOGIN;
    CHECK_EQ(link_alter(&t, &ann, change), KAFKA_NONE);
    AWAIT(&t, link_is(&t, "unreachable"));

    struct describe_links_response_link link = link_describe(&t);
    CHECK(text_has(link.security, "ann") && text_has(link.message, "10.0.0.8"));
    CHECK(!text_has(describe_links_response_bytes(
                        arena, &(struct describe_links_response){.links = {&link, 1}}, 0),
                    PASSWORD));
    for (int i = trio_read(&t, 0, BYTES("__audit_log"), records, COUNT_OF(records)) - 1; i >= 0;
         i--) {
        CHECK(!text_has(records[i], PASSWORD));
        audited += text_has(records[i], "CreateLink") || text_has(records[i], "AlterLink");
    }
    CHECK_EQ(audited, 2);
    trio_free(&t);
}

TEST(link_mirrors_the_wanted_topics_and_follows_new_ones)
{
    struct link_stage s;
    struct create_link_request in = link_request(SOURCE_ADDRESS);
    struct trio *t = &s.target;

    link_stage_start(&s, arena, 3, NULL);
    stage_create(&s.source, JOBS, PAIRS("cleanup.policy", "compact", "retention.ms", "-1"));
    stage_create(&s.source, BYTES("scratch"), NULL);
    stage_create(&s.source, BYTES("both"), NULL);
    stage_create(t, BYTES("both"), NULL);
    in.excluded_topics = BYTES("scr.*");
    in.replication_factor = 3;
    CHECK_EQ(link_create(t, NULL, in).error_code, KAFKA_NONE);
    AWAIT(t, mirror_is(t, "jobs", "copying") && link_describe(t).steps.at[0].notes.len == 1);

    const struct describe_links_response_link link = link_describe(t);
    CHECK(bytes_equal(link.source_cluster_id, BYTES("c")) && link.mirrors.len == 1);
    CHECK(text_has(link.steps.at[0].notes.at[0], "Topic both is not mirrored"));
    CHECK_EQ(stage_topic(t, JOBS)->settings.cleanup, CLEANUP_COMPACT);
    CHECK_EQ(stage_topic(t, JOBS)->settings.retention_ms, -1);
    CHECK_EQ(stage_topic(t, JOBS)->partitions[0].replica_count, 3);
    CHECK_EQ(link_grow(t, JOBS, 2), KAFKA_POLICY_VIOLATION);

    /* Another broker takes over the task. */
    trio_down(t, link.task_broker);
    CHECK_EQ(link_grow(&s.source, JOBS, 4), KAFKA_NONE);
    stage_create(&s.source, BYTES("later"), NULL);
    AWAIT(t, stage_topic(t, BYTES("later")) != NULL && stage_topic(t, JOBS)->partition_count == 4);
    CHECK(stage_topic(t, BYTES("scratch")) == NULL);

    link_delete_topic(&s.source, JOBS);
    stage_create(&s.source, JOBS, NULL);
    AWAIT(t, mirror_is(t, "jobs", "stopped"));
    CHECK(text_has(link_mirror(t, "jobs").stop_reason, "source-"));
    link_delete_topic(t, JOBS);
    AWAIT(t, mirror_is(t, "jobs", "copying"));
    CHECK(uuid_equal(link_mirror(t, "jobs").source_topic_id, stage_topic(&s.source, JOBS)->id));
    link_stage_free(&s);
}

/* Adds nonsense to a true Metadata response that has one topic. */
static void handle_bad_metadata(struct request *rq, const void *in, void *response)
{
    struct metadata_response *out = response;
    static const char *const names[] = {
        "jobs", "jobs", "a/b", "", "holes", "empty", "__consumer_offsets", "ghost"};

    dispatch_find(API_METADATA)->handle(rq, in, out);
    if (((const struct metadata_request *)in)->topics.len >= 0) {
        return;
    }
    const struct metadata_response_topic real = out->topics.at[0];

    out->topics = metadata_response_topics_new(rq->arena, COUNT_OF(names));
    for (int32_t i = 0; i < out->topics.len; i++) {
        out->topics.at[i] = real;
        out->topics.at[i].name = bytes_of(names[i]);
    }
    out->topics.at[4].partitions = metadata_response_partitions_new(rq->arena, 1);
    out->topics.at[4].partitions.at[0].partition_index = INT32_MAX;
    out->topics.at[5].partitions.len = 0;
}

static const struct dispatch_row *find_bad_metadata(int16_t key)
{
    static struct dispatch_row row;

    row = *dispatch_find(API_METADATA);
    row.handle = handle_bad_metadata;
    return key == API_METADATA ? &row : dispatch_find(key);
}

TEST(link_mirrors_only_the_valid_topics_of_a_source_that_reports_nonsense)
{
    struct link_stage s;
    struct trio *t = &s.target;

    link_stage_start(&s, arena, 1, NULL);
    stage_create(&s.source, JOBS, NULL);
    s.source.at[0].node->options.api_find = find_bad_metadata;
    CHECK_EQ(link_create(t, NULL, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    AWAIT(t, link_describe(t).steps.at[0].failure.len > 0);
    CHECK(mirror_is(t, "jobs", "copying"));
    CHECK_EQ(link_describe(t).mirrors.len, 1);
    CHECK_EQ(link_describe(t).steps.at[0].notes.len, 3);
    link_stage_free(&s);
}

TEST(step_reports_a_topic_that_the_controller_refuses)
{
    struct link_stage s;
    struct trio *t = &s.target;
    struct create_link_request in = link_request(SOURCE_ADDRESS);
    struct alter_link_request change = link_alteration();

    link_stage_start(&s, arena, 1, NULL);
    stage_create(&s.source, JOBS, NULL);
    in.replication_factor = 2;
    CHECK_EQ(link_create(t, NULL, in).error_code, KAFKA_NONE);
    AWAIT(t, link_describe(t).steps.at[0].notes.len > 0);
    CHECK(text_has(link_describe(t).steps.at[0].notes.at[0], "Replication factor 2"));
    change.replication_factor = -1;
    CHECK_EQ(link_alter(t, NULL, change), KAFKA_NONE);
    AWAIT(t, mirror_is(t, "jobs", "copying"));
    link_stage_free(&s);
}

TEST(link_notes_are_bounded_and_have_no_control_characters)
{
    struct step_report report;

    step_report_init(&report);
    for (int i = 0; i < LINK_NOTES_MAX + 3; i++) {
        step_report_note(&report, "\x1b[2J%*d", 2 * LINK_TEXT_BYTES, i);
    }
    const struct string_array notes = step_report_notes(&report, arena);

    CHECK_EQ(notes.len, LINK_NOTES_MAX + 1);
    CHECK(notes.at[0].at[0] == '?' && text_has(notes.at[LINK_NOTES_MAX], "3 more"));
    step_report_deinit(&report);
}

TEST(link_records_that_contradict_the_image_are_corrupt)
{
    const struct link_record link = {.name = LINK, .link_id = uuid_random(1, 2)};
    struct mirror_record mirror = {.topic_id = uuid_random(3, 4), .link_id = link.link_id};
    struct image_edit *edit;

    CHECK_OK(image_edit_new(NULL, &edit));
    image_edit_record_put(edit, RECORDS_LINK, &link);
    CHECK_EQ(mirror_record_apply(edit, &mirror), ERR_CORRUPT);
    image_edit_topic_put(edit, &(struct image_topic){.id = mirror.topic_id, .name = JOBS});
    CHECK_OK(mirror_record_apply(edit, &mirror));
    mirror.state = MIRROR_STATE_COUNT;
    CHECK_EQ(mirror_record_apply(edit, &mirror), ERR_CORRUPT);
    image_edit_free(edit);
}

TEST(link_secrets_are_not_in_a_dump_of_the_metadata_log)
{
    const struct link_record link = {
        .name = LINK, .properties = LOGIN, .registry_properties = LOGIN};
    const struct bytes body = message_bytes(arena, &link_record_message, 0, &link);
    uint8_t *value = arena_alloc(arena, body.len + 3);
    struct record_text text;

    value[0] = 1;
    value[1] = (uint8_t)link_record_message.key;
    memcpy(value + 3, body.at, body.len);
    for (int is_metadata = 0; is_metadata < 2; is_metadata++) {
        CHECK_OK(record_text(arena, &(struct batch_header){0},
                             &(struct record){.value = {value, body.len + 3}}, is_metadata, &text));
        CHECK(text_has(text.value, "\"properties\":\"\"") &&
              text_has(text.value, "\"registryProperties\":\"\""));
    }
}

static void create_many(struct trio *t, int count)
{
    struct create_topics_request in = {.topics = create_topics_request_topics_new(t->arena, count)};
    struct create_topics_response out;

    for (int i = 0; i < count; i++) {
        in.topics.at[i].name = arena_format(t->arena, "topic%d", i);
        in.topics.at[i].num_partitions = 1;
        in.topics.at[i].replication_factor = 1;
    }
    link_call(t, NULL, API_CREATE_TOPICS, &in, &out);
}

TEST(link_fails_over_many_topics_at_once_and_survives_a_restart)
{
    enum { TOPICS = 500 }; /* creating this many mirrors takes two rounds */
    struct link_stage s;
    struct trio *t = &s.target;
    struct delete_link_request deletion = {.name = LINK};
    struct delete_link_response deleted;

    link_stage_start(&s, arena, 1,
                     PAIRS("metadata.log.max.record.bytes.between.snapshots", "4096"));
    create_many(&s.source, TOPICS);
    CHECK_EQ(link_create(t, NULL, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    stage_run_ms(t, 3000); /* less than the interval between regular rounds */
    CHECK_EQ(image_record_count(trio_image(t, 0), RECORDS_MIRROR), TOPICS);
    link_call(t, NULL, API_DELETE_LINK, &deletion, &deleted);
    CHECK_EQ(deleted.error_code, KAFKA_POLICY_VIOLATION);

    trio_down(&s.source, 0);
    trio_stop(t, 0);
    trio_up(t, 0);
    CHECK_EQ(link_act(t, "failover", NULL), KAFKA_NONE);
    CHECK_EQ(image_record_count(trio_image(t, 0), RECORDS_MIRROR), TOPICS);
    for (int i = 0; i < TOPICS; i++) {
        const struct mirror_record *m = image_record_at(trio_image(t, 0), RECORDS_MIRROR, i);

        CHECK_EQ(m->state, MIRROR_FAILED_OVER);
    }
    CHECK(link_is(t, "ended"));
    link_call(t, NULL, API_DELETE_LINK, &deletion, &deleted);
    CHECK_EQ(deleted.error_code, KAFKA_NONE);
    CHECK_EQ(image_record_count(trio_image(t, 0), RECORDS_MIRROR), 0);
    CHECK(stage_topic(t, BYTES("topic7")) != NULL);
    link_stage_free(&s);
}

static void allow_ann(struct trio *t, enum acl_operation operation, enum acl_resource type,
                      struct bytes name)
{
    struct create_acls_request_creation acl = {.resource_type = (int8_t)type,
                                               .resource_name = name,
                                               .resource_pattern_type = ACL_LITERAL,
                                               .principal = ann.principal,
                                               .host = ACL_WILDCARD,
                                               .operation = (int8_t)operation,
                                               .permission_type = ACL_ALLOW};
    struct create_acls_response out;

    link_call(t, NULL, API_CREATE_ACLS, &(struct create_acls_request){.creations = {&acl, 1}},
              &out);
    CHECK_EQ(out.results.at[0].error_code, KAFKA_NONE);
}

static void revoke_cluster_rights(struct trio *t)
{
    struct delete_acls_request_filter filter = {.resource_type_filter = ACL_CLUSTER,
                                                .pattern_type_filter = ACL_PATTERN_ANY,
                                                .operation = ACL_OPERATION_ANY,
                                                .permission_type = ACL_PERMISSION_ANY};
    struct delete_acls_response out;

    link_call(t, NULL, API_DELETE_ACLS, &(struct delete_acls_request){.filters = {&filter, 1}},
              &out);
    CHECK_EQ(out.filter_results.at[0].matching_acls.len, 1);
}

TEST(link_works_with_the_current_rights_of_its_owner)
{
    struct link_stage s;
    struct trio *t = &s.target;
    struct alter_link_request change = link_alteration();
    struct describe_links_response seen;

    link_stage_start(&s, arena, 1, SECURED);
    stage_create(&s.source, JOBS, NULL);
    CHECK_EQ(link_create(t, &ann, link_request(SOURCE_ADDRESS)).error_code,
             KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    allow_ann(t, ACL_ALTER, ACL_CLUSTER, ACL_CLUSTER_NAME);
    CHECK_EQ(link_create(t, &ann, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    AWAIT(t, link_describe(t).steps.at[0].notes.len > 0);
    CHECK(text_has(link_describe(t).steps.at[0].notes.at[0], "lacks Create"));

    /* A promotion of all topics does not end while one is missing. */
    CHECK_EQ(link_act(t, "promote", NULL), KAFKA_NONE);
    stage_run_ms(t, 5000);
    CHECK(link_is(t, "promoting"));
    CHECK_EQ(link_act(t, "resume", NULL), KAFKA_NONE);

    allow_ann(t, ACL_ALL, ACL_TOPIC, JOBS);
    AWAIT(t, mirror_is(t, "jobs", "copying"));
    revoke_cluster_rights(t);
    stage_create(&s.source, BYTES("later"), NULL);
    stage_run_ms(t, 11000);
    CHECK(link_is(t, "unauthorized") && stage_topic(t, BYTES("later")) == NULL);

    change.paused = 0;
    CHECK_EQ(link_alter(t, NULL, change), KAFKA_NONE);
    CHECK(link_is(t, "unauthorized"));
    change.take_ownership = true;
    CHECK_EQ(link_alter(t, NULL, change), KAFKA_NONE);
    AWAIT(t, mirror_is(t, "later", "copying"));

    allow_ann(t, ACL_DESCRIBE, ACL_CLUSTER, ACL_CLUSTER_NAME);
    link_call(t, &ann, API_DESCRIBE_LINKS, &(struct describe_links_request){0}, &seen);
    CHECK_EQ(seen.links.at[0].mirrors.len, 1);
    link_stage_free(&s);
}

TEST(link_ignores_the_updates_of_a_task_with_an_old_image)
{
    struct link_stage s;
    struct trio *t = &s.target;
    struct update_mirrors_response out;

    link_stage_start(&s, arena, 1, NULL);
    stage_create(&s.source, JOBS, NULL);
    CHECK_EQ(link_create(t, NULL, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    AWAIT(t, mirror_is(t, "jobs", "copying"));

    const struct mirror_record *seen = image_mirror(trio_image(t, 0), stage_topic(t, JOBS)->id);
    struct update_mirrors_request_change change = {
        .topic_id = seen->topic_id, .revision = seen->revision, .state = MIRROR_STOPPED};
    struct update_mirrors_request_creation creation = {
        .name = BYTES("late"), .partition_count = 1, .replication_factor = 1};
    struct update_mirrors_request in = {
        .link_id = seen->link_id, .creations = {&creation, 1}, .changes = {&change, 1}};

    CHECK_EQ(link_act(t, "failover", NULL), KAFKA_NONE);
    link_call(t, NULL, API_UPDATE_MIRRORS, &in, &out);
    CHECK(out.error_code == KAFKA_NONE && out.change_count == 0);
    CHECK(mirror_is(t, "jobs", "failed-over") && stage_topic(t, BYTES("late")) == NULL);
    in.source_cluster_id = BYTES("another");
    link_call(t, NULL, API_UPDATE_MIRRORS, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_INCONSISTENT_CLUSTER_ID);
    CHECK_EQ(link_act(t, "resume", "jobs"), KAFKA_INVALID_REQUEST);
    CHECK_EQ(link_act(t, "pause", "other"), KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    link_stage_free(&s);
}

TEST(link_plan_reports_topics_sizes_and_problems_and_changes_nothing)
{
    struct link_stage s;
    struct trio *t = &s.target;
    struct plan_link_request in;
    struct plan_link_response out;

    link_stage_start(&s, arena, 1, NULL);
    stage_create(&s.source, JOBS, NULL);
    stage_create(&s.source, BYTES("both"), NULL);
    stage_create(t, BYTES("both"), NULL);
    (void)stage_produce(&s.source, (struct stage_batch){.count = 7, .value_bytes = 1000});
    plan_link_request_init(&in);
    in.bootstrap_servers = SOURCE_ADDRESS;

    const int64_t version = image_version(trio_image(t, 0));
    link_call(t, NULL, API_PLAN_LINK, &in, &out);
    CHECK(out.error_code == KAFKA_NONE && bytes_equal(out.source_cluster_id, BYTES("c")));
    CHECK_EQ(out.topics.len, 2);
    CHECK(text_has(out.topics.at[0].problem, "already has a topic"));
    CHECK(out.topics.at[1].problem.len == 0 && out.topics.at[1].size_bytes > 7000);
    CHECK_EQ(out.topics.at[1].records, 7);
    CHECK_EQ(image_version(trio_image(t, 0)), version);

    in.replication_factor = 2;
    link_call(t, NULL, API_PLAN_LINK, &in, &out);
    CHECK(text_has(out.topics.at[1].problem, "Replication factor 2"));
    in.bootstrap_servers = BYTES("10.0.0.1:9");
    link_call(t, NULL, API_PLAN_LINK, &in, &out);
    CHECK(out.error_code == KAFKA_BROKER_NOT_AVAILABLE && text_has(out.error_message, "10.0.0.1"));

    in.bootstrap_servers = SOURCE_ADDRESS;
    in.timeout_ms = 500;
    sim_node_pause(s.source.at[0].machine, TRIO_PATIENCE_US);
    link_call(t, NULL, API_PLAN_LINK, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_REQUEST_TIMED_OUT);

    /* The node is torn down while a plan waits. */
    struct trio_call *pending = trio_call_start(
        t, 0, 0, (struct broker_call){.api = API_PLAN_LINK, .in = &in, .out = &out});
    stage_run_ms(t, 10);
    struct core *c = trio_enter(t, 0, TRIO_CORES - 1);
    broker_call_cancel(&pending->call);
    trio_leave(c);
    link_stage_free(&s);
}

TEST(link_does_not_copy_its_own_cluster_and_every_plan_is_audited)
{
    struct trio t = {.count = 1, .settings = PAIRS("weir.audit.enable", "true"), .arena = arena};
    struct plan_link_request in;
    struct plan_link_response out;
    struct bytes records[32];
    int audited = 0;

    trio_start(&t);
    stage_create(&t, JOBS, NULL);
    plan_link_request_init(&in);
    in.bootstrap_servers = SOURCE_ADDRESS;
    in.properties = BYTES("# " PASSWORD);
    link_call(&t, &ann, API_PLAN_LINK, &in, &out);
    CHECK(out.error_code == KAFKA_INVALID_REQUEST && text_has(out.error_message, "this cluster"));
    in.bootstrap_servers = BYTES("10.0.0.1:9");
    link_call(&t, &ann, API_PLAN_LINK, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_BROKER_NOT_AVAILABLE);

    CHECK_EQ(link_create(&t, NULL, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    AWAIT(&t, text_has(link_describe(&t).message, "this cluster"));
    stage_run_ms(&t, 5000);
    for (int i = trio_read(&t, 0, BYTES("__audit_log"), records, COUNT_OF(records)) - 1; i >= 0;
         i--) {
        CHECK(!text_has(records[i], PASSWORD));
        audited += text_has(records[i], "PlanLink") && text_has(records[i], "10.0.0.1:9");
    }
    CHECK_EQ(audited, 2);
    trio_free(&t);
}

TEST(link_shows_why_a_step_fails_only_to_users_who_may_alter_it)
{
    const struct describe_links_request in = {.name = LINK, .include_status = true};
    struct describe_links_response seen;
    struct link_stage s;
    struct trio *t = &s.target;

    link_stage_start(&s, arena, 1, SECURED);
    stage_create(&s.source, JOBS, NULL);
    s.source.at[0].node->options.api_find = find_bad_metadata;
    CHECK_EQ(link_create(t, NULL, link_request(SOURCE_ADDRESS)).error_code, KAFKA_NONE);
    AWAIT(t, link_describe(t).steps.at[0].failure.len > 0);
    allow_ann(t, ACL_DESCRIBE, ACL_CLUSTER, ACL_CLUSTER_NAME);
    link_call(t, &ann, API_DESCRIBE_LINKS, &in, &seen);
    CHECK(text_has(seen.links.at[0].steps.at[0].failure, "Only users with Alter"));
    link_stage_free(&s);
}
