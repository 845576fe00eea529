/* protocol/registry/json_schema/compare_combined.c: compares allOf, anyOf and oneOf.
 *
 * Two combinations are compatible if each part of the smaller one can be paired with a compatible part of its own in the other.
 * That is a bipartite matching. Pairs are tried only when needed, so parts that have not changed take linear time.
 */
#include "protocol/registry/json_schema/comparer.h"

enum {
    UNPAIRED = -1,
    SMALL_PARTS_MAX = 256, /* above this, parts are not matched if their counts already conflict */
};

struct matching {
    const struct sides *at;
    struct slot {
        int32_t partner; /* the writer's part that is matched with this part of the reader */
        int32_t seen_in; /* the last search that tried to reassign this part, from 1 */
    } * slots;
    int32_t next; /* where the search for a free part begins */
    int32_t search;
};

static bool fits(struct comparer *k, const struct matching *m, int32_t w, int32_t r)
{
    return compare_as_trial(k, m->at->writer->parts[w], m->at->reader->parts[r]);
}

/* Finds a partner for a part of the writer, if need be by finding another one for a part that is paired already. */
static bool pair_up(struct comparer *k, struct matching *m, int32_t w)
{
    int32_t count = m->at->reader->part_count;
    bool found = false;

    for (int32_t i = 0; i < count && comparer_continues(k, true, 1); i++) {
        int32_t r = (m->next + i) % count;

        if (m->slots[r].partner == UNPAIRED && fits(k, m, w, r)) {
            m->slots[r].partner = w;
            m->next = r + 1;
            return true;
        }
    }
    k->nesting++; /* so that the limit on nesting covers this recursion too */
    for (int32_t r = 0; r < count && !found && comparer_continues(k, true, 1); r++) {
        struct slot *slot = &m->slots[r];

        if (slot->partner != UNPAIRED && slot->seen_in != m->search && fits(k, m, w, r)) {
            slot->seen_in = m->search;
            found = pair_up(k, m, slot->partner);
            slot->partner = found ? w : slot->partner;
        }
    }
    k->nesting--;
    return found;
}

/* Gives the last finding the description of the first difference between two parts, which is more specific. */
static void explain(struct comparer *k, const struct sides *parts)
{
    struct schema_comparison *c = k->result;
    int32_t count = c->finding_count;

    if (k->trials > 0 || count == SCHEMA_FINDINGS_MAX) {
        return;
    }
    (void)compare_shapes(k, parts);
    if (c->finding_count > count) {
        c->findings[count - 1].description = c->findings[count].description;
    }
    c->finding_count = count;
}

/* The part of a combination that is probably meant to be `other`: the only one of its kind, or the only one at all. With `slots`,
 * only free parts count. */
static struct shape *counterpart(const struct shape *combined, const struct slot *slots,
                                 const struct shape *other)
{
    struct shape *any = NULL, *alike = NULL;
    int32_t any_count = 0, alike_count = 0;

    for (int32_t i = 0; i < combined->part_count; i++) {
        if (slots != NULL && slots[i].partner != UNPAIRED) {
            continue;
        }
        any = combined->parts[i];
        any_count++;
        if (any->kind == other->kind) {
            alike = any;
            alike_count++;
        }
    }
    if (alike_count == 1) {
        return alike;
    }
    return any_count == 1 ? any : NULL;
}

static bool compare_parts(struct comparer *k, const struct sides *at)
{
    int32_t writers = at->writer->part_count, readers = at->reader->part_count;
    int32_t spare = writers - MIN(writers, readers);
    struct matching m = {.at = at, .slots = ARENA_ARRAY(k->scratch, struct slot, readers)};
    struct shape *unpaired = NULL;

    if (m.slots == NULL || !comparer_continues(k, true, readers)) {
        return false;
    }
    for (int32_t r = 0; r < readers; r++) {
        m.slots[r].partner = UNPAIRED;
    }
    for (int32_t w = 0; w < writers && spare >= 0 && comparer_continues(k, true, 1); w++) {
        m.search++;
        if (!pair_up(k, &m, w)) {
            unpaired = at->writer->parts[w];
            spare--;
        }
    }
    if (spare >= 0 || unpaired == NULL) {
        return true;
    }
    (void)comparer_report(k, "COMBINED_TYPE_SUBSCHEMAS_CHANGED", at->path,
                          "has a subschema in %s, %s, that no subschema in %s fully accepts",
                          k->writer, shape_name(unpaired), k->reader);
    const struct sides parts = {unpaired, counterpart(at->reader, m.slots, unpaired), at->path};
    explain(k, &parts);
    return false;
}

static bool compare_combinations(struct comparer *k, const struct sides *at)
{
    const struct shape *w = at->writer, *r = at->reader;
    bool ok = true;

    if (w->kind != r->kind && r->kind != SHAPE_ANY_OF &&
        !(w->part_count == 1 && (r->part_count == 1 || r->kind == SHAPE_ONE_OF)) &&
        !(r->part_count == 1 && w->kind == SHAPE_ALL_OF)) {
        return comparer_report(k, "COMBINED_TYPE_CHANGED", at->path, "is %s in %s, but %s in %s",
                               shape_name(w), k->writer, shape_name(r), k->reader);
    }
    if (r->kind == SHAPE_ALL_OF && r->part_count > w->part_count) {
        ok = comparer_report(k, "PRODUCT_TYPE_EXTENDED", at->path,
                             "must meet %d constraints in %s, but only %d in %s", r->part_count,
                             k->reader, w->part_count, k->writer);
    } else if (w->kind != SHAPE_ALL_OF && r->part_count < w->part_count) {
        ok = comparer_report(k, "SUM_TYPE_NARROWED", at->path,
                             "has %d alternatives in %s, but only %d in %s", w->part_count,
                             k->writer, r->part_count, k->reader);
    }
    if (!comparer_continues(k, ok, 0) ||
        (!ok && MAX(w->part_count, r->part_count) > SMALL_PARTS_MAX)) {
        return false;
    }
    return compare_parts(k, at) && ok;
}

/* One side is a combination. A single part is enough if it is one of the reader's alternatives, or one of the writer's constraints. */
static bool compare_with_part(struct comparer *k, const struct sides *at)
{
    bool in_reader = at->reader->kind >= SHAPE_ALL_OF;
    struct shape *combined = in_reader ? at->reader : at->writer;
    struct shape *other = in_reader ? at->writer : at->reader;

    if (combined->part_count != 1 && in_reader == (combined->kind == SHAPE_ALL_OF)) {
        return compare_kinds(k, at);
    }
    for (int32_t i = 0; i < combined->part_count && k->err == OK; i++) {
        if (in_reader ? compare_as_trial(k, other, combined->parts[i])
                      : compare_as_trial(k, combined->parts[i], other)) {
            return true;
        }
    }
    if (compare_kinds(k, at)) {
        return true;
    }
    struct shape *part = counterpart(combined, NULL, other);
    const struct sides parts = {in_reader ? other : part, in_reader ? part : other, at->path};
    explain(k, &parts);
    return false;
}

bool compare_combined(struct comparer *k, const struct sides *at)
{
    bool in_writer = at->writer->kind >= SHAPE_ALL_OF, in_reader = at->reader->kind >= SHAPE_ALL_OF;

    if ((in_writer && !shape_expand(&k->shapes, at->writer)) ||
        (in_reader && !shape_expand(&k->shapes, at->reader))) {
        return false;
    }
    return in_writer && in_reader ? compare_combinations(k, at) : compare_with_part(k, at);
}
