/* tests/unit/access_keys_test.c: storing, listing and revoking access keys, and where their secrets must not appear. */
#include "tests/unit/sqs_catalog_stage.h"

#include "broker/restore/backup_records.h"
#include "broker/security/access_keys.h"
#include "schema/alter_user_scram_credentials.h"
#include "schema/create_access_key.h"
#include "schema/delete_access_keys.h"
#include "schema/describe_access_keys.h"
#include "tools/records/record_text.h"

#define SECRET "s3cr3t-of-at-least-32-characters"

enum { SHA_256 = 1, SHA_512 = 2 };

static const struct caller ann = {.principal = {(const uint8_t *)"User:ann", 8}};

static struct bytes key_id(const struct trio *t, int number)
{
    return arena_format(t->arena, "KEY%013d", number);
}

static enum kafka_error create(struct trio *t, const struct caller *caller, const char *user,
                               struct bytes id, const char *secret)
{
    const struct create_access_key_request in = {
        .user = bytes_of(user), .key_id = id, .secret = bytes_of(secret)};
    struct create_access_key_response out;

    link_call(t, caller, API_CREATE_ACCESS_KEY, &in, &out);
    return out.error_code;
}

static enum kafka_error revoke(struct trio *t, const struct caller *caller, struct bytes id,
                               struct bytes user)
{
    struct delete_access_keys_response out;

    link_call(t, caller, API_DELETE_ACCESS_KEYS,
              &(struct delete_access_keys_request){.key_id = id, .user = user}, &out);
    return out.error_code;
}

/* An argument of 0 leaves that part out of the request. */
static void alter_credentials(struct trio *t, const char *user, int8_t removed, int8_t stored)
{
    struct alter_user_scram_credentials_request_deletion deletion = {.name = bytes_of(user),
                                                                     .mechanism = removed};
    struct alter_user_scram_credentials_request_upsertion upsertion = {.name = bytes_of(user),
                                                                       .mechanism = stored,
                                                                       .iterations = 4096,
                                                                       .salt = BYTES("salt"),
                                                                       .salted_password =
                                                                           BYTES("p")};
    const struct alter_user_scram_credentials_request in = {
        .deletions = {&deletion, removed != 0}, .upsertions = {&upsertion, stored != 0}};
    struct alter_user_scram_credentials_response out;

    link_call(t, &ann, API_ALTER_USER_SCRAM_CREDENTIALS, &in, &out);
}

static int32_t keys_of(const struct trio *t, const char *user)
{
    return access_keys_count(trio_image(t, 0), bytes_of(user));
}

TEST(access_keys_are_validated_limited_and_never_replaced)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    CHECK_EQ(create(&t, NULL, "", key_id(&t, 0), SECRET), KAFKA_UNACCEPTABLE_CREDENTIAL);
    CHECK_EQ(create(&t, NULL, "bob", BYTES("KEY"), SECRET), KAFKA_UNACCEPTABLE_CREDENTIAL);
    CHECK_EQ(create(&t, NULL, "bob", BYTES("KEY/0000000000000"), SECRET),
             KAFKA_UNACCEPTABLE_CREDENTIAL);
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 0), "short"), KAFKA_UNACCEPTABLE_CREDENTIAL);
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 0), SECRET "\n"), KAFKA_UNACCEPTABLE_CREDENTIAL);
    for (int i = 0; i < ACCESS_KEYS_PER_USER_MAX; i++) {
        CHECK_EQ(create(&t, NULL, "bob", key_id(&t, i), SECRET), KAFKA_NONE);
    }
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 0), SECRET), KAFKA_NONE);
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 0), SECRET "2"), KAFKA_DUPLICATE_RESOURCE);
    CHECK_EQ(create(&t, NULL, "cy", key_id(&t, 0), SECRET), KAFKA_DUPLICATE_RESOURCE);
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 99), SECRET), KAFKA_POLICY_VIOLATION);
    CHECK_EQ(create(&t, NULL, "cy", key_id(&t, 99), SECRET), KAFKA_NONE);

    CHECK_EQ(revoke(&t, NULL, BYTES_NULL, BYTES_NULL), KAFKA_INVALID_REQUEST);
    CHECK_EQ(revoke(&t, NULL, key_id(&t, 0), BYTES_NULL), KAFKA_NONE);
    CHECK_EQ(revoke(&t, NULL, key_id(&t, 0), BYTES_NULL), KAFKA_RESOURCE_NOT_FOUND);
    CHECK_EQ(keys_of(&t, "bob"), ACCESS_KEYS_PER_USER_MAX - 1);
    CHECK_EQ(revoke(&t, NULL, BYTES_NULL, BYTES("bob")), KAFKA_NONE);
    CHECK(keys_of(&t, "bob") == 0 && keys_of(&t, "cy") == 1);
    trio_free(&t);
}

TEST(access_keys_go_with_the_last_credential_of_their_user)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    alter_credentials(&t, "bob", 0, SHA_256);
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 1), SECRET), KAFKA_NONE);
    CHECK_EQ(create(&t, NULL, "cy", key_id(&t, 2), SECRET), KAFKA_NONE);
    alter_credentials(&t, "cy", SHA_256, 0); /* fails, because the user has no such credential */
    alter_credentials(&t, "bob", SHA_256, SHA_512);
    alter_credentials(&t, "bob", 0, SHA_256);
    alter_credentials(&t, "bob", SHA_512, 0);
    CHECK_EQ(keys_of(&t, "bob"), 1);
    alter_credentials(&t, "bob", SHA_256, 0);
    CHECK(keys_of(&t, "bob") == 0 && keys_of(&t, "cy") == 1);
    trio_free(&t);
}

TEST(access_keys_need_rights_and_are_audited_without_their_secrets)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(WITH_AUTHORIZER)};
    const struct describe_access_keys_request all = {0};
    struct describe_access_keys_response listed;
    struct buf backup;

    trio_start(&t);
    link_call(&t, &ann, API_DESCRIBE_ACCESS_KEYS, &all, &listed);
    CHECK_EQ(listed.error_code, KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    catalog_allow(&t, "User:ann", ACL_DESCRIBE, ACL_CLUSTER, "kafka-cluster");
    CHECK_EQ(create(&t, &ann, "ann", key_id(&t, 1), SECRET), KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    CHECK_EQ(revoke(&t, &ann, key_id(&t, 1), BYTES_NULL), KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    catalog_allow(&t, "User:ann", ACL_ALTER, ACL_CLUSTER, "kafka-cluster");
    CHECK_EQ(create(&t, &ann, "bob", key_id(&t, 1), SECRET), KAFKA_NONE);
    link_call(&t, &ann, API_DESCRIBE_ACCESS_KEYS, &all, &listed);
    CHECK(listed.keys.len == 1 && bytes_equal(listed.keys.at[0].user, BYTES("bob")));
    CHECK(!text_has(describe_access_keys_response_bytes(arena, &listed, 0), SECRET));

    buf_init(&backup, 1 << 20);
    CHECK_OK(backup_records_write(trio_image(&t, 0), &backup));
    CHECK(backup.len > 0 && !text_has(buf_view(&backup), SECRET));
    buf_deinit(&backup);

    CHECK_EQ(revoke(&t, &ann, key_id(&t, 1), BYTES_NULL), KAFKA_NONE);
    stage_run_ms(&t, 5000);
    CHECK_EQ(catalog_audited(&t, "CreateAccessKey", "KEY0000000000001"), 1);
    CHECK_EQ(catalog_audited(&t, "DeleteAccessKeys", "\"user\":\"bob\""), 1);
    CHECK_EQ(catalog_audited(&t, "s3cr3t", ""), 0);
    CHECK_EQ(catalog_audited(&t, "secret", ""), 0);
    trio_free(&t);
}

TEST(access_keys_need_feature_level_4)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS("weir.feature.level.max", "3")};

    trio_start(&t);
    CHECK_EQ(create(&t, NULL, "bob", key_id(&t, 1), SECRET), KAFKA_UNSUPPORTED_VERSION);
    CHECK_EQ(revoke(&t, NULL, BYTES_NULL, BYTES("bob")), KAFKA_RESOURCE_NOT_FOUND);
    trio_free(&t);
}

TEST(access_keys_have_no_secret_in_a_dump_of_the_metadata_log)
{
    const struct access_key_record key = {
        .key_id = BYTES("KEY"), .principal = ann.principal, .secret = BYTES(SECRET)};
    const struct bytes body = message_bytes(arena, &access_key_record_message, 0, &key);
    uint8_t *value = arena_alloc(arena, body.len + 3);
    struct record_text text;

    value[0] = 1;
    value[1] = (uint8_t)access_key_record_message.key;
    memcpy(value + 3, body.at, body.len);
    for (int is_metadata = 0; is_metadata < 2; is_metadata++) {
        CHECK_OK(record_text(arena, &(struct batch_header){0},
                             &(struct record){.value = {value, body.len + 3}}, is_metadata, &text));
        CHECK(text_has(text.value, "User:ann") && text_has(text.value, "\"secret\":\"\""));
    }
}
