/* broker/registry/validation/schema_cache.c: the cache of parsed schemas.
 *
 * An entry is found by id and GUID. The GUID covers the names of the references but not their content, so the entry also lists the
 * GUID of every referenced version, and that list is compared once per metadata version. A failure is cached for one such version.
 */
#include "broker/registry/validation/schema_cache.h"

#include "base/mem.h"
#include "protocol/registry/schema_resolve.h"

enum { ENTRIES_MIN = 2 }; /* for a key and a value */

struct dependency {
    struct dependency *next;
    struct bytes subject;
    int32_t version;
    struct uuid guid;
};

struct entry {
    struct map_link map_link;
    struct list_link link;
    struct uuid guid;
    int32_t id;
    struct bytes context;
    int64_t view_version; /* the last view that the entry was checked against */
    struct arena arena;
    struct dependency *dependencies;
    bool is_name; /* the entry has `name` instead of `schema` */
    struct bytes name;
    const struct schema *schema;
    enum err err; /* the result of parsing; `reason` explains an error */
    struct bytes reason;
};

struct entry_key {
    const struct stored_schema *stored;
    bool is_name;
};

struct parsing {
    const struct schema_store *store;
    struct entry *entry;
    size_t text_bytes_left;
};

static bool find_version(const struct schema_store *store, struct bytes subject, int32_t number,
                         struct stored_schema *out)
{
    struct stored_version version;

    return schema_store_version(store, subject, number, &version) &&
           schema_store_schema(store, schema_subject_context(subject), version.id, out);
}

/* The links name qualified subjects, so they need no context. Their names are copied, because the entry outlives the store. */
static enum err text_of(struct parsing *p, const struct stored_schema *stored,
                        struct schema_text *out)
{
    struct arena *arena = &p->entry->arena;

    if (stored->text.len > p->text_bytes_left) {
        return ERR_AGAIN;
    }
    p->text_bytes_left -= stored->text.len;

    struct schema_link *links = ARENA_ARRAY(arena, struct schema_link, stored->reference_count);

    for (int32_t i = 0; links != NULL && i < stored->reference_count; i++) {
        const struct stored_reference *r = &stored->references[i];

        links[i] = (struct schema_link){arena_copy(arena, r->name), r->target, r->version};
    }
    *out = (struct schema_text){.format =
                                    schema_format_named(bytes_of(schema_type_name(stored->type))),
                                .text = stored->text,
                                .links = links,
                                .link_count = stored->reference_count,
                                .is_stored = true};
    return arena->exhausted ? ERR_NOMEM : OK;
}

static enum err find_link(void *state, struct bytes context, const struct schema_link *link,
                          struct schema_text *out)
{
    struct parsing *p = state;
    struct entry *e = p->entry;
    struct stored_schema stored;

    (void)context;
    if (!find_version(p->store, link->subject, link->version, &stored)) {
        return ERR_NOT_FOUND;
    }
    struct dependency *d = ARENA_NEW(&e->arena, struct dependency);

    if (d == NULL) {
        return ERR_NOMEM;
    }
    *d = (struct dependency){e->dependencies, arena_copy(&e->arena, link->subject), link->version,
                             stored.guid};
    e->dependencies = d;
    return text_of(p, &stored, out);
}

static bool is_current(const struct entry *e, struct schema_view view)
{
    struct stored_schema stored;

    if (e->view_version == view.version) {
        return true;
    }
    for (const struct dependency *d = e->dependencies; d != NULL; d = d->next) {
        if (!find_version(view.store, d->subject, d->version, &stored) ||
            !uuid_equal(stored.guid, d->guid)) {
            return false;
        }
    }
    return e->err == OK;
}

static void entry_free(struct entry *e)
{
    arena_deinit(&e->arena);
    mem_free(e);
}

static void drop(struct schema_cache *cache, struct entry *e)
{
    map_remove(&cache->entries, &e->map_link);
    list_remove(&cache->by_use, &e->link);
    cache->bytes -= sizeof(*e) + e->arena.bytes;
    cache->drops++;
    entry_free(e);
}

/* Moves the record name and the dependencies to a new arena, and frees the parsed schema. */
static void keep_only_name(struct entry *e)
{
    struct arena parsed = e->arena;
    const struct dependency *d = e->dependencies;

    arena_init(&e->arena, parsed.bytes_max);
    e->name = arena_copy(&e->arena, e->schema->format->record_name(e->schema, BYTES("")));
    e->schema = NULL;
    e->dependencies = NULL;
    for (struct dependency *copy;
         d != NULL && (copy = ARENA_NEW(&e->arena, struct dependency)) != NULL; d = d->next) {
        *copy = (struct dependency){e->dependencies, arena_copy(&e->arena, d->subject), d->version,
                                    d->guid};
        e->dependencies = copy;
    }
    arena_deinit(&parsed);
}

/* Returns NULL if out of memory. */
static struct entry *parse(const struct schema_cache *cache, struct schema_view view,
                           const struct stored_schema *stored, bool is_name)
{
    struct entry *e = mem_zalloc(1, sizeof(*e));
    struct parsing p = {view.store, e, cache->text_bytes_max};
    struct schema_text text;

    if (e == NULL) {
        return NULL;
    }
    arena_init(&e->arena, cache->entry_bytes_max);
    e->err = text_of(&p, stored, &text);
    if (e->err == OK) {
        e->err =
            schema_resolve(&e->arena, &text, &(struct schema_finder){find_link, &p}, &e->schema);
    }
    if (e->err != OK && !e->arena.exhausted) {
        arena_reset(&e->arena);
        e->schema = NULL;
        e->dependencies = NULL;
        e->reason = arena_copy(&e->arena, bytes_of(err_reason()));
    } else if (is_name && !e->arena.exhausted) {
        keep_only_name(e);
    }
    e->is_name = is_name;
    e->id = stored->id;
    e->guid = stored->guid;
    e->context = arena_copy(&e->arena, stored->context);
    if (e->err == ERR_NOMEM || e->arena.exhausted) {
        entry_free(e);
        return NULL;
    }
    return e;
}

static bool is_entry_of(const struct map_link *link, const void *key)
{
    const struct entry *e = CONTAINER_OF(link, const struct entry, map_link);
    const struct entry_key *k = key;
    const struct stored_schema *stored = k->stored;

    return e->is_name == k->is_name && e->id == stored->id && uuid_equal(e->guid, stored->guid) &&
           bytes_equal(e->context, stored->context);
}

static void shrink(struct schema_cache *cache, size_t bytes_max)
{
    while (cache->bytes > bytes_max && cache->by_use.len > ENTRIES_MIN) {
        drop(cache, CONTAINER_OF(list_first(&cache->by_use), struct entry, link));
    }
}

static enum err get(struct schema_cache *cache, struct schema_view view, struct entry_key key,
                    bool may_parse, const struct entry **out)
{
    const struct stored_schema *stored = key.stored;
    uint64_t hash =
        bytes_hash((struct bytes){stored->guid.at, sizeof(stored->guid.at)}, (uint32_t)stored->id);
    struct map_link *link = map_find(&cache->entries, hash, is_entry_of, &key);
    struct entry *e = link == NULL ? NULL : CONTAINER_OF(link, struct entry, map_link);

    if (e != NULL && !is_current(e, view)) {
        drop(cache, e);
        e = NULL;
    }
    if (e != NULL) {
        list_remove(&cache->by_use, &e->link);
    } else if (!may_parse) {
        return ERR_AGAIN;
    } else {
        cache->parses++;
        e = parse(cache, view, stored, key.is_name);
        if (e == NULL) {
            return ERR_NOMEM;
        }
        map_add(&cache->entries, hash, &e->map_link);
        cache->bytes += sizeof(*e) + e->arena.bytes;
    }
    list_add_last(&cache->by_use, &e->link);
    shrink(cache, cache->bytes_max + cache->batch_bytes_max);
    e->view_version = view.version;
    *out = e;
    return e->err == OK || e->err == ERR_AGAIN
               ? e->err
               : fail(ERR_UNSUPPORTED, "%.*s", BYTES_ARG(e->reason));
}

enum err schema_cache_get(struct schema_cache *cache, struct schema_view view,
                          const struct stored_schema *stored, bool may_parse,
                          const struct schema **out)
{
    const struct entry *e = NULL;

    TRY(get(cache, view, (struct entry_key){stored, false}, may_parse, &e));
    *out = e->schema;
    return OK;
}

enum err schema_cache_name(struct schema_cache *cache, struct schema_view view,
                           const struct stored_schema *stored, bool may_parse, struct bytes *out)
{
    const struct entry *e = NULL;

    ASSERT(stored->type != SCHEMA_TYPE_PROTOBUF);
    TRY(get(cache, view, (struct entry_key){stored, true}, may_parse, &e));
    *out = e->name;
    return OK;
}

void schema_cache_trim(struct schema_cache *cache)
{
    shrink(cache, cache->bytes_max);
}

void schema_cache_clear(struct schema_cache *cache)
{
    while (!list_empty(&cache->by_use)) {
        drop(cache, CONTAINER_OF(list_first(&cache->by_use), struct entry, link));
    }
    map_deinit(&cache->entries);
    cache->entries = (struct map){0};
}
