/* protocol/registry/client/registry_version.c: reads and writes a schema version.
 *
 * Unknown and null members are ignored, because registries differ in both.
 */
#include "protocol/registry/client/registry_version.h"

enum { JSON_BYTES_MAX = 256 << 20 };

struct bytes registry_keep(struct arena *arena, struct buf *text, enum err e)
{
    struct bytes kept = e != OK          ? BYTES_NULL
                        : text->len == 0 ? BYTES("")
                                         : arena_copy(arena, buf_view(text));

    arena->exhausted |= e != OK;
    buf_deinit(text);
    return kept;
}

struct json_out *registry_json_begin(struct registry_json *json)
{
    buf_init(&json->text, JSON_BYTES_MAX);
    json->out = (struct json_out){.buf = &json->text};
    return &json->out;
}

struct bytes registry_json_end(struct registry_json *json, struct arena *arena)
{
    return registry_keep(arena, &json->text, json->out.err);
}

struct bytes registry_json_object(struct arena *arena, const char *name, struct bytes value)
{
    struct registry_json json;
    struct json_out *o = registry_json_begin(&json);

    json_out_open(o, NULL, '{');
    json_out_string_member(o, name, value);
    json_out_close(o, '}');
    return registry_json_end(&json, arena);
}

struct bytes registry_json_print(struct arena *arena, const struct json_node *node)
{
    struct buf out;

    buf_init(&out, JSON_BYTES_MAX);
    return registry_keep(arena, &out, json_tree_print(node, (struct json_tree_style){0}, &out));
}

bool registry_json_number(const struct json_node *node, int32_t least, int32_t *out)
{
    int64_t number;

    if (node == NULL || !json_tree_to_i64(node, &number) || number < least || number > INT32_MAX) {
        return false;
    }
    *out = (int32_t)number;
    return true;
}

/* ---- reading ---- */

static const struct json_node *member(const struct json_node *json, const char *name)
{
    const struct json_node *node = json_tree_get(json, name);

    return node != NULL && node->kind != JSON_KIND_NULL ? node : NULL;
}

static struct bytes string_member(struct arena *arena, const struct json_node *json,
                                  const char *name)
{
    return arena_copy(arena, json_tree_string(member(json, name)));
}

static enum err check_kinds(const struct json_node *json)
{
    static const struct {
        const char *name;
        enum json_kind kind;
    } kinds[] = {{"subject", JSON_KIND_STRING},    {"guid", JSON_KIND_STRING},
                 {"schemaType", JSON_KIND_STRING}, {"schema", JSON_KIND_STRING},
                 {"references", JSON_KIND_ARRAY},  {"metadata", JSON_KIND_OBJECT},
                 {"ruleSet", JSON_KIND_OBJECT},    {"deleted", JSON_KIND_BOOLEAN}};

    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        const struct json_node *node = member(json, kinds[i].name);

        if (node != NULL && node->kind != kinds[i].kind) {
            return fail(ERR_MALFORMED, "`%s` is not %s", kinds[i].name,
                        json_tree_kind_name(kinds[i].kind));
        }
    }
    return member(json, "schema") != NULL ? OK : fail(ERR_MALFORMED, "`schema` is missing");
}

static enum err read_links(struct arena *arena, const struct json_node *array,
                           struct registry_version *out)
{
    int32_t count = array == NULL ? 0 : array->count;
    struct schema_link *links = ARENA_ARRAY(arena, struct schema_link, count);

    for (int32_t i = 0; links != NULL && i < count; i++) {
        links[i].name = string_member(arena, &array->items[i], "name");
        links[i].subject = string_member(arena, &array->items[i], "subject");
        if (!arena->exhausted &&
            (links[i].name.at == NULL || links[i].subject.len == 0 ||
             !registry_json_number(member(&array->items[i], "version"), -1, &links[i].version))) {
            return fail(ERR_MALFORMED, "a reference lacks its name, subject or version");
        }
    }
    out->links = links;
    out->link_count = count;
    return OK;
}

enum err registry_version_read(struct arena *arena, const struct json_node *json,
                               struct registry_version *out)
{
    const struct json_node *version = member(json, "version"), *id = member(json, "id"),
                           *metadata = member(json, "metadata"),
                           *rule_set = member(json, "ruleSet"), *deleted = member(json, "deleted");

    TRY(check_kinds(json));
    *out = (struct registry_version){
        .subject = string_member(arena, json, "subject"),
        .id = -1,
        .guid = string_member(arena, json, "guid"),
        .type = string_member(arena, json, "schemaType"),
        .text = string_member(arena, json, "schema"),
        .metadata = metadata == NULL ? BYTES_NULL : registry_json_print(arena, metadata),
        .rule_set = rule_set == NULL ? BYTES_NULL : registry_json_print(arena, rule_set),
        .is_deleted = deleted != NULL && deleted->is_true};
    out->type = out->type.len == 0 ? BYTES("AVRO") : out->type;
    if ((version != NULL && !registry_json_number(version, 0, &out->version)) ||
        (id != NULL && !registry_json_number(id, -1, &out->id))) {
        return fail(ERR_MALFORMED, "`version` or `id` is not a number from 0 to %d", INT32_MAX);
    }
    TRY(read_links(arena, member(json, "references"), out));
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for a schema") : OK;
}

enum err registry_version_text(const struct registry_version *v, struct schema_text *out)
{
    *out = (struct schema_text){.format = schema_format_named(v->type),
                                .text = v->text,
                                .links = v->links,
                                .link_count = v->link_count,
                                .context = registry_context_of(v->subject),
                                .is_stored = true};
    return out->format != NULL
               ? OK
               : fail(ERR_MALFORMED, "the schema type %.*s is not supported", BYTES_ARG(v->type));
}

/* ---- writing ---- */

static void add_unless_null(struct json_out *o, const char *name, struct bytes text)
{
    if (text.at != NULL) {
        json_out_string_member(o, name, text);
    }
}

static void add_links(struct json_out *o, const char *name, const struct registry_version *v)
{
    json_out_open(o, name, '[');
    for (int32_t i = 0; i < v->link_count; i++) {
        json_out_open(o, NULL, '{');
        add_unless_null(o, "name", v->links[i].name);
        add_unless_null(o, "subject", v->links[i].subject);
        json_out_int_member(o, "version", v->links[i].version);
        json_out_close(o, '}');
    }
    json_out_close(o, ']');
}

struct bytes registry_version_json(struct arena *arena, const struct registry_version *v)
{
    struct registry_json json;
    struct json_out *o = registry_json_begin(&json);

    json_out_open(o, NULL, '{');
    add_unless_null(o, "subject", v->subject);
    if (v->version > 0) {
        json_out_int_member(o, "version", v->version);
    }
    if (v->id >= 0) {
        json_out_int_member(o, "id", v->id);
    }
    add_unless_null(o, "guid", v->guid);
    if (v->is_deleted) {
        json_out_bool_member(o, "deleted", true);
    }
    add_unless_null(o, "schemaType", v->type);
    if (v->link_count > 0) {
        add_links(o, "references", v);
    }
    if (v->metadata.at != NULL) {
        json_out_raw_member(o, "metadata", v->metadata);
    }
    if (v->rule_set.at != NULL) {
        json_out_raw_member(o, "ruleSet", v->rule_set);
    }
    json_out_string_member(o, "schema", v->text);
    json_out_close(o, '}');
    return registry_json_end(&json, arena);
}

struct bytes registry_links_json(struct arena *arena, const struct registry_version *v)
{
    struct registry_json json;

    add_links(registry_json_begin(&json), NULL, v);
    return registry_json_end(&json, arena);
}

/* ---- contexts ---- */

struct bytes registry_context_of(struct bytes subject)
{
    const struct bytes prefix = BYTES(":.");
    ptrdiff_t end = bytes_starts_with(subject, prefix)
                        ? bytes_find(bytes_slice(subject, prefix.len, subject.len), ':')
                        : -1;

    return end <= 0 ? BYTES("") : bytes_slice(subject, 0, prefix.len + (size_t)end + 1);
}

struct bytes registry_qualify(struct arena *arena, struct bytes context, struct bytes subject)
{
    const struct bytes in_default = BYTES(":.:");

    if (bytes_starts_with(subject, in_default)) {
        return bytes_slice(subject, in_default.len, subject.len);
    }
    return context.len == 0 || registry_context_of(subject).len > 0
               ? subject
               : arena_format(arena, "%.*s%.*s", BYTES_ARG(context), BYTES_ARG(subject));
}
