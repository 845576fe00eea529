/* tests/unit/protobuf_compare_test.c: which changes of a Protobuf schema are compatible, and how the others are described. */
#include "tests/unit/protobuf_parse.h"

#define M2(body) "message M {" body "} message A {} message B {} enum E { Z = 0; }"
#define M3(body) PROTO3 M2(body)

/* All findings, each as "KIND path: description;". */
static const char *findings(struct arena *arena, const struct schema *writer,
                            const struct schema *reader, bool reader_is_newer)
{
    struct schema_comparison c = {
        .reader = reader, .writer = writer, .reader_is_newer = reader_is_newer};
    struct bytes all = BYTES("");

    CHECK_OK(protobuf_format.compare(&c, arena));
    for (int32_t i = 0; i < c.finding_count; i++) {
        all = arena_format(arena, "%.*s%s %.*s: %.*s;", BYTES_ARG(all), c.findings[i].kind,
                           BYTES_ARG(c.findings[i].path), BYTES_ARG(c.findings[i].description));
    }
    return (const char *)all.at;
}

TEST(protobuf_compares_fields_messages_and_oneofs)
{
    static const char *const cases[][3] = {
        {M3("int32 a = 1; M m = 2;"), M3("M renamed = 2; string c = 3; message New {}"), ""},
        {M3("int32 a = 1; sint32 b = 2; fixed32 c = 3; string d = 4; bool e = 5; fixed64 f = 6;"),
         M3("uint64 a = 1; sint64 b = 2; sfixed32 c = 3; bytes d = 4; E e = 5; sfixed64 f = 6;"),
         ""},
        {M3("optional string a = 1; int32 b = 2; optional A c = 3; enum Gone { G = 0; }"),
         M3("repeated string a = 1; repeated int32 b = 2; repeated A c = 3;"), ""},
        {M3("bool a = 1;"), M3("oneof o { bool a = 1; bool b = 2; }"), ""},
        {M3("oneof o { bool a = 1; bool b = 2; }"), M3("bool a = 1; oneof renamed { bool b = 2; }"),
         ""},
        {M3("oneof o { bool a = 1; bool b = 2; }"), M3(""), ""},
        {M3("repeated MEntry m = 1; message MEntry { option map_entry = true; string key = 1; A "
            "value = 2; }"),
         M3("map<string, A> m = 1;"), ""},
        {"", "package p;", "PACKAGE_CHANGED #/: the package changed from none to p;"},
        {M3("message N {}"), M3(""), "MESSAGE_REMOVED #/M/N: the message `M.N` was removed;"},
        {M3("float a = 1;"), M3("double a = 1;"),
         "FIELD_SCALAR_KIND_CHANGED #/M/1: `M.a` (field 1) changed from float to double;"},
        {M3("E a = 1;"), M3("oneof o { A a = 1; }"),
         "FIELD_KIND_CHANGED #/M/o/1: `M.a` (field 1) changed from E to A;"},
        {M3("A a = 1;"), M3("B a = 1;"),
         "FIELD_NAMED_TYPE_CHANGED #/M/1: `M.a` (field 1) changed from A to B;"},
        {M3("repeated A a = 1;"), M3("map<bool, A> a = 1;"),
         "FIELD_KIND_CHANGED #/M/1: `M.a` (field 1) changed from A to map<bool, A>;"},
        {M3("map<bool, int32> a = 1;"), M3("map<bool, string> a = 1;"),
         "FIELD_SCALAR_KIND_CHANGED #/M/1: `M.a` (field 1) changed from map<bool, int32> to "
         "map<bool, string>;"},
        {M2("optional E a = 1;"), M2("repeated E a = 1;"),
         "FIELD_NUMERIC_LABEL_CHANGED #/M/1: `M.a` (field 1) changed from optional to repeated;"},
        {M2("required A a = 1;"), M2("required A b = 2;"),
         "REQUIRED_FIELD_REMOVED #/M/1: `M.a` (field 1) is required and was removed;"
         "REQUIRED_FIELD_ADDED #/M/2: `M.b` (field 2) is required and was added;"},
        {M3("oneof o { A a = 1; B b = 2; }"), M3("oneof p { A a = 1; }"),
         "ONEOF_FIELD_REMOVED #/M/o/2: `M.b` (field 2) was removed from the oneof `o`;"},
        {M3("A a = 1; B b = 2;"), M3("oneof o { A a = 1; B b = 2; }"),
         "MULTIPLE_FIELDS_MOVED_TO_ONEOF #/M/o: `a` and `b` could be set together, but are now "
         "both in the oneof `M.o`;"},
        {M3("oneof o { A a = 1; } B b = 2;"), M3("oneof o { A a = 1; B b = 2; }"),
         "FIELD_MOVED_TO_EXISTING_ONEOF #/M/o: `a` and `b` could be set together, but are now both "
         "in the oneof `M.o`;"},
        {M2("optional group G = 1 { optional bool a = 2; }"),
         M2("optional group G = 1 { optional A a = 2; }"),
         "FIELD_KIND_CHANGED #/M/G/2: `M.G.a` (field 2) changed from bool to A;"
         "FIELD_NAMED_TYPE_CHANGED #/M/1: `M.g` has the type `M.G`, which changed incompatibly;"},
        {M3("Gone a = 1; Gone b = 2;"), M3("Gone a = 1; Lost b = 2;"),
         "FIELD_NAMED_TYPE_CHANGED #/M/2: `M.b` (field 2) changed from Gone to Lost;"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_STR_EQ(findings(arena, proto_parse_stored(arena, cases[i][0]),
                              proto_parse_stored(arena, cases[i][1]), true),
                     cases[i][2]);
    }
}

TEST(protobuf_describes_a_forward_check_from_old_to_new)
{

    const struct schema *older = proto_parse(arena, M2("optional float a = 1;"), NULL);
    const struct schema *newer =
        proto_parse(arena, M2("optional double a = 1; required bool b = 2;"), NULL);

    CHECK_STR_EQ(findings(arena, newer, older, false),
                 "REQUIRED_FIELD_REMOVED #/M/2: `M.b` (field 2) is required and was added;"
                 "FIELD_SCALAR_KIND_CHANGED #/M/1: `M.a` (field 1) changed from float to double;");
}

TEST(protobuf_compares_the_imported_messages_that_are_used)
{
    const char *user = PROTO3 "import 'd.proto'; message M { d.Node n = 1; }";

    const struct schema *older = proto_parse(
        arena, user,
        PROTO3
        "package d; message Node { Node left = 1; Node right = 2; bool v = 3; } message Unused {}");
    const struct schema *same = proto_parse(
        arena, user, PROTO3 "package d; message Node { Node left = 1; Node right = 2; }");
    const struct schema *newer =
        proto_parse(arena, user, PROTO3 "package d; message Node { Node left = 1; string v = 3; }");

    CHECK_STR_EQ(findings(arena, older, same, true), "");
    CHECK_STR_EQ(
        findings(arena, older, newer, true),
        "FIELD_SCALAR_KIND_CHANGED #/Node/3: `Node.v` (field 3) changed from bool to string;"
        "FIELD_NAMED_TYPE_CHANGED #/M/1: `M.n` has the type `d.Node`, which changed incompatibly;");
}

TEST(protobuf_compares_ten_thousand_fields_and_bounds_the_findings)
{

    struct schema_comparison c = {
        .writer = proto_parse(
            arena, proto_repeat(arena, PROTO3 "message M {", "M f# = #;", 10000, "}"), NULL),
        .reader = proto_parse(
            arena, proto_repeat(arena, PROTO3 "message M {", "bool f# = #00;", 100, "}"), NULL)};

    CHECK_OK(protobuf_format.compare(&c, arena));
    CHECK_EQ(c.finding_count, SCHEMA_FINDINGS_MAX);
}
