/* broker/registry/api/lists.c: the lists of subjects, schemas and contexts. They show only what the caller may see.
 *
 * The store sorts versions by subject, so a prefix is one range and each subject costs one search.
 */
#include <stdlib.h>

#include "base/sort.h"
#include "broker/registry/api/config.h"
#include "broker/registry/api/data_contract.h"
#include "broker/registry/api/rights.h"
#include "broker/registry/api/routes.h"
#include "broker/registry/api/schema_text.h"
#include "broker/registry/api/subject.h"

#define ALL_CONTEXTS BYTES(":*:")

/* Walks the subjects with a prefix. The prefix selects one context, unless it begins with ALL_CONTEXTS. */
struct subject_walk {
    struct bytes prefix;
    struct bytes subject;
    struct schema_range versions;
};

static struct subject_walk walk_from(const struct rest_call *x, struct bytes prefix)
{
    bool is_everywhere = bytes_starts_with(prefix, ALL_CONTEXTS);
    int32_t first = is_everywhere ? 0 : schema_store_versions(x->store, prefix).first;

    return (struct subject_walk){.prefix = prefix, .versions = {first, first}};
}

static struct subject_walk walk_requested(struct rest_call *x, struct bytes fallback)
{
    struct bytes prefix = rest_target_parameter(&x->target, "subjectPrefix");

    if (prefix.at == NULL && x->path_context.at == NULL) {
        return walk_from(x, fallback);
    }
    return walk_from(x, rest_qualify(x, x->path_context, prefix));
}

static bool has_prefix(struct bytes subject, struct bytes prefix)
{
    if (bytes_starts_with(prefix, ALL_CONTEXTS)) {
        return bytes_starts_with(rest_subject_name(subject),
                                 bytes_slice(prefix, ALL_CONTEXTS.len, prefix.len));
    }
    return bytes_starts_with(subject, prefix) &&
           rest_subject_prefix(subject).len == rest_subject_prefix(prefix).len;
}

/* The versions of the subject that begins at `first`. Many subjects have only one, which needs no search. */
static struct schema_range versions_at(const struct rest_call *x, struct bytes subject,
                                       int32_t first)
{
    if (first + 1 == schema_store_version_count(x->store) ||
        !bytes_equal(schema_store_version_at(x->store, first + 1).subject, subject)) {
        return (struct schema_range){first, first + 1};
    }
    return schema_store_versions(x->store, subject);
}

/* True if there is another subject that the caller may see. */
static bool walk_next(struct rest_call *x, struct subject_walk *w)
{
    while (w->versions.end < schema_store_version_count(x->store) && rest_spend(x, 2)) {
        w->subject = schema_store_version_at(x->store, w->versions.end).subject;
        w->versions = versions_at(x, w->subject, w->versions.end);
        if (!bytes_starts_with(w->prefix, ALL_CONTEXTS) &&
            !bytes_starts_with(w->subject, w->prefix)) {
            return false;
        }
        if (has_prefix(w->subject, w->prefix) && rest_may(x, REGISTRY_MAY_DESCRIBE, w->subject)) {
            return true;
        }
    }
    return false;
}

bool rest_get_subjects(struct rest_call *x)
{
    bool only_deleted = rest_target_flag(&x->target, "deletedOnly");
    bool with_deleted = only_deleted || rest_target_flag(&x->target, "deleted");
    struct subject_walk w = walk_requested(x, ALL_CONTEXTS);
    struct rest_page page;

    if (!rest_page_begin(x, &page)) {
        return false;
    }
    while (rest_page_is_open(x, &page) && walk_next(x, &w)) {
        bool is_live = !schema_store_version_at(x->store, w.versions.end - 1).is_deleted ||
                       rest_has_subject(x, w.subject, false);

        if ((is_live ? !only_deleted : with_deleted) && rest_page_takes(x, &page)) {
            json_out_string(&x->out, w.subject);
        }
    }
    return rest_page_end(x);
}

struct alias {
    struct bytes target, name;
};

struct schema_list {
    struct rest_page page;
    bool with_deleted, only_latest;
    struct bytes rule_type;
    struct alias *aliases; /* sorted */
    int32_t alias_count;
};

static int by_target(const void *a, const void *b)
{
    const struct alias *x = a, *y = b;
    int order = bytes_compare(x->target, y->target);

    return order != 0 ? order : bytes_compare(x->name, y->name);
}

static bool collect_aliases(struct rest_call *x, struct bytes prefix, struct schema_list *l)
{
    int32_t count = schema_store_setting_count(x->store);

    l->aliases = ARENA_ARRAY(x->scratch, struct alias, count);
    if (l->aliases == NULL) {
        return rest_out_of_memory(x);
    }
    for (int32_t at = 0; at < count; at++) {
        struct stored_setting s = schema_store_setting_at(x->store, at);
        struct alias a = {s.scope, s.scope};

        if (s.kind != SCHEMA_SETTING_CONFIG || !has_prefix(s.scope, prefix)) {
            continue;
        }
        if (!rest_follow_alias(x, &a.target)) {
            return false;
        }
        if (!bytes_equal(a.target, a.name) && rest_may(x, REGISTRY_MAY_DESCRIBE, a.name)) {
            l->aliases[l->alias_count++] = a;
        }
    }
    qsort(l->aliases, (size_t)l->alias_count, sizeof(*l->aliases), by_target);
    return true;
}

static void put_aliases(struct rest_call *x, const struct schema_list *l, struct bytes subject)
{
    int32_t at = LOWER_BOUND(i, l->alias_count, bytes_compare(l->aliases[i].target, subject) < 0);

    if (at == l->alias_count || !bytes_equal(l->aliases[at].target, subject)) {
        return;
    }
    json_out_open(&x->out, "aliases", '[');
    for (; at < l->alias_count && bytes_equal(l->aliases[at].target, subject); at++) {
        json_out_string_member(&x->out, NULL, l->aliases[at].name);
    }
    json_out_close(&x->out, ']');
}

static bool has_rule_type(struct rest_call *x, struct stored_version v, struct bytes type)
{
    struct arena arena;

    rest_arena_init(x, &arena);

    bool has = data_contract_has_rule_type(&arena, rest_schema_of(x, v).rule_set, type);

    rest_arena_deinit(x, &arena);
    return has;
}

static bool lists_every_version(const struct schema_list *l)
{
    return l->with_deleted && !l->only_latest && l->rule_type.len == 0;
}

/* If nothing filters the list, its offset is a position in the store. This moves a new walk to the subject at that position. */
static void jump_to_offset(struct rest_call *x, struct schema_list *l, struct subject_walk *w)
{
    bool is_everywhere = bytes_starts_with(w->prefix, ALL_CONTEXTS);
    int64_t at = w->versions.first + l->page.skip;

    if (!lists_every_version(l) || l->alias_count > 0 || x->request->rights.allows != NULL ||
        (is_everywhere && w->prefix.len > ALL_CONTEXTS.len)) {
        return;
    }
    /* The other contexts sort into the middle of the default one. '/' is the character after '.'. */
    int32_t others = schema_store_versions(x->store, BYTES(":.")).first;

    if (!is_everywhere && rest_subject_prefix(w->prefix).len == 0 && w->versions.first <= others &&
        at >= others) {
        at += schema_store_versions(x->store, BYTES(":/")).first - others;
    }
    w->versions.end = schema_store_version_count(x->store);
    if (at < w->versions.end) {
        struct bytes subject = schema_store_version_at(x->store, (int32_t)at).subject;

        w->versions.end = schema_store_versions(x->store, subject).first;
        l->page.skip = at - w->versions.end;
    }
}

static void list_versions(struct rest_call *x, struct schema_list *l, struct bytes subject,
                          struct schema_range all)
{
    if (lists_every_version(l) && l->page.skip > 0) {
        int32_t skipped = (int32_t)MIN(l->page.skip, (int64_t)all.end - all.first);

        all.first += skipped;
        l->page.skip -= skipped;
    }
    while (l->only_latest && !l->with_deleted && all.first < all.end &&
           schema_store_version_at(x->store, all.end - 1).is_deleted) {
        all.end--;
    }
    all.first = l->only_latest ? MAX(all.first, all.end - 1) : all.first;
    for (int32_t at = all.first; at < all.end && rest_page_is_open(x, &l->page); at++) {
        struct stored_version v = schema_store_version_at(x->store, at);

        if ((v.is_deleted && !l->with_deleted) ||
            (l->rule_type.len > 0 && !has_rule_type(x, v, l->rule_type)) ||
            !rest_page_takes(x, &l->page)) {
            continue;
        }
        struct stored_schema s = rest_schema_of(x, v);

        json_out_open(&x->out, NULL, '{');
        rest_put_version(x, v, &s);
        put_aliases(x, l, subject);
        json_out_close(&x->out, '}');
    }
}

bool rest_get_schemas(struct rest_call *x)
{
    struct subject_walk w = walk_requested(x, BYTES(""));
    struct schema_list l = {.with_deleted = rest_target_flag(&x->target, "deleted"),
                            .only_latest = rest_target_flag(&x->target, "latestOnly"),
                            .rule_type = rest_target_parameter(&x->target, "ruleType")};

    if (!rest_needs(x, REGISTRY_IN_JOB) || !rest_page_begin(x, &l.page) ||
        (rest_target_flag(&x->target, "aliases") && !collect_aliases(x, w.prefix, &l))) {
        return false;
    }
    jump_to_offset(x, &l, &w);
    while (rest_page_is_open(x, &l.page) && walk_next(x, &w)) {
        list_versions(x, &l, w.subject, w.versions);
    }
    /* A subject is also listed if one of its aliases has the prefix. */
    for (int32_t i = 0; i < l.alias_count; i++) {
        struct bytes target = l.aliases[i].target;

        if ((i == 0 || !bytes_equal(target, l.aliases[i - 1].target)) &&
            !has_prefix(target, w.prefix) && rest_may(x, REGISTRY_MAY_DESCRIBE, target)) {
            list_versions(x, &l, target, schema_store_versions(x->store, target));
        }
    }
    return rest_page_end(x);
}

bool rest_get_contexts(struct rest_call *x)
{
    struct bytes prefix = rest_target_parameter(&x->target, "contextPrefix");
    bool sees_all = rest_may(x, REGISTRY_MAY_DESCRIBE_CONFIGS, BYTES(""));
    int32_t count = schema_store_context_count(x->store);
    struct rest_page page;

    if (!rest_page_begin(x, &page)) {
        return false;
    }
    if (bytes_starts_with(SCHEMA_DEFAULT_CONTEXT, prefix) && rest_page_takes(x, &page)) {
        json_out_string(&x->out, SCHEMA_DEFAULT_CONTEXT);
    }
    for (int32_t at = 0; at < count && rest_page_is_open(x, &page); at++) {
        struct stored_context c = schema_store_context_at(x->store, at);
        struct subject_walk w = walk_from(x, rest_context_prefix(x, c.name));

        if (!c.is_deleted && w.prefix.len > 0 && bytes_starts_with(c.name, prefix) &&
            (sees_all || walk_next(x, &w)) && rest_page_takes(x, &page)) {
            json_out_string(&x->out, c.name);
        }
    }
    return rest_page_end(x);
}
