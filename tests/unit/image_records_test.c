/* tests/unit/image_records_test.c: ACLs, credentials, tokens and quotas go from records into images and snapshots. */
#include "broker/image/image_records.h"

#include "base/mem.h"
#include "broker/image/features.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot_file.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

struct bench {
    struct config *config;
    struct metadata_writer writer;
};

static void put_acl(struct metadata_writer *w, uint8_t id, struct bytes topic)
{
    metadata_write_record(w, &access_control_entry_record_message,
                          &(struct access_control_entry_record){.id = {{id}},
                                                                .resource_name = topic,
                                                                .principal = BYTES("User:a"),
                                                                .host = BYTES("*")});
}

static void put_credential(struct metadata_writer *w, struct bytes name, int8_t mechanism)
{
    metadata_write_record(w, &user_scram_credential_record_message,
                          &(struct user_scram_credential_record){.name = name,
                                                                 .mechanism = mechanism,
                                                                 .salt = BYTES("salt"),
                                                                 .stored_key = BYTES("stored"),
                                                                 .server_key = BYTES("server"),
                                                                 .iterations = 4096});
}

/* A negative value removes the quota. */
static void put_quota(struct metadata_writer *w, struct bytes user, double value)
{
    struct client_quota_record_entity entity = {.entity_type = BYTES("user"), .entity_name = user};

    metadata_write_record(w, &client_quota_record_message,
                          &(struct client_quota_record){.entity = {&entity, 1},
                                                        .key = BYTES("producer_byte_rate"),
                                                        .value = value,
                                                        .remove = value < 0});
}

static void put_all(struct metadata_writer *w)
{
    struct bytes renewers[] = {BYTES("User:r1"), BYTES("User:r2")};

    metadata_write_feature(w, WEIR_FEATURE_LEVEL, 1);
    put_acl(w, 2, BYTES("second"));
    put_acl(w, 1, BYTES("first"));
    put_credential(w, BYTES("bob"), 2);
    put_credential(w, BYTES("bob"), 1);
    put_credential(w, BYTES("alice"), 2);
    put_quota(w, BYTES(""), 5);
    put_quota(w, BYTES_NULL, 7);
    metadata_write_record(w, &delegation_token_record_message,
                          &(struct delegation_token_record){.owner = BYTES("User:o"),
                                                            .requester = BYTES("User:o"),
                                                            .renewers = {renewers, 2},
                                                            .token_id = BYTES("t")});
}

static void check_all(const struct image *i)
{
    const struct user_scram_credential_record bob = {.name = BYTES("bob")};

    CHECK(image_record_count(i, RECORDS_ACL) == 2 && image_record_count(i, RECORDS_QUOTA) == 2);
    const struct access_control_entry_record *acl = image_record_at(i, RECORDS_ACL, 0);
    CHECK(bytes_equal(acl->resource_name, BYTES("first")));
    CHECK(image_record_find(i, RECORDS_SCRAM, &bob) == NULL);
    CHECK(image_record_lower_bound(i, RECORDS_SCRAM, &bob) == 1);
    const struct user_scram_credential_record *credential = image_record_at(i, RECORDS_SCRAM, 2);
    CHECK(credential->mechanism == 2 && bytes_equal(credential->server_key, BYTES("server")));
    const struct client_quota_record *quota = image_record_at(i, RECORDS_QUOTA, 0);
    CHECK(quota->entity.at[0].entity_name.at == NULL && quota->value > 6);
    const struct delegation_token_record *token = image_record_find(
        i, RECORDS_TOKEN, &(struct delegation_token_record){.token_id = BYTES("t")});
    CHECK(token != NULL && token->renewers.len == 2);
    CHECK(bytes_equal(token->renewers.at[1], BYTES("User:r2")));
}

static struct metadata_writer *begin(struct bench *b, const struct image *base)
{
    CHECK_OK(config_new(&b->config));
    CHECK_OK(metadata_writer_begin(&b->writer, b->config, base));
    return &b->writer;
}

static const struct image *finish(struct bench *b)
{
    const struct image *image = NULL;

    (void)metadata_writer_replayed(&b->writer, 1, &image);
    metadata_writer_drop(&b->writer);
    config_free(b->config);
    return image;
}

static enum err replay(void *context, struct bytes batch)
{
    return metadata_writer_replay(context, batch);
}

TEST(image_records_survive_a_snapshot)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct bench b;
    uint64_t bytes;

    sim_disk_put_dir(sim_node_disk(machine), "/data");
    put_all(begin(&b, NULL));
    const struct metadata_snapshot s = {.id = {1, 1}, .image = finish(&b)};
    check_all(s.image);
    CHECK_OK(metadata_snapshot_write(sim_node_env(machine), "/data", &s, &bytes));
    image_unref(s.image);
    CHECK_OK(metadata_snapshot_read(sim_node_env(machine), "/data", s.id, replay, begin(&b, NULL),
                                    &bytes));
    const struct image *loaded = finish(&b);
    check_all(loaded);
    image_unref(loaded);
    sim_free(sim);
}

TEST(image_records_are_removed_from_the_new_image_only)
{
    struct bench b;

    put_all(begin(&b, NULL));
    const struct image *old = finish(&b);
    struct metadata_writer *w = begin(&b, old);
    for (uint8_t id = 2; id <= 3; id++) { /* 3 does not exist */
        metadata_write_record(w, &remove_access_control_entry_record_message,
                              &(struct remove_access_control_entry_record){.id = {{id}}});
    }
    metadata_write_record(
        w, &remove_user_scram_credential_record_message,
        &(struct remove_user_scram_credential_record){.name = BYTES("bob"), .mechanism = 1});
    metadata_write_record(w, &remove_delegation_token_record_message,
                          &(struct remove_delegation_token_record){.token_id = BYTES("t")});
    put_quota(w, BYTES_NULL, -1);
    put_quota(w, BYTES(""), 9);
    const struct image *now = finish(&b);
    CHECK(image_record_count(now, RECORDS_ACL) == 1 && image_record_count(now, RECORDS_SCRAM) == 2);
    CHECK(image_record_count(now, RECORDS_TOKEN) == 0);
    CHECK(image_record_count(now, RECORDS_QUOTA) == 1);
    CHECK(((const struct client_quota_record *)image_record_at(now, RECORDS_QUOTA, 0))->value > 8);
    image_unref(now);
    check_all(old);
    image_unref(old);
}

TEST(image_records_need_feature_level_1)
{
    struct bench b;

    put_acl(begin(&b, NULL), 1, BYTES("t"));
    CHECK(metadata_writer_error(&b.writer) == ERR_UNSUPPORTED);
    CHECK(finish(&b) == NULL);
}

static void *count_acls(const struct image *i)
{
    int32_t *count = mem_alloc(sizeof(*count));

    if (count != NULL) {
        *count = image_record_count(i, RECORDS_ACL);
    }
    return count;
}

TEST(image_records_share_an_index_until_the_set_changes)
{
    struct bench b;

    put_all(begin(&b, NULL));
    const struct image *first = finish(&b);
    put_credential(begin(&b, first), BYTES("carol"), 1);
    const struct image *second = finish(&b);
    put_acl(begin(&b, second), 3, BYTES("third"));
    const struct image *third = finish(&b);

    (void)mem_fail_nth(1);
    CHECK(image_record_index(first, RECORDS_ACL, count_acls) == NULL);
    const int32_t *index = image_record_index(first, RECORDS_ACL, count_acls);
    CHECK(index != NULL && *index == 2);
    image_unref(first);
    CHECK(image_record_index(second, RECORDS_ACL, count_acls) == index);
    CHECK(*(const int32_t *)image_record_index(third, RECORDS_ACL, count_acls) == 3);
    image_unref(second);
    image_unref(third);
}

TEST(image_records_are_complete_or_refused_without_memory)
{
    struct bench b;
    uint64_t left = 0;

    for (uint64_t nth = 1; left == 0; nth++) {
        struct metadata_writer *w = begin(&b, NULL);

        (void)mem_fail_nth(nth);
        put_all(w);
        left = mem_fail_nth(0);
        const struct image *image = finish(&b);
        CHECK(image != NULL || left == 0);
        if (image != NULL) {
            check_all(image);
        }
        image_unref(image);
    }
}
