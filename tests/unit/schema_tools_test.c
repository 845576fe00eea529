/* tests/unit/schema_tools_test.c: the parts of `weir schema` that do no I/O. */
#include "base/mem.h"
#include "protocol/registry/client/copy_plan.h"
#include "tests/harness/test.h"
#include "tools/cli/client_settings.h"
#include "tools/registry/export_file.h"
#include "tools/registry/line_diff.h"
#include "tools/registry/registry_address.h"
#include "tools/registry/schema_file.h"
#include "tools/registry/schema_type.h"

enum { MEMORY_BYTES = 64 << 20 };

#define HEADER "{'weirSchemaExport':1}\n"
#define END    "{'end':true}\n"

/* The tests write ' for ". */
static struct bytes quoted(struct arena *arena, const char *text)
{
    size_t len = strlen(text);
    uint8_t *copy = arena_alloc(arena, len);

    for (size_t i = 0; i < len; i++) {
        copy[i] = text[i] == '\'' ? '"' : (uint8_t)text[i];
    }
    return (struct bytes){copy, len};
}

static bool has(const char *text, const char *part)
{
    return strstr(text, part) != NULL;
}

/* ---- differences ---- */

enum { LETTERS_MAX = 5 };

/* One letter per line. `code` is read in base 3 without a zero digit, so each number is another text. */
static struct bytes text_of(struct arena *arena, int code)
{
    struct bytes text = BYTES("");

    for (; code > 0; code = (code - 1) / 3) {
        text = arena_format(arena, "%.*s%c\n", BYTES_ARG(text), 'a' + (code - 1) % 3);
    }
    return text;
}

static int longest_common(struct bytes a, struct bytes b)
{
    int table[LETTERS_MAX + 1][LETTERS_MAX + 1] = {{0}};

    for (size_t i = 0; i < a.len / 2; i++) {
        for (size_t j = 0; j < b.len / 2; j++) {
            table[i + 1][j + 1] = a.at[2 * i] == b.at[2 * j]
                                      ? table[i][j] + 1
                                      : MAX(table[i][j + 1], table[i + 1][j]);
        }
    }
    return table[a.len / 2][b.len / 2];
}

/* Checks that the difference spells both texts, and returns the number of unchanged lines. */
static int check_diff(struct arena *arena, struct bytes a, struct bytes b)
{
    struct line_diff diff = {0};
    int same = 0;

    CHECK_OK(line_diff_make(arena, a, b, &diff));
    CHECK_EQ(diff.has_changes, !bytes_equal(a, b));
    for (int32_t i = 0; i < diff.count; i++) {
        const struct diff_line *l = &diff.lines[i];

        CHECK((l->change == '+' || bytes_starts_with(a, l->text)) &&
              (l->change == '-' || bytes_starts_with(b, l->text)));
        a = bytes_slice(a, l->change == '+' ? 0 : l->text.len + 1, a.len);
        b = bytes_slice(b, l->change == '-' ? 0 : l->text.len + 1, b.len);
        same += l->change == ' ';
    }
    CHECK(a.len == 0 && b.len == 0);
    return same;
}

TEST(schema_tools_the_difference_of_all_short_texts_is_a_shortest_one)
{
    enum { TEXTS = 121 }; /* the number of texts with up to four lines */

    for (int i = 0; i < TEXTS * TEXTS; i++) {
        struct bytes a = text_of(arena, i / TEXTS), b = text_of(arena, i % TEXTS);

        CHECK_EQ(check_diff(arena, a, b), longest_common(a, b));
        arena_reset(arena);
    }
}

TEST(schema_tools_too_many_changes_give_a_valid_difference_that_replaces_the_middle)
{
    struct buf a, b;

    buf_init(&a, MEMORY_BYTES);
    buf_init(&b, MEMORY_BYTES);
    for (int i = 0; i <= LINE_DIFF_EDITS_MAX / 2; i++) {
        CHECK_OK(buf_add_format(&a, "same\na%d\n", i));
        CHECK_OK(buf_add_format(&b, "same\nb%d\n", i));
    }
    CHECK_EQ(check_diff(arena, buf_view(&a), buf_view(&b)), 1);
    buf_deinit(&a);
    buf_deinit(&b);
}

/* ---- schema files ---- */

TEST(schema_tools_tell_the_language_of_a_file_or_say_why_not)
{
    static const char *const cases[][3] = {
        {"a.AVSC", "{'type':'string'}", "AVRO"},
        {"a.json", "\xef\xbb\xbf// note\r\n{'type':'record','title':'x','fields':[]}", "AVRO"},
        {"-", "['null','string']", "AVRO"},
        {"-", "{'type':'array','items':'long'}", "AVRO"},
        {"-", "{'type':'array','items':{'type':'integer'}}", "JSON"},
        {"-", "{'$schema':'x'}", "JSON"},
        {"-", "{'type':['null','string']}", "JSON"},
        {"-", "/* { */ syntax = 'proto3';", "PROTOBUF"},
        {"-", "{'type':'string'}", "--type avro"},
        {"a.json", "{\n'type':", "line 2"},
        {"a.json", "{'schema':'x'}", "jq -r .schema"},
        {"a.avdl", "record A {}", "IDL"},
        {"a.json", "```json\n{}\n```", "Markdown"},
        {"a.yaml", "type: object", "YAML"},
        {"a.proto", "// nothing /*", "only comments"},
        {"a.proto", " \r\n", "empty"},
        {"a.avsc", "\xff\xfe{", "UTF-16"},
        {"a.avsc", "{\n'doc':'caf\xe9'}", "line 2 has a character that is not UTF-8"}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes text = quoted(arena, cases[i][1]);
        const struct schema_format *format = NULL;
        enum err e = schema_type_check_text(&text);

        e = e == OK ? schema_type_detect(arena, bytes_of(cases[i][0]), text, &format) : e;
        const char *got = e == OK ? format->name : err_reason();
        CHECK_SAYS(has(got, cases[i][2]) &&
                       (e == OK) == (schema_format_named(bytes_of(cases[i][2])) != NULL),
                   "%s: %s", cases[i][1], got);
    }
}

TEST(schema_tools_inside_a_broker_use_no_url_and_no_file)
{
    char messages[512] = "";
    const struct cli_embedding embedding = {.err = fmemopen(messages, sizeof(messages), "w")};
    struct cli *c = mem_zalloc(1, sizeof(*c));
    struct registry_address address;
    struct registry_client *r = NULL;

    c->arena = arena;
    c->embedding = &embedding;
    c->values[c->value_count++] =
        (struct cli_value){CLI_OPT_REGISTRY, BYTES("registry"), BYTES("http://registry")};
    CHECK_OK(client_settings_add(c, BYTES("schema.registry.url"), BYTES("http://registry")));
    CHECK_EQ(registry_address_of_command(c, &address), CLI_OK);
    CHECK_EQ(address.url_count, 0);
    address.url_count = 1; /* with no URL, so that a failure of this check contacts nothing */
    CHECK_EQ(registry_connect_at(c, &address, &r), CLI_USAGE);
    CHECK_EQ(schema_files_load(&(struct schema_files){.cli = c}, BYTES("a"), BYTES("missing.avsc")),
             CLI_USAGE);
    CHECK_EQ(fclose(embedding.err), 0);
    CHECK(has(messages, "another schema registry") && has(messages, "from a file"));
    mem_free(c);
}

/* ---- backups ---- */

static enum err append(void *buf, struct bytes piece)
{
    return buf_add(buf, piece);
}

static enum err load(struct registry_contents *c, const char *file)
{
    registry_contents_init(c, 1);
    return export_file_read(quoted(&c->arena, file), c);
}

static const char backup[] = HEADER
    "{'scope':'','config':{'compatibilityLevel':'FULL'},'mode':'READONLY','highestId':9}\n"
    "{'scope':'b','config':null,'mode':'READONLY'}\n"
    "{'scope':':.c:','config':null,'mode':null,'highestId':1}\n"
    "{'subject':'b','version':3,'id':2,'guid':'g','deleted':true,'schemaType':'AVRO',"
    "'references':[{'name':'A','subject':'a','version':1}],'metadata':{'tags':{}},'ruleSet':{},'"
    "schema':'[\\'A\\']'}\n"
    "{'subject':'a','version':1,'id':5,'deleted':true,'schemaType':'AVRO',"
    "'schema':'{\\'type\\':\\'fixed\\',\\'name\\':\\'A\\',\\'size\\':1}'}\n"
    "{'subject':':.c:a','version':1,'id':1,'schemaType':'JSON','schema':'{}'}\n" END;

TEST(schema_tools_read_a_backup_as_written_and_refuse_a_truncated_one)
{
    struct registry_contents whole, part;
    struct buf file;

    buf_init(&file, MEMORY_BYTES);
    CHECK_OK(load(&whole, backup));
    CHECK_OK(export_file_write(&whole, append, &file));
    CHECK_BYTES_EQ(buf_view(&file), quoted(&whole.arena, backup));
    for (size_t len = 0; len + 1 < file.len; len++) {
        registry_contents_init(&part, 1);
        CHECK_ERR(export_file_read(bytes_slice(buf_view(&file), 0, len), &part), ERR_MALFORMED);
        registry_contents_deinit(&part);
    }
    registry_contents_deinit(&whole);
    buf_deinit(&file);
}

TEST(schema_tools_a_damaged_backup_is_refused_with_its_line)
{
    static const char *const cases[][2] = {
        {"{'type':'string'}", "line 1: this is not a file from"},
        {"{'weirSchemaExport':2}", "newer weir"},
        {"\x1f\x8b\x08", "gzip"},
        {HEADER END END, "line 3: there is more"},
        {HEADER "{'scope':1}\n" END, "line 2: `scope`"},
        {HEADER "{'subject':'a','version':1,'id':1}\n" END, "`schema` is missing"},
        {HEADER "{'subject':'a','version':1,'schema':''}\n" END,
         "lacks its subject, version or id"},
        {HEADER "{'subject':'a','version':'1','id':1,'schema':''}\n" END, "not a number"},
        {HEADER "{'subject':'a','version':1,'id':1,'schema':{}}\n" END, "`schema` is not a string"},
        {HEADER "{'subject':'a','version':1,'id':1,'schema':'','references':[1]}\n" END,
         "a reference lacks"},
        {HEADER "{'subject':'a','version':1,'id':1,'schema':''}\r\n\r\n{'subject':'a','version':1,'"
                "id':2,'schema':''}\n" END,
         "line 4: version 1 of a appears twice"}};
    struct registry_contents c;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_ERR(load(&c, cases[i][0]), ERR_MALFORMED);
        CHECK_SAYS(has(err_reason(), cases[i][1]), "%s: %s", cases[i][0], err_reason());
        registry_contents_deinit(&c);
    }
}

/* ---- plans ---- */

struct fixture {
    struct registry_contents from, to;
    struct copy_plan plan;
};

static void make_plan(struct fixture *f, const char *from, const char *to)
{
    CHECK_OK(load(&f->from, from));
    CHECK_OK(load(&f->to, to));
    f->plan = (struct copy_plan){.arena = &f->to.arena, .from = &f->from, .to = &f->to};
    CHECK_OK(copy_plan_versions(&f->plan));
    CHECK_OK(copy_plan_settings(&f->plan));
}

static void end_plan(struct fixture *f)
{
    registry_contents_deinit(&f->from);
    registry_contents_deinit(&f->to);
}

TEST(schema_tools_plan_references_first_and_keep_the_global_mode)
{
    struct fixture f;

    make_plan(&f, backup, HEADER "{'scope':'','mode':'READWRITE'}\n" END);
    CHECK(f.plan.addition_count == 3 && f.plan.deletion_count == 2 && f.plan.settings_count == 2);
    CHECK_BYTES_EQ(f.plan.additions[2].v->subject, BYTES("b"));
    CHECK_BYTES_EQ(f.plan.deletions[0].v->subject, BYTES("b"));
    CHECK_BYTES_EQ(f.plan.scopes[0].config, BYTES("{\"compatibility\":\"FULL\"}"));
    CHECK_BYTES_EQ(f.plan.scopes[0].new_mode, BYTES("READWRITE"));
    CHECK(f.plan.scopes[0].reserved_id == 9 && f.plan.scopes[2].reserved_id == 0);
    CHECK(f.plan.scopes[0].is_unlocked && !f.plan.scopes[1].is_unlocked &&
          f.plan.scopes[2].is_unlocked);
    end_plan(&f);

    make_plan(&f, backup, backup);
    CHECK(f.plan.present_count == 3 &&
          f.plan.addition_count + f.plan.deletion_count + f.plan.settings_count == 0);
    CHECK(!f.plan.scopes[0].is_unlocked);
    end_plan(&f);
}

TEST(schema_tools_see_no_conflict_in_another_notation)
{
    static const struct {
        const char *existing;
        size_t conflicts;
    } cases[] = {{"{'subject':'a','version':1,'id':1,'schema':'{\\'type\\': \\'int\\'}'}", 0},
                 {"{'subject':'b','version':1,'id':1,'schema':'\\'int\\''}", 0},
                 {"{'subject':':.c:a','version':1,'id':1,'schema':'\\'long\\''}", 0},
                 {"{'subject':'b','version':1,'id':1,'deleted':true,'schema':'\\'long\\''}", 1},
                 {"{'subject':'b','version':1,'id':1,'schemaType':'JSON','schema':'\\'int\\''}", 1},
                 {"{'subject':'b','version':1,'id':1,'schema':'broken'}", 1},
                 {"{'subject':'a','version':1,'id':2,'schema':'\\'int\\''}", 1}};
    struct fixture f;
    char file[256];

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        (void)snprintf(file, sizeof(file), HEADER "%s\n" END, cases[i].existing);
        make_plan(&f, HEADER "{'subject':'a','version':1,'id':1,'schema':'\\'int\\''}\n" END, file);
        CHECK_SAYS(f.plan.conflicts.count == cases[i].conflicts, "%s", cases[i].existing);
        end_plan(&f);
    }
}

TEST(schema_tools_references_that_form_a_cycle_do_not_stop_a_plan)
{
    struct fixture f;

    make_plan(&f,
              HEADER
              "{'subject':'a','version':1,'id':1,'references':[{'name':'b','subject':'b','version':"
              "-1}],'schema':''}\n"
              "{'subject':'b','version':1,'id':2,'references':[{'name':'a','subject':'a','version':"
              "1}],'schema':''}\n" END,
              HEADER END);
    CHECK_EQ(f.plan.addition_count, 2);
    end_plan(&f);
}
