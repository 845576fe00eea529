/* broker/image/schema_store.c: applies changes to a schema store, and counts its references and its memory.
 *
 * A shared store is copied before its first change. The copy shares all tree nodes that the change does not touch.
 */
#include "broker/image/schema_store.h"

#include "base/mem.h"
#include "broker/image/schema_store_internal.h"

enum {
    ALLOCATOR_BYTES = 16,  /* per allocation, on average */
    TREE_ENTRY_BYTES = 20, /* per entry, in half-full nodes */
};

/* ---- entries ---- */

static void *block_new(size_t bytes, void (*end)(struct image_block *b))
{
    struct image_block *b = mem_alloc(bytes);

    if (b != NULL) {
        atomic_init(&b->references, 1);
        b->end = end;
    }
    return b;
}

static struct bytes append(uint8_t **at, struct bytes text)
{
    const struct bytes copy = {*at, text.len};

    if (text.len > 0) {
        memcpy(*at, text.at, text.len);
    }
    *at += text.len;
    return copy;
}

static bool put(struct schema_store *s, enum tree t, const struct key *k, struct image_block *b)
{
    return image_tree_put_at(&s->trees[t], &schema_tree_orders[t], k, b);
}

static bool remove_entry(struct schema_store *s, enum tree t, const struct key *k)
{
    return image_tree_remove(&s->trees[t], &schema_tree_orders[t], k);
}

static size_t named_size(size_t texts_len)
{
    return offsetof(struct named_box, name) + texts_len;
}

/* What a named_box adds to schema_store_bytes(). */
static uint64_t named_bytes(size_t texts_len, uint64_t tree_count)
{
    return named_size(texts_len) + ALLOCATOR_BYTES + tree_count * TREE_ENTRY_BYTES;
}

static struct named_box *named_new(const struct key *k, struct bytes value, bool is_deleted)
{
    ASSERT(k->name.len <= SCHEMA_NAME_BYTES_MAX);
    struct named_box *b =
        block_new(MAX(sizeof(struct named_box), named_size(k->name.len + value.len)), NULL);

    if (b != NULL) {
        uint8_t *at = b->name;
        b->number = (int32_t)k->number;
        b->id = (int32_t)k->id;
        b->name_len = (uint16_t)append(&at, k->name).len;
        b->is_deleted = is_deleted;
        (void)append(&at, value);
    }
    return b;
}

/* Puts a setting or a context, in place of the one with the same key. */
static bool put_named(struct schema_store *s, enum tree t, const struct key *k, struct bytes value,
                      bool is_deleted)
{
    struct named_box *b = named_new(k, value, is_deleted);

    if (b == NULL) {
        return false;
    }
    bool stored = put(s, t, k, &b->block);
    image_block_unref(&b->block);
    return stored;
}

static bool put_context(struct schema_store *s, const struct stored_context *c)
{
    struct key k = {.name = c->name, .id = c->highest_id};
    const struct image_block *old = find(s, CONTEXTS, &k);

    if (old == NULL) {
        s->bytes += named_bytes(c->name.len, 1);
    } else {
        k.id = MAX(k.id, named_of(old)->id);
    }
    return put_named(s, CONTEXTS, &k, BYTES_NULL, c->is_deleted);
}

static bool put_setting(struct schema_store *s, const struct stored_setting *setting)
{
    const struct key k = {
        .name = setting->scope, .number = setting->kind, .id = (int64_t)setting->value.len};
    const struct image_block *old = find(s, SETTINGS, &k);

    if (old != NULL) {
        s->bytes -= named_bytes(k.name.len + (size_t)named_of(old)->id, 1);
    }
    if (setting->value.at == NULL) {
        return remove_entry(s, SETTINGS, &k);
    }
    s->bytes += named_bytes(k.name.len + setting->value.len, 1);
    return put_named(s, SETTINGS, &k, setting->value, false);
}

static int subject_compare(const struct image_block *b, const void *key)
{
    return bytes_compare(name_of(named_of(b)), ((const struct key *)key)->name);
}

static bool has_subject(const struct schema_store *s, const struct key *k)
{
    static const struct image_order any_version = {.compare = subject_compare};

    return image_tree_find(s->trees[VERSIONS], &any_version, k) != NULL;
}

static bool remove_version(struct schema_store *s, const struct stored_version *v)
{
    struct key k = use_key(v->subject, 0, v->version);
    const struct image_block *old = find(s, VERSIONS, &k);

    if (old == NULL) {
        return true;
    }
    k.id = named_of(old)->id;
    if (!remove_entry(s, USES, &k) || !remove_entry(s, VERSIONS, &k)) {
        return false;
    }
    s->bytes -= named_bytes(v->subject.len, 2);
    s->subject_count -= !has_subject(s, &k);
    return true;
}

static bool put_version(struct schema_store *s, const struct stored_version *v)
{
    struct key k = use_key(v->subject, v->id, v->version);
    struct named_box *b = named_new(&k, BYTES_NULL, v->is_deleted);

    if (b == NULL) {
        return false;
    }
    const struct stored_version copy = version_view(b); /* `v` may point into what is removed */
    k = use_key(copy.subject, copy.id, copy.version);
    bool stored = remove_version(s, &copy);
    s->subject_count += !has_subject(s, &k);
    s->bytes += named_bytes(copy.subject.len, 2);
    stored = stored && put(s, VERSIONS, &k, &b->block) && put(s, USES, &k, &b->block);
    image_block_unref(&b->block);
    return stored;
}

static size_t schema_size(const struct stored_schema *schema)
{
    size_t size = sizeof(struct schema_box) + schema->context.len + schema->text.len +
                  schema->metadata.len + schema->rule_set.len;

    for (int32_t i = 0; i < schema->reference_count; i++) {
        const struct stored_reference *r = &schema->references[i];
        size += sizeof(*r) + r->name.len + r->subject.len + r->target.len;
    }
    return size;
}

/* What a schema and its index entries add to schema_store_bytes(). */
static uint64_t schema_bytes(const struct stored_schema *schema)
{
    const uint64_t per_reference = sizeof(struct referrer_box) + ALLOCATOR_BYTES + TREE_ENTRY_BYTES;

    return schema_size(schema) + ALLOCATOR_BYTES + 2 * (uint64_t)TREE_ENTRY_BYTES +
           (uint64_t)schema->reference_count * per_reference;
}

static struct schema_box *schema_new(const struct stored_schema *schema)
{
    ASSERT(schema->context.len <= SCHEMA_NAME_BYTES_MAX);
    struct schema_box *b = block_new(schema_size(schema), NULL);

    if (b == NULL) {
        return NULL;
    }
    uint8_t *at = (uint8_t *)&b->references[schema->reference_count];
    b->guid = schema->guid;
    b->id = schema->id;
    b->type = (uint8_t)schema->type;
    b->reference_count = schema->reference_count;
    b->context_len = (uint16_t)append(&at, schema->context).len;
    b->text_len = (uint32_t)append(&at, schema->text).len;
    b->metadata_len = (uint32_t)append(&at, schema->metadata).len;
    b->rule_set_len = (uint32_t)append(&at, schema->rule_set).len;
    for (int32_t i = 0; i < schema->reference_count; i++) {
        const struct stored_reference *from = &schema->references[i];
        b->references[i].name = append(&at, from->name);
        b->references[i].subject = append(&at, from->subject);
        b->references[i].target = append(&at, from->target);
        b->references[i].version = from->version;
    }
    return b;
}

/* The key of a schema in SCHEMAS and GUIDS. With a reference, also its key in REFERRERS. */
static struct key schema_key(const struct schema_box *b, const struct stored_reference *r)
{
    return (struct key){.guid = b->guid,
                        .context = context_of(b),
                        .id = b->id,
                        .name = r == NULL ? BYTES_NULL : r->target,
                        .number = r == NULL ? 0 : r->version};
}

static bool remove_schema(struct schema_store *s, struct bytes context, int32_t id)
{
    struct image_block *old = find(s, SCHEMAS, &(struct key){.context = context, .id = id});
    bool removed = true;

    if (old == NULL) {
        return true;
    }
    const struct schema_box *b = schema_of(old);
    const struct stored_schema view = schema_view(b);
    const struct key k = schema_key(b, NULL);
    s->bytes -= schema_bytes(&view);
    for (int32_t i = 0; i < b->reference_count && removed; i++) {
        const struct key reference = schema_key(b, &b->references[i]);
        removed = remove_entry(s, REFERRERS, &reference);
    }
    return removed && remove_entry(s, GUIDS, &k) && remove_entry(s, SCHEMAS, &k);
}

static void referrer_end(struct image_block *b)
{
    image_block_unref(&referrer_of(b)->schema->block);
}

static bool put_referrer(struct schema_store *s, struct schema_box *schema,
                         const struct stored_reference *reference)
{
    struct referrer_box *b = block_new(sizeof(*b), referrer_end);
    const struct key k = schema_key(schema, reference);

    if (b == NULL) {
        return false;
    }
    image_block_ref(&schema->block);
    b->schema = schema;
    b->reference = reference;
    bool stored = put(s, REFERRERS, &k, &b->block);
    image_block_unref(&b->block);
    return stored;
}

static bool put_schema(struct schema_store *s, const struct stored_schema *schema)
{
    struct schema_box *b = schema_new(schema);

    if (b == NULL) {
        return false;
    }
    const struct key k = schema_key(b, NULL);
    s->bytes += schema_bytes(schema);
    bool stored = remove_schema(s, k.context, b->id) && put(s, SCHEMAS, &k, &b->block) &&
                  put(s, GUIDS, &k, &b->block) &&
                  put_context(s, &(struct stored_context){.name = k.context, .highest_id = b->id});
    for (int32_t i = 0; i < b->reference_count && stored; i++) {
        stored = put_referrer(s, b, &b->references[i]);
    }
    image_block_unref(&b->block);
    return stored;
}

/* ---- versions of the store ---- */

static struct schema_store *writable(const struct schema_store *s)
{
    return (struct schema_store *)(uintptr_t)s;
}

const struct schema_store *schema_store_ref(const struct schema_store *s)
{
    if (s != NULL) {
        image_block_ref(&writable(s)->block);
    }
    return s;
}

void schema_store_unref(const struct schema_store *s)
{
    if (s != NULL) {
        image_block_unref(&writable(s)->block);
    }
}

static void store_end(struct image_block *b)
{
    const struct schema_store *s = CONTAINER_OF(b, struct schema_store, block);

    for (int t = 0; t < TREE_COUNT; t++) {
        image_tree_unref(s->trees[t]);
    }
}

/* Replaces *s with a private copy if it is shared. Returns NULL if out of memory. */
static struct schema_store *unshare(const struct schema_store **s)
{
    const struct schema_store *old = *s;

    if (old != NULL && atomic_load(&old->block.references) == 1) {
        return writable(old);
    }
    struct schema_store *copy = block_new(sizeof(*copy), store_end);
    if (copy == NULL) {
        return NULL;
    }
    for (int t = 0; t < TREE_COUNT; t++) {
        copy->trees[t] = old == NULL ? NULL : image_tree_ref(old->trees[t]);
    }
    copy->bytes = schema_store_bytes(old);
    copy->subject_count = schema_store_subject_count(old);
    schema_store_unref(old);
    *s = copy;
    return copy;
}

bool schema_store_apply(const struct schema_store **s, const struct schema_change *change)
{
    struct schema_store *own = unshare(s);

    if (own == NULL) {
        return false;
    }
    switch (change->kind) {
    case SCHEMA_PUT:
        return put_schema(own, &change->schema);
    case SCHEMA_REMOVE:
        return remove_schema(own, change->schema.context, change->schema.id);
    case SCHEMA_VERSION_PUT:
        return put_version(own, &change->version);
    case SCHEMA_VERSION_REMOVE:
        return remove_version(own, &change->version);
    case SCHEMA_SETTING_PUT:
        return put_setting(own, &change->setting);
    case SCHEMA_CONTEXT_PUT:
        return put_context(own, &change->context);
    }
    return false;
}
