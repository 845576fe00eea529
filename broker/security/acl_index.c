/* broker/security/acl_index.c: sorted ACLs, and a radix tree over their resource names.
 *
 * A check walks down the tree once, following the resource name. The nodes on the way are the prefixes of the name that have ACLs, and
 * the last node may be the name itself. Each node refers to a run of the sorted rules. Within a run, a binary search over hashes finds
 * the principal's rules. So the ACLs of other resources do not slow a check down, and the ACLs of other principals do so only
 * logarithmically.
 *
 * CHANGES  The sorted rules and their tree form a table. An index has a large base table, which it shares with earlier indexes, the
 *          positions of the base's removed rules, and a small table of added rules. After CHANGES_MAX changes the two are merged into
 *          a new base, which needs no sorting.
 */
#include "broker/security/acl_index.h"

#include "base/array.h"
#include "base/mem.h"
#include "base/sort.h"
#include "broker/image/image_tree.h"

#include <stdlib.h>

/* "User:*" has this hash, so that its rules are the first of a run. */
enum { EVERYONE_HASH = 0 };

/* An index gets a new base if it has more changes than this, or than this part of its base. */
enum { CHANGES_MAX = 1024, CHANGES_PART = 4 };

/* How many fields of the sort order a comparison looks at. */
enum depth { BY_TYPE, BY_NAME, BY_PATTERN, BY_PRINCIPAL, BY_ALL };

struct rule {
    const struct access_control_entry_record *acl;
    uint64_t principal_hash;
    uint32_t allowed, denied;
    struct acl_network network;
    bool any_host;
};

struct run {
    int32_t first, end;
};

struct tree_node {
    const uint8_t *name; /* all names in this subtree start with the first `len` bytes of `name` */
    uint32_t len;
    int32_t first_child, child_count;
    struct run literal, prefixed; /* the rules whose resource name equals the node's name */
    struct run below;             /* the node's own rules and the rules of all its descendants */
};

struct table {
    struct image_block block;
    struct image_tree *records; /* keeps the ACLs of the rules alive */
    int32_t rule_count, node_count;
    struct rule *rules;
    struct tree_node *nodes;
    uint8_t *labels; /* per node: the byte of its name that follows its parent's name */
    struct {
        const struct tree_node *root; /* NULL: no ACL has this type */
        struct run wildcard;
    } types[ACL_RESOURCE_END];
};

struct acl_index {
    struct image_block block;
    struct table *base, *added; /* NULL: no rules */
    ARRAY_OF(int32_t) removed;  /* positions in `base`, ascending */
    int32_t *added_at; /* for each rule of `added`, its position among all rules of the index */
};

static int32_t count_of(const struct table *table)
{
    return table == NULL ? 0 : table->rule_count;
}

/* ---- order ---- */

static uint64_t hash_principal(struct bytes principal)
{
    return bytes_equal(principal, ACL_WILDCARD_PRINCIPAL) ? EVERYONE_HASH
                                                          : bytes_hash(principal, 0) | 1;
}

static int compare_rules(const struct rule *x, const struct rule *y, enum depth depth)
{
    const struct access_control_entry_record *a = x->acl, *b = y->acl;
    int order = a->resource_type - b->resource_type;

    if (order == 0 && depth >= BY_NAME) {
        order = bytes_compare(a->resource_name, b->resource_name);
    }
    if (order == 0 && depth >= BY_PATTERN) {
        order = a->pattern_type - b->pattern_type;
    }
    if (order == 0 && depth >= BY_PRINCIPAL) {
        order = COMPARE(x->principal_hash, y->principal_hash);
    }
    if (order != 0 || depth < BY_ALL) {
        return order;
    }
    order = bytes_compare(a->principal, b->principal);
    order = order != 0 ? order : bytes_compare(a->host, b->host);
    order = order != 0 ? order : a->operation - b->operation;
    return order != 0 ? order : a->permission_type - b->permission_type;
}

static struct rule probe_of(const struct access_control_entry_record *acl)
{
    return (struct rule){.acl = acl, .principal_hash = hash_principal(acl->principal)};
}

int acl_compare(const struct access_control_entry_record *a,
                const struct access_control_entry_record *b)
{
    struct rule x = probe_of(a), y = probe_of(b);

    return compare_rules(&x, &y, BY_ALL);
}

/* Binary search. Returns the first rule whose comparison with the probe is at least `least`. */
static int32_t bound(const struct table *table, const struct rule *probe, enum depth depth,
                     int least)
{
    return LOWER_BOUND(i, count_of(table), compare_rules(&table->rules[i], probe, depth) < least);
}

/* Returns the run of rules that equal `acl` in the fields that `depth` selects. */
static struct run find_run(const struct table *table, const struct access_control_entry_record *acl,
                           enum depth depth)
{
    struct rule probe = probe_of(acl);

    return (struct run){bound(table, &probe, depth, 0), bound(table, &probe, depth, 1)};
}

/* ---- positions among all rules of an index ---- */

static int32_t removed_before(const struct acl_index *index, int32_t base_at)
{
    return LOWER_BOUND(i, (int32_t)index->removed.len, index->removed.at[i] < base_at);
}

/* The number of rules in a run of the table that have not been removed. */
static int32_t live_count(const struct acl_index *index, const struct table *table, struct run run)
{
    int32_t count = run.end - run.first;

    return index->removed.len == 0 || table != index->base
               ? count
               : count - removed_before(index, run.end) + removed_before(index, run.first);
}

static struct run find_all(const struct acl_index *index,
                           const struct access_control_entry_record *acl, enum depth depth)
{
    struct run base = find_run(index->base, acl, depth), added = find_run(index->added, acl, depth);

    return (struct run){base.first - removed_before(index, base.first) + added.first,
                        base.end - removed_before(index, base.end) + added.end};
}

static const struct rule *rule_at(const struct acl_index *index, int32_t at)
{
    int32_t added = LOWER_BOUND(i, count_of(index->added), index->added_at[i] < at);

    if (added < count_of(index->added) && index->added_at[added] == at) {
        return &index->added->rules[added];
    }
    int32_t live = at - added;

    return &index->base->rules[live + LOWER_BOUND(i, (int32_t)index->removed.len,
                                                  index->removed.at[i] - i <= live)];
}

/* ---- building ---- */

static struct bytes name_at(const struct table *table, int32_t at)
{
    return table->rules[at].acl->resource_name;
}

/* Adds a node for these rules. Its name is the longest prefix that they share. */
static void add_node(struct table *table, struct run below, uint8_t label)
{
    struct bytes first = name_at(table, below.first), last = name_at(table, below.end - 1);
    uint32_t len = 0;

    while (len < first.len && len < last.len && first.at[len] == last.at[len]) {
        len++;
    }
    ASSERT(table->node_count < 2 * table->rule_count);
    table->labels[table->node_count] = label;
    table->nodes[table->node_count++] =
        (struct tree_node){.name = first.at, .len = len, .below = below};
}

/* Consumes the rules from *at on that have the node's name and this pattern type. */
static struct run take_own(const struct table *table, const struct tree_node *node, int32_t *at,
                           enum acl_pattern pattern)
{
    struct run run = {*at, *at};

    for (; *at < node->below.end && name_at(table, *at).len == node->len &&
           table->rules[*at].acl->pattern_type == (int8_t)pattern;
         ++*at) {
        run.end++;
    }
    return run;
}

static void add_children(struct table *table, struct tree_node *node)
{
    int32_t at = node->below.first;

    node->literal = take_own(table, node, &at, ACL_LITERAL);
    node->prefixed = take_own(table, node, &at, ACL_PREFIXED);
    node->first_child = table->node_count;
    while (at < node->below.end) {
        uint8_t label = name_at(table, at).at[node->len];
        int32_t first = at;

        at += LOWER_BOUND(i, node->below.end - first,
                          name_at(table, first + i).at[node->len] == label);
        add_node(table, (struct run){first, at}, label);
        node->child_count++;
    }
}

static void build_tree(struct table *table)
{
    for (int type = ACL_TOPIC; type < ACL_RESOURCE_END; type++) {
        const struct access_control_entry_record wildcard = {.resource_type = (int8_t)type,
                                                             .resource_name = ACL_WILDCARD,
                                                             .pattern_type = ACL_LITERAL};
        struct run all = find_run(table, &wildcard, BY_TYPE);

        if (all.first < all.end) {
            table->types[type].root = &table->nodes[table->node_count];
            table->types[type].wildcard = find_run(table, &wildcard, BY_PATTERN);
            add_node(table, all, 0);
        }
    }
    for (int32_t i = 0; i < table->node_count;
         i++) { /* breadth first, so that siblings are adjacent */
        add_children(table, &table->nodes[i]);
    }
}

static struct rule rule_of(const struct access_control_entry_record *acl)
{
    struct rule rule = probe_of(acl);
    uint32_t covered = acl_operations_covered((enum acl_operation)acl->operation,
                                              (enum acl_permission)acl->permission_type);

    rule.allowed = acl->permission_type == ACL_ALLOW ? covered : 0;
    rule.denied = acl->permission_type == ACL_DENY ? covered : 0;
    rule.any_host = bytes_equal(acl->host, ACL_WILDCARD);
    if (!rule.any_host) {
        (void)acl_network_parse(acl->host,
                                &rule.network); /* a host name matches no client, as in Kafka */
    }
    return rule;
}

static int in_order(const void *a, const void *b)
{
    return compare_rules(a, b, BY_ALL);
}

static void table_end(struct image_block *b)
{
    image_tree_unref(CONTAINER_OF(b, struct table, block)->records);
}

/* The caller fills in the rules and builds the tree. Returns NULL if out of memory. */
static struct table *table_new(const struct image *image, size_t count)
{
    /* A node without rules of its own has at least two children, so there are fewer than two nodes per rule. */
    struct table *table = mem_alloc(
        sizeof(*table) + count * (sizeof(struct rule) + 2 * (sizeof(struct tree_node) + 1)));

    if (table != NULL) {
        *table = (struct table){.block = {1, table_end},
                                .records = image_records_hold(image, RECORDS_ACL),
                                .rule_count = (int32_t)count,
                                .rules = (void *)(table + 1)};
        table->nodes = (void *)(table->rules + count);
        table->labels = (void *)(table->nodes + 2 * count);
    }
    return table;
}

static void index_clear(struct image_block *b)
{
    struct acl_index *index = CONTAINER_OF(b, struct acl_index, block);

    if (index->base != NULL) {
        image_block_unref(&index->base->block);
    }
    if (index->added != NULL) {
        image_block_unref(&index->added->block);
    }
    mem_free(index->removed.at);
    mem_free(index->added_at);
}

struct changes {
    struct acl_index *index;
    ARRAY_OF(const struct access_control_entry_record *) added;
    bool has_failed;
};

static bool is_indexed(const struct access_control_entry_record *acl)
{
    return acl != NULL && (acl->pattern_type == ACL_LITERAL || acl->pattern_type == ACL_PREFIXED);
}

static int32_t position_of(const struct table *table, const struct access_control_entry_record *acl)
{
    struct rule probe = probe_of(acl);
    int32_t at = bound(table, &probe, BY_ALL, 0);

    while (at < table->rule_count && table->rules[at].acl != acl) {
        at++; /* an equal ACL with another id */
    }
    ASSERT(at < table->rule_count);
    return at;
}

static void note_change(void *context, const void *old, const void *now)
{
    struct changes *c = context;
    int32_t *removed = is_indexed(old) ? ARRAY_ADD(ARRAY_HEAP, &c->index->removed) : NULL;
    const struct access_control_entry_record **added =
        is_indexed(now) ? ARRAY_ADD(ARRAY_HEAP, &c->added) : NULL;

    if (removed != NULL) {
        *removed = position_of(c->index->base, old);
    }
    if (added != NULL) {
        *added = now;
    }
    c->has_failed |= (is_indexed(old) && removed == NULL) || (is_indexed(now) && added == NULL);
}

/* Fills in how the image differs from the index's base, except for the tree of `added`. Returns false if out of memory. */
static bool find_changes(struct acl_index *index, const struct image *image)
{
    struct changes c = {.index = index};

    image_records_changed_since(index->base == NULL ? NULL : index->base->records, image,
                                RECORDS_ACL, note_change, &c);
    index->added = table_new(image, (size_t)c.added.len);
    index->added_at = mem_zalloc((size_t)c.added.len + 1, sizeof(int32_t));
    for (int32_t i = 0; i < count_of(index->added); i++) {
        index->added->rules[i] = rule_of(c.added.at[i]);
    }
    mem_free(c.added.at);
    if (c.has_failed || index->added == NULL || index->added_at == NULL) {
        return false;
    }
    if (index->removed.len > 1) {
        qsort(index->removed.at, (size_t)index->removed.len, sizeof(int32_t), sort_compare_i32);
    }
    qsort(index->added->rules, (size_t)index->added->rule_count, sizeof(struct rule), in_order);
    for (int32_t i = 0; i < index->added->rule_count; i++) {
        int32_t at = bound(index->base, &index->added->rules[i], BY_ALL, 0);

        index->added_at[i] = at - removed_before(index, at) + i;
    }
    return true;
}

/* Returns false if out of memory, and leaves the index unchanged. */
static bool merge(struct acl_index *index, const struct image *image)
{
    struct table *all = table_new(image, (size_t)acl_index_count(index));

    if (all == NULL) {
        return false;
    }
    for (int32_t i = 0; i < all->rule_count; i++) {
        all->rules[i] = *rule_at(index, i);
    }
    build_tree(all);
    index_clear(&index->block);
    *index = (struct acl_index){.block = {1, index_clear}, .base = all};
    return true;
}

static struct image_block *derive(const struct image *image, const struct image_block *earlier)
{
    struct acl_index *index = mem_alloc(sizeof(*index));

    if (index == NULL) {
        return NULL;
    }
    *index = (struct acl_index){
        .block = {1, index_clear},
        .base =
            earlier == NULL ? NULL : CONTAINER_OF(earlier, const struct acl_index, block)->base};
    if (index->base != NULL) {
        image_block_ref(&index->base->block);
    }
    if (!find_changes(index, image)) {
        image_block_unref(&index->block);
        return NULL;
    }
    int32_t changes = index->added->rule_count + (int32_t)index->removed.len;

    if (changes <= MIN(count_of(index->base) / CHANGES_PART, (int32_t)CHANGES_MAX) ||
        !merge(index, image)) {
        build_tree(index->added);
    }
    return &index->block;
}

const struct acl_index *acl_index_of(const struct image *image)
{
    static const struct acl_index empty;
    const struct image_block *block = image_record_derived_index(image, RECORDS_ACL, derive);

    if (block == NULL) {
        return image_record_count(image, RECORDS_ACL) == 0 ? &empty : NULL;
    }
    return CONTAINER_OF(block, const struct acl_index, block);
}

/* ---- checks ---- */

struct check {
    const struct acl_index *index;
    const struct table *table; /* the one that is being searched */
    const struct caller *caller;
    struct bytes principal;
    uint64_t principal_hash;
    bool has_address; /* the caller's address is parsed only if a rule names a host */
    struct acl_network address;
    struct acl_decision decision;
};

static struct check check_of(const struct acl_index *index, const struct caller *caller)
{
    struct bytes principal = caller_principal(caller);

    return (struct check){.index = index,
                          .caller = caller,
                          .principal = principal,
                          .principal_hash = hash_principal(principal)};
}

static bool applies(struct check *c, const struct rule *rule)
{
    if (rule->principal_hash != EVERYONE_HASH &&
        (rule->principal_hash != c->principal_hash ||
         !bytes_equal(rule->acl->principal, c->principal))) {
        return false;
    }
    if (!rule->any_host && !c->has_address) {
        struct bytes host = bytes_of(c->caller->peer.host);
        ptrdiff_t zone = bytes_find(host, '%');

        (void)acl_network_parse(zone < 0 ? host : bytes_slice(host, 0, (size_t)zone), &c->address);
        c->has_address = true;
    }
    return rule->any_host || acl_network_contains(&rule->network, &c->address);
}

/* Applies the rules from `at` on that have this hash. */
static void apply_rules(struct check *c, const struct rule *at, const struct rule *end,
                        uint64_t hash)
{
    for (; at < end && at->principal_hash == hash; at++) {
        int32_t position = (int32_t)(at - c->table->rules);

        if (applies(c, at) &&
            live_count(c->index, c->table, (struct run){position, position + 1}) > 0) {
            c->decision.allowed |= at->allowed;
            c->decision.denied |= at->denied;
        }
    }
}

static void apply_run(struct check *c, struct run run)
{
    if (run.first == run.end || live_count(c->index, c->table, run) == 0) {
        return;
    }
    const struct rule *at = &c->table->rules[run.first], *end = &c->table->rules[run.end];

    c->decision.has_acls = true;
    apply_rules(c, at, end, EVERYONE_HASH);
    for (int32_t left = run.end - run.first; left > 1; left -= left / 2) {
        at += at[left / 2].principal_hash < c->principal_hash ? left / 2 : 0;
    }
    apply_rules(c, at + (at->principal_hash < c->principal_hash ? 1 : 0), end, c->principal_hash);
}

static const struct tree_node *child_of(const struct table *table, const struct tree_node *node,
                                        uint8_t label)
{
    const uint8_t *found =
        memchr(table->labels + node->first_child, label, (size_t)node->child_count);

    return found == NULL ? NULL : &table->nodes[found - table->labels];
}

/* Applies the wildcard rules and the prefixed rules that match the name. If `literal` is set, also applies the name's literal
 * rules. */
static void apply_table(struct check *c, enum acl_resource type, struct bytes name, bool literal)
{
    const struct tree_node *node = c->table->types[type].root;

    apply_run(c, c->table->types[type].wildcard);
    while (node != NULL && node->len <= name.len) {
        bool is_last = node->len == name.len;

        /* The walk looks at one byte per node, and compares the whole name only where rules would apply. */
        if (is_last || node->prefixed.first < node->prefixed.end) {
            if (node->len > 0 && memcmp(node->name, name.at, node->len) != 0) {
                return;
            }
            apply_run(c, node->prefixed);
        }
        if (is_last && literal) {
            apply_run(c, node->literal);
        }
        node = is_last ? NULL : child_of(c->table, node, name.at[node->len]);
    }
}

static void apply_patterns(struct check *c, enum acl_resource type, struct bytes name, bool literal)
{
    if ((c->table = c->index->base) != NULL) {
        apply_table(c, type, name, literal);
    }
    if ((c->table = c->index->added) != NULL) {
        apply_table(c, type, name, literal);
    }
}

struct acl_decision acl_index_check(const struct acl_index *index, const struct caller *caller,
                                    enum acl_resource type, struct bytes name)
{
    struct check c = check_of(index, caller);

    ASSERT(type >= ACL_TOPIC && type < ACL_RESOURCE_END);
    apply_patterns(&c, type, name, true);
    return c.decision;
}

bool acl_index_allows_any(const struct acl_index *index, const struct caller *caller,
                          enum acl_operation operation, enum acl_resource type)
{
    struct run all = find_all(index,
                              &(struct access_control_entry_record){.resource_type = (int8_t)type,
                                                                    .principal = BYTES("")},
                              BY_TYPE);
    struct check c = check_of(index, caller);

    for (int32_t i = all.first; i < all.end; i++) {
        const struct rule *rule = rule_at(index, i);

        if ((rule->allowed & acl_bit(operation)) == 0 || !applies(&c, rule)) {
            continue;
        }
        c.decision = (struct acl_decision){0};
        apply_patterns(&c, type, rule->acl->resource_name, rule->acl->pattern_type == ACL_LITERAL);
        if ((c.decision.denied & acl_bit(operation)) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- filters ---- */

int32_t acl_index_count(const struct acl_index *index)
{
    return count_of(index->base) - (int32_t)index->removed.len + count_of(index->added);
}

const struct access_control_entry_record *acl_index_at(const struct acl_index *index, int32_t at)
{
    ASSERT(at >= 0 && at < acl_index_count(index));
    return rule_at(index, at)->acl;
}

bool acl_index_contains(const struct acl_index *index,
                        const struct access_control_entry_record *acl)
{
    struct run run = find_all(index, acl, BY_ALL);

    return run.first < run.end;
}

bool acl_filter_is_valid(const struct access_control_entry_record *filter)
{
    return filter->resource_type > 0 && filter->resource_type < ACL_RESOURCE_END &&
           filter->pattern_type > 0 && filter->pattern_type < ACL_PATTERN_END &&
           filter->operation > 0 && filter->operation < ACL_OPERATION_END &&
           filter->permission_type > 0 && filter->permission_type < ACL_PERMISSION_END;
}

/* How many leading fields of the sort order the filter fixes, given that it fixes the resource type. */
static enum depth depth_of(const struct access_control_entry_record *filter)
{
    if (filter->resource_name.at == NULL || filter->pattern_type == ACL_MATCH) {
        return BY_TYPE;
    }
    if (filter->pattern_type == ACL_PATTERN_ANY) {
        return BY_NAME;
    }
    return filter->principal.at == NULL ? BY_PATTERN : BY_PRINCIPAL;
}

struct acl_cursor acl_cursor_of(const struct acl_index *index,
                                const struct access_control_entry_record *filter)
{
    struct run run = filter->resource_type == ACL_RESOURCE_ANY
                         ? (struct run){0, acl_index_count(index)}
                         : find_all(index, filter, depth_of(filter));

    return (struct acl_cursor){.index = index, .filter = filter, .next = run.first, .end = run.end};
}

static bool text_matches(struct bytes filter, struct bytes text)
{
    return filter.at == NULL || bytes_equal(filter, text);
}

static bool pattern_matches(const struct access_control_entry_record *filter,
                            const struct access_control_entry_record *acl)
{
    if (filter->pattern_type != ACL_MATCH) {
        return (filter->pattern_type == ACL_PATTERN_ANY ||
                filter->pattern_type == acl->pattern_type) &&
               text_matches(filter->resource_name, acl->resource_name);
    }
    return text_matches(filter->resource_name, acl->resource_name) ||
           (acl->pattern_type == ACL_PREFIXED
                ? bytes_starts_with(filter->resource_name, acl->resource_name)
                : bytes_equal(acl->resource_name, ACL_WILDCARD));
}

int32_t acl_cursor_next(struct acl_cursor *cursor)
{
    const struct access_control_entry_record *filter = cursor->filter;

    while (cursor->next < cursor->end) {
        const struct access_control_entry_record *acl = rule_at(cursor->index, cursor->next++)->acl;

        if ((filter->operation == ACL_OPERATION_ANY || filter->operation == acl->operation) &&
            (filter->permission_type == ACL_PERMISSION_ANY ||
             filter->permission_type == acl->permission_type) &&
            text_matches(filter->principal, acl->principal) &&
            text_matches(filter->host, acl->host) && pattern_matches(filter, acl)) {
            return cursor->next - 1;
        }
    }
    return -1;
}
