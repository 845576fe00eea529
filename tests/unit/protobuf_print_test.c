/* tests/unit/protobuf_print_test.c: the stored, normalized and serialized forms, and schemas that arrive as descriptors. */
#include "tests/unit/protobuf_parse.h"

#include "base/base64.h"

static const char descriptor_schema[] = "import public 'google/protobuf/descriptor.proto';";
static const char descriptor_index[] = "\x02\x02"; /* the message index of FileDescriptorProto */

/* A descriptor in base64, from JSON in which ' stands for ". */
static const char *descriptor_of(struct arena *arena, const char *quoted)
{
    const char *json = proto_json(arena, quoted);
    struct bytes payload = proto_from_json(arena, proto_parse(arena, descriptor_schema, NULL),
                                           "FileDescriptorProto", json);
    struct bytes base64 =
        base64_encode(arena, bytes_slice(payload, strlen(descriptor_index), SIZE_MAX));

    return (const char *)arena_format(arena, "%.*s", BYTES_ARG(base64)).at;
}

/* Checks the text, and that printing it again changes nothing. */
static void check_forms(const char *const (*cases)[2], size_t count, enum schema_form form)
{
    static const char options[] =
        "package o; message Text { optional int32 min = 1; optional int32 max = 2; repeated string "
        "in = 3; }"
        "message Rules { optional Text text = 1; }"
        "extend google.protobuf.FileOptions { optional Rules rules = 9; repeated int32 ids = 10; "
        "optional int32 one = 11; }";
    struct arena arena;

    arena_init(&arena, PROTO_TEST_BYTES_MAX);
    for (size_t i = 0; i < count; i++) {
        const char *dependency = strstr(cases[i][0], "package o;") != NULL ? options : NULL;

        for (size_t again = 0; again < 2; again++) {
            CHECK_STR_EQ(
                proto_print(&arena, proto_parse(&arena, cases[i][again], dependency), form),
                cases[i][1]);
        }
    }
    arena_deinit(&arena);
}

TEST(protobuf_prints_the_stored_form)
{
    static const char *const cases[][2] = {
        {"// nothing", ""},
        {"\xef\xbb\xbf// c\r\nsyntax = 'pro' \"to2\"; ;\r\nimport public 'p'; import weak 'w';"
         "option z = - 1; import 'i'; package a . b; enum E {} message M {};",
         "syntax = \"proto2\";\npackage a.b;\n\nimport \"i\";\nimport public \"p\";\n\n"
         "option z = -1;\n\nmessage M {}\nenum E {}\n"},
        {PROTO3 "message M { message N { bool b = 0x10; reserved 2, 4 to 4, 9 to max; }"
                "oneof o { N n = 2; option (x) = 1; } map < string , N > m = 010; optional bool "
                "message = 1; }",
         "syntax = \"proto3\";\n\nmessage M {\n  map<string, N> m = 8;\n  optional bool message = "
         "1;\n\n"
         "  oneof o {\n    option (x) = 1;\n  \n    N n = 2;\n  }\n\n"
         "  message N {\n    reserved 2, 4 to 4, 9 to max;\n  \n    bool b = 16;\n  }\n}\n"},
        {"message M { extensions 5, 7 to 9 [a = 1]; repeated group G = 2 { required int32 a = 1; }"
         "extend M { optional M e = 5; } optional string s = 1 [json_name = 'S', default = "
         "'a\\'\\n\\101\\xe9', b = c]; }",
         "\nmessage M {\n  optional string s = 1 [\n    b = c,\n    default = "
         "\"a\\'\\nA\xc3\xa9\",\n    json_name = \"S\"\n  ];\n\n"
         "  repeated group G = 2 {\n    required int32 a = 1;\n  }\n\n  extensions 5, 7 to 9 [a = "
         "1];\n\n"
         "  extend M {\n    optional M e = 5;\n  }\n}\n"},
        {"message M { optional bytes a = 1 [default = 'abc']; optional bytes b = 2 [default = '\\0 "
         "\\xff']; }",
         "\nmessage M {\n  optional bytes a = 1 [default = abc];\n  optional bytes b = 2 [default "
         "= \"\\000 \\377\"];\n}\n"},
        {"enum E { B = -2147483648 [(a).b.(c) = 1e+9]; option allow_alias = true; reserved 'X', -3 "
         "to -1; }",
         "\nenum E {\n  reserved \"X\", -3 to -1;\n  option allow_alias = true;\n  B = -2147483648 "
         "[(a).b.(c) = 1e+9];\n}\n"},
        {"option (a) = { z: 1; [x.y] <> z: [2, 3,] s: 't' }; option b = [1];",
         "\noption (a) = {\n  z: [\n    1,\n    2,\n    3\n  ],\n  [x.y]: {\n  },\n  s: "
         "\"t\"\n};\noption b = [1];\n"},
        {"message M {} service S { rpc A(stream M) returns (M) {} rpc B(.M) returns (stream M) { "
         "option a = 1; } option b = 2; }",
         "\nmessage M {}\n\nservice S {\n  option b = 2;\n\n  rpc A (stream M) returns (M);\n"
         "  rpc B (.M) returns (stream M) {\n    option a = 1;\n  };\n}\n"},
    };

    check_forms(cases, COUNT_OF(cases), SCHEMA_FORM_STORED);
}

TEST(protobuf_prints_the_normalized_form)
{
    static const char *const cases[][2] = {
        {"syntax = 'proto2'; import 'b'; import 'a'; import 'b'; enum E { C = 2; B = 0; A = 2; }",
         "\nimport \"a\";\nimport \"b\";\n\nenum E {\n  B = 0;\n  A = 2;\n  C = 2;\n}\n"},
        {PROTO3
         "message Z { oneof y { Z d = 9; } oneof x { Z c = 8; Z b = 3; } oneof none {} reserved "
         "'r', 5 to 5, 4, 'q';"
         "repeated MEntry m = 2; bool a_b = 1 [json_name = 'aB'];"
         "message MEntry { option map_entry = true; int32 key = 1; A value = 2; } } message A {}",
         "syntax = \"proto3\";\n\nmessage Z {\n  reserved 4;\n  reserved 5;\n  reserved \"q\";\n  "
         "reserved \"r\";\n\n"
         "  bool a_b = 1;\n  map<int32, .A> m = 2;\n\n"
         "  oneof x {\n    .Z b = 3;\n    .Z c = 8;\n  }\n  oneof y {\n    .Z d = 9;\n  "
         "}\n}\nmessage A {}\n"},
        {"message M {} extend M { optional M b = 2; } extend M {} extend .M { optional bytes a = 1 "
         "[default = '07']; }",
         "\nmessage M {}\n\nextend .M {\n  optional bytes a = 1 [default = \"07\"];\n  optional .M "
         "b = 2;\n}\n"},
        {"option n = [0x1F, 017, -0, 1.50, .00025, -12e2, 1E-2, 0.0, -inf, 1e999, 1e, 1.2.3];",
         "\noption n = [\n  31,\n  15,\n  0,\n  1.5,\n  0.00025,\n  -1200,\n  0.01,\n  0,\n  "
         "-inf,\n  1e999,\n  1e,\n  1.2.3\n];\n"},
        /* Assignments to one message merge, and only a repeated field becomes a list. */
        {"package o; option (rules).text.min = 1; option (.o.rules).text.max = 3; option "
         "(rules).text.min = 2;"
         "option (rules) = { text { in: ['b', 'a'] } }; option (rules).text.in = 'b';",
         "package o;\n\noption (o.rules) = {\n  text: {\n    in: [\n      \"b\",\n      \"a\"\n    "
         "],\n    max: 3,\n    min: 2\n  }\n};\n"},
        {"package o; option (one) = 1; option (ids) = 2; option (ids) = 1; option (one) = 2; "
         "option (z).a = { e: [] k: [1] [one]: 1 B: 1 };",
         "package o;\n\noption (o.ids) = 2;\noption (o.ids) = 1;\noption (o.one) = 2;\noption "
         "(z).a = {\n  B: 1,\n  [o.one]: 1,\n  k: 1\n};\n"},
        {"package o; option (rules).x = { a: 1 }; option (rules).x = { a: 1 };",
         "package o;\n\noption (o.rules) = {\n  x: {\n    a: 1\n  }\n};\n"},
    };

    check_forms(cases, COUNT_OF(cases), SCHEMA_FORM_NORMALIZED);
}

TEST(protobuf_stores_a_descriptor_as_text)
{
    static const char *const cases[][2] = {
        {"{'package':'p','syntax':'proto3','dependency':['a','b','c'],'publicDependency':[0],'"
         "weakDependency':[2],"
         "'options':{'goPackage':'g','optimizeFor':'CODE_SIZE'},'messageType':[{'name':'M','"
         "oneofDecl':[{'name':'o'},{'name':'_b'}],"
         "'field':[{'name':'a','number':1,'type':9,'oneofIndex':0},{'name':'b','number':2,'"
         "typeName':'.p.M','oneofIndex':1,"
         "'proto3Optional':true,'jsonName':'b'}],'reservedName':['r'],'reservedRange':[{'start':3,'"
         "end':4}]}]}",
         "syntax = \"proto3\";\npackage p;\n\nimport \"b\";\nimport public \"a\";\n\noption "
         "optimize_for = CODE_SIZE;\n"
         "option go_package = \"g\";\n\nmessage M {\n  reserved 3;\n  reserved \"r\";\n\n"
         "  optional .p.M b = 2 [json_name = \"b\"];\n\n  oneof o {\n    string a = 1;\n  }\n}\n"},
        {"{'syntax':'editions','options':{'features':{'messageEncoding':'DELIMITED'}},'enumType':[{"
         "'name':'E','value':[{'name':'A',"
         "'options':{'featureSupport':{'editionIntroduced':900,'editionDeprecated':1000,'"
         "editionRemoved':5}}}]}]}",
         "\noption features = {\n  message_encoding: DELIMITED\n};\n\nenum E {\n  A = 0 "
         "[feature_support = {\n"
         "    edition_introduced: EDITION_LEGACY,\n    edition_deprecated: EDITION_2023\n  "
         "}];\n}\n"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_STR_EQ(proto_print(arena, proto_parse(arena, descriptor_of(arena, cases[i][0]), NULL),
                                 SCHEMA_FORM_STORED),
                     cases[i][1]);
    }
    /* Confluent's file option in two parts, which merge. */
    CHECK_STR_EQ(
        proto_print(arena, proto_parse(arena, "CgFmQgyCRAMaAXSCRAMKAWQ=", NULL),
                    SCHEMA_FORM_STORED),
        "\noption (confluent.file_meta) = {\n  doc: \"d\",\n  tags: [\n    \"t\"\n  ]\n};\n");
    /* The import "a" with a packed public index, in two lines and without padding. */
    CHECK_STR_EQ(
        proto_print(arena, proto_parse(arena, "CgJmZhoB\r\nYVIBAA\n", NULL), SCHEMA_FORM_STORED),
        "\nimport public \"a\";\n");
}

TEST(protobuf_refuses_invalid_descriptors)
{
    static const char *const cases[][2] = {
        {"{'messageType':[{'name':'M {} message N'}]}",
         "the name of a declaration is missing or invalid"},
        {"{'package':'a b'}", "the name of a type or package"},
        {"{'messageType':[{'name':'M','field':[{'name':'a','type':11}]}]}", "a field has no type"},
        {"{'messageType':[{'name':'M','field':[{'name':'a','type':8,'oneofIndex':0}]}]}",
         "a oneof that is not declared"},
        {"{'messageType':[{'name':'M','field':[{'name':'a','type':12,'defaultValue':'\\\\'}]}]}",
         "invalid escape"},
        {"{'messageType':[{'name':'M','field':[{'name':'a','number':1,'typeName':'.N'}]}]}",
         "unknown type `.N`"},
        {"{'edition':5}", "no file name and no types"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        proto_check_refused(bytes_of(descriptor_of(arena, cases[i][0])), ERR_MALFORMED,
                            cases[i][1]);
        CHECK(strstr(err_reason(), "line") == NULL);
    }
    proto_check_refused(BYTES("invalid"), ERR_MALFORMED,
                        "neither .proto text nor a valid descriptor");
    proto_check_refused(BYTES("hello"), ERR_MALFORMED,
                        "neither .proto text nor a valid descriptor");

    const char *deep = proto_repeat(arena, "{'messageType':[", "{'name':'M','nestedType':[",
                                    SCHEMA_NESTING_MAX + 1,
                                    proto_repeat(arena, "", "]}", SCHEMA_NESTING_MAX + 2, ""));

    proto_check_refused(bytes_of(descriptor_of(arena, deep)), ERR_LIMIT, "nested more than 128");
}

TEST(protobuf_text_and_descriptor_have_one_normalized_form)
{
    static const char *const cases[] = {
        PROTO3
        "package p; import public 'google/type/money.proto'; import 'confluent/meta.proto';"
        "option java_package = 'j'; option optimize_for = SPEED; message M { option deprecated = "
        "true;"
        "map<string, google.type.Money> by_day = 2; optional E e = 1 [json_name = 'E']; oneof o { "
        "N n = 3; }"
        "bytes d = 4 [(confluent.field_meta).tags = 'PII', (confluent.field_meta) = { doc: 'd' "
        "params: ["
        "{ key: 'scale' value: '2' }, { key: 'k' value: 'v' }] rules { name: 'r' } }]; message N "
        "{} }"
        "enum E { reserved 5 to max, 2; reserved 'B'; A = 0 [deprecated = true]; }"
        "service S { rpc A(stream M) returns (stream M) { option idempotency_level = IDEMPOTENT; } "
        "}",
        "message M { required double a = 1 [default = -1e3]; optional bytes b = 2 [default = "
        "'\\1\"\\xff'];"
        "optional string s = 3 [default = '']; repeated int32 r = 4 [packed = true, targets = "
        "TARGET_TYPE_FILE];"
        "reserved 7 to 9; extensions 100 to max [declaration = { number: 100 }]; extend M { "
        "optional M x = 100; } }"
        "extend M { optional bool y = 101; repeated bool z = 102; }",
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct schema *text = proto_parse(arena, cases[i], NULL);
        const struct schema *descriptor =
            proto_parse(arena, proto_print(arena, text, SCHEMA_FORM_SERIALIZED), NULL);

        CHECK_STR_EQ(proto_print(arena, descriptor, SCHEMA_FORM_NORMALIZED),
                     proto_print(arena, text, SCHEMA_FORM_NORMALIZED));
    }
}

TEST(protobuf_serializes_what_libraries_require)
{
    struct bytes descriptor;
    struct buf payload;

    buf_init(&payload, PROTO_TEST_BYTES_MAX);

    const struct schema *s =
        proto_parse(arena,
                    PROTO3
                    "import 'd.proto'; import 'unknown.proto'; import 'd.proto';"
                    "message M { map<bool, D> m = 1; optional bool a = 2; oneof _a { bool b = 3; } "
                    "message N {} }",
                    "message D {}");

    CHECK_OK(
        base64_decode(arena, bytes_of(proto_print(arena, s, SCHEMA_FORM_SERIALIZED)), &descriptor));

    CHECK_OK(buf_add(&payload, bytes_of(descriptor_index)));
    CHECK_OK(buf_add(&payload, descriptor));

    const char *json =
        proto_to_json(arena, proto_parse(arena, descriptor_schema, NULL), buf_view(&payload));
    static const char *const parts[] = {
        "{\"name\":\"default\",\"dependency\":[\"d.proto\"],",
        "\"label\":\"LABEL_REPEATED\",\"type\":\"TYPE_MESSAGE\",\"typeName\":\".M.MEntry\"",
        "\"oneofIndex\":1,\"proto3Optional\":true",
        "\"nestedType\":[{\"name\":\"N\"},{\"name\":\"MEntry\",",
        "\"typeName\":\".D\"}],\"options\":{\"mapEntry\":true}",
        "\"oneofDecl\":[{\"name\":\"_a\"},{\"name\":\"X_a\"}]"};

    for (size_t i = 0; i < COUNT_OF(parts); i++) {
        CHECK_SAYS(strstr(json, parts[i]) != NULL, "%s lacks %s", json, parts[i]);
    }
    buf_deinit(&payload);
}
