/* tests/unit/registry_api_limits_test.c: rights, limits and memory failures in the REST API. */
#include <stdio.h>

#include "base/mem.h"
#include "broker/registry/api/registry_api.h"
#include "tests/unit/registry_api_support.h"

#define NUMBERED "{~type~:~int~,~n~:%d}"
#define PROTOBUF(text, references) \
    WITH(text, "'schemaType':'PROTOBUF','references':[" references "]")

/* `arg` is a list such as " w:orders A: ", with a letter for the right and then the topic. The cluster has no name. */
static bool allows(void *arg, enum registry_right right, struct bytes topic)
{
    char wanted[64];
    int len = snprintf(wanted, sizeof(wanted), " %c:%.*s ", "rwdCA"[right], (int)topic.len,
                       topic.at != NULL ? (const char *)topic.at : "");

    return len < (int)sizeof(wanted) && strstr(arg, wanted) != NULL;
}

static void grant(struct fixture *f, const char *rights)
{
    char *list = arena_alloc(f->arena, strlen(rights) + 3);

    CHECK(list != NULL && snprintf(list, strlen(rights) + 3, " %s ", rights) > 0);
    f->request.rights = (struct registry_rights){allows, list};
}

TEST(each_route_needs_its_right_on_the_subjects_topic)
{
    const char *const cases[][3] = {
        {"r:t", "GET /subjects/t-value/versions", ""},
        {"r:t", "GET /subjects/t-value/versions/1", ""},
        {"r:t", "GET /subjects/t-value/versions/1/schema", ""},
        {"r:t", "GET /subjects/t-value/versions/1/referencedby", ""},
        {"r:t", "GET /subjects/t-value/metadata", ""},
        {"r:t", "GET /schemas/ids/1", ""},
        {"r:t", "GET /schemas/ids/1/versions?subject=t-value", ""},
        {"r:t", "POST /subjects/t-value", SCHEMA("~int~")},
        {"r:t", "POST /compatibility/subjects/t-value/versions", SCHEMA("~int~")},
        {"w:t", "POST /subjects/t-value/versions", SCHEMA("~int~")},
        {"w:t", "POST /subjects/t-key/versions", SCHEMA("~int~")},
        {"w:-key", "POST /subjects/-key/versions", SCHEMA("~int~")},
        {"w::.c:t-key", "POST /subjects/:.c:t-key/versions", SCHEMA("~int~")},
        {"d:t", "DELETE /subjects/t-key/versions/1", ""},
        {"d:t", "DELETE /subjects/t-key?permanent=true", ""},
        {"A:t", "PUT /config/t-value", "{}"},
        {"C:t", "GET /config/t-value", ""},
        {"A:t", "DELETE /config/t-value", ""},
        {"A:t", "PUT /mode/t-value", "{'mode':'READONLY'}"},
        {"C:t", "GET /mode/t-value", ""},
        {"A:t", "DELETE /mode/t-value", ""},
        {"C:", "GET /config", ""},
        {"A:", "PUT /config/:.c:", "{}"},
        {"A:", "PUT /mode", "{}"},
        {"A:", "DELETE /contexts/.d", ""},
    };
    const char *const all[] = {"r:t", "w:t", "d:t", "C:t", "A:t", "C:", "A:", "r:u", "w:u"};
    struct fixture *f = fixture_new(arena);

    DOES(f, "POST /subjects/t-value/versions", WITH("~int~", "'metadata':{}"));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *others = "";

        for (size_t k = 0; k < COUNT_OF(all); k++) {
            others = strcmp(all[k], cases[i][0]) == 0 ? others : TEXT(f, "%s %s", others, all[k]);
        }
        grant(f, others);
        CHECK_SAYS(call(f, cases[i][1], cases[i][2]) == 40301, "%s: %s", cases[i][1], f->body);
        CHECK_EQ("rwdCA"[f->response.denied_right], cases[i][0][0]);
        CHECK(bytes_equal(f->response.denied_topic, bytes_of(cases[i][0] + 2)));
        grant(f, cases[i][0]);
        CHECK_SAYS(call(f, cases[i][1], cases[i][2]) == 0, "%s: %s", cases[i][1], f->body);
    }
    fixture_free(f);
}

TEST(a_caller_learns_nothing_about_other_subjects)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "POST /subjects/secret/versions", SCHEMA("~string~"));
    DOES(f, "POST /subjects/secret/versions?force=true", SCHEMA("~int~"));
    DOES(f, "POST /subjects/:.c:t-value/versions", SCHEMA("~long~"));
    DOES(f, "POST /subjects/t-key/versions", SCHEMA("~int~"));
    DOES(f, "PUT /config/t-value", "{'alias':'secret'}");
    grant(f, "r:t w:t");
    READS(f, "/subjects", "['t-key']");
    READS(f, "/contexts", "['.']");
    READS(f, "/schemas/ids/2/subjects", "['t-key']");
    READS(f, "/schemas/guids/095d71cf12556b9d5e330ad575b3df5d/ids", "[]");
    READS(f, "/schemas?aliases=true&subjectPrefix=t-v", "[]");
    GIVES(f, "GET /schemas/ids/2?subject=secret", "", "'subject':'t-key'");
    FAILS(f, "GET /schemas/guids/095d71cf12556b9d5e330ad575b3df5d", "", 40301, "");
    CHECK(strstr(f->body, "secret") == NULL);
    FAILS(f, "GET /subjects/t-value/versions/1", "", 40301, "");
    FAILS(f, "GET /subjects/missing/versions/1", "", 40301, "");
    FAILS(f, "POST /subjects/missing", SCHEMA("~int~"), 40301, "");
    fixture_free(f);
}

TEST(a_right_extends_to_referenced_versions_but_cannot_change_or_reach_others)
{
    struct fixture *f = fixture_new(arena);
    const char *newer = SCHEMA("{~type~:~record~,~name~:~Address~,~fields~:[]}");

    DOES(f, "POST /subjects/address/versions", SCHEMA(ADDRESS));
    DOES(f, "POST /subjects/address/versions", newer);
    DOES(f, "POST /subjects/user/versions", WITH(USES_ADDRESS, TO("address", "1")));
    grant(f, "r:t w:t");
    FAILS(f, "POST /subjects/t-value/versions", WITH(USES_ADDRESS, TO("address", "1")), 40301,
          "address");
    grant(f, "r:t w:t r:user");
    DOES(f, "POST /subjects/t-value/versions",
         WITH("[~R~]", "'references':[{'name':'R','subject':'user','version':1}]"));

    grant(f, "r:t");
    DOES(f, "GET /subjects/address/versions/1", "");
    DOES(f, "GET /schemas/ids/1", "");
    DOES(f, "POST /subjects/address", SCHEMA(ADDRESS));
    FAILS(f, "POST /subjects/address", newer, 40301, "");
    FAILS(f, "GET /subjects/address/versions/2", "", 40301, "");
    FAILS(f, "POST /subjects/address/versions", SCHEMA(ADDRESS), 40301, "");

    grant(f, "r:t w:t");
    GIVES(f, "POST /subjects/address/versions", SCHEMA(ADDRESS), "'version':1,");
    FAILS(f, "POST /subjects/address/versions", newer, 40301, "");
    FAILS(f, "POST /subjects/address/versions", SCHEMA("~int~"), 40301, "");
    fixture_free(f);
}

TEST(an_alias_needs_control_of_its_target_and_does_not_reveal_it)
{
    struct fixture *f = fixture_new(arena);

    grant(f, "A:t r:t");
    FAILS(f, "PUT /config/t-value", "{'alias':'secret'}", 40301, "secret");
    grant(f, "A:t r:secret");
    FAILS(f, "PUT /config/t-value", "{'alias':'secret'}", 40301, "secret");
    grant(f, "A:t r:secret A:secret");
    DOES(f, "PUT /config/t-value", "{'alias':'secret'}");
    grant(f, "A:t");
    DOES(f, "PUT /config/t-value", "{'compatibility':'FULL'}");
    FAILS(f, "GET /subjects/t-value/versions/1", "", 40301, "t-value");
    CHECK(strstr(f->body, "secret") == NULL);
    CHECK_BYTES_EQ(f->response.denied_topic, BYTES("secret"));
    grant(f, "r:t");
    FAILS(f, "GET /subjects/t-value/versions/1", "", 40301, "secret");
    fixture_free(f);
}

TEST(an_empty_text_does_not_reveal_the_references_of_an_unreadable_version)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "POST /subjects/secret/versions", SCHEMA(ADDRESS));
    DOES(f, "POST /subjects/a/versions", SCHEMA(ADDRESS));
    DOES(f, "POST /subjects/a/versions?force=true", WITH(USES_ADDRESS, TO("secret", "1")));
    DOES(f, "POST /subjects/t/versions", WITH(USES_ADDRESS, TO("a", "1")));
    grant(f, "r:t w:t");
    FAILS(f, "POST /subjects/a/versions", "{}", 40301, "");
    CHECK(strstr(f->body, "secret") == NULL);
    fixture_free(f);
}

TEST(importing_and_skipping_checks_need_more_than_write)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "POST /subjects/t/versions", SCHEMA("~int~"));
    DOES(f, "DELETE /subjects/t", "");
    grant(f, "w:t");
    FAILS(f, "POST /subjects/t/versions?force=true", SCHEMA("~long~"), 40301, "AlterConfigs");
    grant(f, "w:t A:t");
    FAILS(f, "PUT /mode/t", "{'mode':'IMPORT'}", 40301, "Delete");
    DOES(f, "PUT /mode/t?force=true", "{'mode':'IMPORT'}");
    FAILS(f, "POST /subjects/t/versions", WITH("~long~", "'id':9"), 40301, "on the cluster");
    grant(f, "w:t A:");
    DOES(f, "POST /subjects/t/versions", WITH("~long~", "'id':9"));
    fixture_free(f);
}

TEST(a_schema_and_the_store_have_size_limits)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    f->request.schema_bytes_max = 40;
    DOES(f, post, SCHEMA("{~type~:                                        ~int~}"));
    /* This schema grows when it is printed. */
    FAILS(f, post, WITH("message M{optional int32 a=1;enum E{A=0;}}", "'schemaType':'PROTOBUF'"),
          42209, "allows 40");
    FAILS(f, post, TEXT(f, SCHEMA("%05000000d"), 0), 42209, "too large");
    FAILS(f, post, TEXT(f, SCHEMA("%09000000d"), 0), 42209, "");
    FAILS(f, post,
          TEXT(f, WITH("~int~", "'references':[{'name':'%03000d','subject':'s','version':1}]"), 0),
          42209, "name");

    f->request.stored_bytes_max = (int64_t)schema_store_bytes(f->store);
    FAILS(f, post, SCHEMA("~long~"), 42209, "weir.registry.max.bytes");
    FAILS(f, "POST /subjects/t/versions", SCHEMA("~int~"), 42209, "full");
    FAILS(f, "PUT /config/t", "{}", 42209, "full");
    FAILS(f, "PUT /mode/t", "{'mode':'IMPORT'}", 42209, "full");
    DOES(f, post, SCHEMA("~int~"));
    DOES(f, "DELETE /subjects/s", "");
    DOES(f, "DELETE /subjects/s?permanent=true", "");
    DOES(f, post, SCHEMA("~long~"));
    fixture_free(f);
}

static const char *repeated(struct fixture *f, const char *text, size_t count)
{
    size_t len = strlen(text);
    char *all = arena_alloc(f->arena, len * count + 1);

    CHECK(all != NULL);
    for (size_t i = 0; i < len * count; i++) {
        all[i] = text[i % len];
    }
    return all;
}

TEST(nesting_and_references_have_limits)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";
    int32_t depth = 0;

    FAILS(f, post, repeated(f, "[", 100000), 42209, "");
    FAILS(f, post, TEXT(f, SCHEMA("%s"), repeated(f, "[", 100000)), 42201, "");
    FAILS(f, post, TEXT(f, WITH("~int~", "'references':[%s{}]"), repeated(f, "{},", 1000)), 42209,
          "limit is 1000");
    DOES(f, "POST /subjects/r0/versions", WITH("{}", "'schemaType':'JSON'"));
    do {
        depth++;
        CHECK(depth < 200);
    } while (call(f, TEXT(f, "POST /subjects/r%d/versions", depth),
                  TEXT(f,
                       WITH("{}",
                            "'schemaType':'JSON','references':[{'name':'n%d','subject':'r%d','"
                            "version':1}]"),
                       depth, depth - 1)) == 0);
    CHECK_EQ(f->response.error_code, 42201);
    CHECK(depth >= 100);
    fixture_free(f);
}

/* Adds versions of schema 1 to the store directly, which is much faster than registering them. */
static void add_versions(struct fixture *f, const char *subject, int32_t count, bool is_deleted)
{
    for (int32_t version = 1; version <= count; version++) {
        struct schema_change change = {.kind = SCHEMA_VERSION_PUT,
                                       .version = {bytes_of(subject), version, 1, is_deleted}};

        CHECK(schema_store_apply(&f->store, &change));
    }
}

TEST(the_versions_of_a_subject_and_of_a_transitive_check_are_limited)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    DOES(f, post, SCHEMA("~int~"));
    DOES(f, "PUT /config", "{'compatibility':'FULL_TRANSITIVE'}");
    add_versions(f, "s", 1000, false);
    GIVES(f, post, TEXT(f, SCHEMA(NUMBERED), 1), "'version':1001,");
    FAILS(f, post, TEXT(f, SCHEMA(NUMBERED), 2), 42209, "at most 1000 versions");
    DOES(f, "DELETE /subjects/s", "");
    add_versions(f, "t", 10000, true);
    FAILS(f, "POST /subjects/t/versions", SCHEMA("~long~"), 42205, "limit is 10000");
    FAILS(f, "PUT /mode", "{'mode':'IMPORT'}", 42205, "more than 10000");
    GIVES(f, "DELETE /subjects/t?permanent=true", "", ",10000]");
    for (int i = 0; i <= 10000; i++) {
        struct schema_change change = {
            .kind = SCHEMA_SETTING_PUT,
            .setting = {SCHEMA_SETTING_MODE, bytes_of(TEXT(f, "m%d", i)), BYTES("READONLY")}};

        CHECK(schema_store_apply(&f->store, &change));
    }
    FAILS(f, "DELETE /mode?recursive=true", "", 42205, "More than 10000");
    fixture_free(f);
}

TEST(the_text_of_one_check_and_of_one_response_is_limited)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    DOES(f, post, TEXT(f, SCHEMA("{~type~:~int~,~x~:~%01000000d~}"), 0));
    DOES(f, "PUT /config", "{'compatibility':'FULL_TRANSITIVE'}");
    add_versions(f, "s", 70, false);
    FAILS(f, post, TEXT(f, SCHEMA("{~type~:~int~,~x~:~%01000000d~}"), 1), 42209,
          "cannot be compared");
    FAILS(f, "GET /schemas", "", 42209, "offset and limit");
    GIVES(f, "GET /schemas?offset=69", "", "'version':70,");
    fixture_free(f);
}

/* `count` items, each with a number from `first` on between `before` and `after`. */
static const char *numbered(struct fixture *f, const char *before, const char *after, int first,
                            int count)
{
    struct buf all;

    buf_init(&all, 1 << 20);
    for (int i = first; i < first + count; i++) {
        CHECK_OK(buf_add_format(&all, "%s%d%s", before, i, after));
    }
    const char *text = TEXT(f, "%.*s", BYTES_ARG(buf_view(&all)));

    buf_deinit(&all);
    return text;
}

/* Protobuf fields. With `has_packages`, the type of field N is in the package pN. */
static const char *numbered_fields(struct fixture *f, const char *type, bool has_packages,
                                   int count)
{
    struct buf all;

    buf_init(&all, 1 << 20);
    for (int i = 1; i <= count; i++) {
        CHECK_OK(buf_add_format(&all, "optional %s%s f%d = %d;",
                                has_packages ? TEXT(f, "p%d.", i) : "", type, i, i));
    }
    const char *text = TEXT(f, "%.*s", BYTES_ARG(buf_view(&all)));

    buf_deinit(&all);
    return text;
}

/* Each file has few bytes, but searches many scopes of many files for each of its names. */
TEST(the_work_of_resolving_names_is_limited_for_all_references_together)
{
    struct fixture *f = fixture_new(arena);
    const char *to_base = numbered(f, ",{'subject':'base','version':1,'name':'", "'}", 1, 300);
    const char *fields = numbered_fields(f, "B", false, 100);

    DOES(f, "POST /subjects/base/versions", PROTOBUF("message B {}", ""));
    DOES(f, "POST /subjects/s/versions",
         TEXT(f, PROTOBUF("package %sz; message M {%s}", "%s"),
              repeated(f, "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.", 28), fields, to_base + 1));
    for (int32_t version = 2; version <= 8; version++) {
        struct schema_change change = {.kind = SCHEMA_VERSION_PUT,
                                       .version = {BYTES("s"), version, 2, false}};

        CHECK(schema_store_apply(&f->store, &change));
    }
    FAILS(f, "POST /subjects/t/versions",
          TEXT(f, PROTOBUF("message T {}", "%s"),
               numbered(f, ",{'subject':'s','name':'s','version':", "}", 1, 8) + 1),
          42201, "too many names");
    fixture_free(f);
}

TEST(the_work_of_comparing_imported_messages_is_limited)
{
    struct fixture *f = fixture_new(arena);
    struct buf references;

    buf_init(&references, 1 << 20);
    /* One large message in the old schema meets a small one of the same name in each of many packages. */
    for (int i = 1; i <= 900; i++) {
        DOES(f, TEXT(f, "POST /subjects/p%d/versions", i),
             TEXT(f, PROTOBUF("package p%d; message M {}", ""), i));
        CHECK_OK(buf_add_format(&references, ",{'name':'p%d','subject':'p%d','version':1}", i, i));
    }
    const char *large = numbered_fields(f, "int32", false, 10000);
    const char *old = numbered_fields(f, "M", false, 900);
    const char *newer = numbered_fields(f, "M", true, 900);
    DOES(f, "POST /subjects/s/versions",
         TEXT(f, PROTOBUF("message T {%s} message M {%s}", ""), old, large));
    FAILS(f, "POST /subjects/s/versions",
          TEXT(f, PROTOBUF("message T {%s} message M {}", "%.*s"), newer,
               BYTES_ARG(bytes_slice(buf_view(&references), 1, references.len))),
          42209, "too complex to compare");
    buf_deinit(&references);
    fixture_free(f);
}

TEST(the_work_of_a_transitive_check_is_limited)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";
    const char *renamed = "";

    /* Finding a type by its alias takes a search of the whole union. */
    for (int i = 1; i <= 500; i++) {
        renamed =
            TEXT(f, "%s,{~type~:~fixed~,~size~:1,~name~:~G%d~,~aliases~:[~F%d~]}", renamed, i, i);
    }
    DOES(f, post,
         TEXT(f, SCHEMA("[~int~%s]"),
              numbered(f, ",{~type~:~fixed~,~size~:1,~name~:~F", "~}", 1, 500)));
    DOES(f, "PUT /config", "{'compatibility':'BACKWARD_TRANSITIVE'}");
    add_versions(f, "s", 500, false);
    FAILS(f, post, TEXT(f, SCHEMA("[~int~%s]"), renamed), 42209, "too complex");
    DOES(f, "PUT /config", "{'compatibility':'BACKWARD'}");
    DOES(f, post, TEXT(f, SCHEMA("[~int~%s]"), renamed));
    fixture_free(f);
}

TEST(an_offset_gives_the_same_page_with_and_without_checks_of_rights)
{
    static const char *const subjects[] = {"0",  ":", ":.c:a", ":.c:b", ":.d:a",
                                           ":z", "a", "ab",    "b"};
    static const char *const prefixes[] = {"", "0", ":", "a", ":.c:", ":.c:b", ":*:", ":*:a"};
    struct fixture *f = fixture_new(arena);

    for (size_t i = 0; i < COUNT_OF(subjects); i++) {
        DOES(f, TEXT(f, "POST /subjects/%s/versions", subjects[i]), SCHEMA("~int~"));
        add_versions(f, subjects[i], 1 + (int32_t)i % 3, i % 2 == 0);
    }
    for (size_t i = 0; i < 2 * COUNT_OF(prefixes); i++) {
        const char *get = TEXT(f, "GET /schemas?deleted=true&subjectPrefix=%s", prefixes[i / 2]);

        grant(f, "r:0 r:: r::.c:a r::.c:b r::.d:a r::z r:a r:ab r:b");
        DOES(f, get, "");

        const char *rest = f->body + 1;

        f->request.rights.allows = i % 2 == 0 ? allows : NULL;
        for (int offset = 0; offset < 20; offset++) {
            const char *next = strstr(rest, ",{'subject'");

            DOES(f, TEXT(f, "%s&offset=%d", get, offset), "");
            CHECK_STR_EQ(f->body + 1, rest);
            rest = next != NULL ? next + 1 : "]";
        }
    }
    fixture_free(f);
}

TEST(a_failed_allocation_gives_status_500_and_no_change)
{
    const char *const steps[][2] = {
        {"PUT /config/:.c:u",
         "{'defaultMetadata':{'tags':{'a':['b']}},'compatibilityGroup':'g',"
         "'validateFields':true,'normalize':true}"},
        {"PUT /config/al%69as", "{'alias':':.c:u'}"},
        {"POST /contexts/c/subjects/address/versions", SCHEMA(ADDRESS)},
        {"POST /subjects/alias/versions",
         WITH(USES_ADDRESS,
              TO("address", "1") ",'version':1,"
                                 "'ruleSet':{'domainRules':[{'name':'r','type':'T'}]}")},
        {"POST /subjects/alias/versions", SCHEMA(RECORD(""))},
        {"POST /subjects/alias/versions", SCHEMA(RECORD(""))},
        {"POST /subjects/u", SCHEMA(RECORD(""))},
        {"GET /schemas/ids/2?subject=u&format=resolved", ""},
        {"GET /schemas?subjectPrefix=:*:&aliases=true&ruleType=T", ""},
        {"GET /subjects/alias/metadata?key=confluent%3Aversion&value=1", ""},
        {"DELETE /subjects/alias", ""},
    };
    struct fixture *f = fixture_new(arena);

    for (size_t i = 0; i < COUNT_OF(steps); i++) {
        struct registry_api_request r = request_of(f, steps[i][0], steps[i][1]);
        struct registry_api_response failing;
        const struct schema_store *before = schema_store_ref(f->store);
        bool has_failed = true;

        DOES(f, steps[i][0], steps[i][1]);
        r.place = REGISTRY_ON_CONTROLLER;
        for (uint64_t nth = 1; has_failed; nth++) {
            registry_api_response_init(&failing);
            mem_fail_nth(nth);
            registry_api_run(before, &r, &failing);
            has_failed = mem_fail_nth(0) == 0;
            CHECK_SAYS(failing.status == 500
                           ? has_failed && failing.change_count == 0
                           : bytes_equal(buf_view(&failing.body), buf_view(&f->response.body)),
                       "step %zu, allocation %" PRIu64 ": %.*s", i, nth,
                       BYTES_ARG(buf_view(&failing.body)));
            registry_api_response_deinit(&failing);
        }
        schema_store_unref(before);
    }
    fixture_free(f);
}
