/* tests/unit/avro_schema_test.c: parsing and printing Avro schemas. */
#include "tests/unit/avro_support.h"

#define SOURCE(...)                                                                 \
    ((struct schema_source){.references = (struct schema_reference[]){__VA_ARGS__}, \
                            .reference_count =                                      \
                                COUNT_OF(((struct schema_reference[]){__VA_ARGS__}))})

static const char *print(struct arena *arena, const struct schema *s, enum schema_form form)
{
    struct buf b;

    buf_init(&b, TEXT_BYTES_MAX);
    CHECK_OK(avro_format.print(s, form, arena, &b));
    return finish(arena, &b);
}

/* A null expectation means that the text does not change. */
static void check_form(struct arena *arena, enum schema_form form, const char *const row[2])
{
    const char *want = json_of(arena, row[1] != NULL ? row[1] : row[0]);

    CHECK_STR_EQ(print(arena, parse(arena, row[0]), form), want);
    CHECK_STR_EQ(print(arena, parse(arena, want), form), want);
}

static enum err refuse(struct arena *arena, const char *text, struct schema_source source)
{
    const struct schema *s;

    return try_parse(arena, text, source, &s);
}

static const char *const stored_forms[][2] = {
    {"{'type':'string'}", "'string'"},
    {"\xef\xbb\xbf// note\r\n{'type': /* id */ 'long', 'doc': 'x', 'name': 'y'}\r\n", "'long'"},
    {"{'b':1e7,'type':'int','a':[0.10,{'z':null,'y':'\\u001f\\/\\u00e9'}]}",
     "{'type':'int','b':1.0E7,'a':[0.1,{'z':null,'y':'\\u001F/\xc3\xa9'}]}"},
    {"[]"},
    {"{'x':1,'items':{'values':['null','int'],'type':'map'},'type':'array','doc':'x'}",
     "{'type':'array','items':" MAP("['null','int']") ",'x':1}"},
    {"{'aliases':['a.P','b.Q','P'],'x':1,'fields':[],'doc':'','name':'a.R','namespace':'c','type':'"
     "error'}",
     "{'type':'error','name':'R','namespace':'a','doc':'','fields':[],'x':1,'aliases':['P','b.Q']"
     "}"},
    {"{'aliases':[],'default':'B','symbols':['B','A'],'doc':5,'name':'error','namespace':null,'"
     "type':'enum'}",
     "{'type':'enum','name':'error','symbols':['B','A'],'default':'B'}"},
    {"{'type':'enum','name':'.E','symbols':[],'default':null}", ENUM("E", "")},
    {"{'default':1,'size':0,'name':'F','type':'fixed'}",
     "{'type':'fixed','name':'F','size':0,'default':1}"},
    {WITH_FIELD("'int','size':1,'aliases':['b-b','a','a'],'order':'IGNORE','default':1,'doc':'d'"),
     WITH_FIELD("'int','doc':'d','default':1,'order':'ignore','aliases':['b-b','a'],'size':1")},
    {WITH_FIELD("'int','order':'ascending'"), WITH_FIELD("'int'")},
    /* Namespaces are printed only where they change. */
    {RECORD("a.R", FIELD("f", "{'type':'fixed','name':'F','namespace':'a','size':1}") "," FIELD(
                       "g", "['a.F',{'type':'a.R'}]")),
     "{'type':'record','name':'R','namespace':'a','fields':[" FIELD("f", FIXED("F", 1)) "," FIELD(
         "g", "['F','R']") "]}"},
    {"{'type':'record','name':'R','namespace':'a','fields':[" FIELD(
        "f", "{'type':'fixed','name':'F','namespace':'','size':1}") "," FIELD("g", "'F'") "]}"},
    {"{'type':'record','name':'int','namespace':'a','fields':[" FIELD("f", "['int','a.int']") "]}"},
    /* A name may be used before its definition, and a definition may be repeated. */
    {RECORD("R", FIELD("f", "'F'") "," FIELD("g", FIXED("F", 1))),
     RECORD("R", FIELD("f", FIXED("F", 1)) "," FIELD("g", "'F'"))},
    {RECORD("R", FIELD("f", ENUM("E", "'A'")) "," FIELD(
                     "g", "{'type':'enum','name':'E','doc':'again','symbols':['A']}")),
     RECORD("R", FIELD("f", ENUM("E", "'A'")) "," FIELD("g", "'E'"))},
    /* Defaults. */
    {WITH_FIELD("['string','null'],'default':null")},
    {WITH_FIELD("'long','default':-9223372036854775808")},
    {WITH_FIELD("'double','default':1")},
    {WITH_FIELD("'double','default':' +.1e1f'"), WITH_FIELD("'double','default':1.0")},
    {WITH_FIELD("'float','default':'0x1p-1'"), WITH_FIELD("'float','default':0.5")},
    {WITH_FIELD("'float','default':'NaN'")},
    {WITH_FIELD("'double','default':'-1e999'"), WITH_FIELD("'double','default':'-Infinity'")},
    {WITH_FIELD(ENUM("E", "'A'") ",'default':'UNKNOWN'")},
    {WITH_FIELD(MAP(ARRAY("'boolean'")) ",'default':{'k':[true]}")},
    {WITH_FIELD(RECORD("S", FIELD("a", "'int','default':1")) ",'default':{'other':2}")},
};

TEST(the_stored_avro_form_is_what_java_prints)
{
    for (size_t i = 0; i < COUNT_OF(stored_forms); i++) {
        check_form(arena, SCHEMA_FORM_STORED, stored_forms[i]);
        check_form(arena, SCHEMA_FORM_SERIALIZED, stored_forms[i]);
    }
}

TEST(the_normalized_avro_form_sorts_properties_and_aliases)
{
    static const char *const rows[][2] = {
        {"{'type':'int','b':{'y':1,'x':2},'a':1,'logicalType':'date'}",
         "{'type':'int','logicalType':'date','a':1,'b':{'x':2,'y':1}}"},
        {"{'type':'bytes','scale':2,'q':1,'precision':4,'logicalType':'decimal'}",
         "{'type':'bytes','logicalType':'decimal','precision':4,'scale':2,'q':1}"},
        {"{'type':'bytes','logicalType':'decimal','precision':4,'q':1,'scale':0}"},
        {"{'type':'long','connect.version':1,'connect.name':'x'}",
         "{'type':'long','connect.name':'x','connect.version':1}"},
        {RECORD("a.R", FIELD("f", "['null'," MAP("'a.R'") "]")),
         "{'type':'record','name':'R','namespace':'a','fields':[" FIELD(
             "f", "['null'," MAP("'R'") "]") "]}"},
        /* Invalid logical types are ordinary properties. */
        {"{'type':'bytes','a':1,'logicalType':'decimal','precision':1,'scale':2}"},
        {"{'type':'fixed','name':'F','size':1,'a':1,'logicalType':'decimal','precision':3}"},
        {"{'type':'fixed','name':'F','size':1,'logicalType':'decimal','precision':2,'a':1}"},
        {"{'type':'long','a':1,'logicalType':'date'}"},
        {"{'type':'string','avro.java.string':'String','logicalType':'uuid'}"},
        {"{'type':'error','name':'a.R','doc':'','fields':[],'aliases':['B','c.A','A','B']}",
         "{'type':'record','name':'R','namespace':'a','fields':[],'aliases':['A','B','c.A']}"},
        {WITH_FIELD("['double','null'],'doc':'','default':1,'aliases':['b','a'],'y':1,'x':2"),
         WITH_FIELD("['double','null'],'doc':'','default':1.0,'aliases':['a','b'],'x':2,'y':1")},
        {WITH_FIELD(MAP(ARRAY("'float'")) ",'default':{'b':[0.1,16777217,1e39],'a':[]}"),
         WITH_FIELD(MAP(ARRAY("'float'")) ",'default':{'a':[],'b':[0.1,1.6777216E7,1.0E39]}")},
        {WITH_FIELD(RECORD("S", FIELD("b", "'double'")) ",'default':{'b':2,'a':3}"),
         WITH_FIELD(RECORD("S", FIELD("b", "'double'")) ",'default':{'a':3,'b':2.0}")},
        {WITH_FIELD("['null','string'],'default':'kept'")},
    };

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        check_form(arena, SCHEMA_FORM_NORMALIZED, rows[i]);
    }
}

TEST(the_indented_avro_form_has_one_field_or_symbol_per_line)
{
    static const char *const row[] = {
        "['null'," RECORD("R",
                          FIELD("a", "['null','int']") "," FIELD("b", ENUM("E", "'X','Y'"))) "]",
        "[\n"
        "  'null',\n"
        "  {'type': 'record', 'name': 'R', 'fields': [\n"
        "    {'name': 'a', 'type': ['null', 'int']},\n"
        "    {'name': 'b', 'type': {'type': 'enum', 'name': 'E', 'symbols': [\n"
        "      'X',\n"
        "      'Y'\n"
        "    ]}}\n"
        "  ]}\n"
        "]"};

    check_form(arena, SCHEMA_FORM_INDENTED, row);
}

static const char *const invalid_schemas[][2] = {
    {"", "the text is empty"},
    {"'int' 'int'", "line 1"},
    {"5", "line 1: a type must be a name in quotes, an object or an array, not a number"},
    {"{}", "\"type\" is missing"},
    {"{'type':{'type':'int'}}", "\"type\" must be a string, not an object"},
    {RECORD("a.R", "\n" FIELD("f", "\n'Strng'")), "line 3, field `R.f`: unknown type `a.Strng`"},
    {RECORD("a.R", FIELD("f", "'b.R'")), "unknown type `b.R`"},
    {WITH_FIELD("'array','items':'int'"), "`array` is not a type by itself; declare it"},
    {"{'type':'union'}", "write a union as an array"},
    {"{'type':'map','items':'int'}", "\"values\" is missing"},
    {"{'type':'record','fields':[]}", "\"name\" is missing"},
    {"{'type':'record','name':'R'}", "type `R`: \"fields\" is missing"},
    {RECORD("1R", ""), "`1R` is not a valid name"},
    {RECORD("a.", ""), "`` is not a valid name"},
    {RECORD("a..R", ""), "`` is not a valid part of a namespace"},
    {RECORD("long", ""), "`long` is a primitive type"},
    {RECORD("R", "'int'"), "a field must be an object"},
    {RECORD("R", "{'type':'int'}"), "\"name\" is missing"},
    {RECORD("R", "{'name':'f'}"), "field `R.f`: \"type\" is missing"},
    {RECORD("R", FIELD("a-b", "'int'")), "`a-b` is not a valid field name"},
    {RECORD("R", FIELD("f", "'int'") "," FIELD("f", "'long'")), "the field `f` is declared twice"},
    {WITH_FIELD("'int','order':1"), "\"order\" must be"},
    {WITH_FIELD("'int','aliases':'g'"), "\"aliases\" must be an array"},
    {WITH_FIELD("'int','aliases':[1]"), "an alias must be a string"},
    {"{'type':'enum','name':'E'}", "\"symbols\" is missing"},
    {ENUM("E", "1"), "a symbol must be a string"},
    {ENUM("E", "'a b'"), "`a b` is not a valid symbol"},
    {ENUM("E", "'A','B','A'"), "the symbol `A` is declared twice"},
    {"{'type':'enum','name':'E','symbols':['A'],'default':'B'}", "`B` is not one of the symbols"},
    {FIXED("F", "4"), "\"size\" must be a number"},
    {FIXED("F", -1), "\"size\" must be an integer from 0"},
    {FIXED("F", 4.0), "\"size\" must be an integer from 0"},
    {FIXED("F", 2147483647), "\"size\" must be an integer from 0"},
    {"['int',['long']]", "a union cannot contain another union"},
    {WITH_FIELD("['int',{'type':'int','logicalType':'date'}]"),
     "field `R.f`: the union contains `int` twice"},
    {ARRAY("[" MAP("['F'," FIXED("F", 1) "]") "]"), "the union contains `F` twice"},
    {WITH_FIELD(FIXED("R", 1)), "`R` is already defined differently; rename it"},
    {WITH_FIELD("'double','default':'1x'"), "the default `1x` is not a number"},
    {WITH_FIELD("'double','default':'inf'"), "is not a number"},
    {WITH_FIELD("'double','default':'0x1'"), "is not a number"},
    {WITH_FIELD("'double','default':'1\\u0000'"), "is not a number"},
    {"[" RECORD("a.R", FIELD("f", "'a.F'") "," FIELD("g", FIXED(".F", 1)) "," FIELD(
                           "h", FIXED(".F", 1))) "," FIXED("a.F", 2) "]",
     "`F` has no namespace and is hidden"},
};

TEST(an_invalid_avro_schema_is_refused_with_its_place_and_cause)
{
    for (size_t i = 0; i < COUNT_OF(invalid_schemas); i++) {
        check_refusal(refuse(arena, invalid_schemas[i][0], (struct schema_source){0}),
                      ERR_MALFORMED, invalid_schemas[i][1]);
    }
}

TEST(only_new_avro_schemas_need_valid_defaults_and_ascii_names)
{
    static const char *const rows[][2] = {
        {RECORD("my-company.R", ""), "`my-company` is not a valid part of a namespace"},
        {RECORD("R", FIELD("gr\xc3\xb6sse", "'int'")), "is not a valid field name"},
        {"{'type':'fixed','name':'F','size':1,'aliases':['a-b']}", "`a-b` is not a valid alias"},
        {WITH_FIELD("'string','default':null"),
         "`R.f`: the default (null) is not a valid `string`"},
        {WITH_FIELD("['null','int'],'default':'null'"), "(a string) does not match any type"},
        {WITH_FIELD("'boolean','default':'true'"), "not a valid `boolean`"},
        {WITH_FIELD("'int','default':2147483648"), "not a valid `int`"},
        {WITH_FIELD("'long','default':1.0"), "not a valid `long`"},
        {WITH_FIELD("{'type':'bytes','logicalType':'decimal','precision':2},'default':0"),
         "not a valid `bytes`"},
        {WITH_FIELD(ARRAY("'int'") ",'default':[1,null]"), "not a valid `array`"},
        {WITH_FIELD(MAP("'int'") ",'default':[]"), "not a valid `map`"},
        {WITH_FIELD(RECORD("S", FIELD("a", "'int'")) ",'default':{}"), "not a valid `S`"},
        {WITH_FIELD("['R','null'],'default':{}"), "does not match any type"},
    };

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        check_refusal(refuse(arena, rows[i][0], (struct schema_source){0}), ERR_MALFORMED,
                      rows[i][1]);
        CHECK_OK(refuse(arena, rows[i][0], (struct schema_source){.is_stored = true}));
    }
}

TEST(a_repeated_avro_definition_must_be_equal)
{
    static const char *const variants[] = {
        ENUM("R", "'f'"),
        FIXED("R", 1),
        FIXED("R", 2),
        RECORD("R", FIELD("g", "'int'")),
        WITH_FIELD("'int'"),
        WITH_FIELD("'int','default':1"),
        WITH_FIELD("'int','default':2"),
        WITH_FIELD("'int','order':'ignore'"),
        WITH_FIELD("'int','x':1"),
        WITH_FIELD("'int','x':2"),
        WITH_FIELD("{'type':'int','x':1}"),
        WITH_FIELD(ARRAY("'R'")),
        WITH_FIELD(ARRAY(FIXED("F", 1))),
        WITH_FIELD("[" MAP("'int'") "]"),
        WITH_FIELD("[" MAP("'long'") "]"),
    };

    for (size_t i = 0; i < COUNT_OF(variants); i++) {
        struct schema_reference first = {BYTES("R"), parse(arena, variants[i])};

        for (size_t k = 0; k < COUNT_OF(variants); k++) {
            CHECK_ERR(refuse(arena, variants[k], SOURCE(first)), i == k ? OK : ERR_MALFORMED);
        }
    }
}

TEST(referenced_avro_types_are_printed_by_name_unless_resolved)
{
    struct schema_reference id = {BYTES("c.Id"), parse(arena, FIXED("c.Id", 2))};
    struct schema_reference a = {
        BYTES("A"),
        parse_with(arena, RECORD("A", FIELD("id", "'c.Id'") "," FIELD("e", ENUM("E", "'X'"))),
                   SOURCE(id))};
    struct schema_reference b = {
        BYTES("any name"),
        parse_with(arena, RECORD("B", FIELD("id", "'c.Id'") "," FIELD("e", ENUM("E", "'X'"))),
                   SOURCE(id))};
    const struct schema *events = parse_with(arena, "['A', 'B']", SOURCE(b, a));
    const char *resolved = "[" RECORD(
        "A", FIELD("id", "{'type':'fixed','name':'Id','namespace':'c','size':2}") "," FIELD(
                 "e", ENUM("E", "'X'"))) "," RECORD("B", FIELD("id",
                                                               "'c.Id'") "," FIELD("e", "'E'")) "]";

    CHECK_STR_EQ(print(arena, events, SCHEMA_FORM_STORED), "[\"A\",\"B\"]");
    CHECK_STR_EQ(print(arena, events, SCHEMA_FORM_NORMALIZED), "[\"A\",\"B\"]");
    CHECK_STR_EQ(print(arena, events, SCHEMA_FORM_RESOLVED), json_of(arena, resolved));
    CHECK_BYTES_EQ(avro_format.record_name(events, BYTES_NULL), BYTES_NULL);
    CHECK_BYTES_EQ(avro_format.record_name(parse(arena, RECORD("a.R", "")), BYTES_NULL),
                   BYTES("a.R"));
    /* An indirect reference is printed by name too, but a type inside a reference is not. */
    CHECK_STR_EQ(print(arena, parse_with(arena, "['c.Id','E']", SOURCE(a)), SCHEMA_FORM_STORED),
                 json_of(arena, "['c.Id'," ENUM("E", "'X'") "]"));
}

TEST(the_first_avro_reference_with_a_name_replaces_later_versions)
{
    struct schema_reference v1 = {BYTES("Id"), parse(arena, FIXED("Id", 1))};
    struct schema_reference v2 = {BYTES("Id"),
                                  parse(arena, RECORD("Id", FIELD("e", ENUM("E", "'X'"))))};
    struct schema_reference a = {BYTES("A"),
                                 parse_with(arena, RECORD("A", FIELD("id", "'Id'")), SOURCE(v2))};
    struct schema_reference b = {BYTES("B"),
                                 parse_with(arena, RECORD("B", FIELD("e", "'E'")), SOURCE(v2))};
    struct schema_reference renamed = {BYTES("Other"), v2.schema};
    struct schema_format other_format = {.name = "OTHER"};
    struct schema_reference other = {BYTES("x"), &(struct schema){.format = &other_format}};

    CHECK_STR_EQ(print(arena, parse_with(arena, "'A'", SOURCE(v1, a)), SCHEMA_FORM_RESOLVED),
                 json_of(arena, RECORD("A", FIELD("id", FIXED("Id", 1)))));
    check_refusal(refuse(arena, "'B'", SOURCE(v1, b)), ERR_MALFORMED,
                  "reference `B`, line 1, field `B.e`: unknown type `E`");
    check_refusal(refuse(arena, "'Id'", SOURCE(v1, renamed)), ERR_MALFORMED,
                  "two references define `Id` differently");
    check_refusal(refuse(arena, FIXED("Id", 3), SOURCE(v1)), ERR_MALFORMED,
                  "`Id` is already defined differently in a reference");
    check_refusal(refuse(arena, "'int'", SOURCE(other)), ERR_MALFORMED, "is not an Avro schema");
}

static void check_limit(struct arena *arena, const char *text, const char *reason)
{
    check_refusal(refuse(arena, text, (struct schema_source){0}), ERR_LIMIT, reason);
}

TEST(avro_schemas_have_limits_on_nesting_and_names)
{
    const char *array = "{'type':'array','items':";
    const char *deep = nested(arena, "[", "1", "]", SCHEMA_NESTING_MAX + 1);
    const char *name = nested(arena, "a", "a", "a", 512);
    /* Each record is used before its definition, so the stored form nests them. */
    const char *chain = RECORD("R#", FIELD("f", "['null','R>']"));
    const struct schema *s = parse(arena, series(arena, "[", chain, 128, "," FIXED("R129", 1) "]"));

    (void)parse(arena, print(arena, s, SCHEMA_FORM_STORED));
    check_limit(arena, series(arena, "[", chain, 129, "," FIXED("R130", 1) "]"),
                "more than 128 deep");
    (void)parse(arena, nested(arena, array, "'int'", "}", SCHEMA_NESTING_MAX));
    check_limit(arena, nested(arena, array, "'int'", "}", SCHEMA_NESTING_MAX + 1),
                "more than 128 deep");
    check_limit(arena, nested(arena, array, "'int'", "}", 10000), "");
    check_limit(arena, nested(arena, "{'type':'int','x':", deep, "}", 1), "\"x\" is nested more");
    check_limit(arena, nested(arena, "{'type':'fixed','size':1,'name':'", name, "'}", 1),
                "longer than 1024");
    check_limit(
        arena,
        nested(arena, "{'type':'fixed','size':1,'name':'F','namespace':'", name + 2, "'}", 1),
        "longer than 1024");
}

TEST(checking_an_avro_default_takes_bounded_time)
{
    const char *types =
        "[" RECORD("A", FIELD("x", "['A','B']")) "," RECORD("B", FIELD("x", "['A','B']")) "]";
    struct bytes text = arena_format(arena, WITH_FIELD("%s,'default':%s"), types,
                                     nested(arena, "{'x':", "1", "}", 60));

    check_limit(arena, terminated(arena, text), "the default is too complex");
    /* This default stands for 2^60 values. */
    (void)parse(
        arena,
        series(arena, "[" RECORD("R0", "") ",",
               RECORD("R#", FIELD("a", "'R<','default':{}") "," FIELD("b", "'R<','default':{}")),
               60, "]"));
}

TEST(avro_references_have_limits)
{
    enum { MANY = 4097 };
    struct schema_reference *many = ARENA_ARRAY(arena, struct schema_reference, MANY);
    struct schema_reference last = {BYTES("R0"), parse(arena, RECORD("R0", ""))};
    struct schema_source source = {.references = many, .reference_count = MANY};
    struct buf out;

    for (int i = 1; i <= SCHEMA_NESTING_MAX; i++) {
        struct bytes text =
            arena_format(arena, RECORD("R%d", FIELD("f", MAP(MAP(MAP("'R%d'"))))), i, i - 1);

        last = (struct schema_reference){arena_format(arena, "R%d", i),
                                         parse_with(arena, terminated(arena, text), SOURCE(last))};
    }
    check_refusal(refuse(arena, "'int'", SOURCE(last)), ERR_LIMIT, "references are nested");
    buf_init(&out, TEXT_BYTES_MAX);
    check_refusal(avro_format.print(last.schema, SCHEMA_FORM_RESOLVED, arena, &out), ERR_LIMIT,
                  "nested more than 512 deep");
    buf_deinit(&out);

    const struct schema *small = parse(arena, "'int'");

    for (int i = 0; i < MANY; i++) {
        many[i] = (struct schema_reference){arena_format(arena, "%05d", i), small};
    }
    check_refusal(refuse(arena, "'int'", source), ERR_LIMIT, "more than 4096");

    const struct schema *large = parse(arena, nested(arena, " ", "'int'", " ", 5000));

    for (int i = 0; i < MANY; i++) {
        many[i].schema = large;
    }
    check_refusal(refuse(arena, "'int'", source), ERR_LIMIT, "bytes together");
}

TEST(avro_parsing_and_printing_report_a_lack_of_memory)
{
    struct schema_reference id = {BYTES("Id"), parse(arena, FIXED("Id", 1))};
    struct schema_source source = SOURCE(id);
    const struct schema *s = NULL;
    enum err e = ERR_NOMEM;
    struct arena small;

    source.text = bytes_of(json_of(
        arena, RECORD("a.R", FIELD("f", "['Id'," ENUM("E", "'A'") "],'aliases':['g']") "," FIELD(
                                 "h", "'float','default':'1'"))));
    /* Grow the arena step by step, so that each allocation fails once. */
    for (size_t room = 0; e == ERR_NOMEM; room += 16) {
        init_small_arena(&small, room);
        e = avro_format.parse(&small, &source, &s);
        CHECK_EQ(e == ERR_NOMEM, small.exhausted);
        arena_deinit(&small);
    }
    CHECK_OK(e);
    CHECK_OK(avro_format.parse(arena, &source, &s));

    size_t len = strlen(print(arena, s, SCHEMA_FORM_NORMALIZED));
    struct buf out;

    for (size_t max = 1; max < len; max++) {
        buf_init(&out, max);
        CHECK_ERR(avro_format.print(s, SCHEMA_FORM_NORMALIZED, arena, &out), ERR_LIMIT);
        buf_deinit(&out);
    }
    arena_init(&small, 0);
    CHECK_ERR(avro_format.print(s, SCHEMA_FORM_STORED, &small, &out), ERR_NOMEM);
}
