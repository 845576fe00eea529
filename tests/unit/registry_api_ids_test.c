/* tests/unit/registry_api_ids_test.c: ranges of schema ids, imports without IMPORT mode, and clashes of version numbers. */
#include "tests/unit/registry_api_support.h"

#include "broker/image/schema_ids.h"

#include <stdlib.h>

#define COPY(subject) "POST /subjects/" subject "/versions?weirImport=true&renumber=true"

static const char *numbered(struct fixture *f, int number, int32_t id)
{
    return TEXT(f, "{'schema':'{~type~:~fixed~,~name~:~F~,~size~:%d}','id':%d}", number, id);
}

static int32_t add(struct fixture *f, const char *context, int number)
{
    DOES(f, TEXT(f, "POST /subjects/%ss%d/versions", context, number), numbered(f, number, -1));
    return (int32_t)strtol(strstr(f->body, "'id':") + strlen("'id':"), NULL, 10);
}

static void import(struct fixture *f, int number, int32_t id)
{
    DOES(f, TEXT(f, COPY("s%d"), number), numbered(f, number, id));
}

static struct fixture *registry_new(struct arena *arena, uint64_t random)
{
    struct fixture *f = fixture_new(arena);

    f->request.imports_without_mode = true;
    f->request.random = random;
    return f;
}

static void leave_range(struct fixture *f)
{
    struct schema_change change;

    CHECK(!schema_ids_leave_range(f->store, &change) || schema_store_apply(&f->store, &change));
    CHECK(!schema_ids_leave_range(f->store, &change));
}

TEST(registry_ids_come_from_one_range_in_all_contexts)
{
    struct fixture *f = registry_new(arena, 7);

    CHECK_EQ(add(f, "", 1), 1);
    f->request.shares_records = true;
    const int32_t first = add(f, "", 2);

    f->request.shares_records = false;
    CHECK(schema_id_is_from_range(first));
    CHECK_EQ(add(f, ":.new:", 3), first + 1);
    READS(f, "/contexts", "['.','.new']");
    GIVES(f, "GET /schemas/ids/1?fetchMaxId=true", "",
          TEXT(f, "'maxId':%d", schema_ids_range_end(first)));
    import(f, 4, INT32_MAX);
    CHECK_EQ(add(f, "", 5), first + 2);
    import(f, 6, first + 9); /* another registry uses this range */
    CHECK(add(f, "", 7) > schema_ids_range_end(first) + 1000);
    fixture_free(f);
}

TEST(registry_ids_of_clusters_that_copy_each_other_never_meet)
{
    struct fixture *east = registry_new(arena, 1), *west = registry_new(arena, 1);

    west->request.shares_records = true;
    import(east, 1, add(west, "", 1));
    for (int i = 2; i < 200; i += 2) {
        const int32_t a = add(east, "", i), b = add(west, "", i + 1);

        import(west, i, a);
        import(east, i + 1, b);
        CHECK(MAX(a, b) < SCHEMA_RANGES_START + 5 * 1000 * 1000);
    }
    fixture_free(east);
    fixture_free(west);
}

TEST(registry_ids_last_for_hundreds_of_ranges_and_are_then_refused)
{
    struct fixture *f = registry_new(arena, 0);
    int32_t last = 0;
    int count = 0;

    for (leave_range(f); schema_ids_next(f->store, 0) != 0; leave_range(f)) {
        f->request.random = test_random_below(INT32_MAX);
        const int32_t id = add(f, "", ++count);

        CHECK(id > last && schema_id_is_from_range(schema_ids_range_end(id)));
        last = id;
    }
    CHECK_SAYS(count > 500, "%d ranges", count);
    FAILS(f, "POST /subjects/s/versions", SCHEMA(ADDRESS), 42205, "all ranges");
    fixture_free(f);
}

static bool allows_only(void *on_cluster, enum registry_right right, struct bytes topic)
{
    return right != REGISTRY_MAY_ALTER_CONFIGS || (topic.at == NULL) == *(const bool *)on_cluster;
}

TEST(registry_imports_without_a_mode_if_the_caller_could_set_it)
{
    struct fixture *f = fixture_new(arena);
    bool on_cluster = false;

    DOES(f, "PUT /mode/a", "{'mode':'READONLY'}");
    FAILS(f, "POST /weir/import", "{}", 404, "feature level 5");
    FAILS(f, COPY("a"), WITH(ADDRESS, "'id':5"), 42205, "read-only");
    f->request.imports_without_mode = true;
    DOES(f, "POST /weir/import", "{'context':':.c:','highestId':9}");
    CHECK_EQ(schema_store_highest_id(f->store, BYTES(".c")), 9);
    DOES(f, "POST /weir/import", "{}");
    CHECK_EQ(f->response.change_count, 0);
    CHECK(schema_id_is_from_range(add(f, "", 1)));
    DOES(f, COPY("a"), WITH(ADDRESS, "'id':5"));
    f->request.rights = (struct registry_rights){allows_only, &on_cluster};
    FAILS(f, "POST /weir/import", "{}", 40301, "cluster");
    FAILS(f, "DELETE /subjects/a?weirImport=true", "", 40301, "cluster");
    on_cluster = true;
    FAILS(f, "DELETE /subjects/a?weirImport=true", "", 40301, "AlterConfigs");
    fixture_free(f);
}

TEST(registry_renumbers_a_version_and_keeps_what_its_id_means)
{
    struct fixture *f = registry_new(arena, 0);

    DOES(f, COPY("a"), WITH(ADDRESS, "'id':1,'version':1"));
    DOES(f, COPY("a"), WITH("~int~", "'id':2,'version':2"));
    DOES(f, COPY("user"), WITH(USES_ADDRESS, "'id':3,'version':1," TO("a", "1")));
    FAILS(f, "POST /subjects/a/versions?weirImport=true", WITH("~long~", "'id':4,'version':1"),
          42205, "already exists");
    FAILS(f, COPY("a"), WITH("~long~", "'id':2,'version':1"), 42205, "another schema");
    for (int i = 0; i < 3; i++) {
        DOES(f, COPY("a"), WITH("~long~", "'id':4,'version':1"));
        READS(f, "/subjects/a/versions", "[1]");
        GIVES(f, "GET /schemas/ids/1", "", "Address");
        GIVES(f, "GET /schemas/ids/3?format=resolved", "", "zip");
        DOES(f, COPY("a"), WITH(ADDRESS, "'id':1,'version':1"));
    }
    READS(f, "/subjects/a/versions?deleted=true", "[1,2,3,4]");
    DOES(f, COPY("other"), WITH(USES_ADDRESS, "'id':3,'version':1," TO("a", "1")));

    f->request.shares_records = true;
    DOES(f, "POST /subjects/own/versions", SCHEMA("~string~"));
    DOES(f, COPY("own"), WITH("~long~", "'id':4,'version':1"));
    GIVES(f, "POST /subjects/own", SCHEMA("~string~"), "'version':2");
    fixture_free(f);
}

static void purge(struct fixture *f, int number)
{
    DOES(f, TEXT(f, "DELETE /subjects/s%d", number), "");
    DOES(f, TEXT(f, "DELETE /subjects/s%d?permanent=true", number), "");
}

TEST(registry_ids_that_were_deleted_take_only_their_own_schema)
{
    struct fixture *f = registry_new(arena, 7);

    CHECK_EQ(add(f, "", 1), 1);
    purge(f, 1);
    FAILS(f, COPY("s2"), numbered(f, 2, 1), 42205, "deleted schema");
    DOES(f, COPY(":.other:s2"), numbered(f, 2, 1));
    import(f, 1, 1);
    purge(f, 1);
    DOES(f, "PUT /config/weir-released-ids%2Fdeleted", "{}");
    import(f, 2, 1);
    DOES(f, "DELETE /subjects/s2", "");
    DOES(f, "PUT /mode/s2", "{'mode':'IMPORT'}");
    FAILS(f, "POST /subjects/s2/versions", numbered(f, 3, 1), 42205, "deleted schema");
    DOES(f, "POST /subjects/s2/versions?weirSupplyMissing=true", numbered(f, 3, 1));
    fixture_free(f);
}

TEST(registry_ids_that_an_older_release_deleted_are_told_from_skipped_ones)
{
    const struct schema_change old = {SCHEMA_CONTEXT_PUT,
                                      .context = {.name = SCHEMA_DEFAULT_CONTEXT, .highest_id = 3}};
    struct fixture *f = registry_new(arena, 7);

    CHECK(schema_store_apply(&f->store, &old));
    FAILS(f, COPY("s3"), numbered(f, 3, 3), 42205, "deleted schema");
    DOES(f, "POST /weir/import", "{'highestId':20}");
    CHECK(schema_id_is_from_range(add(f, "", 1)));
    import(f, 9, 9);
    import(f, 4, 4);
    FAILS(f, COPY("s3"), numbered(f, 3, 3), 42205, "deleted schema");
    fixture_free(f);
}

TEST(registry_ids_stay_protected_after_more_deletions_than_are_remembered)
{
    enum { DELETIONS = 4200 };
    struct fixture *f = registry_new(arena, 7);

    for (int i = 1; i <= DELETIONS; i++) {
        import(f, i, i);
        purge(f, i);
    }
    CHECK(schema_store_setting_count(f->store) < DELETIONS);
    FAILS(f, COPY("s1"), numbered(f, 1, DELETIONS), 42205, "deleted schema");
    fixture_free(f);
}
