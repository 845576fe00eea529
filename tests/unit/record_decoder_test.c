/* tests/unit/record_decoder_test.c: keys and values between their schemas' encodings and lines of JSON. */
#include "tools/registry/record_decoder.h"

#include "protocol/registry/schema_resolve.h"
#include "tests/harness/test.h"
#include "tools/registry/record_encoder.h"

enum { ORDER = 1, NAME, SHOP, DOCUMENT, BLOB, SCHEMAS_END, ENCODING_BYTES_MAX = 1 << 20 };

#define GUID       "01020304-0506-0708-090a-0b0c0d0e0f10"
#define GUID_BYTES "\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\x10"

static const char *const sources[SCHEMAS_END][2] = {
    [ORDER] = {"AVRO",
               "{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":"
               "\"long\"}]}"},
    [NAME] = {"AVRO", "[\"null\",\"string\"]"},
    [SHOP] = {"PROTOBUF",
              "syntax = \"proto3\"; package shop; message A {} message B { int32 n = 1; }"},
    [DOCUMENT] = {"JSON", "{\"type\":\"object\",\"required\":[\"a\"]}"},
    [BLOB] = {"AVRO", "\"bytes\""},
};

struct fixture {
    struct schema_lookup lookup;
    const struct schema *schemas[SCHEMAS_END];
    int lookups;
    bool is_down;
    struct env env;
    uint64_t now_us;
    struct cli cli;
    struct record_decoder *decoder;
};

/* A fake lookup that returns the Protobuf schema for every GUID and subject. */
static enum err find(struct schema_lookup *lookup, const struct schema_name *name,
                     struct bytes usual_subject, struct cached_schema *out)
{
    struct fixture *f = CONTAINER_OF(lookup, struct fixture, lookup);
    int32_t id = name->id == 0 ? SHOP : name->id;

    CHECK(bytes_starts_with(usual_subject, BYTES("t-")));
    f->lookups++;
    if (f->is_down) {
        return fail(ERR_CLOSED, "it is down");
    }
    if (id >= SCHEMAS_END) {
        return fail(ERR_NOT_FOUND, "no schema %d", id);
    }
    *out = (struct cached_schema){.schema = f->schemas[id],
                                  .id = name->id == 0 && name->subject.at == NULL ? 0 : id};
    return OK;
}

static uint64_t now_us(struct env *env)
{
    return CONTAINER_OF(env, struct fixture, env)->now_us;
}

static struct fixture *fixture_new(struct arena *arena)
{
    static const struct env_vtable clock = {.now_us = now_us};
    struct fixture *f = ARENA_NEW(arena, struct fixture);

    CHECK(f != NULL);
    for (int id = 1; id < SCHEMAS_END; id++) {
        const struct schema_text text = {.format = schema_format_named(bytes_of(sources[id][0])),
                                         .text = bytes_of(sources[id][1])};
        CHECK_OK(schema_resolve(arena, &text, NULL, &f->schemas[id]));
    }
    f->lookup.find = find;
    f->env.v = &clock;
    f->cli.env = &f->env;
    f->cli.arena = arena;
    f->cli.values[f->cli.value_count++].option = CLI_OPT_DECODE;
    CHECK_EQ(record_decoder_open_with(&f->cli, &f->lookup, &f->decoder), CLI_OK);
    return f;
}

static struct record_json decoded(struct fixture *f, struct consumed record)
{
    struct record_json r = {.topic = BYTES("t"), .key = record.key, .value = record.value};

    record_decoder_run(f->decoder, r.topic, &record, &r);
    return r;
}

static struct bytes printed(struct arena *arena, const struct record_json *r)
{
    enum { LINE_BYTES = 1024 };
    char *at = arena_alloc(arena, LINE_BYTES);
    FILE *to = fmemopen(at, LINE_BYTES, "w");

    CHECK(to != NULL);
    CHECK_OK(record_json_print(to, arena, r));
    CHECK_EQ(fclose(to), 0);
    return bytes_of(at);
}

static bool contains(struct bytes text, const char *part)
{
    return text.at != NULL && memmem(text.at, text.len, part, strlen(part)) != NULL;
}

/* `value_schema` is what the option would say, or NULL. */
static enum err encode(struct fixture *f, struct bytes line, const char *value_schema,
                       struct record_json *out)
{
    struct record_encoder e;

    record_encoder_init(&e, &f->lookup, BYTES("t"), ENCODING_BYTES_MAX);
    CHECK_OK(value_schema == NULL ? OK : schema_name_parse(bytes_of(value_schema), &e.value));
    enum err result = record_json_parse(f->cli.arena, line, out);
    result = result == OK ? record_encoder_run(&e, f->cli.arena, out) : result;
    record_encoder_deinit(&e);
    return result;
}

TEST(what_is_decoded_is_encoded_to_the_same_bytes)
{
    const struct {
        struct bytes value;
        const char *shown;
    } cases[] = {
        {BYTES("\0\0\0\0\1\xfe\xff\xff\xff\xff\xff\xff\xff\xff\1"),
         "\"value\":{\"id\":9223372036854775807},\"value_schema\":{\"id\":1,\"format\":\"AVRO\"}"},
        {BYTES("\0\0\0\0\2\2\0041\""), "\"value\":\"1\\\"\","},
        {BYTES("\0\0\0\0\2\0"), "\"value\":null,\"value_schema\""},
        {BYTES("\0\0\0\0\3\2\2\x08\7"),
         "{\"n\":7},\"value_schema\":{\"id\":3,\"format\":\"PROTOBUF\",\"message\":\"shop.B\"}"},
        {BYTES("\1" GUID_BYTES "\0"), "\"value_schema\":{\"guid\":\"" GUID "\""},
        {BYTES("\0\0\0\0\4{\"a\":1.10}"), "\"value\":{\"a\":1.10}"},
        {BYTES("\0\0\0\0\5no length"), "\"value\":\"no length\",\"value_schema\""},
        {BYTES("\0\0\0\0\5\2x"), "\"value\":\"\\u0002x\",\"value_schema\""},
        {BYTES("\0\0\0\0\5"), "\"value\":\"\",\"value_schema\""},
        {BYTES("\0\0\0\0\5" GUID GUID), "\"value\":\"" GUID GUID "\",\"value_schema\""},
        {BYTES("plain"), "\"value\":\"plain\",\"headers\""},
        {BYTES("\0\0\0\0\0\0\0\1"), "\\u0001\",\"headers\""},
        {BYTES("\0\0\0\0\1\2\2"), "\"value_error\":\"cannot read it with schema 1: "},
        {BYTES("\0\0\0\0\x09\xff"), "\"value_error\":\"no schema 9\""},
        {BYTES_NULL, "\"value\":null,\"headers\""},
    };
    struct fixture *f = fixture_new(arena);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct record_json again,
            r = decoded(f, (struct consumed){.key = cases[i].value, .value = cases[i].value});

        CHECK_SAYS(contains(printed(arena, &r), cases[i].shown), "%s", printed(arena, &r).at);
        for (r.json_text_bytes = 0; r.json_text_bytes <= 100; r.json_text_bytes += 100) {
            CHECK_OK(encode(f, printed(arena, &r), NULL, &again));
            CHECK_BYTES_EQ(again.key, cases[i].value);
            CHECK_BYTES_EQ(again.value, cases[i].value);
            CHECK_EQ(again.value.at == NULL, cases[i].value.at == NULL);
        }
    }
    CHECK_EQ(record_decoder_close(f->decoder, CLI_OK), CLI_PARTLY);
}

TEST(an_identifier_in_a_header_stays_there)
{
    const struct record_header header = {BYTES("__value_schema_id"), BYTES("\1" GUID_BYTES "\2\2")};
    struct fixture *f = fixture_new(arena);
    struct record_json again,
        r = decoded(f, (struct consumed){
                           .value = BYTES("\x08\7"),
                           .headers = BYTES("\x22__value_schema_id\x26\1" GUID_BYTES "\2\2")});

    CHECK_BYTES_EQ(r.value_decoded.json, BYTES("{\"n\":7}"));
    r.headers = &header;
    r.header_count = 1;
    CHECK_OK(encode(f, printed(arena, &r), NULL, &again));
    CHECK_BYTES_EQ(again.value, r.value);
    CHECK_BYTES_EQ(again.headers[0].value, header.value);
    CHECK_OK(encode(f, printed(arena, &r), "other", &again));
    CHECK_BYTES_EQ(again.headers[0].value, BYTES("\0\0\0\0\3\2\2"));
    CHECK_EQ(record_decoder_close(f->decoder, CLI_OK), CLI_OK);
}

TEST(long_json_is_cut_between_characters)
{
    struct fixture *f = fixture_new(arena);
    struct record_json r =
        decoded(f, (struct consumed){.value = BYTES("\0\0\0\0\2\2\x08\xc3\xa4\xc3\xa4")});

    r.json_text_bytes = 4;
    CHECK(contains(printed(arena, &r), "\"value_json\":\"\\\"\xc3\xa4\",\"value_json_bytes\":6,"));
    CHECK_EQ(record_decoder_close(f->decoder, CLI_OK), CLI_OK);
}

TEST(binary_data_causes_few_lookups_and_does_not_hide_real_schemas)
{
    struct fixture *f = fixture_new(arena);

    for (int i = 0; i < 1000; i++) {
        const uint8_t counter[] = {0, 0, 1, (uint8_t)(i >> 8), (uint8_t)i};
        const uint8_t noise[] = {0, 0x55, (uint8_t)i, (uint8_t)(i >> 8), 1};
        struct record_json r = decoded(f, (struct consumed){.key = {counter, sizeof(counter)},
                                                            .value = {noise, sizeof(noise)}});

        CHECK(r.key_decoded.error.len > 0 && r.value_decoded.error.len > 0);
    }
    CHECK_EQ(f->lookups, 2 * RECORD_DECODER_MISSES_MAX);
    const struct consumed real = {.key = BYTES("\0\0\0\0\1\2"), .value = BYTES("\0\0\0\0\1\2")};
    CHECK(decoded(f, real).value_decoded.json.at != NULL);
    CHECK(decoded(f, real).key_decoded.json.at == NULL);
    f->now_us += (uint64_t)1000 * US_PER_MS;
    CHECK(decoded(f, real).key_decoded.json.at != NULL);
    CHECK_EQ(record_decoder_close(f->decoder, CLI_INTERRUPTED), CLI_INTERRUPTED);
}

TEST(a_registry_that_is_down_is_left_alone_for_a_while)
{
    const struct consumed record = {.value = BYTES("\0\0\0\0\1\2")};
    struct fixture *f = fixture_new(arena);

    f->is_down = true;
    CHECK_BYTES_EQ(decoded(f, record).value_decoded.error, BYTES("it is down"));
    f->is_down = false;
    CHECK_BYTES_EQ(decoded(f, record).value_decoded.error, BYTES("it is down"));
    CHECK_EQ(f->lookups, 1);
    f->now_us += (uint64_t)60 * 1000 * US_PER_MS;
    CHECK_BYTES_EQ(decoded(f, record).value_decoded.json, BYTES("{\"id\":1}"));
    CHECK_EQ(record_decoder_close(f->decoder, CLI_OK), CLI_PARTLY);
}

TEST(an_option_encodes_json_and_bare_strings_but_not_bytes)
{
    const struct {
        const char *line, *schema;
        struct bytes value;
    } cases[] = {
        {"{\"value\":{\"id\":1}}", "1", BYTES("\0\0\0\0\1\2")},
        {"{\"value\":\"{\\\"id\\\":1}\"}", "1", BYTES("\0\0\0\0\1\2")},
        {"{\"value\":\"ann\"}", "2", BYTES("\0\0\0\0\2\2\6ann")},
        {"{\"value\":\"12\"}", "2", BYTES("\0\0\0\0\2\2\00412")},
        {"{\"value_base64\":\"/w==\"}", "1", BYTES("\xff")},
        {"{\"value\":\"x\",\"value_error\":\"\"}", "1", BYTES("x")},
        {"{\"value\":null}", "2", BYTES_NULL},
    };
    struct fixture *f = fixture_new(arena);
    struct record_json r;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_OK(encode(f, bytes_of(cases[i].line), cases[i].schema, &r));
        CHECK_BYTES_EQ(r.value, cases[i].value);
    }
    CHECK_EQ(record_decoder_close(f->decoder, CLI_OK), CLI_OK);
}

TEST(what_cannot_be_encoded_is_explained)
{
    static const char *const cases[][2] = {
        {"{\"value\":{\"id\":\"x\"},\"value_schema\":{\"id\":1}}", "id"},
        {"{\"key\":{},\"key_schema\":{\"id\":4}}", "cannot encode the key"},
        {"{\"value_json\":\"{broken\",\"value_schema\":{\"id\":2}}", "cannot encode the value"},
        {"{\"value\":{},\"value_schema\":{\"id\":9}}", "no schema 9"},
        {"{\"value\":{},\"value_schema\":{\"id\":3,\"message\":\"Absent\"}}", "Absent"},
        {"{\"value_json\":\"1\"}", "needs \"value_schema\""},
        {"{\"value_schema\":7}", "must be an object"},
        {"{\"value_schema\":{\"id\":1,\"subject\":\"s\"}}", "one of"},
        {"{\"value_schema\":{\"id\":0}}", "positive"},
        {"{\"value_schema\":{\"guid\":\"0102030g-0506-0708-090a-0b0c0d0e0f10\"}}", "UUID"},
        {"{\"value_schema\":{\"name\":1}}", "has no \"name\""},
        {"{\"value_scheme\":{}}", "unknown field"},
    };
    struct fixture *f = fixture_new(arena);
    struct record_json r;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK(encode(f, bytes_of(cases[i][0]), NULL, &r) != OK);
        CHECK_SAYS(contains(bytes_of(err_reason()), cases[i][1]), "%s", err_reason());
    }
    CHECK_EQ(record_decoder_close(f->decoder, CLI_OK), CLI_OK);
}

TEST(a_schema_is_named_by_subject_version_or_id)
{
    static const struct {
        const char *text, *subject, *context;
        int32_t version, id;
    } cases[] = {
        {"a-value", "a-value", "", -1, 0}, {"a:3", "a", "", 3, 0},
        {"a:b", "a:b", "", -1, 0},         {"17", "", "", 0, 17},
        {"17:latest", "17", "", -1, 0},    {":.x:17", "", ".x", 0, 17},
        {":.x:a:2", ":.x:a", "", 2, 0},    {":.x:latest", ":.x:latest", "", -1, 0},
    };
    static const char *const wrong[] = {"", "0", "a:0", "2147483648", ":.x:"};
    struct schema_name name;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_OK(schema_name_parse(bytes_of(cases[i].text), &name));
        CHECK_SAYS(bytes_equal(name.subject, bytes_of(cases[i].subject)) &&
                       bytes_equal(name.context, bytes_of(cases[i].context)) &&
                       name.version == cases[i].version && name.id == cases[i].id,
                   "%s", cases[i].text);
    }
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_EQ(schema_name_parse(bytes_of(wrong[i]), &name), ERR_USAGE);
    }
}
