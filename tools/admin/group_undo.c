/* tools/admin/group_undo.c: the file that undoes a seek.
 *
 * WHY      A seek to the wrong place loses where everybody was, and nothing else knows it.
 * FORMAT   tools/admin/group_plan.h. Names that are not known are refused.
 * OWNER    The command's arena.
 * FAILURE  The file is written and synced before anything is committed. If the working directory is read-only it goes
 *          below the home directory, and if that fails too, its lines go to standard error.
 * LIMITS   UNDO_BYTES_MAX.
 */
#include "tools/admin/group_plan.h"

#include "base/json/json_out.h"
#include "base/json/json_tree.h"
#include "base/text.h"
#include "protocol/message_json.h"
#include "tools/cli/cli_position.h"
#include "tools/cli/data_folder.h"

enum { UNDO_BYTES_MAX = 256 << 20, NAME_BYTES = 100, DEPTH_MAX = 16 };

/* ---- writing ---- */

static enum err add_line(struct arena *arena, struct buf *out, struct bytes group,
                         const struct group_move *m)
{
    struct json_out o = {.buf = out, .style = JSON_TEXT_JACKSON};
    bool is_text = text_is_utf8(m->old_metadata);

    json_out_open(&o, NULL, '{');
    json_out_string_member(&o, "group", group);
    json_out_string_member(&o, "topic", m->topic);
    json_out_int_member(&o, "partition", m->partition);
    if (m->old < 0) {
        json_out_null_member(&o, "offset");
    } else {
        json_out_int_member(&o, "offset", m->old);
    }
    json_out_string_member(&o, is_text ? "metadata" : "metadata_base64",
                           is_text ? m->old_metadata : base64_encode(arena, m->old_metadata));
    json_out_close(&o, '}');
    if (o.err != OK || !text_is_utf8(group) || !text_is_utf8(m->topic)) {
        return fail(ERR_NOMEM, "the commit of %.*s[%d] cannot be written as JSON",
                    BYTES_ARG(m->topic), m->partition);
    }
    return buf_add_u8(out, '\n');
}

/* "weir-undo-billing-2026-11-22T08-00-01-500Z.jsonl": what a file name may not hold becomes '_'. */
static struct bytes name_of(struct cli *c, struct bytes group)
{
    char moment[MOMENT_TEXT_BYTES], plain[NAME_BYTES];
    size_t len = MIN(group.len, sizeof(plain));

    moment_text(env_wall_ms(c->env), moment);
    for (char *at = moment; *at != 0; at++) {
        *at = *at == ':' || *at == '.' ? '-' : *at;
    }
    for (size_t i = 0; i < len; i++) {
        char ch = (char)group.at[i];
        bool good = (ch >= 'a' && ch <= 'z') || (ch >= 'A' && ch <= 'Z') ||
                    (ch >= '0' && ch <= '9') || ch == '-' || ch == '_' || ch == '.';
        plain[i] = good ? ch : '_';
    }
    return arena_format(c->arena, "weir-undo-%.*s-%s.jsonl", (int)len, plain, moment);
}

/* Writes the file below the home directory; *name becomes its full path. */
static enum err write_at_home(struct cli *c, struct bytes *name, struct bytes content)
{
    struct bytes folder = home_folder(c, "undo");

    if (folder.at == NULL) {
        return fail(ERR_NOT_FOUND, "there is no home directory");
    }
    *name = arena_format(c->arena, "%.*s/%.*s", BYTES_ARG(folder), BYTES_ARG(*name));
    TRY(create_folders(c, folder));
    return write_new_file(c, *name, content);
}

enum err group_undo_write(struct cli *c, const struct group_plan *p, struct bytes *name)
{
    struct buf text;
    enum err e = OK;

    buf_init(&text, UNDO_BYTES_MAX);
    for (int32_t i = 0; i < p->count && e == OK; i++) {
        e = add_line(c->arena, &text, p->group, &p->moves[i]);
    }
    *name = name_of(c, p->group);
    if (e == OK && write_new_file(c, *name, buf_view(&text)) != OK &&
        write_at_home(c, name, buf_view(&text)) != OK) {
        *name = BYTES("FILE");
        (void)fprintf(stderr,
                      "cannot write an undo file here or in the home directory; to undo, save "
                      "these lines as FILE:\n%.*s",
                      BYTES_ARG(buf_view(&text)));
    }
    buf_deinit(&text);
    return e;
}

/* ---- reading ---- */

static enum err take_text(const char *name, const struct json_node *from, struct bytes *out)
{
    *out = json_tree_string(from);
    return out->at == NULL ? fail(ERR_MALFORMED, "\"%s\" must be a string", name) : OK;
}

static enum err take_field(struct arena *arena, const char *name, const struct json_node *from,
                           struct bytes *group, struct group_move *m)
{
    if (strcmp(name, "group") == 0) {
        return take_text(name, from, group);
    }
    if (strcmp(name, "topic") == 0) {
        return take_text(name, from, &m->topic);
    }
    if (strcmp(name, "metadata") == 0) {
        return take_text(name, from, &m->to_metadata);
    }
    if (strcmp(name, "metadata_base64") == 0) {
        TRY(take_text(name, from, &m->to_metadata));
        return base64_decode(arena, m->to_metadata, &m->to_metadata);
    }
    bool partition = strcmp(name, "partition") == 0;
    if (!partition && strcmp(name, "offset") != 0) {
        return fail(ERR_MALFORMED, "unknown field \"%s\"", name);
    }
    if (!partition && from->kind == JSON_KIND_NULL) {
        m->to = -1;
        return OK;
    }
    int64_t n = 0;
    if (!from->is_integer || !json_tree_to_i64(from, &n) || n < 0 || (partition && n > INT32_MAX)) {
        return fail(ERR_MALFORMED, "\"%s\" is not a valid number", name);
    }
    m->partition = partition ? (int32_t)n : m->partition;
    m->to = partition ? m->to : n;
    return OK;
}

static enum err take_line(struct arena *arena, struct bytes line, struct group_plan *out)
{
    struct group_move m = {.partition = -1,
                           .leader = CLIENT_ANY_BROKER,
                           .old = -1,
                           .to = -1,
                           .start = -1,
                           .end = -1,
                           .to_metadata = BYTES("")};
    struct bytes group = BYTES_NULL;
    const struct json_tree_options options = {.bytes_max = UNDO_BYTES_MAX,
                                              .depth_max = DEPTH_MAX,
                                              .rejects_duplicates = true,
                                              .borrows_text = true};
    const struct json_node *tree = NULL;
    enum err e = json_tree_parse(arena, line, &options, &tree);

    if (e != OK || tree->kind != JSON_KIND_OBJECT) {
        return e == ERR_NOMEM ? e : fail(ERR_MALFORMED, "not a JSON object");
    }
    for (int32_t i = 0; i < tree->count; i++) {
        TRY(take_field(arena, cli_cstr(arena, tree->members[i].name), &tree->members[i].value,
                       &group, &m));
    }
    if (group.at == NULL || m.topic.at == NULL || m.partition < 0) {
        return fail(ERR_MALFORMED, "group, topic and partition are required");
    }
    if (out->count > 0 && !bytes_equal(group, out->group)) {
        return fail(ERR_MALFORMED, "the file contains more than one group");
    }
    out->group = group;
    return group_plan_add(arena, out, &m);
}

enum err group_undo_read(struct cli *c, struct bytes name, struct group_plan *out)
{
    struct bytes text;

    TRY(read_whole_file(c, name, UNDO_BYTES_MAX, &text));
    const char *wide = text_wide_encoding(text);
    if (wide != NULL) {
        return fail(ERR_MALFORMED, "the input is %s: save it as UTF-8", wide);
    }
    text = text_without_mark(text);
    for (int number = 1; text.len > 0; number++) {
        struct bytes line = bytes_trim(bytes_take_until(&text, '\n'));
        enum err e = line.len == 0 ? OK : take_line(c->arena, line, out);
        if (e != OK) {
            struct bytes why = arena_format(c->arena, "%s", err_reason());
            return fail(e, "line %d: %.*s", number, BYTES_ARG(why));
        }
    }
    return out->count > 0 ? OK : fail(ERR_MALFORMED, "the file is empty");
}
