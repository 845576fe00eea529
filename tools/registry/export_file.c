/* tools/registry/export_file.c: writes and reads a registry's backup.
 *
 * Each line is parsed by itself, so only one line's tree is in memory at a time.
 */
#include "tools/registry/export_file.h"

#include "base/text.h"

enum {
    FORMAT_VERSION = 1,
    LINE_BYTES_MAX = 64 << 20,
    SCRATCH_BYTES_MAX = 1 << 30,
    DEPTH_MAX = 300,
    PIECE_BYTES = 1 << 20
};

/* ---- writing ---- */

/* Returns the line with a scope's settings, or an empty text if there is nothing to save. */
static struct bytes scope_line(struct arena *arena, const struct registry_scope *scope)
{
    if (scope->config.at == NULL && scope->mode.at == NULL && scope->highest_id == 0) {
        return BYTES("");
    }
    struct registry_json json;
    struct json_out *o = registry_json_begin(&json);

    json_out_open(o, NULL, '{');
    json_out_string_member(o, "scope", scope->name);
    json_out_raw_member(o, "config", scope->config.at != NULL ? scope->config : BYTES("null"));
    json_out_nullable_member(o, "mode", scope->mode);
    if (scope->highest_id > 0) {
        json_out_int_member(o, "highestId", scope->highest_id);
    }
    json_out_close(o, '}');
    return registry_json_end(&json, arena);
}

static enum err add_line(const struct registry_contents *c, size_t index, struct arena *scratch,
                         struct buf *piece)
{
    arena_reset(scratch);
    struct bytes line =
        index < c->scope_count
            ? scope_line(scratch, registry_contents_scope_at(c, index))
            : registry_version_json(scratch, &registry_contents_at(c, index - c->scope_count)->v);

    if (scratch->exhausted) {
        return fail(ERR_NOMEM, "out of memory for a line");
    }
    TRY(buf_add(piece, line));
    return line.len > 0 ? buf_add_u8(piece, '\n') : OK;
}

enum err export_file_write(const struct registry_contents *contents,
                           enum err (*emit)(void *context, struct bytes piece), void *context)
{
    struct arena scratch;
    struct buf piece;

    arena_init(&scratch, SCRATCH_BYTES_MAX);
    buf_init(&piece, PIECE_BYTES + LINE_BYTES_MAX);
    enum err e = buf_add_format(&piece, "{\"weirSchemaExport\":%d}\n", FORMAT_VERSION);
    for (size_t i = 0; e == OK && i < contents->scope_count + contents->count; i++) {
        e = add_line(contents, i, &scratch, &piece);
        if (e == OK && piece.len >= PIECE_BYTES) {
            e = emit(context, buf_view(&piece));
            buf_reset(&piece);
        }
    }
    e = e == OK ? buf_add(&piece, BYTES("{\"end\":true}\n")) : e;
    e = e == OK ? emit(context, buf_view(&piece)) : e;
    buf_deinit(&piece);
    arena_deinit(&scratch);
    return e;
}

/* ---- reading ---- */

enum place { BEFORE_HEADER, IN_BODY, AFTER_END };

static bool is_absent_or(const struct json_node *node, enum json_kind kind)
{
    return node == NULL || node->kind == JSON_KIND_NULL || node->kind == kind;
}

static enum err read_scope(const struct json_node *json, struct registry_contents *c)
{
    const struct json_node *config = json_tree_get(json, "config"),
                           *mode = json_tree_get(json, "mode"),
                           *highest = json_tree_get(json, "highestId");
    struct bytes name = json_tree_string(json_tree_get(json, "scope"));
    struct registry_scope *scope;
    int32_t highest_id = 0;

    if (name.at == NULL || !is_absent_or(config, JSON_KIND_OBJECT) ||
        !is_absent_or(mode, JSON_KIND_STRING) ||
        (highest != NULL && !registry_json_number(highest, 0, &highest_id))) {
        return fail(ERR_MALFORMED, "`scope`, `config`, `mode` or `highestId` has the wrong type");
    }
    TRY(registry_contents_add_scope(c, name, &scope));
    if (config != NULL && config->kind == JSON_KIND_OBJECT) {
        scope->config = registry_json_print(&c->arena, config);
    }
    scope->mode = arena_copy(&c->arena, json_tree_string(mode));
    scope->highest_id = registry_scope_is_context(scope) ? MAX(scope->highest_id, highest_id) : 0;
    return c->arena.exhausted ? fail(ERR_NOMEM, "out of memory for a setting") : OK;
}

static enum err read_line(struct arena *scratch, struct bytes line, enum place *place,
                          struct registry_contents *c)
{
    const struct json_tree_options options = {.bytes_max = LINE_BYTES_MAX,
                                              .depth_max = DEPTH_MAX,
                                              .rejects_duplicates = true,
                                              .borrows_text = true};
    const struct json_node *json = NULL;
    enum err e = json_tree_parse(scratch, line, &options, &json);
    struct registry_version v;
    int32_t format = 0;

    if (*place == BEFORE_HEADER && e != ERR_NOMEM) {
        *place = IN_BODY;
        if (e != OK || !registry_json_number(json_tree_get(json, "weirSchemaExport"), 1, &format)) {
            return fail(
                ERR_MALFORMED,
                "this is not a file from 'weir schema export', with one JSON object per line; "
                "register a single schema with 'weir schema add'");
        }
        return format == FORMAT_VERSION
                   ? OK
                   : fail(ERR_MALFORMED, "the file has format %d; use a newer weir", format);
    }
    if (e == ERR_MALFORMED) {
        return fail(e, "the file is truncated or damaged (in this line, at %s)", err_reason());
    }
    TRY(e);
    if (*place == AFTER_END) {
        return fail(ERR_MALFORMED, "there is more after the end of the export");
    }
    if (json_tree_get(json, "end") != NULL) {
        *place = AFTER_END;
        return OK;
    }
    if (json_tree_get(json, "scope") != NULL) {
        return read_scope(json, c);
    }
    TRY(registry_version_read(&c->arena, json, &v));
    return registry_contents_add(c, &v);
}

enum err export_file_read(struct bytes text, struct registry_contents *contents)
{
    const char *wide = text_wide_encoding(text);
    enum place place = BEFORE_HEADER;
    struct arena scratch;
    enum err e = OK;
    size_t number = 0;

    if (wide != NULL) {
        return fail(ERR_MALFORMED, "the file is %s: save it as UTF-8", wide);
    }
    if (bytes_starts_with(text, BYTES("\x1f\x8b"))) {
        return fail(ERR_MALFORMED, "the file is compressed with gzip: decompress it first");
    }
    arena_init(&scratch, SCRATCH_BYTES_MAX);
    for (struct bytes rest = text_without_mark(text); e == OK && rest.len > 0; number++) {
        struct bytes line = bytes_trim(bytes_take_until(&rest, '\n'));

        arena_reset(&scratch);
        e = line.len == 0 ? OK : read_line(&scratch, line, &place, contents);
    }
    arena_deinit(&scratch);
    if (e != OK) {
        return fail(e == ERR_EXISTS ? ERR_MALFORMED : e, "line %zu: %s", number, err_reason());
    }
    return place == AFTER_END
               ? OK
               : fail(ERR_MALFORMED, place == IN_BODY
                                         ? "the file is truncated: its last line is missing"
                                         : "the file is empty");
}
