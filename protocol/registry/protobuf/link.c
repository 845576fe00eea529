/* protocol/registry/protobuf/link.c: name resolution.
 *
 * A name is looked up from the innermost scope outwards. As in Confluent, it may be declared in any direct or indirect
 * reference or built-in file, imported or not, and an import without a reference is harmless until a type is missing.
 */
#include "protocol/registry/protobuf/link.h"

#include "protocol/registry/protobuf/builtin.h"

enum {
    STEPS_MAX = 20 * 1000 * 1000, /* a step is one search in one file */
    NAME_BYTES_PER_STEP = 64,     /* a longer name counts as several steps */
    STEPS_PER_DEPENDENCY = 4,     /* the cost of sorting the lists of all references */
    DEPENDENCY_LIST_BYTES_MAX = 64 << 20,
};

struct linker {
    struct arena *arena;
    struct protobuf_file *root;
    struct protobuf_file *file; /* the root, or a built-in file that is being linked */
    int32_t referenced_count;   /* sorted entries of root->dependencies; built-in files follow */
    size_t steps;
    bool is_strict;
    bool has_all_builtins;
    bool delimits_messages; /* the file's default in a descriptor with editions */
};

static enum err link_file(struct linker *k);

static enum err collect_references(struct linker *k, const struct schema_source *source,
                                   struct arena *temporary)
{
    struct protobuf_list all = {0};

    for (int32_t i = 0; i < source->reference_count; i++) {
        const struct schema_reference *reference = &source->references[i];
        struct protobuf_import *direct = ARENA_NEW(k->arena, struct protobuf_import);

        if (reference->schema->format != k->root->schema.format) {
            return fail(ERR_MALFORMED, "the reference \"%.*s\" is not a Protobuf schema",
                        BYTES_ARG(reference->name));
        }
        if (direct == NULL) {
            return ERR_NOMEM;
        }
        direct->path = arena_copy(k->arena, reference->name);
        direct->file = protobuf_file_of(reference->schema);
        protobuf_list_add(temporary, &all, direct);
    }
    for (int32_t i = 0; i < source->reference_count; i++) {
        const struct protobuf_file *file = protobuf_file_of(source->references[i].schema);

        for (int32_t j = 0; j < file->dependencies.count; j++) {
            protobuf_list_add(temporary, &all, file->dependencies.at[j]);
        }
        if (file->unresolved.at != NULL) {
            k->root->unresolved = file->unresolved;
        }
    }
    k->steps += STEPS_PER_DEPENDENCY * (size_t)all.count;
    /* Keep one file per path, however many references lead to it. A direct reference comes first and wins. */
    all = protobuf_sorted(temporary, all, protobuf_by_name);
    for (int32_t i = 0; i < all.count; i = protobuf_run_end(all, i, protobuf_by_name)) {
        protobuf_list_add(k->arena, &k->root->dependencies, all.at[i]);
    }
    k->referenced_count = k->root->dependencies.count;
    return protobuf_unless_exhausted(temporary, OK);
}

static const struct protobuf_file *find_dependency(const struct linker *k, struct bytes path)
{
    struct protobuf_list all = k->root->dependencies;
    const struct protobuf_import *found =
        protobuf_search(protobuf_slice(all, 0, k->referenced_count), &path, protobuf_by_name);

    for (int32_t i = k->referenced_count; found == NULL && i < all.count; i++) {
        found = protobuf_by_name(all.at[i], &path) == 0 ? all.at[i] : NULL;
    }
    return found == NULL ? NULL : found->file;
}

static enum err load_builtin(struct linker *k, const struct protobuf_builtin *builtin)
{
    if (find_dependency(k, bytes_of(builtin->path)) != NULL) {
        return OK;
    }
    struct linker inner = {.arena = k->arena,
                           .root = k->root,
                           .file = protobuf_builtin_parse(k->arena, builtin),
                           .referenced_count = k->referenced_count,
                           .has_all_builtins = true};
    struct protobuf_import *dependency =
        protobuf_list_new(k->arena, &k->root->dependencies, sizeof(*dependency));

    if (inner.file == NULL || dependency == NULL) {
        return ERR_NOMEM;
    }
    *dependency = (struct protobuf_import){.path = bytes_of(builtin->path), .file = inner.file};
    return link_file(&inner);
}

static enum err link_import(struct linker *k, struct protobuf_import *import)
{
    for (size_t i = 0; protobuf_builtin_at(i) != NULL; i++) {
        if (bytes_equal(import->path, bytes_of(protobuf_builtin_at(i)->path))) {
            TRY(load_builtin(k, protobuf_builtin_at(i)));
        }
    }
    import->file = find_dependency(k, import->path);
    return OK;
}

static const struct protobuf_symbol *find_in_scope(struct linker *k, struct bytes scope,
                                                   struct bytes name)
{
    uint8_t joined[PROTOBUF_NAME_BYTES_MAX];
    size_t start = scope.len == 0 ? 0 : scope.len + 1, len = start + name.len;

    k->steps += (size_t)(k->root->dependencies.count + 1) * (len / NAME_BYTES_PER_STEP + 1);
    if (len > sizeof(joined)) {
        return NULL;
    }
    if (scope.len > 0) {
        memcpy(joined, scope.at, scope.len);
        joined[scope.len] = '.';
    }
    memcpy(joined + start, name.at, name.len);
    return protobuf_symbol_of(k->root, (struct bytes){joined, len});
}

static struct bytes outer_scope(struct bytes scope)
{
    while (scope.len > 0 && scope.at[--scope.len] != '.') {
    }
    return scope;
}

/* `*out` is NULL if there is no such type, or extension if `is_extension`. */
static enum err resolve(struct linker *k, struct bytes scope, struct bytes name, bool is_extension,
                        const struct protobuf_symbol **out)
{
    if (bytes_starts_with(name, BYTES("."))) {
        scope.len = 0;
        name = bytes_slice(name, 1, SIZE_MAX);
    }
    for (struct bytes outer = scope;; outer = outer_scope(outer)) {
        *out = find_in_scope(k, outer, name);
        if (k->steps > STEPS_MAX) {
            return fail(ERR_LIMIT, "the schema has too many names and references to resolve");
        }
        if (*out != NULL && ((*out)->extension != NULL) == is_extension) {
            return OK;
        }
        if (outer.len == 0) {
            break;
        }
    }
    *out = NULL;
    bool may_be_builtin = bytes_starts_with(name, BYTES("confluent.")) ||
                          (!is_extension && bytes_starts_with(name, BYTES("google.")));

    if (k->has_all_builtins || !may_be_builtin) {
        return OK;
    }
    k->has_all_builtins = true;
    for (size_t i = 0; protobuf_builtin_at(i) != NULL; i++) {
        TRY(load_builtin(k, protobuf_builtin_at(i)));
    }
    return resolve(k, scope, name, is_extension, out);
}

static enum err fail_unknown(const struct linker *k, const struct protobuf_use *use)
{
    for (int32_t i = 0; i < k->file->imports.count; i++) {
        const struct protobuf_import *import = k->file->imports.at[i];

        if (import->file == NULL) {
            return protobuf_fail_at(ERR_MALFORMED, use->place,
                                    "unknown type `%.*s`; add a reference for the import \"%.*s\"",
                                    BYTES_ARG(use->name), BYTES_ARG(import->path));
        }
    }
    return protobuf_fail_at(ERR_MALFORMED, use->place, "unknown type `%.*s`", BYTES_ARG(use->name));
}

static enum err link_use(struct linker *k, const struct protobuf_type *scope,
                         struct protobuf_use *use, bool is_repeated)
{
    const struct protobuf_symbol *symbol = NULL;

    TRY(resolve(k, scope->full_name, use->name, false, &symbol));
    use->type = symbol == NULL ? NULL : symbol->type;
    if (k->is_strict && use->type == NULL) {
        return fail_unknown(k, use);
    }
    if (k->is_strict && use->type->is_map_entry && !is_repeated) {
        return protobuf_fail_at(ERR_MALFORMED, use->place,
                                "the map entry `%.*s` can only be the type of a repeated field",
                                BYTES_ARG(use->name));
    }
    return OK;
}

static enum err link_options(struct linker *k, const struct protobuf_type *scope,
                             struct protobuf_list options)
{
    for (int32_t i = 0; i < options.count; i++) {
        struct protobuf_option *option = options.at[i];

        if (option->is_extension) {
            TRY(resolve(k, scope->full_name, option->name, true, &option->extension));
        }
        TRY(link_options(k, scope, option->items));
    }
    return OK;
}

static bool delimits_messages(struct protobuf_list options, bool inherited)
{
    const struct protobuf_option *features = protobuf_option_of(options, "features");

    if (features == NULL || protobuf_option_of(features->items, "message_encoding") == NULL) {
        return inherited;
    }
    return protobuf_option_is(features->items, "message_encoding", "DELIMITED");
}

static enum err link_field_type(struct linker *k, const struct protobuf_type *scope,
                                struct protobuf_field *field)
{
    struct protobuf_use use = {.name = field->type_name, .place = field->place};

    TRY(link_use(k, scope, &use, field->label == PROTOBUF_REPEATED));
    field->type = use.type;
    if (use.type == NULL) {
        k->root->unresolved = field->type_name;
    } else if (use.type->is_enum) {
        field->kind = PROTOBUF_ENUM;
    } else if (!use.type->is_map_entry && !scope->is_map_entry &&
               delimits_messages(field->options, k->delimits_messages)) {
        field->kind = PROTOBUF_GROUP;
    } else {
        field->kind = PROTOBUF_MESSAGE;
    }
    return OK;
}

static enum err link_field(struct linker *k, const struct protobuf_type *scope,
                           struct protobuf_field *field)
{
    bool is_proto3 = k->file->syntax == PROTOBUF_PROTO3;

    if (k->is_strict && (field->number < 1 || field->number > PROTOBUF_NUMBER_MAX)) {
        return protobuf_fail_at(ERR_MALFORMED, field->place,
                                "the number of `%.*s` must be from 1 to %d", BYTES_ARG(field->name),
                                PROTOBUF_NUMBER_MAX);
    }
    if (field->kind == PROTOBUF_UNRESOLVED) {
        TRY(link_field_type(k, scope, field));
    }
    bool is_message = field->kind == PROTOBUF_MESSAGE || field->kind == PROTOBUF_GROUP;

    field->json_key = field->json_name.at != NULL
                          ? field->json_name
                          : protobuf_camel_case(k->arena, field->name, false);
    field->has_presence =
        !is_proto3 || is_message || field->oneof != NULL || field->label == PROTOBUF_OPTIONAL;
    field->is_packed = field->label == PROTOBUF_REPEATED && !is_message &&
                       field->kind != PROTOBUF_STRING && field->kind != PROTOBUF_BYTES &&
                       (is_proto3 ? !protobuf_option_is(field->options, "packed", "false")
                                  : protobuf_option_is(field->options, "packed", "true"));
    return link_options(k, scope, field->options);
}

static enum err check_distinct_fields(const struct protobuf_type *type)
{
    for (int32_t i = 1; i < type->by_name.count; i++) {
        const struct protobuf_field *field = type->by_name.at[i];

        if (protobuf_by_name(type->by_name.at[i - 1], field) == 0) {
            return protobuf_fail_at(ERR_MALFORMED, field->place,
                                    "`%.*s` is declared twice in `%.*s`", BYTES_ARG(field->name),
                                    BYTES_ARG(type->name));
        }
    }
    for (int32_t i = 1; !type->is_enum && i < type->by_number.count; i++) {
        const struct protobuf_field *a = type->by_number.at[i - 1], *b = type->by_number.at[i];

        if (a->number == b->number) {
            return protobuf_fail_at(
                ERR_MALFORMED, b->place, "`%.*s` and `%.*s` in `%.*s` both have the number %d",
                BYTES_ARG(a->name), BYTES_ARG(b->name), BYTES_ARG(type->name), a->number);
        }
    }
    return OK;
}

static enum err link_fields(struct linker *k, struct protobuf_type *type)
{
    for (int32_t i = 0; i < type->fields.count; i++) {
        struct protobuf_field *field = type->fields.at[i];

        TRY(type->is_enum ? link_options(k, type, field->options) : link_field(k, type, field));
        if (field->label == PROTOBUF_REQUIRED) {
            field->required_index = type->required_count++;
        }
    }
    type->by_number = protobuf_sorted(k->arena, type->fields, protobuf_by_number);
    type->by_name = protobuf_sorted(k->arena, type->fields, protobuf_by_name);
    type->by_json_key = protobuf_sorted(k->arena, type->fields, protobuf_by_json_key);
    type->well_known = protobuf_well_known_of(type);
    return k->is_strict ? check_distinct_fields(type) : OK;
}

static enum err link_type(struct linker *k, struct protobuf_type *type)
{
    TRY(link_fields(k, type));
    TRY(link_options(k, type, type->options));
    for (int32_t i = 0; i < type->oneofs.count; i++) {
        TRY(link_options(k, type, ((const struct protobuf_oneof *)type->oneofs.at[i])->options));
    }
    for (int32_t i = 0; i < type->extension_ranges.count; i++) {
        const struct protobuf_range *range = type->extension_ranges.at[i];

        TRY(range->continues ? OK : link_options(k, type, range->options));
    }
    for (int32_t i = 0; i < type->extends.count; i++) {
        struct protobuf_extend *extend = type->extends.at[i];

        TRY(extend->fields.count > 0 ? link_use(k, type, &extend->target, false) : OK);
        for (int32_t j = 0; j < extend->fields.count; j++) {
            TRY(link_field(k, type, extend->fields.at[j]));
        }
    }
    for (int32_t i = 0; i < type->types.count; i++) {
        TRY(link_type(k, type->types.at[i]));
    }
    return OK;
}

static enum err link_service(struct linker *k, const struct protobuf_service *service)
{
    const struct protobuf_type *top = &k->file->top;

    for (int32_t i = 0; i < service->methods.count; i++) {
        struct protobuf_method *method = service->methods.at[i];

        TRY(link_use(k, top, &method->request, false));
        TRY(link_use(k, top, &method->response, false));
        TRY(link_options(k, top, method->options));
    }
    return link_options(k, top, service->options);
}

static enum err full_name_of(struct linker *k, const struct protobuf_type *scope, struct bytes name,
                             struct protobuf_place place, struct bytes *out)
{
    *out = scope->full_name.len == 0
               ? name
               : arena_format(k->arena, "%.*s.%.*s", BYTES_ARG(scope->full_name), BYTES_ARG(name));
    if (out->len > PROTOBUF_NAME_BYTES_MAX) {
        return protobuf_fail_at(ERR_LIMIT, place, "a full name is longer than %d bytes",
                                PROTOBUF_NAME_BYTES_MAX);
    }
    return k->arena->exhausted ? ERR_NOMEM : OK;
}

static void add_symbol(struct linker *k, struct protobuf_symbol symbol)
{
    struct protobuf_symbol *added = protobuf_list_new(k->arena, &k->file->symbols, sizeof(*added));

    if (added != NULL) {
        *added = symbol;
    }
}

/* Descriptors, and text that was printed from one, declare a map as a message with this option. */
static bool declares_map_entry(const struct protobuf_type *type)
{
    if (type->is_enum || type->fields.count != 2 || type->types.count + type->extends.count > 0 ||
        !protobuf_option_is(type->options, "map_entry", "true")) {
        return false;
    }
    const struct protobuf_field *key = type->fields.at[0], *value = type->fields.at[1];

    return key->number == PROTOBUF_MAP_KEY && value->number == PROTOBUF_MAP_VALUE &&
           protobuf_is_key_kind(key->kind) && key->label != PROTOBUF_REPEATED &&
           value->label != PROTOBUF_REPEATED;
}

static enum err declare_members(struct linker *k, struct protobuf_type *scope)
{
    for (int32_t i = 0; i < scope->types.count; i++) {
        struct protobuf_type *type = scope->types.at[i];

        TRY(full_name_of(k, scope, type->name, type->place, &type->full_name));
        if (!type->is_map_entry) {
            add_symbol(k, (struct protobuf_symbol){.full_name = type->full_name, .type = type});
            type->is_map_entry = !type->is_implicit && declares_map_entry(type);
        }
        protobuf_list_add(k->arena, &scope->messages, type->is_enum ? NULL : type);
        protobuf_list_add(k->arena, &scope->explicit_messages,
                          type->is_enum || type->is_implicit ? NULL : type);
        TRY(declare_members(k, type));
    }
    for (int32_t i = 0; i < scope->extends.count; i++) {
        const struct protobuf_extend *extend = scope->extends.at[i];

        for (int32_t j = 0; j < extend->fields.count; j++) {
            const struct protobuf_field *field = extend->fields.at[j];
            struct protobuf_symbol symbol = {.extension = field};

            TRY(full_name_of(k, scope, field->name, field->place, &symbol.full_name));
            add_symbol(k, symbol);
        }
    }
    return OK;
}

static enum err check_distinct_symbols(struct linker *k)
{
    struct protobuf_list symbols = k->file->symbols;
    struct protobuf_list services = protobuf_sorted(k->arena, k->file->services, protobuf_by_name);

    for (int32_t i = 1; i < symbols.count; i++) {
        const struct protobuf_symbol *s = symbols.at[i];

        if (protobuf_by_name(symbols.at[i - 1], s) == 0) {
            return protobuf_fail_at(ERR_MALFORMED,
                                    s->type != NULL ? s->type->place : s->extension->place,
                                    "`%.*s` is declared twice", BYTES_ARG(s->full_name));
        }
    }
    for (int32_t i = 1; i < services.count; i++) {
        const struct protobuf_service *service = services.at[i];

        if (protobuf_by_name(services.at[i - 1], service) == 0) {
            return fail(ERR_MALFORMED, "the service `%.*s` is declared twice",
                        BYTES_ARG(service->name));
        }
    }
    return OK;
}

static enum err link_file(struct linker *k)
{
    struct protobuf_file *file = k->file;

    file->top.full_name = file->package;
    k->delimits_messages = delimits_messages(file->top.options, false);
    for (int32_t i = 0; i < file->imports.count; i++) {
        TRY(link_import(k, file->imports.at[i]));
    }
    TRY(declare_members(k, &file->top));
    file->symbols = protobuf_sorted(k->arena, file->symbols, protobuf_by_name);
    TRY(k->is_strict ? check_distinct_symbols(k) : OK);
    TRY(link_type(k, &file->top));
    for (int32_t i = 0; i < file->services.count; i++) {
        TRY(link_service(k, file->services.at[i]));
    }
    return OK;
}

enum err protobuf_link(struct arena *arena, struct protobuf_file *file,
                       const struct schema_source *source)
{
    struct linker k = {.arena = arena, .root = file, .file = file, .is_strict = !source->is_stored};
    struct arena temporary;
    enum err e = OK;

    if (source->reference_count <= PROTOBUF_DEPENDENCIES_MAX) {
        arena_init(&temporary, DEPENDENCY_LIST_BYTES_MAX);
        e = collect_references(&k, source, &temporary);
        arena_deinit(&temporary);
    }
    if (MAX(source->reference_count, k.referenced_count) > PROTOBUF_DEPENDENCIES_MAX) {
        return fail(ERR_LIMIT, "the schema depends on more than %d files",
                    PROTOBUF_DEPENDENCIES_MAX);
    }
    e = e != OK ? e : link_file(&k);
    file->schema.link_steps = (int64_t)k.steps;
    return e;
}
