/* protocol/registry/client/copy_plan.c: compares two registries.
 *
 * Each version of the source is looked up once by its number and once by its id.
 */
#include "protocol/registry/client/copy_plan.h"

#include "base/sort.h"
#include "protocol/registry/schema_id_range.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PROBLEM_BYTES = 1024,
    SCRATCH_BYTES_MAX = 1 << 30,
    TEXT_BYTES_MAX = 256 << 20,
    CONFIG_DEPTH_MAX = 300
};

void copy_problems_add(struct copy_problems *problems, struct arena *arena, const char *format, ...)
{
    char text[PROBLEM_BYTES];
    va_list args;

    if (problems->count < COPY_PROBLEMS_KEPT) {
        va_start(args, format);
        (void)vsnprintf(text, sizeof(text), format, args);
        va_end(args);
        problems->texts[problems->count] = arena_copy(arena, bytes_of(text));
    }
    problems->count++;
}

struct registry_version copy_placeholder(struct arena *arena, const struct copy_scope *s)
{
    return (struct registry_version){
        .subject = registry_qualify(arena, s->name, BYTES(COPY_PLACEHOLDER_SUBJECT)),
        .version = 1,
        .id = s->reserved_id,
        .text = arena_format(arena, "{\"type\":\"fixed\",\"name\":\"ReservedId%d\",\"size\":1}",
                             s->reserved_id)};
}

struct bytes copy_reservation(struct arena *arena, const struct copy_scope *s)
{
    struct registry_json json;
    struct json_out *o = registry_json_begin(&json);

    json_out_open(o, NULL, '{');
    json_out_string_member(o, "context", s->name);
    json_out_int_member(o, "highestId", s->reserved_id);
    json_out_close(o, '}');
    return registry_json_end(&json, arena);
}

/* ---- is it the same schema? ---- */

struct local_finder {
    const struct registry_contents *contents;
    struct arena *arena;
};

static const struct registry_entry *referenced(const struct local_finder *f, struct bytes context,
                                               const struct schema_link *link)
{
    return registry_contents_find(f->contents, registry_qualify(f->arena, context, link->subject),
                                  link->version);
}

static enum err find_locally(void *state, struct bytes context, const struct schema_link *link,
                             struct schema_text *out)
{
    const struct registry_entry *entry = referenced(state, context, link);

    return entry == NULL ? ERR_NOT_FOUND : registry_version_text(&entry->v, out);
}

/* Returns the normalized text, or null if the schema does not parse. */
static struct bytes normalized(struct arena *scratch, const struct registry_contents *contents,
                               const struct registry_version *v)
{
    struct local_finder finder = {contents, scratch};
    const struct schema *schema;
    struct schema_text text;
    struct buf out;

    if (registry_version_text(v, &text) != OK ||
        schema_resolve(scratch, &text, &(struct schema_finder){find_locally, &finder}, &schema) !=
            OK) {
        return BYTES_NULL;
    }
    buf_init(&out, TEXT_BYTES_MAX);
    return registry_keep(scratch, &out,
                         schema->format->print(schema, SCHEMA_FORM_NORMALIZED, scratch, &out));
}

/* Compares the targets of two references. The two registries may have different version numbers for the same target. */
static bool has_same_target(const struct copy_plan *plan, struct arena *scratch,
                            struct bytes context, const struct schema_link *x,
                            const struct schema_link *y)
{
    const struct registry_entry *a = referenced(&(struct local_finder){plan->from, scratch},
                                                context, x),
                                *b = referenced(&(struct local_finder){plan->to, scratch}, context,
                                                y);

    return a != NULL && b != NULL && a->v.id == b->v.id;
}

/* Compares two lists of references, in any order. Each search starts at the same index, which is fastest if the
 * order is equal. */
static bool has_same_links(const struct copy_plan *plan, struct arena *scratch,
                           const struct registry_version *a, const struct registry_version *b)
{
    struct bytes context = registry_context_of(a->subject);
    bool is_same = a->link_count == b->link_count;

    for (int32_t i = 0; is_same && i < a->link_count; i++) {
        const struct schema_link *x = &a->links[i];

        is_same = false;
        for (int32_t n = 0; !is_same && n < b->link_count; n++) {
            const struct schema_link *y = &b->links[(i + n) % b->link_count];
            is_same = bytes_equal(x->name, y->name) &&
                      (x->version == y->version || x->version < 0 || y->version < 0 ||
                       has_same_target(plan, scratch, context, x, y)) &&
                      bytes_equal(registry_qualify(scratch, context, x->subject),
                                  registry_qualify(scratch, context, y->subject));
        }
    }
    return is_same;
}

/* Registries print a schema differently, so unequal texts are parsed. Metadata does not affect how records are decoded. */
static bool is_same_schema(const struct copy_plan *plan, struct arena *scratch,
                           const struct registry_version *source,
                           const struct registry_version *existing)
{
    if (!bytes_equal(source->type, existing->type) ||
        !has_same_links(plan, scratch, source, existing)) {
        return false;
    }
    if (bytes_equal(source->text, existing->text)) {
        return true;
    }
    struct bytes a = normalized(scratch, plan->from, source),
                 b = normalized(scratch, plan->to, existing);
    return a.at != NULL && b.at != NULL && bytes_equal(a, b);
}

/* ---- versions ---- */

/* `depths` has 0 for a version that was not visited. A cycle or an overlong chain just ends; the registry refuses those versions. */
static int32_t depth_of(const struct local_finder *f, int32_t *depths,
                        const struct registry_entry *entry, int32_t level)
{
    if (entry == NULL || level > SCHEMA_REFERENCE_DEPTH_MAX + 1) {
        return 0;
    }
    if (depths[entry->index] == 0) {
        int32_t deepest = 0;

        depths[entry->index] = 1;
        for (int32_t i = 0; i < entry->v.link_count; i++) {
            int32_t depth = depth_of(
                f, depths, referenced(f, registry_context_of(entry->v.subject), &entry->v.links[i]),
                level + 1);
            deepest = MAX(deepest, depth);
        }
        depths[entry->index] = deepest + 1;
    }
    return depths[entry->index];
}

static void note_work(struct copy_plan *plan, struct bytes name)
{
    plan->scopes[registry_contents_find_scope(plan->from, name)->index].has_work = true;
    plan->scopes[registry_contents_find_scope(plan->from, registry_context_of(name))->index]
        .has_work = true;
}

static bool may_renumber(const struct copy_plan *plan, const struct registry_version *existing)
{
    return plan->renumbering == COPY_RENUMBERS_ALL ||
           (plan->renumbering == COPY_RENUMBERS_RANGE_IDS && schema_id_is_from_range(existing->id));
}

/* Returns false for a conflict. */
static bool plan_version(struct copy_plan *plan, struct arena *scratch, struct copy_step step)
{
    const struct registry_version *v = step.v;
    const struct registry_entry *existing =
        registry_contents_find(plan->to, v->subject, v->version);
    const struct registry_entry *same_id =
        registry_contents_find_id(plan->to, registry_context_of(v->subject), v->id);

    if (existing != NULL && existing->v.id != v->id && !may_renumber(plan, &existing->v)) {
        copy_problems_add(&plan->conflicts, plan->arena,
                          "version %d of %.*s has id %d in the source, but id %d here", v->version,
                          BYTES_ARG(v->subject), v->id, existing->v.id);
        return false;
    }
    if (same_id != NULL && !is_same_schema(plan, scratch, v, &same_id->v)) {
        copy_problems_add(&plan->conflicts, plan->arena,
                          "id %d is version %d of %.*s in the source, but another schema here "
                          "(version %d of %.*s)",
                          v->id, v->version, BYTES_ARG(v->subject), same_id->v.version,
                          BYTES_ARG(same_id->v.subject));
        return false;
    }
    existing = existing != NULL && existing->v.id == v->id ? existing : NULL;
    if (existing == NULL ||
        (plan->renumbering == COPY_RENUMBERS_ALL && existing->v.is_deleted && !v->is_deleted)) {
        plan->additions[plan->addition_count++] = step;
        note_work(plan, v->subject);
    } else {
        plan->present_count++;
    }
    if (v->is_deleted && (existing == NULL || !existing->v.is_deleted)) {
        plan->deletions[plan->deletion_count++] = step;
        note_work(plan, v->subject);
    }
    return true;
}

/* A version that refers to a conflict would be read with the destination's schema. Such versions are marked and removed
 * from `steps`. Returns how many are left. */
static size_t drop_referrers(const struct copy_plan *plan, bool *is_left_out,
                             struct copy_step *steps, size_t count)
{
    const struct local_finder finder = {plan->from, plan->arena};
    size_t kept = 0;

    for (size_t i = 0; i < count; i++) {
        const struct registry_version *v = steps[i].v;
        bool *is_out =
            &is_left_out[registry_contents_find(plan->from, v->subject, v->version)->index];

        for (int32_t k = 0; k < v->link_count; k++) {
            const struct registry_entry *target =
                referenced(&finder, registry_context_of(v->subject), &v->links[k]);

            *is_out = *is_out || (target != NULL && is_left_out[target->index]);
        }
        steps[kept] = steps[i];
        kept += !*is_out;
    }
    return kept;
}

static int by_rising_depth(const void *a, const void *b)
{
    const struct copy_step *x = a, *y = b;
    const int order =
        x->depth != y->depth ? COMPARE(x->depth, y->depth) : COMPARE(x->v->version, y->v->version);

    return order != 0 ? order : bytes_compare(x->v->subject, y->v->subject);
}

static int by_falling_depth(const void *a, const void *b)
{
    return -by_rising_depth(a, b);
}

/* An id above those of all versions belonged to a schema that was deleted permanently. Records may still carry it. */
static void plan_reserved_id(struct copy_plan *plan, const struct registry_scope *context)
{
    const struct registry_scope *existing = registry_contents_find_scope(plan->to, context->name);
    struct bytes placeholder =
        registry_qualify(plan->arena, context->name, BYTES(COPY_PLACEHOLDER_SUBJECT));
    struct copy_scope *s = &plan->scopes[context->index];

    if (context->highest_id > (existing == NULL ? 0 : existing->highest_id) &&
        registry_contents_find_id(plan->from, context->name, context->highest_id) == NULL) {
        s->reserved_id = context->highest_id;
    }
    s->has_placeholder = registry_contents_find(plan->to, placeholder, -1) != NULL;
    s->has_work |= s->reserved_id > 0 || s->has_placeholder;
}

/* A subject without work is read too, because a killed copy may have left it in IMPORT mode. */
static enum err choose_settings(struct copy_plan *plan)
{
    for (size_t i = 0; i < plan->from->scope_count; i++) {
        const struct registry_scope *source = registry_contents_scope_at(plan->from, i);
        struct registry_scope *existing = registry_contents_find_scope(plan->to, source->name);

        plan->scopes[i].name = source->name;
        if (registry_scope_is_context(source)) {
            plan_reserved_id(plan, source);
        }
        if (registry_scope_is_context(source) || source->config.at != NULL ||
            source->mode.at != NULL || existing != NULL) {
            TRY(registry_contents_add_scope(plan->to, source->name, &existing));
            existing->wants_settings = true;
        }
    }
    return OK;
}

enum err copy_plan_versions(struct copy_plan *plan)
{
    const struct registry_contents *from = plan->from;
    int32_t *depths = ARENA_ARRAY(plan->arena, int32_t, from->count);
    bool *is_left_out = ARENA_ARRAY(plan->arena, bool, from->count);
    bool has_memory = true;
    struct arena scratch;

    plan->additions = ARENA_ARRAY(plan->arena, struct copy_step, from->count);
    plan->deletions = ARENA_ARRAY(plan->arena, struct copy_step, from->count);
    plan->scopes = ARENA_ARRAY(plan->arena, struct copy_scope, from->scope_count);
    if (depths == NULL || is_left_out == NULL || plan->additions == NULL ||
        plan->deletions == NULL || plan->scopes == NULL) {
        return fail(ERR_NOMEM, "out of memory for the plan");
    }
    arena_init(&scratch, SCRATCH_BYTES_MAX);
    for (size_t i = 0; i < from->count && has_memory; i++) {
        const struct registry_entry *entry = registry_contents_at(from, i);

        arena_reset(&scratch);
        is_left_out[i] = !plan_version(
            plan, &scratch,
            (struct copy_step){&entry->v,
                               depth_of(&(struct local_finder){from, &scratch}, depths, entry, 0)});
        has_memory = !scratch.exhausted;
    }
    arena_deinit(&scratch);
    qsort(plan->additions, plan->addition_count, sizeof(struct copy_step), by_rising_depth);
    qsort(plan->deletions, plan->deletion_count, sizeof(struct copy_step), by_falling_depth);
    if (plan->conflicts.count > 0) {
        plan->addition_count =
            drop_referrers(plan, is_left_out, plan->additions, plan->addition_count);
        plan->deletion_count =
            drop_referrers(plan, is_left_out, plan->deletions, plan->deletion_count);
    }
    TRY(choose_settings(plan));
    return has_memory && !plan->arena->exhausted ? OK
                                                 : fail(ERR_NOMEM, "out of memory for the plan");
}

/* ---- settings ---- */

static const struct json_node *parse_config(struct arena *scratch, struct bytes text)
{
    const struct json_tree_options options = {
        .bytes_max = TEXT_BYTES_MAX, .depth_max = CONFIG_DEPTH_MAX, .borrows_text = true};
    const struct json_node *json;

    return text.at != NULL && json_tree_parse(scratch, text, &options, &json) == OK ? json : NULL;
}

/* Returns the body that sets what `wanted` has and `existing` lacks, or null. GET says compatibilityLevel, and PUT compatibility. */
static struct bytes config_change(struct arena *scratch, struct bytes wanted, struct bytes existing)
{
    const struct json_node *from = parse_config(scratch, wanted),
                           *to = parse_config(scratch, existing);
    struct registry_json json;
    struct json_out *o = registry_json_begin(&json);

    json_out_open(o, NULL, '{');
    for (int32_t i = 0; from != NULL && i < from->count; i++) {
        const struct json_member *m = &from->members[i];
        const struct json_node *old = json_tree_find(to, m->name);

        if (m->value.kind != JSON_KIND_NULL && (old == NULL || !json_tree_equal(old, &m->value))) {
            const bool is_level = bytes_equal(m->name, BYTES("compatibilityLevel"));

            json_out_escaped_key(o, is_level ? BYTES("compatibility") : m->name);
            json_out_check(o, json_tree_print(&m->value, (struct json_tree_style){0}, o->buf));
        }
    }
    json_out_close(o, '}');
    const struct bytes change = registry_json_end(&json, scratch);

    return change.len > strlen("{}") ? change : BYTES_NULL;
}

enum err copy_plan_settings(struct copy_plan *plan)
{
    bool has_memory = true;
    struct arena scratch;

    arena_init(&scratch, SCRATCH_BYTES_MAX);
    for (size_t i = 0; i < plan->from->scope_count && has_memory; i++) {
        const struct registry_scope *source = registry_contents_scope_at(plan->from, i);
        const struct registry_scope *existing =
            registry_contents_find_scope(plan->to, source->name);
        struct copy_scope *s = &plan->scopes[i];
        bool is_global =
            source->name.len == 0 || bytes_equal(source->name, REGISTRY_GLOBAL_CONTEXT);

        arena_reset(&scratch);
        s->config = arena_copy(plan->arena,
                               config_change(&scratch, source->config,
                                             existing == NULL ? BYTES_NULL : existing->config));
        s->old_mode = existing == NULL ? BYTES_NULL : existing->mode;
        s->new_mode = source->mode.at != NULL && !is_global ? source->mode : s->old_mode;
        plan->settings_count +=
            (s->config.at != NULL ? 1u : 0u) + (bytes_equal(s->old_mode, s->new_mode) ? 0u : 1u);
        if (s->config.at != NULL) {
            note_work(plan, s->name);
        }
        has_memory = !scratch.exhausted;
    }
    arena_deinit(&scratch);
    for (size_t i = 0; i < plan->from->scope_count; i++) {
        struct copy_scope *s = &plan->scopes[i];

        s->is_unlocked = s->has_work && !plan->keeps_modes &&
                         (s->old_mode.at != NULL ||
                          registry_scope_is_context(registry_contents_scope_at(plan->from, i)));
    }
    return has_memory && !plan->arena->exhausted ? OK
                                                 : fail(ERR_NOMEM, "out of memory for the plan");
}
