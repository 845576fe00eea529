/* broker/image/schema_store_search.c: searches the trees of a schema store.
 *
 * Each tree is one sort order. A range is the difference of two lower bounds.
 */
#include "broker/image/schema_store.h"

#include "base/sort.h"
#include "broker/image/schema_store_internal.h"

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

static struct stored_setting setting_view(const struct named_box *b)
{
    return (struct stored_setting){
        (enum schema_setting_kind)b->number, name_of(b), {b->name + b->name_len, (size_t)b->id}};
}

/* ---- orders ---- */

static int id_compare(struct bytes context, int32_t id, const struct key *k)
{
    int order = bytes_compare(context, k->context);

    return order != 0 ? order : COMPARE(id, k->id);
}

static int name_compare(struct bytes name, int32_t number, const struct key *k)
{
    int order = bytes_compare(name, k->name);

    return order != 0 ? order : COMPARE(number, k->number);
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
    int order = COMPARE(v->id, k->id);

    order = order != 0 ? order : bytes_compare(schema_subject_context(name_of(v)), k->context);
    return order != 0 ? order : version_compare(b, key);
}

static int setting_compare(const struct image_block *b, const void *key)
{
    int order = COMPARE(named_of(b)->number, ((const struct key *)key)->number);

    return order != 0 ? order : version_compare(b, key);
}

const struct image_order schema_tree_orders[TREE_COUNT] = {
    [SCHEMAS] = {.compare = schema_compare},     [GUIDS] = {.compare = guid_compare},
    [REFERRERS] = {.compare = referrer_compare}, [VERSIONS] = {.compare = version_compare},
    [USES] = {.compare = use_compare},           [SETTINGS] = {.compare = setting_compare},
    [CONTEXTS] = {.compare = version_compare},
};

/* ---- reading ---- */

static struct schema_range between(const struct schema_store *s, enum tree t,
                                   const struct key *first, const struct key *end)
{
    return (struct schema_range){
        image_tree_lower_bound(tree_of(s, t), &schema_tree_orders[t], first),
        image_tree_lower_bound(tree_of(s, t), &schema_tree_orders[t], end)};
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

    return (struct schema_range){
        image_tree_lower_bound(tree_of(s, GUIDS), &schema_tree_orders[GUIDS], &k),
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
    int order = COMPARE(v->id, k->id);

    order = order != 0 ? order : bytes_compare(schema_subject_context(name_of(v)), k->context);
    return order <= 0 ? -1 : 1;
}

struct schema_range schema_store_uses(const struct schema_store *s, struct bytes context,
                                      int32_t id)
{
    static const struct image_order past = {.compare = use_end_compare};
    const struct key k = {.context = context, .id = id, .number = INT64_MIN};

    return (struct schema_range){
        image_tree_lower_bound(tree_of(s, USES), &schema_tree_orders[USES], &k),
        image_tree_lower_bound(tree_of(s, USES), &past, &k)};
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
