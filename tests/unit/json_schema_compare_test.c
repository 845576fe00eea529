/* tests/unit/json_schema_compare_test.c: compatibility between JSON Schemas. */
#include "tests/unit/json_schema_cases.h"

static const struct schema_format *const format = &json_schema_format;

static struct schema_comparison compared(struct arena *arena, const char *writer,
                                         const char *reader, bool is_lenient)
{
    struct schema_comparison c = {.reader = schema_of(arena, reader),
                                  .writer = schema_of(arena, writer),
                                  .reader_is_newer = true,
                                  .is_lenient = is_lenient};

    CHECK_SAYS(format->compare(&c, arena) == OK, "%s", err_reason());
    return c;
}

/* Checks the kinds of the findings, separated by spaces, and the path of the last one. Compatible
 * schemas have no findings. */
static void check_findings(struct arena *arena, const char *writer, const char *reader,
                           bool is_lenient, const char *expected)
{
    struct schema_comparison c = compared(arena, writer, reader, is_lenient);
    struct bytes text = BYTES("");

    for (int32_t i = 0; i < c.finding_count; i++) {
        text = arena_format(arena, "%.*s%s %.*s", BYTES_ARG(text), c.findings[i].kind,
                            BYTES_ARG(i + 1 == c.finding_count ? c.findings[i].path : BYTES("")));
    }
    CHECK_SAYS(bytes_equal(text, bytes_of(expected)), "%.200s to %.200s: %.*s", writer, reader,
               BYTES_ARG(text));
}

struct change {
    const char *from, *to;
    const char *backward, *forward;
    bool is_lenient; /* the LENIENT policy accepts both directions */
};

static void check_changes(struct arena *arena, const struct change *changes, size_t count)
{
    for (const struct change *c = changes; c < changes + count; c++) {
        check_findings(arena, c->from, c->from, false, "");
        check_findings(arena, c->to, c->to, false, "");
        check_findings(arena, c->from, c->to, false, c->backward);
        check_findings(arena, c->to, c->from, false, c->forward);
        CHECK_SAYS((compared(arena, c->from, c->to, true).finding_count == 0) ==
                       (c->is_lenient || c->backward[0] == '\0'),
                   "lenient: %s", c->to);
        CHECK_SAYS((compared(arena, c->to, c->from, true).finding_count == 0) ==
                       (c->is_lenient || c->forward[0] == '\0'),
                   "lenient: %s", c->from);
    }
}

#define STRING "{'type':'string'}"
#define NUMBER "{'type':'number'}"
#define NIL    "{'type':'null'}"
#define CLOSED "'additionalProperties':false"

TEST(a_json_constraint_may_be_loosened_but_not_tightened)
{
    static const struct change changes[] = {
        {STRING, NUMBER, "TYPE_CHANGED #/", "TYPE_CHANGED #/", false},
        {STRING, "{'title':'a','description':'b'}", "", "TYPE_CHANGED #/", false},
        {"false", NIL, "", "TYPE_CHANGED #/", false},
        {STRING, "{" D2020 "'type':'string','format':'date','default':'a'}", "", "", false},
        {"{" D2020 "'format':'date','then':false}", "true", "", "", false},
        {"{'type':'string','connect.type':'bytes'}", "{'type':'number','connect.type':'bytes'}", "",
         "", false},
        {"{'type':'string','connect.type':'bytes'}",
         "{'type':['null','number'],'connect.type':'bytes'}", "", "", false},
        {"{'type':'integer'}", NUMBER, "", "TYPE_NARROWED #/", false},
        {NUMBER, "{'maximum':1}", "MAXIMUM_ADDED #/maximum", "", false},
        {"{'minimum':1}", "{'minimum':1.0}", "", "", false},
        {"{'exclusiveMaximum':5}", "{'exclusiveMaximum':4}",
         "EXCLUSIVE_MAXIMUM_DECREASED #/exclusiveMaximum", "", false},
        {"{'minimum':9007199254740992}", "{'minimum':9007199254740993}",
         "MINIMUM_INCREASED #/minimum", "", false},
        {"{" D4 "'minimum':1}", "{" D4 "'minimum':1,'exclusiveMinimum':true}", "", "", false},
        {NUMBER, "{'multipleOf':1234567890123456789}", "MULTIPLE_OF_ADDED #/multipleOf", "", false},
        {"{'multipleOf':0.01}", "{'multipleOf':0.1}", "MULTIPLE_OF_EXPANDED #/multipleOf", "",
         false},
        {"{'multipleOf':2}", "{'multipleOf':3}", "MULTIPLE_OF_CHANGED #/multipleOf",
         "MULTIPLE_OF_CHANGED #/multipleOf", false},
        {"{'maxLength':2}", "{'maxLength':1,'pattern':'a'}",
         "MAX_LENGTH_DECREASED PATTERN_ADDED #/pattern", "", false},
        {"{'pattern':'a'}", "{'pattern':'b'}", "PATTERN_CHANGED #/pattern",
         "PATTERN_CHANGED #/pattern", false},
        {"{'enum':[1,'a']}", "{'enum':['a',{},1]}", "", "ENUM_ARRAY_NARROWED #/enum", false},
        {"{'enum':[1]}", "{'enum':[2]}", "ENUM_ARRAY_CHANGED #/enum", "ENUM_ARRAY_CHANGED #/enum",
         false},
        {"{'const':null}", "{'const':0}", "ENUM_ARRAY_CHANGED #/const",
         "ENUM_ARRAY_CHANGED #/const", false},
        {"{'not':" NUMBER "}", "{'not':{'type':'integer'}}", "", "NOT_TYPE_EXTENDED #/not", false},
        {"{'if':true}", "{'else':false}", "", "", false}};

    check_changes(arena, changes, COUNT_OF(changes));
}

TEST(the_content_model_decides_about_added_and_removed_properties)
{
    static const struct change changes[] = {
        {"{'type':'object'}", "{'properties':{'a':" NIL "}}",
         "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a", "", true},
        {"{'type':'object'}", "{'properties':{'a':{}},'additionalProperties':true}", "", "", false},
        {"{'type':'object'}", "{'properties':{'a':" NIL "},'required':['a']}",
         "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a", "", false},
        {"{'type':'object'}",
         "{'properties':{'a':{'type':'null','default':null}},'required':['a']}",
         "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a", "", true},
        {"{" CLOSED "}", "{'properties':{'a':" NIL "}," CLOSED "}", "",
         "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a", true},
        {"{" CLOSED "}", "{'properties':{'a':false}," CLOSED "}", "", "", false},
        {"{'additionalProperties':" NUMBER "}",
         "{'properties':{'a':{'type':'integer'}},'additionalProperties':" NUMBER "}",
         "TYPE_NARROWED PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/properties/a",
         "", false},
        {"{'patternProperties':{'^b':false,'^a':" NIL "}}", "{'properties':{'ab':{}}}", "",
         "TYPE_CHANGED PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL "
         "#/properties/ab",
         false},
        {"{'type':'object'}", "{" CLOSED "}",
         "ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties", "", true},
        {"{'type':'object'}", "{'additionalProperties':" NIL "}",
         "ADDITIONAL_PROPERTIES_NARROWED #/additionalProperties", "", true},
        {"{'type':'object'}", "{" D2020 "'unevaluatedProperties':false}",
         "UNEVALUATED_PROPERTIES_REMOVED #/unevaluatedProperties", "", true},
        {"{" D2020 "'unevaluatedProperties':true}", "{" D2020 "'unevaluatedProperties':" NIL "}",
         "UNEVALUATED_PROPERTIES_NARROWED #/unevaluatedProperties", "", true},
        {"{" D2020 "'unevaluatedProperties':false}",
         "{" D2020 "'properties':{'a':" NIL "},'unevaluatedProperties':false}", "",
         "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a", true},
        {"{'properties':{'a':{}}}", "{'properties':{'a':{}},'required':['a']}",
         "REQUIRED_ATTRIBUTE_ADDED #/required/a", "", false},
        {"{'properties':{'a':{}}}", "{'properties':{'a':{'default':1}},'required':['a']}", "", "",
         false},
        {"{'type':'object'}", "{'minProperties':1,'dependencies':{'a':['b'],'c':{}}}",
         "DEPENDENCY_ARRAY_ADDED DEPENDENCY_SCHEMA_ADDED MIN_PROPERTIES_ADDED #/minProperties", "",
         false},
        {"{'dependencies':{'a':['b']}}", "{" D2019 "'dependentRequired':{'a':['c','b']}}",
         "DEPENDENCY_ARRAY_EXTENDED #/dependencies/a", "", false},
        {"{'dependencies':{'a':['b']}}", "{'dependencies':{'a':['c']}}",
         "DEPENDENCY_ARRAY_CHANGED #/dependencies/a", "DEPENDENCY_ARRAY_CHANGED #/dependencies/a",
         false},
        {"{'dependencies':{'a':{}}}", "{" D2019 "'dependentSchemas':{'a':" NIL "}}",
         "TYPE_CHANGED #/dependencies/a", "", false}};

    check_changes(arena, changes, COUNT_OF(changes));
    check_findings(arena, "{" CLOSED "}", "{'properties':{'a':" NIL "},'required':['a']}", true,
                   "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL #/properties/a");
}

TEST(the_content_model_decides_about_added_and_removed_items)
{
    static const struct change changes[] = {
        {"{'type':'array'}", "{'items':" NIL "}", "SCHEMA_ADDED #/items", "", false},
        {"{'type':'array'}", "{" D2020 "'items':true}", "", "", false},
        {"{'items':" NUMBER "}", "{'items':{'type':'integer'},'uniqueItems':true,'maxItems':1}",
         "TYPE_NARROWED UNIQUE_ITEMS_ADDED MAX_ITEMS_ADDED #/maxItems", "", false},
        {"{'items':[" NIL "]}", "{" D2020 "'prefixItems':[" NIL ",{}," NIL "]}",
         "ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/2", "", false},
        {"{'items':[{}],'additionalItems':false}", "{" D2020 "'prefixItems':[{},{}],'items':false}",
         "", "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL #/items/1", false},
        {"{'additionalItems':" NIL "}", "{'items':[" STRING "]}",
         "TYPE_CHANGED ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL #/items/0",
         "TYPE_CHANGED ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL "
         "ADDITIONAL_ITEMS_NARROWED #/additionalItems",
         false},
        {"{'type':'array'}", "{" D2020 "'items':false,'unevaluatedItems':false}",
         "ADDITIONAL_ITEMS_REMOVED UNEVALUATED_ITEMS_REMOVED #/unevaluatedItems", "", false},
        {"{" D2020 "'contains':{}}", "{" D2020 "'contains':{},'minContains':2}",
         "MIN_CONTAINS_INCREASED #/minContains", "", false}};

    check_changes(arena, changes, COUNT_OF(changes));
}

TEST(the_parts_of_combinations_are_paired_in_any_order)
{
    static const struct change changes[] = {
        {STRING, "{'type':['null','string']}", "", "TYPE_CHANGED #/", false},
        {"{'type':'integer'}", "{'oneOf':[" NIL "," NUMBER "]}", "", "TYPE_CHANGED #/", false},
        {STRING, "{'allOf':[" STRING "," STRING "]}", "", "", false},
        {STRING, "{'type':'string','enum':['a']}", "TYPE_CHANGED #/", "", false},
        {"{'type':'string','enum':['a']}", "{'enum':['b','a'],'type':'string'}", "",
         "COMBINED_TYPE_SUBSCHEMAS_CHANGED #/", false},
        {"{'type':['null','string']}", "{'anyOf':[" STRING "," NUMBER "," NIL "]}", "",
         "SUM_TYPE_NARROWED #/", false},
        {"{'oneOf':[" NIL "," STRING "]}", "{'anyOf':[" STRING "," NIL "]}", "",
         "COMBINED_TYPE_CHANGED #/", false},
        {"{'allOf':[" STRING "]}", "{'oneOf':[" STRING "," NIL "]}", "", "COMBINED_TYPE_CHANGED #/",
         false},
        {"{'allOf':[" STRING "]}", "{'allOf':[{'const':'a'}," STRING "]}",
         "PRODUCT_TYPE_EXTENDED #/", "", false},
        /* The matching must backtrack from its first partner for the first alternative. */
        {"{'anyOf':[{'enum':[1]},{'enum':[2]}]}", "{'anyOf':[{'enum':[1,2]},{'enum':[1,3]}]}", "",
         "COMBINED_TYPE_SUBSCHEMAS_CHANGED #/", false},
        {"{'type':['null','object']}", "{'type':['null','object'],'properties':{'a':" NIL "}}",
         "COMBINED_TYPE_SUBSCHEMAS_CHANGED #/", "", true},
        {"{" D2020 "'$ref':'#/x','x':" STRING ",'const':'a'}",
         "{'$ref':'#/x','x':{'$ref':'#/y'},'y':" STRING "}", "", "TYPE_CHANGED #/", false}};

    check_changes(arena, changes, COUNT_OF(changes));
}

#define LIST(type) \
    "{'$id':'list','type':['null','object'],'properties':{'next':{'$ref':'list'},'v':" type "}}"
/* While `a` is being compared, `b` seems compatible, because it only leads back to `a`. The pair for `x` has a way out. */
#define MUTUAL(x, type)                                  \
    "{'properties':{'x':" x                              \
    ",'y':{'$ref':'#/b'}},'b':{'items':{'$ref':'#/a'}}," \
    "'a':{'properties':{'b':{'$ref':'#/b'},'v':" type "}}}"

TEST(recursive_json_schemas_are_compared)
{
    static const struct change changes[] = {
        {LIST("{'type':'integer'}"), LIST(NUMBER), "", "COMBINED_TYPE_SUBSCHEMAS_CHANGED #/",
         false},
        {"{'$ref':'#'}", "{'allOf':[{'$ref':'#'}]}", "", "", false}};

    check_changes(arena, changes, COUNT_OF(changes));
    check_findings(arena, MUTUAL("{'$ref':'#/a'}", NUMBER),
                   MUTUAL("{'anyOf':[{'$ref':'#/a'},{'title':'anything'}]}", STRING), false,
                   "TYPE_CHANGED #/properties/y/items/properties/v");
}

TEST(a_change_in_a_referenced_json_schema_is_found)
{
    const struct schema_reference before = {BYTES("r"), schema_of(arena, STRING)};
    const struct schema_reference after = {BYTES("r"), schema_of(arena, NUMBER)};
    struct bytes text = json_of(arena, "{'$ref':'r'}");
    struct schema_comparison c = {
        .reader = schema_from(arena, (struct schema_source){text, &before, 1, false}),
        .writer = schema_from(arena, (struct schema_source){text, &after, 1, false})};

    CHECK_OK(format->compare(&c, arena));
    CHECK_BYTES_EQ(
        c.findings[0].description,
        BYTES("the value is a number in the new schema, but a string in the old schema"));
    c.reader = schema_from(arena, (struct schema_source){.text = text, .is_stored = true});
    c.writer =
        schema_from(arena, (struct schema_source){json_of(arena, "{'$ref':'q'}"), NULL, 0, true});
    CHECK_OK(format->compare(&c, arena));
    CHECK_BYTES_EQ(
        c.findings[0].description,
        BYTES("the value refers to `q` in the new schema, but to `r` in the old schema"));
}

#define NESTED(schema) "{'properties':{'a':{'items':{'properties':{'b':" schema "}}}}}"

TEST(a_json_finding_names_the_property_and_the_reason)
{
    const char *const cases[][3] = {
        {NESTED(STRING), NESTED("{'maxLength':3}"),
         "`a[].b` has maxLength 3 in the new schema and none in the old"},
        {NESTED("{'type':'object'}"), NESTED("{'properties':{'c':" NIL "}}"),
         "`a[].b.c` is declared only in the new schema. Because the old schema allows undeclared"},
        {NESTED("{'type':'string','enum':['x','y']}"), NESTED("{'type':'string','enum':['x']}"),
         "`a[].b` can be \"y\" in the old schema, but not in the new"},
        {NESTED(STRING), "{'oneOf':[" NIL "," NESTED(NUMBER) "]}",
         "`a[].b` is a string in the old schema, but a number"},
        {"{'type':['null','string']}", STRING, "the value is a list of types in the old schema"},
        {"{'type':['null','string']}", "{'type':['number','array']}",
         "the value has a subschema in the old schema, null, that no"},
        {"{'type':'integer'}", "{'type':'integer','const':1}",
         "the value is an integer in the old schema, but a combination"},
        {repeated(arena, "{'const':'", "x", 300, "'}"), "{'const':1}",
         "the value can be a certain long value"}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct schema_comparison c = compared(arena, cases[i][0], cases[i][1], false);

        CHECK_EQ(c.finding_count, 1);
        CHECK_SAYS(bytes_starts_with(c.findings[0].description, bytes_of(cases[i][2])), "%.*s",
                   BYTES_ARG(c.findings[0].description));
    }
}

TEST(large_json_schemas_stay_within_the_limits_of_a_comparison)
{
    const char *wide = repeated(arena, "{'properties':{", "'p@':{'const':@},", 10000, "'z':{}}}");
    const char *many = repeated(arena, "{'oneOf':[", "{'const':@},", 4000, NIL "]}");
    const char *fewer = repeated(arena, "{'oneOf':[", "{'const':^0},", 399, NIL "]}");
    const char *doubling = repeated(
        arena, "{'$ref':'#/0',", "'@':{'items':[{'$ref':'#/^'},{'$ref':'#/^'}]},", 60, "'60':{}}");

    check_findings(arena, wide, wide, false, "");
    CHECK_EQ(compared(arena, "{'type':'object'}", wide, false).finding_count, SCHEMA_FINDINGS_MAX);
    check_findings(arena, many, many, false, "");
    check_findings(arena, many, fewer, false, "SUM_TYPE_NARROWED #/");
    check_findings(arena, doubling, doubling, false, "");
}

TEST(a_long_chain_of_json_references_is_compared_with_a_small_stack)
{
    const char *chain =
        repeated(arena, "{'$ref':'#/0',", "'@':{'items':{'$ref':'#/^'}},", 1000, "'1000':");
    const char *integer = repeated(arena, chain, "", 0, "{'type':'integer'}}");
    const char *number = repeated(arena, chain, "", 0, NUMBER "}");

    limit_stack();
    check_findings(arena, integer, number, false, "");
    struct schema_comparison c = compared(arena, number, integer, false);
    CHECK_EQ(c.finding_count, 1);
    CHECK_STR_EQ(c.findings[0].kind, "TYPE_NARROWED");
}

TEST(a_costly_json_comparison_ends_at_a_limit)
{
    const char *chain =
        repeated(arena, repeated(arena, "", "{'type':['array'],'items':", 200, "{}"), "}", 200, "");
    const char *const cases[][3] = {{chain, chain, "nest too deeply"},
                                    {"{'patternProperties':{'^(a+)+$':{}}}",
                                     repeated(arena, "{'properties':{'", "a", 50, "!':{}}}"),
                                     "costly patterns"}};

    limit_stack();
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct schema_comparison c = {.reader = schema_of(arena, cases[i][1]),
                                      .writer = schema_of(arena, cases[i][0])};
        check_failure(format->compare(&c, arena), ERR_LIMIT, cases[i][2]);
    }
}

static enum err compare_again(struct arena *arena, const void *expected)
{
    struct schema_comparison c = *(const struct schema_comparison *)expected;
    int32_t count = c.finding_count;

    TRY(format->compare(&c, arena));
    CHECK_EQ(c.finding_count, count);
    return OK;
}

TEST(a_json_comparison_survives_a_lack_of_memory)
{
    struct schema_comparison c =
        compared(arena,
                 "{'patternProperties':{'a':{'anyOf':[{'not':{}},{'$ref':'#'}]}},'properties':{'b':"
                 "{'type':'string','enum':['x']}}}",
                 "{'properties':{'a':{'anyOf':[{'not':{}},{'$ref':'#'}]},'b':{'type':'string','"
                 "enum':['y']}}}",
                 false);

    CHECK(c.finding_count > 0);
    check_without_memory(compare_again, &c);
}
