/* tests/unit/avro_compare_test.c: compatibility of Avro schemas. */
#include "tests/unit/avro_support.h"

#define LIST(value) RECORD("L", FIELD("next", "['null','L']") "," FIELD("v", value))

static struct schema_comparison compare(struct arena *arena, const char *older, const char *newer,
                                        bool reader_is_newer)
{
    struct schema_comparison c = {.reader = parse(arena, reader_is_newer ? newer : older),
                                  .writer = parse(arena, reader_is_newer ? older : newer),
                                  .reader_is_newer = reader_is_newer};

    CHECK_OK(avro_format.compare(&c, arena));
    return c;
}

static const char *findings(struct arena *arena, const char *older, const char *newer,
                            bool reader_is_newer)
{
    struct schema_comparison c = compare(arena, older, newer, reader_is_newer);
    struct buf b;

    buf_init(&b, TEXT_BYTES_MAX);
    for (int32_t i = 0; i < c.finding_count; i++) {
        CHECK_OK(buf_add_format(&b, "%s%s %.*s %.*s", i > 0 ? "; " : "", c.findings[i].kind,
                                BYTES_ARG(c.findings[i].path),
                                BYTES_ARG(c.findings[i].description)));
    }
    return finish(arena, &b);
}

TEST(avro_promotes_numbers_upward_and_strings_to_and_from_bytes)
{
    static const struct {
        const char *type, *reads;
    } rows[] = {{"'null'", "x......."},  {"'boolean'", ".x......"}, {"'int'", "..x....."},
                {"'long'", "..xx...."},  {"'float'", "..xxx..."},   {"'double'", "..xxxx.."},
                {"'bytes'", "......xx"}, {"'string'", "......xx"}};

    for (size_t r = 0; r < COUNT_OF(rows); r++) {
        for (size_t w = 0; w < COUNT_OF(rows); w++) {
            const char *as_union = nested(arena, "[", rows[r].type, "]", 1);
            bool is_refused = rows[r].reads[w] == '.';

            CHECK_EQ(compare(arena, rows[w].type, rows[r].type, true).finding_count, is_refused);
            CHECK_EQ(compare(arena, rows[w].type, as_union, true).finding_count, is_refused);
        }
    }
}

static const struct {
    const char *older, *newer, *backward, *forward;
} changes[] = {
    {RECORD("R", ""), WITH_FIELD("['null','int'],'default':null"), "", ""},
    {RECORD("a.R", ""), RECORD("b.R", ""), "", ""},
    {"'long'", "{'type':'long','logicalType':'timestamp-millis'}", "", ""},
    {"['null','int']", "['int','null']", "", ""},
    {"[]", "'int'", "",
     "MISSING_UNION_BRANCH / the top-level type can be `int` in the new schema, but not in the old "
     "one"},
    {RECORD("R", ""), WITH_FIELD("['null','int']"),
     "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0 `f` was added without a default", ""},
    {WITH_FIELD("'int'"), RECORD("R", FIELD("g", "'int','aliases':['f','f']")), "",
     "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0 `f` was removed, but has no default in the old "
     "schema"},
    {RECORD("R", ""), WITH_FIELD("{'type':'enum','name':'E','symbols':['A'],'default':'A'}"),
     "TYPE_MISMATCH /fields/0/type `f` was added without a default (the enum's default does not "
     "apply to a missing field)",
     ""},
    {RECORD("R", FIELD("f", "'int'") "," FIELD("g", "'int','default':0")),
     WITH_FIELD("'int','aliases':['g']"),
     "AMBIGUOUS_FIELD_ALIAS /fields/0 `f` matches `f` in the old schema, and so its alias `g` is "
     "ambiguous",
     ""},
    {WITH_FIELD(ARRAY(MAP("'int'"))), WITH_FIELD(ARRAY(MAP("'long'"))), "",
     "TYPE_MISMATCH /fields/0/type/items/values `f[][]` changed from `int` to `long`, and the old "
     "schema cannot read the new values"},
    {WITH_FIELD("['int','null']"), WITH_FIELD("'int'"),
     "TYPE_MISMATCH /fields/0/type/1 `f` can be `null` in the old schema, but must be `int` in the "
     "new one",
     ""},
    {WITH_FIELD("['null','int','string']"), WITH_FIELD("['null','int']"),
     "MISSING_UNION_BRANCH /fields/0/type/2 `f` can be `string` in the old schema, but not in the "
     "new one",
     ""},
    {FIXED("T", 1), ENUM("T", ""),
     "TYPE_MISMATCH / the top-level type changed from `fixed` to `enum`, and the new schema cannot "
     "read the old values",
     "TYPE_MISMATCH / the top-level type changed from `fixed` to `enum`, and the old schema cannot "
     "read the new values"},
    {WITH_FIELD(FIXED("a.F", 1)),
     WITH_FIELD("{'type':'fixed','name':'a.G','size':2,'aliases':['F']}"),
     "FIXED_SIZE_MISMATCH /fields/0/type/size `f` changed its size from 1 to 2 bytes",
     "NAME_MISMATCH /fields/0/type/name `f` changed from `F` to `G`, and the old schema has no "
     "alias `a.G`; "
     "FIXED_SIZE_MISMATCH /fields/0/type/size `f` changed its size from 1 to 2 bytes"},
    {WITH_FIELD(ENUM("E", "'A','B'")), WITH_FIELD(ENUM("E", "'C','D','E','F','G','H','A'")),
     "MISSING_ENUM_SYMBOLS /fields/0/type/symbols `f` lost the symbol `B`, and the new enum has no "
     "default",
     "MISSING_ENUM_SYMBOLS /fields/0/type/symbols `f` gained the symbols `C`, `D`, `E`, `F`, `G`, "
     "..., and the old enum has no default"},
    {"{'type':'enum','name':'E','symbols':['A'],'default':'A'}", ENUM("E", "'A','B'"), "", ""},
    /* As in Java, an alias without a namespace does not work in a type that has one. */
    {FIXED("F", 1), "{'type':'fixed','name':'a.G','size':1,'aliases':['.F']}",
     "NAME_MISMATCH /name the top-level type changed from `F` to `G`, and the new schema has no "
     "alias `F`",
     "NAME_MISMATCH /name the top-level type changed from `F` to `G`, and the old schema has no "
     "alias `a.G`"},
    /* In unions, records are matched by name or alias, and their fields count. */
    {"[" RECORD("A", "") "]", "['null',{'type':'record','name':'B','fields':[],'aliases':['A']}]",
     "",
     "MISSING_UNION_BRANCH /0 the top-level type can be `null` in the new schema, but not in the "
     "old one; "
     "MISSING_UNION_BRANCH /1 the top-level type can be `B` in the new schema, but not in the old "
     "one"},
    {"[" RECORD("a.R", "") "]", "[" RECORD("a.R", FIELD("f", "'int'")) "," RECORD("b.R", "") "]",
     "", ""},
    {LIST("'int'"), LIST("'long'"), "",
     "TYPE_MISMATCH /fields/1/type `v` changed from `int` to `long`, and the old schema cannot "
     "read the new values"},
    /* A shared type is reported once, and also for each union that has it. */
    {RECORD("R",
            FIELD("a", "['null'," RECORD("S", "") "]") "," FIELD("b", "'S'") "," FIELD("c", "'S'")),
     RECORD("R", FIELD("a", "['null'," RECORD("S", FIELD("zip", "'int'")) "]") "," FIELD(
                     "b", "'S'") "," FIELD("c", "'S'")),
     "MISSING_UNION_BRANCH /fields/0/type/1 `a.zip` was added without a default; "
     "READER_FIELD_MISSING_DEFAULT_VALUE /fields/1/type/fields/0 `b.zip` was added without a "
     "default",
     ""},
};

TEST(an_avro_finding_names_the_field_and_the_change)
{
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        CHECK_STR_EQ(findings(arena, changes[i].older, changes[i].newer, true),
                     changes[i].backward);
        CHECK_STR_EQ(findings(arena, changes[i].older, changes[i].newer, false),
                     changes[i].forward);
    }
}

TEST(shared_avro_types_are_compared_once)
{
    const char *doubling = RECORD("R#", FIELD("a", "'R<'") "," FIELD("b", "['null','R<']"));
    const char *older = series(arena, "[" FIXED("R0", 1) ",", doubling, 50, "]");
    const char *newer = series(arena, "[" FIXED("R0", 2) ",", doubling, 50, "]");

    CHECK_EQ(compare(arena, older, older, true).finding_count, 0);
    CHECK_EQ(compare(arena, older, newer, true).finding_count, 51);
}

/* Quadratic work would exceed the limit of steps. */
TEST(wide_avro_records_and_unions_can_be_compared)
{
    const char *start = "{'type':'record','name':'R','fields':[";
    const char *ints = series(arena, start, FIELD("f#", "'int'"), 10000, "]}");
    const char *longs = series(arena, start, FIELD("f#", "'long'"), 10000, "]}");
    const char *branches = series(arena, "[", FIXED("n#.F", 1), 3000, "]");

    CHECK_EQ(compare(arena, ints, longs, true).finding_count, 0);
    CHECK_EQ(compare(arena, ints, longs, false).finding_count, SCHEMA_FINDINGS_MAX);
    CHECK_EQ(compare(arena, branches, branches, true).finding_count, 0);
}

TEST(an_avro_comparison_stops_at_its_limits)
{
    const char *link = RECORD("n#.R", FIELD("f", "'n>.R'"));
    /* Cycles of 40 and 41 records pass through 1,640 pairs before they repeat. */
    struct schema_comparison c = {
        .reader = parse(
            arena, series(arena, "[", link, 39, "," RECORD("n40.R", FIELD("f", "'n1.R'")) "]")),
        .writer = parse(
            arena, series(arena, "[", link, 40, "," RECORD("n41.R", FIELD("f", "'n1.R'")) "]"))};
    struct arena small;

    check_refusal(avro_format.compare(&c, arena), ERR_LIMIT, "too complex");
    c.reader =
        parse(arena, series(arena, "[", "{'type':'fixed','name':'a#.F','size':#}", 200, "]"));
    c.writer =
        parse(arena, series(arena, "[", "{'type':'fixed','name':'b#.F','size':#}", 200, "]"));
    check_refusal(avro_format.compare(&c, arena), ERR_LIMIT, "too complex");

    c.reader = parse(arena, LIST("'int'"));
    c.writer = parse(arena, LIST("'long'"));
    enum err e = ERR_NOMEM;

    for (size_t room = 0; e == ERR_NOMEM; room += 16) {
        init_small_arena(&small, room);
        e = avro_format.compare(&c, &small);
        CHECK_EQ(e == ERR_NOMEM, small.exhausted);
        arena_deinit(&small);
    }
    CHECK_OK(e);
    CHECK_EQ(c.finding_count, 1);
}
