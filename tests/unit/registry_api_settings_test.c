/* tests/unit/registry_api_settings_test.c: compatibility, settings, modes and data contracts in the REST API. */
#include "broker/registry/api/registry_api.h"
#include "tests/unit/registry_api_support.h"

#define A          RECORD(FIELD("a"))
#define AB         RECORD(FIELD("a") "," FIELD("b"))
#define A_OR_NOT   RECORD(OPTIONAL("a"))
#define A_AS_TEXT  RECORD("{~name~:~a~,~type~:~string~,~default~:~~}")
#define RULE(more) "{'name':'r','type':'CEL'" more "}"

static bool is_accepted(struct fixture *f, const char *level, const char *const history[3])
{
    const char *post = TEXT(f, "POST /subjects/s%d/versions", schema_store_subject_count(f->store));

    DOES(f, "PUT /config", "{'compatibility':'none'}");
    DOES(f, post, history[0]);
    DOES(f, post, history[1]);
    DOES(f, "PUT /config", TEXT(f, "{'compatibility':'%s'}", level));
    DOES(f, TEXT(f, "POST /compatibility%s", post + strlen("POST ")), history[2]);

    bool is_compatible = strcmp(f->body, "{'is_compatible':true}") == 0;

    CHECK_EQ(call(f, post, history[2]), is_compatible ? 0 : 409);
    return is_compatible;
}

TEST(each_level_checks_its_directions_and_versions)
{
    const char *const histories[][3] = {
        {SCHEMA(A_OR_NOT), SCHEMA(A), SCHEMA(AB)},         /* adds a required field */
        {SCHEMA(A_OR_NOT), SCHEMA(A), SCHEMA(RECORD(""))}, /* removes a required field */
        /* the last schema cannot read the first */
        {SCHEMA(RECORD("")), SCHEMA(A_OR_NOT), SCHEMA(A)},
        /* the first schema cannot read the last */
        {SCHEMA(A), SCHEMA(A_OR_NOT), SCHEMA(RECORD(""))},
    };
    const struct {
        const char *level, *verdicts;
    } cases[] = {{"NONE", "yyyy"},
                 {"BACKWARD", "nyyy"},
                 {"FORWARD", "ynyy"},
                 {"FULL", "nnyy"},
                 {"BACKWARD_TRANSITIVE", "nyny"},
                 {"FORWARD_TRANSITIVE", "ynyn"},
                 {"FULL_TRANSITIVE", "nnnn"}};
    struct fixture *f = fixture_new(arena);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        for (size_t k = 0; k < COUNT_OF(histories); k++) {
            CHECK_SAYS(is_accepted(f, cases[i].level, histories[k]) ==
                           (cases[i].verdicts[k] == 'y'),
                       "%s, history %zu", cases[i].level, k);
        }
    }
    fixture_free(f);
}

TEST(a_refusal_names_the_field_the_reason_and_the_version)
{
    struct fixture *f = fixture_new(arena);
    const char *test = "POST /compatibility/subjects/s/versions/latest?verbose=true";

    GIVES(f, test, SCHEMA(A), "{'is_compatible':true,'messages':[]}");
    CHECK_EQ(f->place, REGISTRY_ON_CONTROLLER);
    DOES(f, "POST /subjects/s/versions", SCHEMA(A));
    FAILS(f, "POST /subjects/s/versions", SCHEMA(AB), 409, "`b` was added without a default");
    GIVES(f, test, SCHEMA(AB), "errorType:^READER_FIELD_MISSING_DEFAULT_VALUE^");
    GIVES(f, test, SCHEMA(AB), "'{oldSchemaVersion: 1}'");
    GIVES(f, test, WITH("{}", "'schemaType':'JSON'"), "different schema type");
    GIVES(f, test, SCHEMA("{"), "{'is_compatible':false,'messages':['Invalid schema of type AVRO");
    FAILS(f, "POST /compatibility/subjects/s/versions/1", SCHEMA("{"), 42201, "");
    FAILS(f, "POST /compatibility/subjects/s/versions/2", SCHEMA(A), 40402, "");
    GIVES(f, "POST /subjects/s/versions?force=true", SCHEMA(AB), "'version':2");
    GIVES(f, "POST /compatibility/subjects/s/versions/1", SCHEMA(AB), "false");
    GIVES(f, "POST /compatibility/subjects/s/versions/2", SCHEMA(AB), "true");
    fixture_free(f);
}

TEST(an_optional_property_of_an_open_object_needs_the_lenient_policy)
{
    struct fixture *f = fixture_new(arena);
    const char *more =
        WITH("{~type~:~object~,~properties~:{~note~:{~type~:~string~}}}", "'schemaType':'JSON'");

    DOES(f, "POST /subjects/s/versions", WITH("{~type~:~object~}", "'schemaType':'JSON'"));
    FAILS(f, "POST /subjects/s/versions", more, 409, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL");
    CHECK(strstr(f->body, "`note`") != NULL);
    GIVES(f, "PUT /config", "{'compatibilityPolicy':'lenient'}", "'LENIENT'");
    DOES(f, "POST /subjects/s/versions", more);
    fixture_free(f);
}

TEST(only_versions_of_one_compatibility_group_are_compared)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "PUT /config/s", "{'compatibilityGroup':'major'}");
    DOES(f, "POST /subjects/s/versions", WITH(A, "'metadata':{'properties':{'major':'1'}}"));
    DOES(f, "POST /subjects/s/versions",
         WITH(A_AS_TEXT, "'metadata':{'properties':{'major':'2'}}"));
    FAILS(f, "POST /subjects/s/versions", SCHEMA(A_OR_NOT), 409, "Version: 2");
    DOES(f, "POST /subjects/s/versions", WITH(A_OR_NOT, "'metadata':{'properties':{'major':'1'}}"));
    GIVES(f, "GET /subjects/s/metadata?key=major&value=2", "", "'version':2,");
    GIVES(f, "GET /subjects/s/metadata?key=major&value=1", "", "'version':3,");
    FAILS(f, "GET /subjects/s/metadata?key=major&value=1&key=x&value=", "", 40403, "");
    fixture_free(f);
}

TEST(reserved_fields_are_checked_in_every_format)
{
#define RESERVES(names) "'metadata':{'properties':{'confluent:reserved':'" names "'}}"
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";
    char *many = arena_alloc(arena, 2003);

    DOES(f, "PUT /config", "{'validateFields':true,'compatibility':'NONE'}");
    FAILS(f, post, WITH(A, RESERVES("x, a")), 409, "reserved field a.");
    FAILS(f, post, WITH("{~properties~:{~a~:{}}}", "'schemaType':'JSON'," RESERVES("a")), 409, "");
    FAILS(f, post, WITH("message M{optional int32 a=1;}", "'schemaType':'PROTOBUF'," RESERVES("a")),
          409, "");
    DOES(f, post,
         WITH("message M{optional int32 a=1;}", "'schemaType':'PROTOBUF'," RESERVES("x,y")));
    FAILS(f, post, WITH(A, RESERVES("y")), 409, "reserved field x removed");
    CHECK(many != NULL);
    for (size_t i = 0; i < 2002; i++) {
        many[i] = i % 2 == 0 ? 'x' : ',';
    }
    FAILS(f, post, TEXT(f, WITH(A, RESERVES("%s")), many), 42209, "1000 fields");
    fixture_free(f);
}

TEST(settings_are_merged_on_update_and_inherited_by_scope)
{
    struct fixture *f = fixture_new(arena);

    READS(f, "/config", "{'compatibilityLevel':'BACKWARD'}");
    f->request.default_level = BYTES("FORWARD");
    READS(f, "/config/s?defaultToGlobal=true", "{'compatibilityLevel':'FORWARD'}");
    GIVES(f, "PUT /config", "{'compatibility':'full','other':1}", "{'compatibility':'FULL'}");
    GIVES(f, "PUT /config", "{'normalize':true}", "{'normalize':true,'compatibility':'FULL'}");
    DOES(f, "PUT /config/s", "{'compatibility':'NONE'}");
    READS(f, "/config/s", "{'compatibilityLevel':'NONE'}");
    READS(f, "/config/s?defaultToGlobal=true", "{'normalize':true,'compatibilityLevel':'NONE'}");
    GIVES(f, "PUT /config", "{'normalize':null}", "{'compatibility':'FULL'}");

    READS(f, "/config/:.c:s?defaultToGlobal=true", "{'compatibilityLevel':'FORWARD'}");
    DOES(f, "PUT /config/:.__GLOBAL:", "{'compatibility':'BACKWARD'}");
    READS(f, "/config/:.c:s?defaultToGlobal=true", "{'compatibilityLevel':'BACKWARD'}");
    DOES(f, "PUT /contexts/.c/config", "{'compatibility':'NONE'}");
    READS(f, "/contexts/.c/config/s?defaultToGlobal=true", "{'compatibilityLevel':'NONE'}");

    GIVES(f, "DELETE /config/s", "", "{'compatibilityLevel':'NONE'}");
    FAILS(f, "DELETE /config/s", "", 40401, "");
    GIVES(f, "DELETE /config", "", "FULL");
    FAILS(f, "PUT /config", "{'compatibility':'SOME'}", 42203, "");
    FAILS(f, "PUT /config", "{'compatibilityPolicy':'LOGICAL'}", 42203, "policy");
    FAILS(f, "PUT /config", "{'normalize':'yes'}", 400, "`normalize`");
    FAILS(f, "PUT /config/a%0A", "{}", 42208, "");
    FAILS(f, "PUT /config/s", TEXT(f, "{'compatibilityGroup':'%02000000d'}", 0), 42209, "");
    fixture_free(f);
}

TEST(an_alias_stands_for_its_subject_except_in_settings)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "PUT /config/old", "{'alias':'new'}");
    GIVES(f, "POST /subjects/old/versions", SCHEMA(A), "'subject':'new'");
    READS(f, "/subjects", "['new']");
    READS(f, "/subjects/old/versions", "[1]");
    GIVES(f, "GET /config/old", "", "'alias':'new'");
    GIVES(f, "GET /schemas?aliases=true", "", "'aliases':['old']}]");
    GIVES(f, "GET /schemas?aliases=true&subjectPrefix=o", "", "[{'subject':'new'");
    DOES(f, "PUT /config/new", "{'alias':'old'}");
    READS(f, "/subjects/old/versions", "[1]");
    FAILS(f, "PUT /config/old", "{'alias':':.c:'}", 42208, "");
    fixture_free(f);
}

TEST(an_invalid_default_is_refused_only_in_a_new_schema)
{
    struct fixture *f = fixture_new(arena);
    const char *body = SCHEMA(RECORD("{~name~:~a~,~type~:~int~,~default~:null}"));

    FAILS(f, "POST /subjects/s/versions", body, 42201, "default");
    DOES(f, "PUT /config/s", "{'validateNewSchemas':false}");
    DOES(f, "POST /subjects/s/versions", body);
    DOES(f, "DELETE /config/s", "");
    GIVES(f, "POST /subjects/s/versions", body, "'version':1,");
    GIVES(f, "POST /subjects/s", body, "'version':1,");
    fixture_free(f);
}

TEST(metadata_and_rules_come_from_defaults_the_previous_version_and_overrides)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    DOES(f, "PUT /config/s",
         "{'defaultMetadata':{'properties':{'a':'default','b':'default'},'sensitive':['a']},"
         "'overrideMetadata':{'properties':{'c':'override'}},"
         "'defaultRuleSet':{'enableAt':'ALL','domainRules':[" RULE(
             "") ",{'name':'q','type':'T'}]}}");
    GIVES(
        f, post,
        WITH(A,
             "'metadata':{'properties':{'b':'own','c':'own'},'sensitive':['b','a']},"
             "'ruleSet':{'domainRules':[" RULE(",'mode':'READ'") "]}"),
        "'metadata':{'properties':{'a':'default','b':'own','c':'override'},'sensitive':['a','b']},"
        "'ruleSet':{'domainRules':["
        "{'name':'q','kind':'TRANSFORM','mode':'WRITEREAD','type':'T','disabled':false},"
        "{'name':'r','kind':'TRANSFORM','mode':'READ','type':'CEL','disabled':false}],"
        "'enableAt':'ALL'}");
    GIVES(f, post, SCHEMA(A), "'version':1,");
    GIVES(f, "POST /subjects/s", SCHEMA(A), "'version':1,");
    GIVES(f, post, SCHEMA(A_OR_NOT), "'b':'own'");
    GIVES(f, post, "{'metadata':{'properties':{'b':'new'}}}", "~default~:0");
    GIVES(f, "GET /schemas?ruleType=CEL&offset=2", "", "'version':3,");
    READS(f, "/schemas?ruleType=OTHER", "[]");
    fixture_free(f);
}

TEST(a_version_in_the_request_must_be_the_next_and_is_recorded)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    DOES(f, post, SCHEMA(A));
    GIVES(f, "POST /subjects/s", WITH(A, "'metadata':{'properties':{'confluent:version':'1'}}"),
          "'id':1,");
    FAILS(f, "POST /subjects/s", WITH(A, "'metadata':{'properties':{'confluent:version':'2'}}"),
          40403, "");
    FAILS(f, post, WITH(A_OR_NOT, "'version':3"), 42201, "the next is 2");
    GIVES(f, post, WITH(A_OR_NOT, "'version':2"), "{'confluent:version':'2'}");
    GIVES(f, post, SCHEMA(A_OR_NOT), "'version':2,");
    GIVES(f, post, WITH(A_OR_NOT, "'version':-1"), "'version':2,");
    GIVES(f, post, WITH(A, "'version':-1"), "{'confluent:version':'3'}");
    fixture_free(f);
}

TEST(invalid_metadata_and_rules_are_refused_with_the_field)
{
    const char *const rules[][2] = {
        {"[]", "`ruleSet` must be an object"},
        {"{'domainRules':{}}", "`domainRules` must be an array"},
        {"{'domainRules':[1]}", "needs a `name`"},
        {"{'domainRules':[{'name':'1','type':'T'}]}", "must begin with a letter"},
        {"{'domainRules':[{'name':'r'}]}", "no `type`"},
        {"{'domainRules':[" RULE(",'kind':'OTHER'") "]}", "`kind`"},
        {"{'domainRules':[" RULE(",'mode':'UPGRADE'") "]}", "WRITE, READ or WRITEREAD"},
        {"{'migrationRules':[" RULE("") "]}", "UPGRADE, DOWNGRADE or UPDOWN"},
        {"{'domainRules':[" RULE(",'mode':'READ','onFailure':'NONE,DLQ'") "]}", "two actions"},
        {"{'domainRules':[" RULE(",'disabled':1") "]}", "`disabled`"},
        {"{'domainRules':[" RULE("") "],'encodingRules':[" RULE("") "]}", "two rules"},
        {"{'enableAt':'HOME'}", "`enableAt`"},
    };
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    for (size_t i = 0; i < COUNT_OF(rules); i++) {
        FAILS(f, post, TEXT(f, WITH(A, "'ruleSet':%s"), rules[i][0]), 42210, rules[i][1]);
        FAILS(f, "PUT /config", TEXT(f, "{'overrideRuleSet':%s}", rules[i][0]), 42210, rules[i][1]);
    }
    FAILS(f, post, WITH(A, "'metadata':{'properties':{'a':[]}}"), 400, "`properties`");
    FAILS(f, post, WITH(A, "'metadata':{'tags':{'a':'b'}}"), 400, "`tags`");
    FAILS(f, post, TEXT(f, WITH(A, "'metadata':{'sensitive':['%02000000d']}"), 0), 42209, "");
    fixture_free(f);
}

TEST(a_read_only_mode_refuses_changes_but_still_returns_known_ids)
{
    struct fixture *f = fixture_new(arena);

    READS(f, "/mode", "{'mode':'READWRITE'}");
    DOES(f, "POST /subjects/s/versions", SCHEMA(A));
    DOES(f, "PUT /mode", "{'mode':'readonly'}");
    READS(f, "/mode/s?defaultToGlobal=true", "{'mode':'READONLY'}");
    GIVES(f, "POST /subjects/s/versions", SCHEMA(A), "'id':1,");
    FAILS(f, "POST /subjects/s/versions", SCHEMA(A_OR_NOT), 42205, "read-only");
    FAILS(f, "DELETE /subjects/s", "", 42205, "");
    FAILS(f, "DELETE /subjects/s/versions/1", "", 42205, "");
    FAILS(f, "PUT /config", "{}", 42205, "");
    FAILS(f, "DELETE /config", "", 42205, "");
    DOES(f, "PUT /mode/s", "{'mode':'READWRITE'}");
    DOES(f, "POST /subjects/s/versions", SCHEMA(A_OR_NOT));
    DOES(f, "PUT /mode", "{'mode':'READONLY_OVERRIDE'}");
    FAILS(f, "DELETE /subjects/s", "", 42205, "");

    FAILS(f, "PUT /mode", "{'mode':'FORWARD'}", 42204, "");
    FAILS(f, "DELETE /mode/t", "", 40401, "");
    DOES(f, "PUT /mode/:.c:s", "{'mode':'READONLY'}");
    GIVES(f, "DELETE /mode?recursive=true", "", "READONLY_OVERRIDE");
    FAILS(f, "GET /mode/s", "", 40409, "");
    GIVES(f, "PUT /mode/:.c:s", "{}", "{}");
    CHECK_EQ(schema_store_setting_count(f->store), 0);
    fixture_free(f);
}

TEST(an_import_keeps_ids_and_versions_and_can_be_repeated)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    FAILS(f, post, WITH(A, "'id':7"), 42205, "not in import mode");
    DOES(f, "POST /subjects/t/versions", SCHEMA("~int~"));
    FAILS(f, "PUT /mode", "{'mode':'IMPORT'}", 42205, "existing subjects");
    DOES(f, "PUT /mode/:.c:", "{'mode':'IMPORT'}");
    DOES(f, "DELETE /subjects/t", "");
    DOES(f, "PUT /mode", "{'mode':'IMPORT'}");
    READS(f, "/subjects?deleted=true", "[]");

    FAILS(f, post, SCHEMA(A), 42205, "needs an id");
    GIVES(f, post, WITH(AB, "'id':70,'version':5"), "'version':5,'id':70,");
    GIVES(f, post, WITH(A, "'id':7,'version':2"), "'version':2,'id':7,");
    GIVES(f, post, WITH(A, "'id':7,'version':2"), "'version':2,'id':7,");
    CHECK_EQ(f->response.change_count, 0);
    FAILS(f, post, WITH(AB, "'id':7"), 42205, "Overwrite new schema with id 7");
    FAILS(f, post, WITH(A, "'id':8,'version':2"), 42205, "already exists");
    GIVES(f, post, WITH(A, "'id':8"), "'version':6,'id':8,");
    DOES(f, "DELETE /subjects/s/versions/5", "");
    DOES(f, "DELETE /subjects/s/versions/5?permanent=true", "");
    DOES(f, "DELETE /mode", "");
    GIVES(f, post, SCHEMA(A_OR_NOT), "'version':7,'id':71,");

    DOES(f, "PUT /mode/s?force=true", "{'mode':'IMPORT'}");
    DOES(f, post, WITH(AB, "'id':2147483647,'version':2147483647"));
    FAILS(f, post, WITH("~int~", "'id':1"), 42205, "no room");
    FAILS(f, "POST /subjects/t/versions", SCHEMA("~int~"), 42205, "all ids");
    fixture_free(f);
}

TEST(an_imported_schema_keeps_its_guid_and_is_found_in_any_notation)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";
    const char *other =
        WITH("{~type~: ~int~}", "'id':1,'guid':'2a09f513-6709-71c9-f439-b4179dd21393'");

    DOES(f, "PUT /mode", "{'mode':'IMPORT'}");
    GIVES(f, post, other,
          "'guid':'2a09f513-6709-71c9-f439-b4179dd21393','schemaType':'AVRO','schema':'{~type~: "
          "~int~}'");
    GIVES(f, post, other, "'version':1,");
    GIVES(f, "POST /subjects/t/versions", WITH("~int~", "'id':1"),
          "'guid':'2a09f513-6709-71c9-f439-b4179dd21393'");
    GIVES(f, post, WITH("{~type~: ~long~}", "'id':2,'guid':'2a09f513-6709-71c9-f439-b4179dd21393'"),
          "'schema':'~long~'");
    DOES(f, "DELETE /mode", "");
    GIVES(f, "POST /subjects/s", SCHEMA("~int~"), "'version':1,'id':1,");
    GIVES(f, post, SCHEMA("~int~"), "'version':1,'id':1,");
    fixture_free(f);
}
