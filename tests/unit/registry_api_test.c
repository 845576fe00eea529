/* tests/unit/registry_api_test.c: registering, finding, listing and deleting schemas through the REST API. */
#include "broker/registry/api/registry_api.h"
#include "tests/unit/registry_api_support.h"

#define V1 RECORD(FIELD("a"))
#define V2 RECORD(FIELD("a") "," OPTIONAL("b"))
#define V3 RECORD(FIELD("a") "," OPTIONAL("b") "," OPTIONAL("c"))

static struct fixture *with_three_versions(struct arena *arena)
{
    struct fixture *f = fixture_new(arena);

    GIVES(f, "POST /subjects/s/versions", SCHEMA(V1), "'version':1,'id':1,");
    GIVES(f, "POST /subjects/s/versions", SCHEMA(V2), "'version':2,'id':2,");
    GIVES(f, "POST /subjects/s/versions", SCHEMA(V3), "'version':3,'id':3,");
    return f;
}

TEST(a_known_schema_keeps_its_id_in_every_subject)
{
    struct fixture *f = with_three_versions(arena);

    CHECK_BYTES_EQ(f->response.subject, BYTES("s"));
    CHECK_BYTES_EQ(f->response.summary, BYTES("register version 3 with id 3"));
    GIVES(f, "POST /subjects/s/versions", SCHEMA(" " V1), "'version':1,'id':1,");
    CHECK_EQ(f->place, REGISTRY_IN_JOB);
    GIVES(f, "POST /subjects/t/versions", SCHEMA(V2), "'version':1,'id':2,");
    READS(f, "/schemas/ids/2/subjects", "['s','t']");
    READS(f, "/schemas/ids/2/versions?offset=1", "[{'subject':'t','version':1}]");
    GIVES(f, "GET /schemas/ids/2?subject=t&fetchMaxId=true", "", "'maxId':3}");
    GIVES(f, "GET /schemas/ids/2?subject=t", "", "{'subject':'t','version':1,");
    GIVES(f, "POST /subjects/s", SCHEMA(V2), "{'subject':'s','version':2,'id':2,");
    FAILS(f, "POST /subjects/t", SCHEMA(V1), 40403, "Schema not found");
    FAILS(f, "POST /subjects/t", "{}", 40403, "");
    FAILS(f, "POST /subjects/u", SCHEMA(V1), 40401, "");
    FAILS(f, "POST /subjects/t", SCHEMA("{"), 42201, "");
    fixture_free(f);
}

TEST(a_schema_is_stored_as_confluent_prints_it_and_has_confluents_guid)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "POST /subjects/s/versions", SCHEMA("{~type~: ~string~}"));
    READS(f, "/schemas/ids/1/schema", "'string'");
    READS(f, "/subjects/s/versions/1/schema", "'string'");
    /* No field is empty or null: old Java clients fail on those. */
    READS(
        f, "/schemas/guids/095d71cf-1255-6b9d-5e33-0ad575b3df5d",
        "{'guid':'095d71cf-1255-6b9d-5e33-0ad575b3df5d','schemaType':'AVRO','schema':'~string~'}");
    READS(f, "/schemas/guids/095D71CF12556B9D5E330AD575B3DF5D/ids", "[{'context':'.','id':1}]");
    READS(f, "/schemas/guids/095d71cf-1255-6b9d-5e33-0ad575b3df5e/ids", "[]");
    FAILS(f, "GET /schemas/guids/095d71cf-1255-6b9d-5e33_0ad575b3df5d", "", 40403, "");
    FAILS(f, "GET /schemas/guids/x95d71cf12556b9d5e330ad575b3df5d", "", 40403, "");
    FAILS(f, "GET /schemas/guids/x", "", 40403, "");

    DOES(f, "POST /subjects/address/versions", SCHEMA(ADDRESS));
    GIVES(
        f, "POST /subjects/t/versions",
        WITH(USES_ADDRESS,
             TO("address",
                "1") ",'metadata':{'sensitive':['z','y'],"
                     "'properties':{'b':2,'a':'1'},'tags':{'f':['PII']}},'ruleSet':{'domainRules':["
                     "{'type':'CEL','name':'r','params':{'k':'v'},'expr':'e','disabled':true}]}"),
        "'guid':'6b482c9e-5eb3-1f8c-5909-9a8dc1e29766'");
    fixture_free(f);
}

TEST(schemas_with_one_guid_get_different_ids)
{
    struct fixture *f = fixture_new(arena);

    GIVES(f, "POST /subjects/s/versions", WITH(V1, "'metadata':{'properties':{'ab':'c'}}"),
          "'id':1,");
    GIVES(f, "POST /subjects/t/versions", WITH(V1, "'metadata':{'properties':{'a':'bc'}}"),
          "'id':2,");
    fixture_free(f);
}

TEST(only_cheap_requests_run_on_the_event_loop_and_only_the_controller_says_not_found)
{
    struct fixture *f = with_three_versions(arena);
    const char *const cheap[] = {"GET /schemas/ids/1", "GET /schemas/ids/1?subject=other",
                                 "GET /subjects/s/versions/latest", "GET /subjects", "GET /config"};
    const char *const missing[] = {"GET /schemas/ids/4", "GET /subjects/s/versions/4",
                                   "GET /subjects/t/versions", "GET /config/s", "GET /mode/s"};

    for (size_t i = 0; i < COUNT_OF(cheap); i++) {
        DOES(f, cheap[i], "");
        CHECK_EQ(f->place, REGISTRY_ON_EVENT_LOOP);
        CHECK_EQ(call(f, missing[i], "") / 100, 404);
        CHECK_EQ(f->place, REGISTRY_ON_CONTROLLER);
    }
    for (int i = 0; i < 300; i++) {
        DOES(f, TEXT(f, "POST /subjects/s%d/versions", i), SCHEMA(V1));
    }
    GIVES(f, "GET /subjects", "", "'s99']");
    CHECK_EQ(f->place, REGISTRY_IN_JOB);
    DOES(f, "POST /subjects/big/versions", TEXT(f, SCHEMA("{~type~:~int~,~x~:~%0200000d~}"), 0));
    GIVES(f, "GET /schemas/ids/4", "", "000~}'}");
    CHECK_EQ(f->place, REGISTRY_IN_JOB);
    fixture_free(f);
}

TEST(errors_have_exactly_two_fields_and_five_digit_codes)
{
    struct fixture *f = with_three_versions(arena);

    FAILS(f, "GET /subjects/t/versions/latest", "", 40401, "");
    CHECK_STR_EQ(f->body, "{'error_code':40401,'message':'Subject ^t^ not found.'}");
    CHECK_EQ(f->response.status, 404);
    FAILS(f, "GET /subjects/s/versions/9", "", 40402, "Version 9 not found.");
    FAILS(f, "GET /schemas/ids/9/subjects", "", 40403, "Schema 9 not found");
    FAILS(f, "GET /subjects/s/versions/0", "", 42202, "");
    FAILS(f, "GET /subjects/s/versions/2147483648", "", 42202, "");
    FAILS(f, "DELETE /subjects/s/versions/first", "", 42202, "^first^");
    registry_api_refuse(&f->response, 50004, BYTES("no leader"));
    CHECK_EQ(f->response.status, 500);
    fixture_free(f);
}

TEST(malformed_requests_are_refused_with_the_reason)
{
    struct fixture *f = fixture_new(arena);
    const char *post = "POST /subjects/s/versions";

    FAILS(f, "GET /nothing", "", 404, "");
    FAILS(f, "GET /a/b/c/d/e/f/g/h/i", "", 404, "");
    FAILS(f, "GET /schemas/ids/one", "", 404, "");
    FAILS(f, "PUT /subjects", "", 405, "");
    FAILS(f, "GET /subjects/%4", "", 400, "hexadecimal");
    FAILS(f, "GET /subjects?limit=many", "", 400, "`limit`");
    FAILS(f, "GET /contexts/a:b/subjects", "", 400, "colon");
    FAILS(f, TEXT(f, "GET /subjects/%09000d", 0), "", 414, "");
    FAILS(f, post, "", 422, "");
    FAILS(f, post, "{'schema'", 400, "line 1");
    FAILS(f, post, "[]", 400, "not an array");
    FAILS(f, post, "{'schema':{}}", 400, "`schema` must not be an object");
    FAILS(f, post, WITH(V1, "'id':1.5"), 400, "`id`");
    FAILS(f, post, WITH(V1, "'references':{}"), 400, "`references`");
    FAILS(f, post, WITH(V1, "'references':[{'name':'n'}]"), 42201, "`subject`");
    FAILS(f, post, WITH(V1, "'schemaType':'XML'"), 42201, "type XML");
    FAILS(f, post, WITH(V1, "'schemaTagsToAdd':[{}]"), 42201, "`schemaTagsToAdd`");
    FAILS(f, post, "{}", 42201, "Empty schema");
    FAILS(f, post, WITH("// nothing", "'schemaType':'PROTOBUF'"), 42201, "Empty schema");
    FAILS(f, post, SCHEMA(RECORD("{~name~:~a~,~type~:~Missing~}")), 42201, "Missing");
    CHECK_EQ(f->place, REGISTRY_IN_JOB);
    FAILS(f, "POST /subjects/a%00b/versions", SCHEMA(V1), 42208, "control");
    FAILS(f, "POST /subjects/a%C2%85/versions", SCHEMA(V1), 42208, "control");
    FAILS(f, "POST /subjects/a%FF/versions", SCHEMA(V1), 42208, "UTF-8");
    FAILS(f, "POST /subjects/__GLOBAL/versions", SCHEMA(V1), 42208, "reserved");
    FAILS(f, "POST /subjects/:*:s/versions", SCHEMA(V1), 42208, "reserved");
    FAILS(f, "POST /subjects/:.c:/versions", SCHEMA(V1), 42208, "only a context");
    FAILS(f, "POST /subjects/:.__GLOBAL:s/versions", SCHEMA(V1), 42208, "only settings");
    FAILS(f, TEXT(f, "POST /subjects/%02049d/versions", 0), SCHEMA(V1), 42208, "limit is 2048");
    CHECK(f->store == NULL);
    fixture_free(f);
}

TEST(unknown_null_and_zero_fields_are_accepted)
{
    struct fixture *f = fixture_new(arena);

    GIVES(f, "POST /subjects/s/versions",
          WITH(V1,
               "'metadata':null,'ruleSet':null,'references':null,'schemaType':null,'id':0,"
               "'version':0,'propagateSchemaTags':false,'future':[1]"),
          "'id':1,");
    GIVES(f, "POST /subjects/s", WITH(V1, "'references':[],'schemaType':''"), "'id':1,");
    fixture_free(f);
}

TEST(a_path_is_split_before_it_is_decoded)
{
    struct fixture *f = fixture_new(arena);

    DOES(f, "POST /subjects/google%2Ftype%2fa+b.proto/versions/", SCHEMA(V1));
    DOES(f, "POST //subjects/x%20y/versions", SCHEMA(V1));
    READS(f, "/subjects?subjectPrefix=google%2F", "['google/type/a+b.proto']");
    READS(f, "/subjects?deleted&subjectPrefix=x+", "['x y']");
    fixture_free(f);
}

TEST(the_fixed_routes_answer_as_clients_expect)
{
    struct fixture *f = fixture_new(arena);

    f->request.cluster_id = BYTES("abc");
    READS(f, "/", "{}");
    READS(f, "/master_available", "{'master_available':true}");
    CHECK_EQ(f->place, REGISTRY_ON_CONTROLLER);
    READS(f, "/schemas/types", "['JSON','PROTOBUF','AVRO']");
    READS(f, "/associations/resources/-/orders?resourceType=topic&associationType=value", "[]");
    GIVES(f, "GET /v1/metadata/id", "", "{'kafka-cluster':'abc','schema-registry-cluster':");
    GIVES(f, "GET /v1/metadata/version", "", "'commitId':");
    fixture_free(f);
}

TEST(lists_have_pages_and_filters)
{
    struct fixture *f = with_three_versions(arena);

    DOES(f, "POST /subjects/t/versions", SCHEMA("~int~"));
    DOES(f, "POST /subjects/u/versions", SCHEMA("~int~"));
    DOES(f, "DELETE /subjects/t", "");
    DOES(f, "DELETE /subjects/s/versions/3", "");
    READS(f, "/subjects", "['s','u']");
    READS(f, "/subjects?deleted=TRUE&offset=1&limit=1", "['t']");
    READS(f, "/subjects?deletedOnly=true", "['t']");
    READS(f, "/subjects?offset=7", "[]");
    READS(f, "/subjects/s/versions?limit=-1", "[1,2]");
    READS(f, "/subjects/s/versions?deletedOnly=true", "[3]");
    READS(f, "/subjects/s/versions?deletedAsNegative=true&offset=1", "[2,-3]");
    READS(f, "/schemas/ids/4/subjects", "['u']");
    READS(f, "/schemas/ids/4/subjects?deleted=true", "['t','u']");
    GIVES(f, "GET /schemas?latestOnly=true", "", "[{'subject':'s','version':2,");
    CHECK(strstr(f->body, "'t'") == NULL && strstr(f->body, "},{'subject':'u'") != NULL);
    GIVES(f, "GET /schemas?deleted=true&offset=2", "",
          "[{'subject':'s','version':3,'id':3,'deleted':true");
    READS(f, "/schemas?subjectPrefix=t", "[]");
    fixture_free(f);
}

TEST(deletion_is_soft_first_and_an_id_is_never_used_again)
{
    struct fixture *f = with_three_versions(arena);

    FAILS(f, "DELETE /subjects/s/versions/3?permanent=true", "", 40407, "");
    FAILS(f, "DELETE /subjects/s?permanent=true", "", 40405, "");
    GIVES(f, "DELETE /subjects/s/versions/latest", "", "3");
    FAILS(f, "DELETE /subjects/s/versions/3", "", 40406, "");
    FAILS(f, "DELETE /subjects/s/versions/4", "", 40402, "");
    FAILS(f, "GET /subjects/s/versions/3", "", 40402, "");
    FAILS(f, "POST /subjects/s", SCHEMA(V3), 40403, "");
    GIVES(f, "POST /subjects/s?deleted=true", SCHEMA(V3), "'deleted':true");
    GIVES(f, "GET /subjects/s/versions/-1", "", "'version':2");
    DOES(f, "GET /schemas/ids/3", "");
    DOES(f, "DELETE /subjects/s/versions/3?permanent=true", "");
    FAILS(f, "GET /schemas/ids/3", "", 40403, "");
    GIVES(f, "POST /subjects/s/versions", SCHEMA(V3), "'version':3,'id':4,");

    DOES(f, "POST /subjects/t/versions", SCHEMA(V1));
    DOES(f, "PUT /config/s", "{'compatibility':'FULL'}");
    GIVES(f, "DELETE /subjects/s", "", "[1,2,3]");
    FAILS(f, "DELETE /subjects/s", "", 40404, "");
    FAILS(f, "GET /subjects/s/versions", "", 40401, "");
    GIVES(f, "POST /subjects/s/versions", SCHEMA(V2), "'version':4,'id':2,");
    READS(f, "/subjects/s/versions?deleted=true", "[1,3,4]");
    GIVES(f, "DELETE /subjects/s", "", "[4]");
    GIVES(f, "DELETE /subjects/s?permanent=true", "", "[1,3,4]");
    FAILS(f, "DELETE /subjects/s", "", 40401, "");
    FAILS(f, "GET /config/s", "", 40408, "");
    CHECK_EQ(schema_store_schema_count(f->store), 1);
    fixture_free(f);
}

TEST(a_referenced_version_cannot_be_deleted)
{
    struct fixture *f = fixture_new(arena);
    const char *user = WITH(USES_ADDRESS, TO("address", "-1"));

    FAILS(f, "POST /subjects/user/versions", user, 42201, "address");
    CHECK_EQ(f->place, REGISTRY_ON_CONTROLLER);
    DOES(f, "POST /subjects/address/versions", SCHEMA(ADDRESS));
    GIVES(f, "POST /subjects/user/versions", user, TO("address", "1"));
    READS(f, "/subjects/address/versions/latest/referencedby", "[2]");
    GIVES(f, "GET /schemas/ids/2?format=resolved", "", "~zip~");
    GIVES(f, "POST /subjects/user", SCHEMA(RECORD("{~name~:~a~,~type~:" ADDRESS "}")), "'id':2");
    FAILS(f, "DELETE /subjects/address", "", 42206, "subject=address,version=1");
    DOES(f, "DELETE /subjects/user", "");
    READS(f, "/subjects/address/versions/1/referencedby", "[]");
    READS(f, "/subjects/address/versions/1/referencedby?deleted=true", "[2]");
    DOES(f, "DELETE /subjects/address", "");
    FAILS(f, "POST /subjects/new/versions", WITH(USES_ADDRESS, TO("address", "1")), 42201,
          "deleted");
    FAILS(f, "DELETE /subjects/address/versions/1?permanent=true", "", 42206, "");
    GIVES(f, "POST /subjects/address/versions", SCHEMA(ADDRESS), "'version':2,'id':1");
    GIVES(f, "GET /schemas/ids/2/schema?format=resolved", "", "'zip'");
    DOES(f, "DELETE /subjects/user?permanent=true", "");
    DOES(f, "DELETE /subjects/address/versions/1?permanent=true", "");
    fixture_free(f);
}

TEST(normalization_is_off_unless_the_request_or_the_settings_ask)
{
    struct fixture *f = fixture_new(arena);
    const char *one = WITH("{~type~:~string~,~title~:~t~}", "'schemaType':'JSON'");
    const char *two = WITH("{~title~:~t~,~type~:~string~}", "'schemaType':'JSON'");

    GIVES(f, "POST /subjects/s/versions", two, "'id':1,");
    GIVES(f, "POST /subjects/s/versions?normalize=true", one, "'id':1,");
    GIVES(f, "POST /subjects/t/versions", one, "'id':2,");
    DOES(f, "PUT /config", "{'normalize':true}");
    GIVES(f, "POST /subjects/u/versions", one, "'id':1,");
    DOES(f, "POST /subjects/a/versions", SCHEMA(ADDRESS));
    DOES(f, "POST /subjects/b/versions", SCHEMA(V1));
    GIVES(
        f, "POST /subjects/c/versions",
        WITH(
            "[~R~,~Address~]",
            "'references':[{'name':'R','subject':'b','version':1},"
            "{'name':'Address','subject':'a','version':1},{'name':'R','subject':'b','version':1}]"),
        "'subject':'a','version':1},{'name':'R','subject':'b','version':1}],");
    fixture_free(f);
}

TEST(protobuf_is_read_and_written_as_text_or_as_a_descriptor)
{
    struct fixture *f = fixture_new(arena);

    GIVES(f, "POST /subjects/s/versions",
          WITH("syntax=~proto3~;message M{int32 a=1;}", "'schemaType':'PROTOBUF'"), "int32 a = 1;");
    DOES(f, "GET /schemas/ids/1/schema?format=serialized", "");
    CHECK(strstr(f->body, " ") == NULL);
    GIVES(f, "POST /subjects/s", TEXT(f, WITH("%s", "'schemaType':'PROTOBUF'"), f->body),
          "'id':1,");
    GIVES(f, "GET /schemas/ids/1?format=unknown", "", "message M");
    fixture_free(f);
}

TEST(contexts_have_their_own_subjects_and_ids)
{
    struct fixture *f = fixture_new(arena);

    GIVES(f, "POST /subjects/:.:s/versions", SCHEMA(V1), "{'subject':'s','version':1,'id':1,");
    GIVES(f, "POST /contexts/c/subjects/address/versions", SCHEMA(ADDRESS),
          "':.c:address','version':1,'id':1,");
    GIVES(f, "POST /subjects/:.c:t/versions", WITH(USES_ADDRESS, TO("address", "1")), "'id':2,");
    READS(f, "/contexts", "['.','.c']");
    READS(f, "/contexts?contextPrefix=.c", "['.c']");
    READS(f, "/subjects", "[':.c:address',':.c:t','s']");
    READS(f, "/subjects?subjectPrefix=", "['s']");
    READS(f, "/subjects?subjectPrefix=:*:t", "[':.c:t']");
    READS(f, "/contexts/.c/subjects", "[':.c:address',':.c:t']");
    READS(f, "/contexts/./subjects", "['s']");
    GIVES(f, "GET /contexts/:.c:/schemas/ids/1", "", "Address");
    GIVES(f, "GET /schemas/ids/2?subject=:.c&referenceFormat=qualified", "",
          "'subject':':.c:address'");
    FAILS(f, "GET /schemas/ids/2", "", 40403, "");

    /* A subject without a context matches subjects of the same name in other contexts. */
    GIVES(f, "GET /schemas/ids/1?subject=address", "", "Address");
    CHECK_EQ(f->place, REGISTRY_ON_CONTROLLER);
    GIVES(f, "GET /subjects/t/versions/1", "", "':.c:t'");
    GIVES(f, "POST /subjects/address", SCHEMA(ADDRESS), "':.c:address'");

    FAILS(f, "DELETE /contexts/.c", "", 42211, "");
    FAILS(f, "DELETE /contexts/.", "", 42205, "");
    DOES(f, "DELETE /subjects/:.c:t", "");
    DOES(f, "DELETE /subjects/:.c:t?permanent=true", "");
    DOES(f, "DELETE /subjects/:.c:address", "");
    DOES(f, "DELETE /subjects/:.c:address?permanent=true", "");
    DOES(f, "DELETE /contexts/.c", "");
    CHECK_EQ(f->response.status, 204);
    READS(f, "/contexts", "['.']");
    GIVES(f, "POST /subjects/:.c:t/versions", SCHEMA(V1), "'id':3,");
    READS(f, "/contexts", "['.','.c']");
    fixture_free(f);
}
