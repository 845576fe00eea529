/* broker/image/schema_store_internal.h: the layout of a schema store, which is a set of persistent trees.
 *
 * FORMAT   Each entry is one allocation: a small header, followed by its texts. Readers get a struct that points into the entry. Headers
 *          hold lengths instead of pointers, because a typical schema has only a few hundred bytes. An entry that is in two orders
 *          is shared by both trees.
 */
#pragma once

#include "broker/image/image_tree.h"
#include "broker/image/schema_store.h"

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

/* A version, setting or context: a name, two numbers, a flag, and for a setting the value after the name. */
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

extern const struct image_order schema_tree_orders[TREE_COUNT];

static inline const struct schema_box *schema_of(const struct image_block *b)
{
    return CONTAINER_OF(b, const struct schema_box, block);
}

static inline const struct referrer_box *referrer_of(const struct image_block *b)
{
    return CONTAINER_OF(b, const struct referrer_box, block);
}

static inline const struct named_box *named_of(const struct image_block *b)
{
    return CONTAINER_OF(b, const struct named_box, block);
}

static inline struct bytes context_of(const struct schema_box *b)
{
    return (struct bytes){(const uint8_t *)&b->references[b->reference_count], b->context_len};
}

static inline struct bytes name_of(const struct named_box *b)
{
    return (struct bytes){b->name, b->name_len};
}

static inline struct stored_schema schema_view(const struct schema_box *b)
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

static inline struct stored_version version_view(const struct named_box *b)
{
    return (struct stored_version){name_of(b), b->number, b->id, b->is_deleted};
}

static inline const struct image_tree *tree_of(const struct schema_store *s, enum tree t)
{
    return s == NULL ? NULL : s->trees[t];
}

static inline struct image_block *find(const struct schema_store *s, enum tree t,
                                       const struct key *k)
{
    return image_tree_find(tree_of(s, t), &schema_tree_orders[t], k);
}

static inline struct key use_key(struct bytes subject, int32_t id, int64_t version)
{
    return (struct key){
        .context = schema_subject_context(subject), .name = subject, .id = id, .number = version};
}
