/* broker/image/schema_store.c: the schema registry's state as a set of persistent trees.
 *
 * FORMAT   Each entry is one allocation: a small header, and its texts behind it. Readers get a struct that points into it. Headers
 *          hold lengths instead of pointers, because a typical schema has only a few hundred bytes. An entry that is in two orders
 *          is shared by both trees.
 */
#include "broker/image/schema_store.h"

#include "base/mem.h"
#include "broker/image/image_tree.h"

enum {
    ALLOCATOR_BYTES = 16,  /* per allocation, on average */
    TREE_ENTRY_BYTES = 20, /* per entry, in half-full nodes */
};

enum tree { SCHEMAS, GUIDS, REFERRERS, VERSIONS, USES, SETTINGS, CONTEXTS, TREE_COUNT };

struct schema_store {
    struct image_block block;
    struct image_tree *trees[TREE_COUNT];
    uint64_t bytes;
    int32_t subject_count;
};

/* Followed by the array of references, then the context, text, metadata, rule set, and the references' texts. */
struct schema_box {
    struct image_block block;
    struct uuid guid;
    int32_t id, reference_count;
    uint32_t text_len, metadata_len, rule_set_len;
    uint16_t context_len;
    uint8_t type;
    struct stored_reference references[];
};

/* One reference of a schema. It holds a reference to `schema`. */
struct referrer_box {
    struct image_block block;
    struct schema_box *schema;
    const struct stored_reference *reference;
};

/* A version, setting or context: a name, two numbers, a flag, and for a setting the value behind the name. */
struct named_box {
    struct image_block block;
    int32_t number; /* version, or kind of setting */
    int32_t id;     /* schema id, length of a setting's value, or highest id */
    uint16_t name_len;
    bool is_deleted;
    uint8_t name[];
};

/* Each order compares some of these fields. The numbers are wide so that a search can name a place past every stored number. */
struct key {
    struct uuid guid;
    struct bytes context, name;
    int64_t id, number;
};

/* ---- entries ---- */

const char *schema_type_name(enum schema_type type)
{
    static const char *const names[SCHEMA_TYPE_COUNT] = {"AVRO", "PROTOBUF", "JSON"};

    return names[type];
}

struct bytes schema_subject_context(struct bytes subject)
{
    if (subject.len < 3 || subject.at[0] != ':' || subject.at[1] != '.') {
        return SCHEMA_DEFAULT_CONTEXT;
    }
    const uint8_t *end = memchr(subject.at + 2, ':', subject.len - 2);
    return end == NULL ? SCHEMA_DEFAULT_CONTEXT
                       : (struct bytes){subject.at + 1, (size_t)(end - subject.at - 1)};
}

static const struct schema_box *schema_of(const struct image_block *b)
{
    return CONTAINER_OF(b, const struct schema_box, block);
}

static const struct referrer_box *referrer_of(const struct image_block *b)
{
    return CONTAINER_OF(b, const struct referrer_box, block);
}

static const struct named_box *named_of(const struct image_block *b)
{
    return CONTAINER_OF(b, const struct named_box, block);
}

static struct bytes context_of(const struct schema_box *b)
{
    return (struct bytes){(const uint8_t *)&b->references[b->reference_count], b->context_len};
}

static struct bytes name_of(const struct named_box *b)
{
    return (struct bytes){b->name, b->name_len};
}

static struct stored_schema schema_view(const struct schema_box *b)
{
    const uint8_t *text = context_of(b).at + b->context_len, *metadata = text + b->text_len;

    return (struct stored_schema){
        .context = context_of(b),
        .id = b->id,
        .type = b->type,
        .guid = b->guid,
        .text = {text, b->text_len},
        .metadata = {b->metadata_len == 0 ? NULL : metadata, b->metadata_len},
        .rule_set = {b->rule_set_len == 0 ? NULL : metadata + b->metadata_len, b->rule_set_len},
        .references = b->references,
        .reference_count = b->reference_count,
    };
}

static struct stored_version version_view(const struct named_box *b)
{
    return (struct stored_version){name_of(b), b->number, b->id, b->is_deleted};
}

static struct stored_setting setting_view(const struct named_box *b)
{
    return (struct stored_setting){
        (enum schema_setting_kind)b->number, name_of(b), {b->name + b->name_len, (size_t)b->id}};
}

/* ---- orders ---- */

static int number_compare(int64_t x, int64_t y)
{
    return (x > y) - (x < y);
}

static int id_compare(struct bytes context, int32_t id, const struct key *k)
{
    int order = bytes_compare(context, k->context);

    return order != 0 ? order : number_compare(id, k->id);
}

static int name_compare(struct bytes name, int32_t number, const struct key *k)
{
    int order = bytes_compare(name, k->name);

    return order != 0 ? order : number_compare(number, k->number);
}

static int schema_compare(const struct image_block *b, const void *key)
{
    return id_compare(context_of(schema_of(b)), schema_of(b)->id, key);
}

static int guid_compare(const struct image_block *b, const void *key)
{
    int order = uuid_compare(schema_of(b)->guid, ((const struct key *)key)->guid);

    return order != 0 ? order : schema_compare(b, key);
}

static int referrer_compare(const struct image_block *b, const void *key)
{
    const struct referrer_box *r = referrer_of(b);
    int order = name_compare(r->reference->target, r->reference->version, key);

    return order != 0 ? order : schema_compare(&r->schema->block, key);
}

static int version_compare(const struct image_block *b, const void *key)
{
    return name_compare(name_of(named_of(b)), named_of(b)->number, key);
}

/* The id comes first, because it decides nearly every comparison. */
static int use_compare(const struct image_block *b, const void *key)
{
    const struct named_box *v = named_of(b);
    const struct key *k = key;
    int order = number_compare(v->id, k->id);

    order = order != 0 ? order : bytes_compare(schema_subject_context(name_of(v)), k->context);
    return order != 0 ? order : version_compare(b, key);
}

static int setting_compare(const struct image_block *b, const void *key)
{
    int order = number_compare(named_of(b)->number, ((const struct key *)key)->number);

    return order != 0 ? order : version_compare(b, key);
}

static const struct image_order orders[TREE_COUNT] = {
    [SCHEMAS] = {.compare = schema_compare},     [GUIDS] = {.compare = guid_compare},
    [REFERRERS] = {.compare = referrer_compare}, [VERSIONS] = {.compare = version_compare},
    [USES] = {.compare = use_compare},           [SETTINGS] = {.compare = setting_compare},
    [CONTEXTS] = {.compare = version_compare},
};

/* ---- reading ---- */

static const struct image_tree *tree_of(const struct schema_store *s, enum tree t)
{
    return s == NULL ? NULL : s->trees[t];
}

static struct image_block *find(const struct schema_store *s, enum tree t, const struct key *k)
{
    return image_tree_find(tree_of(s, t), &orders[t], k);
}

static struct schema_range between(const struct schema_store *s, enum tree t,
                                   const struct key *first, const struct key *end)
{
    return (struct schema_range){image_tree_lower_bound(tree_of(s, t), &orders[t], first),
                                 image_tree_lower_bound(tree_of(s, t), &orders[t], end)};
}

uint64_t schema_store_bytes(const struct schema_store *s)
{
    return s == NULL ? 0 : s->bytes;
}

bool schema_store_schema(const struct schema_store *s, struct bytes context, int32_t id,
                         struct stored_schema *out)
{
    const struct image_block *b = find(s, SCHEMAS, &(struct key){.context = context, .id = id});

    if (b != NULL) {
        *out = schema_view(schema_of(b));
    }
    return b != NULL;
}

int32_t schema_store_schema_count(const struct schema_store *s)
{
    return image_tree_count(tree_of(s, SCHEMAS));
}

struct stored_schema schema_store_schema_at(const struct schema_store *s, int32_t at)
{
    return schema_view(schema_of(image_tree_at(tree_of(s, SCHEMAS), at)));
}

/* Treats an equal GUID as less, so that the lower bound is the end of the equal entries. */
static int guid_end_compare(const struct image_block *b, const void *key)
{
    return uuid_compare(schema_of(b)->guid, ((const struct key *)key)->guid) <= 0 ? -1 : 1;
}

struct schema_range schema_store_with_guid(const struct schema_store *s, struct uuid guid)
{
    static const struct image_order past = {.compare = guid_end_compare};
    const struct key k = {.guid = guid, .id = INT64_MIN};

    return (struct schema_range){image_tree_lower_bound(tree_of(s, GUIDS), &orders[GUIDS], &k),
                                 image_tree_lower_bound(tree_of(s, GUIDS), &past, &k)};
}

struct stored_schema schema_store_guid_at(const struct schema_store *s, int32_t at)
{
    return schema_view(schema_of(image_tree_at(tree_of(s, GUIDS), at)));
}

struct schema_range schema_store_referrers(const struct schema_store *s, struct bytes subject,
                                           int32_t version)
{
    return between(s, REFERRERS, &(struct key){.name = subject, .number = version, .id = INT64_MIN},
                   &(struct key){.name = subject, .number = (int64_t)version + 1, .id = INT64_MIN});
}

struct stored_schema schema_store_referrer_at(const struct schema_store *s, int32_t at)
{
    return schema_view(referrer_of(image_tree_at(tree_of(s, REFERRERS), at))->schema);
}

bool schema_store_version(const struct schema_store *s, struct bytes subject, int32_t version,
                          struct stored_version *out)
{
    const struct image_block *b =
        find(s, VERSIONS, &(struct key){.name = subject, .number = version});

    if (b != NULL) {
        *out = version_view(named_of(b));
    }
    return b != NULL;
}

int32_t schema_store_version_count(const struct schema_store *s)
{
    return image_tree_count(tree_of(s, VERSIONS));
}

struct stored_version schema_store_version_at(const struct schema_store *s, int32_t at)
{
    return version_view(named_of(image_tree_at(tree_of(s, VERSIONS), at)));
}

struct schema_range schema_store_versions(const struct schema_store *s, struct bytes subject)
{
    return between(s, VERSIONS, &(struct key){.name = subject, .number = INT64_MIN},
                   &(struct key){.name = subject, .number = INT64_MAX});
}

int32_t schema_store_subject_count(const struct schema_store *s)
{
    return s == NULL ? 0 : s->subject_count;
}

/* Like guid_end_compare(), for the uses of one schema. */
static int use_end_compare(const struct image_block *b, const void *key)
{
    const struct named_box *v = named_of(b);
    const struct key *k = key;
    int order = number_compare(v->id, k->id);

    order = order != 0 ? order : bytes_compare(schema_subject_context(name_of(v)), k->context);
    return order <= 0 ? -1 : 1;
}

struct schema_range schema_store_uses(const struct schema_store *s, struct bytes context,
                                      int32_t id)
{
    static const struct image_order past = {.compare = use_end_compare};
    const struct key k = {.context = context, .id = id, .number = INT64_MIN};

    return (struct schema_range){image_tree_lower_bound(tree_of(s, USES), &orders[USES], &k),
                                 image_tree_lower_bound(tree_of(s, USES), &past, &k)};
}

static struct key use_key(struct bytes subject, int32_t id, int64_t version)
{
    return (struct key){
        .context = schema_subject_context(subject), .name = subject, .id = id, .number = version};
}

struct schema_range schema_store_uses_in(const struct schema_store *s, struct bytes subject,
                                         int32_t id)
{
    const struct key first = use_key(subject, id, INT64_MIN), end = use_key(subject, id, INT64_MAX);

    return between(s, USES, &first, &end);
}

struct stored_version schema_store_use_at(const struct schema_store *s, int32_t at)
{
    return version_view(named_of(image_tree_at(tree_of(s, USES), at)));
}

struct bytes schema_store_setting(const struct schema_store *s, enum schema_setting_kind kind,
                                  struct bytes scope)
{
    const struct image_block *b = find(s, SETTINGS, &(struct key){.name = scope, .number = kind});

    return b == NULL ? BYTES_NULL : setting_view(named_of(b)).value;
}

int32_t schema_store_setting_count(const struct schema_store *s)
{
    return image_tree_count(tree_of(s, SETTINGS));
}

struct stored_setting schema_store_setting_at(const struct schema_store *s, int32_t at)
{
    return setting_view(named_of(image_tree_at(tree_of(s, SETTINGS), at)));
}

int32_t schema_store_highest_id(const struct schema_store *s, struct bytes context)
{
    const struct image_block *b = find(s, CONTEXTS, &(struct key){.name = context});

    return b == NULL ? 0 : named_of(b)->id;
}

int32_t schema_store_context_count(const struct schema_store *s)
{
    return image_tree_count(tree_of(s, CONTEXTS));
}

struct stored_context schema_store_context_at(const struct schema_store *s, int32_t at)
{
    const struct named_box *b = named_of(image_tree_at(tree_of(s, CONTEXTS), at));

    return (struct stored_context){name_of(b), b->id, b->is_deleted};
}

/* ---- changing ---- */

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
    return image_tree_put_at(&s->trees[t], &orders[t], k, b);
}

static bool take_out(struct schema_store *s, enum tree t, const struct key *k)
{
    return image_tree_remove(&s->trees[t], &orders[t], k);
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
        return take_out(s, SETTINGS, &k);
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
    if (!take_out(s, USES, &k) || !take_out(s, VERSIONS, &k)) {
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
        removed = take_out(s, REFERRERS, &reference);
    }
    return removed && take_out(s, GUIDS, &k) && take_out(s, SCHEMAS, &k);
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
