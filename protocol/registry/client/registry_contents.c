/* protocol/registry/client/registry_contents.c: versions and scopes in hash tables.
 *
 * `by_id` has the first version of each id.
 */
#include "protocol/registry/client/registry_contents.h"

#include "base/array.h"
#include "base/mem.h"

enum { ITEMS_MAX = 20 * 1000 * 1000 };
#define ARENA_BYTES_MAX ((size_t)16 << 30)

struct key {
    struct bytes name;
    int32_t number;
};

void registry_contents_init(struct registry_contents *c, uint64_t seed)
{
    *c = (struct registry_contents){.seed = seed};
    arena_init(&c->arena, ARENA_BYTES_MAX);
}

void registry_contents_deinit(struct registry_contents *c)
{
    map_deinit(&c->by_version);
    map_deinit(&c->by_id);
    map_deinit(&c->by_name);
    mem_free((void *)c->entries);
    mem_free((void *)c->scopes);
    arena_deinit(&c->arena);
}

struct registry_entry *registry_contents_at(const struct registry_contents *c, size_t index)
{
    ASSERT(index < c->count);
    return c->entries[index];
}

struct registry_scope *registry_contents_scope_at(const struct registry_contents *c, size_t index)
{
    ASSERT(index < c->scope_count);
    return c->scopes[index];
}

static uint64_t hash_of(const struct registry_contents *c, struct key key)
{
    return map_hash_u64((uint32_t)key.number, bytes_hash(key.name, c->seed));
}

static bool has_version(const struct map_link *link, const void *wanted)
{
    const struct registry_version *v =
        &CONTAINER_OF(link, const struct registry_entry, by_version)->v;
    const struct key *key = wanted;

    return v->version == key->number && bytes_equal(v->subject, key->name);
}

static bool has_id(const struct map_link *link, const void *wanted)
{
    const struct registry_version *v = &CONTAINER_OF(link, const struct registry_entry, by_id)->v;
    const struct key *key = wanted;

    return v->id == key->number && bytes_equal(registry_context_of(v->subject), key->name);
}

static bool has_name(const struct map_link *link, const void *name)
{
    return bytes_equal(CONTAINER_OF(link, const struct registry_scope, link)->name,
                       *(const struct bytes *)name);
}

struct registry_scope *registry_contents_find_scope(const struct registry_contents *c,
                                                    struct bytes name)
{
    struct map_link *link = map_find(&c->by_name, bytes_hash(name, c->seed), has_name, &name);

    return link == NULL ? NULL : CONTAINER_OF(link, struct registry_scope, link);
}

struct registry_entry *registry_contents_find(const struct registry_contents *c,
                                              struct bytes subject, int32_t version)
{
    const struct registry_scope *scope =
        version < 0 ? registry_contents_find_scope(c, subject) : NULL;
    const struct key key = {subject, scope != NULL ? scope->latest : version};
    struct map_link *link = map_find(&c->by_version, hash_of(c, key), has_version, &key);

    return link == NULL ? NULL : CONTAINER_OF(link, struct registry_entry, by_version);
}

struct registry_entry *registry_contents_find_id(const struct registry_contents *c,
                                                 struct bytes context, int32_t id)
{
    const struct key key = {context, id};
    struct map_link *link = map_find(&c->by_id, hash_of(c, key), has_id, &key);

    return link == NULL ? NULL : CONTAINER_OF(link, struct registry_entry, by_id);
}

bool registry_scope_is_context(const struct registry_scope *scope)
{
    return registry_context_of(scope->name).len == scope->name.len;
}

static enum err find_or_add(struct registry_contents *c, struct bytes name,
                            struct registry_scope **out)
{
    *out = registry_contents_find_scope(c, name);
    if (*out != NULL) {
        return OK;
    }
    struct bytes copy = name.len == 0 ? BYTES("") : arena_copy(&c->arena, name);
    struct registry_scope *scope = ARENA_NEW(&c->arena, struct registry_scope);
    if (scope == NULL ||
        !ARRAY_RESERVE(ARRAY_HEAP, c->scopes, c->scope_capacity, c->scope_count + 1, ITEMS_MAX)) {
        return fail(ERR_NOMEM, "out of memory for a subject");
    }
    c->scopes[c->scope_count] = scope;
    *scope = (struct registry_scope){.name = copy, .any_id = -1, .index = c->scope_count++};
    map_add(&c->by_name, bytes_hash(name, c->seed), &scope->link);
    *out = scope;
    return OK;
}

enum err registry_contents_add_scope(struct registry_contents *c, struct bytes name,
                                     struct registry_scope **out)
{
    TRY(find_or_add(c, registry_context_of(name), out));
    return find_or_add(c, name, out);
}

enum err registry_contents_add(struct registry_contents *c, const struct registry_version *v)
{
    struct registry_scope *context, *subject;

    if (registry_context_of(v->subject).len == v->subject.len || v->version <= 0 || v->id < 0) {
        return fail(ERR_MALFORMED, "a schema lacks its subject, version or id");
    }
    if (registry_contents_find(c, v->subject, v->version) != NULL) {
        return fail(ERR_EXISTS, "version %d of %.*s appears twice", v->version,
                    BYTES_ARG(v->subject));
    }
    TRY(find_or_add(c, registry_context_of(v->subject), &context));
    TRY(find_or_add(c, v->subject, &subject));
    struct registry_entry *entry = ARENA_NEW(&c->arena, struct registry_entry);
    if (entry == NULL ||
        !ARRAY_RESERVE(ARRAY_HEAP, c->entries, c->capacity, c->count + 1, ITEMS_MAX)) {
        return fail(ERR_NOMEM, "out of memory for a schema");
    }
    c->entries[c->count] = entry;
    *entry = (struct registry_entry){.v = *v, .index = c->count++};
    map_add(&c->by_version, hash_of(c, (struct key){v->subject, v->version}), &entry->by_version);
    if (registry_contents_find_id(c, context->name, v->id) == NULL) {
        map_add(&c->by_id, hash_of(c, (struct key){context->name, v->id}), &entry->by_id);
    }
    subject->latest = MAX(subject->latest, v->version);
    context->highest_id = MAX(context->highest_id, v->id);
    context->any_id = v->id;
    return OK;
}
