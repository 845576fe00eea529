/* tests/unit/sns_filter_test.c: what filter policies match, and how a wrong one is refused. In the JSON, ' stands for a quote. */
#include "broker/sqs/forward/sns_filter.h"

#include "tests/harness/test.h"

static struct bytes json(struct arena *arena, const char *text)
{
    uint8_t *copy = arena_alloc(arena, strlen(text));

    CHECK(copy != NULL);
    for (size_t i = 0; text[i] != 0; i++) {
        copy[i] = text[i] == '\'' ? '"' : (uint8_t)text[i];
    }
    return (struct bytes){copy, strlen(text)};
}

static bool applies(struct arena *arena, const char *policy, enum sns_filter_scope scope,
                    const struct sqs_message *message)
{
    const struct sns_filter *filter = NULL;
    struct sns_document document = {.message = message, .arena = arena};
    enum sns_verdict verdict;

    CHECK_SAYS(sns_filter_compile(arena, json(arena, policy), scope, &filter) == OK, "%s: %s",
               policy, err_reason());
    struct sns_filter *copy = arena_alloc(arena, sns_filter_copy(filter, NULL));

    (void)sns_filter_copy(filter, copy);
    CHECK_OK(sns_filter_apply(copy, &document, &verdict));
    for (int64_t first = 1; first <= 3; first++) { /* pauses change nothing */
        struct sns_progress progress = {0};
        enum sns_verdict resumed = SNS_UNPARSED;
        enum err e = ERR_AGAIN;

        for (int64_t turn = 0; e == ERR_AGAIN && turn < 1000; turn++) {
            e = sns_filter_continue(copy, &document, &progress, turn < 30 ? first : 100000,
                                    &resumed);
        }
        CHECK_SAYS(e == OK && resumed == verdict, "%s", policy);
    }
    return sns_verdict_may_match(verdict);
}

TEST(an_sns_filter_tests_the_values_of_a_body)
{
    static const struct {
        const char *test, *matching, *other;
    } cases[] = {
        {"'a'", "'a'", "'A'"},
        {"'1'", "['0', '1']", "1"},
        {"100", "1e2", "'100'"},
        {"100.123456789", "100.1234567", "100.12346"},
        {"true", "true", "'true'"},
        {"null", "null", "false"},
        {"{'prefix': 'ab'}", "'abc'", "'a'"},
        {"{'suffix': 'bc'}", "'abc'", "'c'"},
        {"{'equals-ignore-case': 'Ab'}", "'aB'", "'abc'"},
        {"{'wildcard': 'a*b*b'}", "'axbb'", "'ab'"},
        {"{'wildcard': 'ab'}", "'ab'", "'abc'"},
        {"{'wildcard': 'a*x*'}", "'ax'", "'ba'"},
        {"{'anything-but': 'a'}", "['a', 'b']", "['a']"},
        {"{'anything-but': [1, 2]}", "3", "2.0"},
        {"{'anything-but': {'prefix': 'a'}}", "'ba'", "'ab'"},
        {"{'anything-but': {'suffix': ['a', 'b']}}", "'c'", "'cb'"},
        {"{'numeric': ['>', 0, '<=', 5]}", "5", "0"},
        {"{'numeric': ['>=', -1]}", "1e300", "-1.000001"},
        {"{'numeric': ['<', 1]}", "0.999999", "1"},
        {"{'numeric': ['=', 7]}", "7", "'7'"},
        {"{'cidr': '10.0.0.0/24'}", "'10.0.0.255'", "'10.0.1.0'"},
        {"{'cidr': '::/0'}", "'::1'", "'10.0.1.0'"},
        {"{'exists': true}", "0", "{'x': 1}"},
        {"{'exists': true}", "false", "null"},
        {"{'exists': true}", "' '", "''"},
        {"{'exists': false}", "[]", "0"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const char *policy = (const char *)arena_format(arena, "{'k': [%s]}", cases[i].test).at;

        for (int is_match = 0; is_match < 2; is_match++) {
            struct bytes body =
                arena_format(arena, "{'k': %s}", is_match ? cases[i].matching : cases[i].other);
            const struct sqs_message m = {.body = json(arena, (const char *)body.at)};

            CHECK_SAYS(applies(arena, policy, SNS_FILTER_BODY, &m) == is_match, "%s on %.*s",
                       policy, BYTES_ARG(body));
        }
    }
}

TEST(an_sns_filter_combines_nested_keys)
{
    static const struct {
        const char *policy, *body;
        bool matches;
    } cases[] = {
        {"{}", "not JSON", true},
        {"{'a': [{'exists': false}]}", "not JSON", false},
        {"{'a': [1]}", "{'a': 1, 'b': '\\ud83d', 'c': '\\uDE00\\ud83d\\n'}", true},
        {"{'a': ['\\ufffd\\ud83d\\ude00\\\\ud83d']}", "{'a': '\\ud83d\\ud83d\\ude00\\\\ud83d'}",
         true},
        {"{'a': [1]}", "[{'a': 1}]", false},
        {"{'a': [1], 'b': [2]}", "{'a': 1}", false},
        {"{'a': [{'anything-but': 1}]}", "{}", false},
        {"{'a': {'b': [1]}}", "{'a': [{'b': 0}, {'b': [[1]]}]}", true},
        {"{'a': {'b': [1]}}", "{'a.b': 1}", true},
        {"{'a.b': [1]}", "{'a': {'b': 1}}", true},
        {"{'ab': [1]}", "{'a': {'b': 1}}", false},
        {"{'a': {'b': [{'exists': false}]}}", "{'c': 1}", true},
        {"{'a': [1], '$or': [{'b': [2]}, {'c': [3]}]}", "{'a': 1, 'c': 3}", true},
        {"{'a': [1], '$or': [{'b': [2]}, {'c': [3]}]}", "{'a': 1, 'c': 2}", false},
        {"{'a': {'$or': [{'b': [2]}, {'c': [3]}]}}", "{'a': {'b': 2}}", true},
        {"{'a': [null, {'anything-but': ['x']}]}", "{'b': 1}", false},
        {"{'a': [1]}", "{'a': 1, 'b': []}", true},
        {"{'a': {'b': [1], 'c': [2]}}", "{'a': [{'b': 1}, {'c': 2}]}", true},
        {"{'$or': ['x', 'y']}", "{'$or': 'y'}", true},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct sqs_message m = {.body = json(arena, cases[i].body)};

        CHECK_SAYS(applies(arena, cases[i].policy, SNS_FILTER_BODY, &m) == cases[i].matches,
                   "%s on %s", cases[i].policy, cases[i].body);
    }
}

TEST(an_sns_filter_reads_attributes_by_their_types)
{
    const struct sqs_attribute attributes[] = {
        {BYTES("binary"), BYTES("Binary"), BYTES("a")},
        {BYTES("list"), BYTES("String.Array"), BYTES("[\"a\", 2]")},
        {BYTES("number"), BYTES("Number.java.lang.Long"), BYTES("+007")},
        {BYTES("text"), BYTES("String"), BYTES("7")},
        {BYTES("words"), BYTES("String.Array"), BYTES("a b")}};
    const struct sqs_message m = {
        .body = BYTES("{}"), .attributes = attributes, .attribute_count = COUNT_OF(attributes)};

    CHECK(applies(arena,
                  "{'binary': [{'exists': false}], 'list': [2], 'number': [7], 'text': ['7'], "
                  "'words': ['a b']}",
                  SNS_FILTER_ATTRIBUTES, &m));
    CHECK(!applies(arena, "{'text': [7]}", SNS_FILTER_ATTRIBUTES, &m));
    CHECK(!applies(arena, "{'number': ['+007']}", SNS_FILTER_ATTRIBUTES, &m));
    CHECK(!applies(arena, "{'list': ['b']}", SNS_FILTER_ATTRIBUTES, &m));
    CHECK(!applies(arena, "{'text': ['7']}", SNS_FILTER_BODY, &m));
}

static const char *list_of(struct arena *arena, const char *before, const char *item, int count,
                           const char *after)
{
    struct buf text;

    buf_init(&text, 1 << 20);
    for (int i = 0; i < count; i++) {
        CHECK_OK(buf_add_format(&text, "%s%s", i == 0 ? before : ",", item));
    }
    struct bytes list = arena_format(arena, "%.*s%s", BYTES_ARG(buf_view(&text)), after);

    buf_deinit(&text);
    return (const char *)list.at;
}

TEST(an_sns_filter_passes_a_message_that_would_take_too_long_to_test)
{
    static const struct {
        const char *test, *value;
        int tests, values;
        bool passes;
    } cases[] = {{"0", "1", 150, 10000, false},
                 {"0", "1", 150, 100000, true},
                 {"0", "1", 5, 100000, false},
                 {"{'cidr':'10.0.0.0/8'}", "'::1'", 150, 10000, true}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        const struct sqs_message m = {
            .body = json(arena, list_of(arena, "{'k':[", cases[i].value, cases[i].values, "]}"))};

        CHECK_EQ(applies(arena, list_of(arena, "{'k':[", cases[i].test, cases[i].tests, "]}"),
                         SNS_FILTER_BODY, &m),
                 cases[i].passes);
    }
}

static void check_refused(struct arena *arena, const char *policy, enum sns_filter_scope scope,
                          const char *reason)
{
    const struct sns_filter *filter = NULL;

    CHECK_SAYS(sns_filter_compile(arena, json(arena, policy), scope, &filter) == ERR_MALFORMED &&
                   strstr(err_reason(), reason) != NULL,
               "%.80s: %s", policy, err_reason());
}

TEST(a_wrong_sns_filter_is_refused_with_the_reason)
{
    static const char *const cases[][2] = {
        {"{", "failed to parse"},
        {"[]", "not an object"},
        {"{'a':[1],'b':[1],'c':[1],'d':[1],'e':[1],'f':[1]}", "more than 5 keys"},
        {"{'a':{'b':{'c':[1,2,3,4]}},'d':{'e':[1,2,3]},'f':[1,2,3]}", "too complex"},
        {"{'a': 1}", "must be an object or an array"},
        {"{'': [1]}", "A key must have"},
        {"{'a': []}", "Empty arrays"},
        {"{'a': {}}", "Empty objects"},
        {"{'a': [[1]]}", "Match value must be"},
        {"{'a': [1000000001]}", "Numbers must be between"},
        {"{'a': [{'regex': 'x'}]}", "Unrecognized match type regex"},
        {"{'a': [{'prefix': 'x', 'suffix': 'y'}]}", "Only one key"},
        {"{'a': [{'prefix': 1}]}", "prefix match pattern must be a string"},
        {"{'a': [{'wildcard': '*a*b*c*'}]}", "asterisks"},
        {"{'a': [{'exists': null}]}", "either true or false"},
        {"{'a': [{'anything-but': {}}]}", "Only one key"},
        {"{'a': [{'anything-but': {'exists': true}}]}", "Unrecognized match type exists"},
        {"{'a': [{'anything-but': [true]}]}", "Value of anything-but"},
        {"{'a': [{'numeric': 1}]}", "must be an array"},
        {"{'a': [{'numeric': []}]}", "Invalid member"},
        {"{'a': [{'numeric': [1]}]}", "Invalid member"},
        {"{'a': [{'numeric': ['!=', 1]}]}", "Unrecognized numeric range operator: !="},
        {"{'a': [{'numeric': ['<', '1']}]}", "Value of < must be numeric"},
        {"{'a': [{'numeric': ['>', 1, '<']}]}", "Value of < must be numeric"},
        {"{'a': [{'numeric': ['<', 2, '>', 1]}]}", "Too many elements"},
        {"{'a': [{'numeric': ['>', 2, '>', 1]}]}", "Bad numeric range operator: >"},
        {"{'a': [{'numeric': ['>', 2, '<', 2]}]}", "Bottom must be less than top"},
        {"{'a': [{'cidr': 1}]}", "one '/' required"},
        {"{'a': [{'cidr': 'host/8'}]}", "Nonstandard IP address"},
        {"{'a': [{'cidr': '10.0.0.0/33'}]}", "from 0 to 32"},
        {"{'$or': [{'a': [1]}, 2]}", "Each alternative"},
    };
    struct bytes many = BYTES("0"), deep = BYTES("[1]");

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        check_refused(arena, cases[i][0], SNS_FILTER_BODY, cases[i][1]);
    }
    check_refused(arena, "{'a': {'b': [1]}}", SNS_FILTER_ATTRIBUTES, "does not support nested");
    for (int i = 0; i < 600; i++) {
        many = arena_format(arena, "%.*s,%d", BYTES_ARG(many), i);
        deep = arena_format(arena, "{'a':%.*s}", BYTES_ARG(deep));
    }
    many = arena_format(arena, "{'a': [{'anything-but': [%.*s]}]}", BYTES_ARG(many));
    check_refused(arena, (const char *)many.at, SNS_FILTER_BODY, "too complex");
    check_refused(arena, (const char *)deep.at, SNS_FILTER_BODY, "levels");
}

TEST(an_sns_filter_without_memory_fails_instead_of_deciding)
{
    const struct sqs_message m = {.body = BYTES("{\"a\": {\"b\": [1, 2, 3]}}")};
    struct bytes policy = json(arena, "{'a': {'$or': [{'b': [3]}, {'c': [4]}]}}");
    enum err e = ERR_NOMEM;

    for (size_t bytes = 0; e == ERR_NOMEM; bytes += 64) {
        const struct sns_filter *filter = NULL;
        struct arena small;
        struct sns_document document = {.message = &m, .arena = &small};
        enum sns_verdict verdict = SNS_NO_MATCH;

        arena_init(&small, bytes);
        e = sns_filter_compile(&small, policy, SNS_FILTER_BODY, &filter);
        e = e == OK ? sns_filter_apply(filter, &document, &verdict) : e;
        CHECK(e == ERR_NOMEM ? bytes < (1 << 20) : e == OK && verdict == SNS_MATCH);
        arena_deinit(&small);
    }
}
