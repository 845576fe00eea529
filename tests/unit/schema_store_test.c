/* tests/unit/schema_store_test.c: the schema store's indexes, its sharing between versions, and its metadata records. */
#include "broker/image/schema_store.h"

#include "base/mem.h"
#include "broker/image/features.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot_file.h"
#include "broker/metadata/schema_records.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

enum { IDS = 12, VERSIONS = 8, GUIDS = 3, CHANGES = 3000, ALLOCATIONS_MAX = 100 };

static const char *const contexts[] = {".", ".a"};
static const char *const subjects[] = {"", "9", ":.a:s", ":.a:t", "s", "s-value", "t"};

#define ANY(names) bytes_of((names)[test_random_below(COUNT_OF(names))])

static int32_t any_up_to(int32_t last)
{
    return 1 + (int32_t)test_random_below((uint64_t)last);
}

static struct stored_schema any_schema(struct arena *arena)
{
    struct stored_reference *references = ARENA_ARRAY(arena, struct stored_reference, 2);

    for (int i = 0; i < 2; i++) {
        references[i] = (struct stored_reference){BYTES("name"), BYTES("as written"), ANY(subjects),
                                                  any_up_to(VERSIONS)};
    }
    return (struct stored_schema){.context = ANY(contexts),
                                  .id = any_up_to(IDS),
                                  .type = (enum schema_type)test_random_below(SCHEMA_TYPE_COUNT),
                                  .guid = {{(uint8_t)any_up_to(GUIDS)}},
                                  .text = arena_format(arena, "text %d", any_up_to(CHANGES)),
                                  .metadata =
                                      test_random_below(2) == 0 ? BYTES("{\"m\":1}") : BYTES_NULL,
                                  .rule_set = test_random_below(2) == 0 ? BYTES("{}") : BYTES_NULL,
                                  .references = references,
                                  .reference_count = (int32_t)test_random_below(3)};
}

static struct schema_change any_change(struct arena *arena)
{
    struct schema_change c = {
        .kind = (enum schema_change_kind)test_random_below(SCHEMA_CONTEXT_PUT + 1)};
    const bool flag = test_random_below(2) == 0;

    if (c.kind == SCHEMA_PUT || c.kind == SCHEMA_REMOVE) {
        c.schema = any_schema(arena);
    } else if (c.kind == SCHEMA_VERSION_PUT || c.kind == SCHEMA_VERSION_REMOVE) {
        c.version =
            (struct stored_version){ANY(subjects), any_up_to(VERSIONS), any_up_to(IDS), flag};
    } else if (c.kind == SCHEMA_SETTING_PUT) {
        c.setting = (struct stored_setting){(enum schema_setting_kind)test_random_below(2),
                                            ANY(subjects), flag ? ANY(subjects) : BYTES_NULL};
    } else {
        c.context = (struct stored_context){ANY(contexts), any_up_to(IDS), flag};
    }
    return c;
}

static struct bytes schema_text(struct arena *arena, struct stored_schema s)
{
    struct bytes text =
        arena_format(arena, "%.*s %d %s %d %.*s m=%.*s r=%.*s", BYTES_ARG(s.context), s.id,
                     schema_type_name(s.type), *(const uint8_t *)&s.guid, BYTES_ARG(s.text),
                     BYTES_ARG(s.metadata), BYTES_ARG(s.rule_set));

    for (int32_t i = 0; i < s.reference_count; i++) {
        const struct stored_reference *r = &s.references[i];
        text = arena_format(arena, "%.*s [%.*s %.*s %.*s %d]", BYTES_ARG(text), BYTES_ARG(r->name),
                            BYTES_ARG(r->subject), BYTES_ARG(r->target), r->version);
    }
    return text;
}

/* A hash of everything that the store holds. */
static uint64_t digest(struct arena *arena, const struct schema_store *s)
{
    uint64_t hash = schema_store_bytes(s);

    for (int32_t i = 0; i < schema_store_schema_count(s); i++) {
        hash = bytes_hash(schema_text(arena, schema_store_schema_at(s, i)), hash);
    }
    for (int32_t i = 0; i < schema_store_version_count(s); i++) {
        const struct stored_version v = schema_store_version_at(s, i);
        hash = bytes_hash(arena_format(arena, "%.*s %d %d %d", BYTES_ARG(v.subject), v.version,
                                       v.id, v.is_deleted),
                          hash);
    }
    for (int32_t i = 0; i < schema_store_setting_count(s); i++) {
        const struct stored_setting v = schema_store_setting_at(s, i);
        hash = bytes_hash(
            arena_format(arena, "%d %.*s=%.*s", v.kind, BYTES_ARG(v.scope), BYTES_ARG(v.value)),
            hash);
    }
    for (int32_t i = 0; i < schema_store_context_count(s); i++) {
        const struct stored_context v = schema_store_context_at(s, i);
        hash = bytes_hash(
            arena_format(arena, "%.*s %d %d", BYTES_ARG(v.name), v.highest_id, v.is_deleted), hash);
    }
    return hash;
}

static void check_effect(struct arena *arena, const struct schema_store *s,
                         const struct schema_change *c)
{
    struct stored_schema schema;
    struct stored_version version;

    if (c->kind == SCHEMA_PUT) {
        CHECK(schema_store_schema(s, c->schema.context, c->schema.id, &schema));
        CHECK_BYTES_EQ(schema_text(arena, schema), schema_text(arena, c->schema));
        CHECK(schema_store_highest_id(s, schema.context) >= schema.id);
    } else if (c->kind == SCHEMA_REMOVE) {
        CHECK(!schema_store_schema(s, c->schema.context, c->schema.id, &schema));
    } else if (c->kind == SCHEMA_VERSION_PUT) {
        CHECK(schema_store_version(s, c->version.subject, c->version.version, &version));
        CHECK(version.id == c->version.id && version.is_deleted == c->version.is_deleted);
    } else if (c->kind == SCHEMA_VERSION_REMOVE) {
        CHECK(!schema_store_version(s, c->version.subject, c->version.version, &version));
    } else if (c->kind == SCHEMA_SETTING_PUT) {
        CHECK_BYTES_EQ(schema_store_setting(s, c->setting.kind, c->setting.scope),
                       c->setting.value);
    }
}

/* Compares the indexes of schemas with a scan, for one random key. */
static void check_schema_indexes(const struct schema_store *s)
{
    const struct uuid guid = {{(uint8_t)any_up_to(GUIDS)}};
    const struct bytes subject = ANY(subjects);
    const int32_t version = any_up_to(VERSIONS);
    struct schema_range guids = schema_store_with_guid(s, guid);
    struct schema_range referrers = schema_store_referrers(s, subject, version);

    for (int32_t i = 0; i < schema_store_schema_count(s); i++) {
        const struct stored_schema schema = schema_store_schema_at(s, i);
        bool refers = false;

        for (int32_t k = 0; k < schema.reference_count; k++) {
            refers = refers || (bytes_equal(schema.references[k].target, subject) &&
                                schema.references[k].version == version);
        }
        CHECK(!uuid_equal(schema.guid, guid) ||
              schema_store_guid_at(s, guids.first++).text.at == schema.text.at);
        CHECK(!refers || schema_store_referrer_at(s, referrers.first++).text.at == schema.text.at);
    }
    CHECK(guids.first == guids.end && referrers.first == referrers.end);
}

static void check_version_indexes(const struct schema_store *s)
{
    const struct bytes subject = ANY(subjects), context = schema_subject_context(subject);
    const int32_t id = any_up_to(IDS);
    struct schema_range versions = schema_store_versions(s, subject);
    struct schema_range uses = schema_store_uses(s, context, id);
    struct schema_range own = schema_store_uses_in(s, subject, id);
    int32_t subject_count = 0;

    for (int32_t i = 0; i < schema_store_version_count(s); i++) {
        const struct stored_version v = schema_store_version_at(s, i);
        const bool is_use = v.id == id && bytes_equal(schema_subject_context(v.subject), context);
        const bool is_own = bytes_equal(v.subject, subject);

        subject_count += schema_store_versions(s, v.subject).first == i;
        CHECK(!is_own || versions.first++ == i);
        CHECK(!is_use || schema_store_use_at(s, uses.first++).subject.at == v.subject.at);
        CHECK(!is_use || !is_own || schema_store_use_at(s, own.first++).version == v.version);
    }
    CHECK(versions.first == versions.end && uses.first == uses.end && own.first == own.end);
    CHECK_EQ(schema_store_subject_count(s), subject_count);
}

TEST(the_schema_store_keeps_its_indexes_and_leaves_older_versions_alone)
{
    const struct schema_store *s = NULL;

    for (int i = 0; i < CHANGES; i++) {
        const struct schema_change change = any_change(arena);
        const struct schema_store *old = i % 10 == 0 ? schema_store_ref(s) : NULL;
        const uint64_t old_digest = digest(arena, old);
        const int32_t highest = schema_store_highest_id(s, SCHEMA_DEFAULT_CONTEXT);

        CHECK(schema_store_apply(&s, &change));
        check_effect(arena, s, &change);
        check_schema_indexes(s);
        check_version_indexes(s);
        CHECK(schema_store_highest_id(s, SCHEMA_DEFAULT_CONTEXT) >= highest);
        CHECK_EQ(digest(arena, old), old_digest);
        schema_store_unref(old);
    }
    schema_store_unref(s);
}

TEST(a_schema_store_without_memory_leaves_the_old_one_whole)
{
    const struct schema_store *s = NULL;

    for (int i = 0; i < CHANGES / 10; i++) {
        const struct schema_change change = any_change(arena);
        const uint64_t before = digest(arena, s);
        const struct schema_store *next = NULL;

        for (uint64_t n = 1;; n++) {
            CHECK(n < ALLOCATIONS_MAX);
            next = schema_store_ref(s);
            (void)mem_fail_nth(n);
            const bool applied = schema_store_apply(&next, &change);
            CHECK_EQ(applied, mem_fail_nth(0) != 0);
            if (applied) {
                break;
            }
            schema_store_unref(next);
        }
        CHECK_EQ(digest(arena, s), before);
        schema_store_unref(s);
        s = next;
    }
    schema_store_unref(s);
}

static enum err replay(void *writer, struct bytes batch)
{
    return metadata_writer_replay(writer, batch);
}

static void write_change(struct metadata_writer *w, const struct schema_change *change)
{
    union schema_records record;
    const struct message_info *type = schema_change_to_record(change, &w->arena, &record);

    metadata_write_record(w, type, &record);
}

static void check_replayed(struct arena *arena, struct metadata_writer *w, uint64_t wanted)
{
    const struct image *image;

    CHECK_OK(metadata_writer_replayed(w, 1, &image));
    CHECK_EQ(digest(arena, image_schemas(image)), wanted);
    image_unref(image);
    metadata_writer_drop(w);
}

TEST(the_log_and_a_snapshot_give_the_same_schema_store)
{
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    struct metadata_snapshot snapshot = {.id = {1, 1}};
    const struct schema_store *s = NULL;
    struct metadata_writer w, again;
    struct config *config;
    struct bytes batch;
    uint64_t bytes;

    sim_disk_put_dir(sim_node_disk(machine), "/data");
    CHECK_OK(config_new(&config));
    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    metadata_write_feature(&w, WEIR_FEATURE_LEVEL, FEATURE_LEVEL_2);
    for (int i = 0; i <= CHANGES; i++) {
        const struct schema_change change =
            i < CHANGES ? any_change(arena)
                        : (struct schema_change){SCHEMA_CONTEXT_PUT,
                                                 .context = {BYTES(".a"), 2 * IDS, true}};

        write_change(&w, &change);
        CHECK(schema_store_apply(&s, &change));
    }
    CHECK_OK(metadata_writer_finish(&w, 0, 0, &batch, &snapshot.image));
    CHECK_OK(metadata_writer_begin(&again, config, NULL));
    CHECK_OK(replay(&again, batch));
    check_replayed(arena, &again, digest(arena, s));

    CHECK_OK(metadata_snapshot_write(sim_node_env(machine), "/data", &snapshot, &bytes));
    CHECK_OK(metadata_writer_begin(&again, config, NULL));
    CHECK_OK(metadata_snapshot_read(sim_node_env(machine), "/data", snapshot.id, replay, &again,
                                    &bytes));
    check_replayed(arena, &again, digest(arena, s));

    metadata_writer_drop(&w);
    image_unref(snapshot.image);
    schema_store_unref(s);
    config_free(config);
    sim_free(sim);
}

static enum err error_of_writing(int16_t level, const struct schema_change *change)
{
    struct metadata_writer w;
    struct config *config;

    CHECK_OK(config_new(&config));
    CHECK_OK(metadata_writer_begin(&w, config, NULL));
    metadata_write_feature(&w, WEIR_FEATURE_LEVEL, level);
    write_change(&w, change);
    const enum err e = metadata_writer_error(&w);
    metadata_writer_drop(&w);
    config_free(config);
    return e;
}

TEST(schema_records_need_level_2_and_known_values)
{
    struct schema_change schema = {SCHEMA_PUT, .schema = any_schema(arena)};
    const struct schema_change setting = {SCHEMA_SETTING_PUT,
                                          .setting = {.kind = SCHEMA_SETTING_KIND_COUNT}};

    CHECK_ERR(error_of_writing(FEATURE_LEVEL_1, &schema), ERR_UNSUPPORTED);
    schema.schema.type = SCHEMA_TYPE_COUNT;
    CHECK_ERR(error_of_writing(FEATURE_LEVEL_2, &schema), ERR_CORRUPT);
    CHECK_ERR(error_of_writing(FEATURE_LEVEL_2, &setting), ERR_CORRUPT);
}
