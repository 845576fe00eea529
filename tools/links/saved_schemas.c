/* tools/links/saved_schemas.c: computes the lines of FILE.schemas on either cluster, with one look-up for each id.
 *
 * GUIDs and ids from a cluster's range are unique, so such a schema only has to exist.
 */
#include "tools/links/saved_schemas.h"

#include "base/durable_file.h"
#include "protocol/registry/client/schema_fetch.h"
#include "protocol/registry/schema_id_range.h"
#include "protocol/registry/wire_format.h"
#include "tools/cli/cli_internal.h"
#include "tools/links/saved_file.h"
#include "tools/records/record_json.h"
#include "tools/registry/registry_client.h"

enum { SCRATCH_BYTES_MAX = 1 << 30, LINES_BYTES_MAX = 256 << 10 };

struct survey {
    struct cli *cli;
    struct bytes topic;
    bool compares;
    struct registry_client *registry; /* NULL until a record has an id */
    struct arena scratch;
    struct buf lines, saved; /* from this registry, and from FILE.schemas */
    uint64_t hash;           /* of the current schema */
};

static bool contains(const struct buf *lines, struct bytes text)
{
    return lines->len > 0 && memmem(lines->at, lines->len, text.at, text.len) != NULL;
}

static enum err hash_reference(void *survey, struct bytes context, const struct schema_link *link,
                               struct schema_text *out)
{
    struct survey *s = survey;
    struct schema_fetcher fetcher = {.registry = s->registry, .arena = &s->scratch};

    TRY(schema_fetch_reference(&fetcher, context, link, out));
    s->hash = bytes_hash(out->text, s->hash);
    return OK;
}

/* Sets s->hash for the schema that a GET of `target` returns. */
static enum err hash_schema(struct survey *s, struct bytes target)
{
    struct registry_call call = {.method = "GET", .target = target};
    struct registry_version version;
    struct schema_text text;
    const struct schema *parsed;

    if (s->registry == NULL && registry_connect(s->cli, &s->registry) != CLI_OK) {
        return fail(ERR_UNSUPPORTED, "the schema registry could not be opened");
    }
    s->hash = 0;
    TRY(registry_send(s->registry, &s->scratch, &call));
    if (schema_fetch_is_absent(&call)) {
        return OK;
    }
    TRY(registry_expect_ok(s->registry, &call, target));
    TRY(registry_version_read(&s->scratch, call.json, &version));
    TRY(registry_version_text(&version, &text));
    s->hash = bytes_hash(version.text, bytes_hash(version.type, 0));
    return schema_resolve(&s->scratch, &text, &(struct schema_finder){hash_reference, s}, &parsed);
}

/* Returns what is wrong with the current schema, or NULL. `name` is the part of `line` before the hash. */
static const char *objection(const struct survey *s, const struct wire_field *field,
                             struct bytes name, struct bytes line)
{
    if (!s->compares || contains(&s->saved, line)) {
        return NULL;
    }
    if (s->hash == 0) {
        return "is missing here; copy it with 'weir schema export' and 'weir schema import'";
    }
    if (field->has_guid || schema_id_is_from_range(field->id)) {
        return NULL;
    }
    return contains(&s->saved, name)
               ? "means another schema here; encode the records again with this cluster's ids"
               : "cannot be compared without the .schemas file that 'weir link reverse' wrote";
}

static enum err visit_field(struct survey *s, const struct record_json *r, bool is_key)
{
    const struct bytes header =
        is_key ? BYTES(WIRE_FORMAT_KEY_HEADER) : BYTES(WIRE_FORMAT_VALUE_HEADER);
    const struct bytes data = is_key ? r->key : r->value;
    const char *side = is_key ? "key" : "value";
    struct record framed = {.value = data};
    struct wire_field field;
    char id[UUID_DASHED_BYTES + 1] = "";

    for (int32_t i = 0; i < r->header_count; i++) {
        if (bytes_equal(r->headers[i].key, header)) {
            framed.value = r->headers[i].value.at != NULL ? r->headers[i].value : data;
        }
    }
    if (!wire_format_find(&framed, false, &field) || (!field.has_guid && field.id <= 0)) {
        return OK;
    }
    if (field.has_guid) {
        (void)uuid_dashed_text(field.guid, id);
    } else {
        (void)snprintf(id, sizeof(id), "%d", field.id);
    }
    const struct bytes name = arena_format(&s->scratch, "%s %s ", side, id);

    TRY(name.at == NULL ? fail(ERR_NOMEM, "out of memory") : OK);
    if (contains(&s->lines, name)) {
        return OK;
    }
    TRY(hash_schema(s,
                    arena_format(&s->scratch, "/schemas/%s/%s?subject=%.*s-%s",
                                 field.has_guid ? "guids" : "ids", id, BYTES_ARG(s->topic), side)));
    bool may_be_lost = false;

    /* An unknown id is taken for binary data, unless the old primary may have lost its schema. Then the line matches no registry. */
    if (!s->compares && s->hash == 0) {
        TRY(registry_has_reservation(s->registry, &s->scratch, &may_be_lost));
    }
    const struct bytes line = arena_format(&s->scratch, "%.*s%016" PRIx64 "%s\n", BYTES_ARG(name),
                                           s->hash, may_be_lost ? " lost" : "");

    if (line.at == NULL || buf_add(&s->lines, line) != OK) {
        err_crumbs_reset();
        return fail(ERR_LIMIT, "the records have too many schema ids, so they may be binary data");
    }
    const char *problem = objection(s, &field, name, line);

    return problem == NULL ? OK : fail(ERR_USAGE, "schema id %s of a %s %s", id, side, problem);
}

static enum err visit_record(void *survey, struct bytes line)
{
    struct survey *s = survey;
    struct record_json record;

    arena_reset(&s->scratch);
    TRY(record_json_parse(&s->scratch, line, &record));
    TRY(visit_field(s, &record, false));
    return visit_field(s, &record, true);
}

static enum err add_line(void *lines, struct bytes line)
{
    TRY(buf_add(lines, line));
    return buf_add_u8(lines, '\n');
}

static enum err survey_file(struct survey *s, struct bytes path)
{
    struct cli *c = s->cli;
    const struct bytes list = arena_format(c->arena, "%.*s.schemas", BYTES_ARG(path));

    TRY(list.at == NULL ? fail(ERR_NOMEM, "out of memory") : OK);
    const enum err e = s->compares ? saved_file_read(c, list, add_line, &s->saved) : OK;

    TRY(e == ERR_NOT_FOUND ? OK : e);
    err_crumbs_reset();
    TRY(saved_file_read(c, path, visit_record, s));
    if (s->compares || s->lines.len == 0) {
        return OK;
    }
    const uint8_t *slash = memrchr(list.at, '/', list.len);

    ASSERT(slash != NULL); /* a saved file is in its topic's folder */
    const size_t folder_len = (size_t)(slash - list.at);

    return small_file_write(c->env, cli_cstr(c->arena, bytes_slice(list, 0, folder_len)),
                            cli_cstr(c->arena, bytes_slice(list, folder_len + 1, SIZE_MAX)),
                            buf_view(&s->lines));
}

static enum err run(struct survey *s, struct bytes path)
{
    arena_init(&s->scratch, SCRATCH_BYTES_MAX);
    buf_init(&s->lines, LINES_BYTES_MAX);
    buf_init(&s->saved, LINES_BYTES_MAX);
    const enum err e = survey_file(s, path);

    registry_close(s->registry);
    buf_deinit(&s->saved);
    buf_deinit(&s->lines);
    arena_deinit(&s->scratch);
    return e;
}

enum err saved_schemas_write(struct cli *c, struct bytes topic, struct bytes path)
{
    return run(&(struct survey){.cli = c, .topic = topic}, path);
}

enum err saved_schemas_check(struct cli *c, struct bytes topic, struct bytes path)
{
    return run(&(struct survey){.cli = c, .topic = topic, .compares = true}, path);
}
