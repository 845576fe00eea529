/* protocol/registry/avro/avro_compare.c: decides whether one schema can read the data of another.
 *
 * Verdicts, kinds and paths are those of SchemaCompatibility in Apache Avro's Java library. Each pair of named types is compared
 * once, and a pair that is still being compared counts as compatible. That ends recursion and keeps shared types cheap.
 *
 * A reader's union is compared by trying its branches. A trial adds no findings, but keeps the description of its first problem,
 * so that the union's finding can name the field.
 */
#include "base/hash_map.h"
#include "protocol/registry/avro/avro_path.h"
#include "protocol/registry/avro/avro_schema.h"
#include "protocol/registry/schema_finding.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    STEPS_MAX = 1 << 22,
    NAME_BYTES_PER_STEP = 16,
    STEPS_PER_PAIR = 8,      /* charging steps for each pair also bounds the memory */
    STEPS_PER_PROBLEM = 256, /* a description takes long to format */
    SYMBOLS_LISTED_MAX = 5,
};

/* One element of the path from the top-level type. The list lives on the stack. */
struct place {
    const struct place *parent;
    const char *token; /* this element's name in the path, or NULL */
    int32_t index;     /* follows the token in the path, or -1 */
    /* Field name for descriptions; empty for an array or map element, otherwise null. */
    struct bytes field;
};

struct pair {
    struct map_link link;
    int32_t ids[2]; /* the ids of the reader's and the writer's type */
    bool is_reported;
    struct bytes problem; /* null while the pair counts as compatible */
};

struct comparer {
    struct schema_comparison *result;
    struct arena *scratch;
    struct map pairs;
    enum err err;
    int64_t steps;
    int32_t depth;
    bool is_trial;
    struct bytes problem;        /* the description of the newest problem */
    const char *reader, *writer; /* "old" or "new" */
};

/* Charges `steps` to the work limit. Returns false if the comparison must stop. */
static bool spend(struct comparer *c, size_t steps)
{
    c->steps += (int64_t)steps;
    if (c->err == OK && c->scratch->exhausted) {
        c->err = fail(ERR_NOMEM, "no memory to compare the schemas");
    }
    if (c->err == OK && (c->steps > STEPS_MAX || c->depth > 2 * AVRO_DEPTH_MAX)) {
        c->err = fail(ERR_LIMIT, "the schemas are too complex to compare");
    }
    return c->err == OK && c->result->finding_count < SCHEMA_FINDINGS_MAX;
}

static int32_t find_name(struct comparer *c, const struct avro_names *names, struct bytes name)
{
    c->steps += 1 + (int64_t)name.len / NAME_BYTES_PER_STEP;
    return avro_names_find(names, name);
}

/* A JSON pointer into the reader's schema, such as /fields/2/type. */
static struct bytes format_pointer(struct arena *scratch, const struct place *at)
{
    enum { PART_BYTES_MAX = sizeof("/symbols/2147483647") };
    size_t size = 1;

    for (const struct place *p = at; p != NULL; p = p->parent) {
        size += PART_BYTES_MAX;
    }
    uint8_t *text = arena_alloc(scratch, size);
    size_t start = size;

    for (const struct place *p = at; p != NULL && text != NULL; p = p->parent) {
        char part[PART_BYTES_MAX];
        int len = p->token == NULL ? 0 : snprintf(part, sizeof(part), "/%s", p->token);

        len += p->index < 0 ? 0 : snprintf(part + len, sizeof(part) - (size_t)len, "/%d", p->index);
        start -= (size_t)len;
        memcpy(text + start, part, (size_t)len);
    }
    return start == size ? BYTES("/") : (struct bytes){text + start, size - start};
}

/* Adds a finding with c->problem as its description, unless this is a trial. Returns false. */
static bool add_finding(struct comparer *c, const char *kind, const struct place *at)
{
    if (!c->is_trial && c->problem.at != NULL) {
        struct schema_finding finding = {.kind = kind, .path = format_pointer(c->scratch, at)};

        schema_finding_add(c->result, c->scratch, finding, "%.*s", BYTES_ARG(c->problem));
    }
    return false;
}

/* The description is the name of the place, followed by the formatted text. Returns false. */
static bool report(struct comparer *c, const char *kind, const struct place *at, const char *format,
                   ...) PRINTF_LIKE(4, 5);

static bool report(struct comparer *c, const char *kind, const struct place *at, const char *format,
                   ...)
{
    char text[SCHEMA_DESCRIPTION_BYTES_MAX];
    struct avro_path path = {0};
    struct avro_path_text subject;
    va_list arguments;

    for (const struct place *p = at; p != NULL && !path.is_truncated; p = p->parent) {
        if (p->field.len > 0) {
            avro_path_prepend_field(&path, p->field);
        } else if (p->field.at != NULL) {
            avro_path_prepend_key(&path, p->field);
        }
    }
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    c->steps += STEPS_PER_PROBLEM;
    c->problem = arena_format(c->scratch, "%s %s",
                              avro_path_format(&path, "the top-level type", &subject), text);
    return add_finding(c, kind, at);
}

static struct bytes label(const struct avro_type *t)
{
    return avro_excerpt(avro_short_name(t->full_name));
}

static bool is_promotion(enum avro_kind reader, enum avro_kind writer)
{
    return (writer >= AVRO_INT && reader > writer && reader <= AVRO_DOUBLE) ||
           (reader == AVRO_BYTES && writer == AVRO_STRING) ||
           (reader == AVRO_STRING && writer == AVRO_BYTES);
}

static bool names_match(struct comparer *c, const struct avro_type *r, const struct avro_type *w)
{
    return find_name(c, &r->aliases, w->full_name) >= 0 ||
           bytes_equal(avro_short_name(r->full_name), avro_short_name(w->full_name));
}

static bool can_read(struct comparer *c, const struct avro_type *r, const struct avro_type *w,
                     const struct place *at);

static bool report_missing_default(struct comparer *c, const struct avro_field *f,
                                   const struct place *at)
{
    /* Java reports another kind and path if the field's enum has a default. */
    bool has_enum_default = f->type->kind == AVRO_ENUM && f->type->default_symbol.at != NULL;
    struct place type = {at, "type", -1, BYTES_NULL};

    return report(c, has_enum_default ? "TYPE_MISMATCH" : "READER_FIELD_MISSING_DEFAULT_VALUE",
                  has_enum_default ? &type : at, "%s%s",
                  c->result->reader_is_newer ? "was added without a default"
                                             : "was removed, but has no default in the old schema",
                  has_enum_default ? " (the enum's default does not apply to a missing field)"
                                   : "");
}

static bool can_read_field(struct comparer *c, const struct avro_field *f,
                           const struct avro_type *w, const struct place *at)
{
    struct place type = {at, "type", -1, BYTES_NULL};
    int32_t match = find_name(c, &w->names, at->field);

    for (int32_t i = 0; i < f->aliases.count; i++) {
        struct bytes alias = *f->aliases.sorted[i];
        int32_t other = find_name(c, &w->names, alias);

        if (other < 0 || (i > 0 && bytes_equal(alias, *f->aliases.sorted[i - 1]))) {
            continue;
        }
        if (match >= 0) {
            return report(c, "AMBIGUOUS_FIELD_ALIAS", at,
                          "matches `%.*s` in the %s schema, and so its alias `%.*s` is ambiguous",
                          BYTES_ARG(avro_excerpt(w->names.list[match])), c->writer,
                          BYTES_ARG(avro_excerpt(alias)));
        }
        match = other;
    }
    if (match >= 0) {
        return can_read(c, f->type, w->fields[match].type, &type);
    }
    return f->default_value != NULL || report_missing_default(c, f, at);
}

static bool can_read_record(struct comparer *c, const struct avro_type *r,
                            const struct avro_type *w, const struct place *at)
{
    bool is_ok = true;

    for (int32_t i = 0; i < r->names.count && (is_ok || !c->is_trial) && spend(c, 0); i++) {
        struct place field = {at, "fields", i, r->names.list[i]};

        is_ok = can_read_field(c, &r->fields[i], w, &field) && is_ok;
    }
    return is_ok;
}

__attribute__((noinline)) /* keeps `list` out of the recursion's frames */
static bool
can_read_enum(struct comparer *c, const struct avro_type *r, const struct avro_type *w,
              const struct place *at)
{
    char list[SYMBOLS_LISTED_MAX * (AVRO_EXCERPT_BYTES_MAX + sizeof(", ``")) + sizeof(", ...")];
    struct place symbols = {at, "symbols", -1, BYTES_NULL};
    size_t len = 0;
    int32_t missing = 0;

    for (int32_t i = 0; i < w->names.count && r->default_symbol.at == NULL; i++) {
        if (find_name(c, &r->names, w->names.list[i]) >= 0) {
            continue;
        }
        if (++missing > SYMBOLS_LISTED_MAX) {
            (void)snprintf(list + len, sizeof(list) - len, ", ...");
            break;
        }
        len += (size_t)snprintf(list + len, sizeof(list) - len, "%s`%.*s`", len > 0 ? ", " : "",
                                BYTES_ARG(avro_excerpt(w->names.list[i])));
    }
    return missing == 0 || report(c, "MISSING_ENUM_SYMBOLS", &symbols,
                                  "%s the symbol%s %s, and the %s enum has no default",
                                  c->result->reader_is_newer ? "lost" : "gained",
                                  missing > 1 ? "s" : "", list, c->reader);
}

static bool can_read_definition(struct comparer *c, const struct avro_type *r,
                                const struct avro_type *w, const struct place *at)
{
    const struct avro_type *older = c->result->reader_is_newer ? w : r;
    const struct avro_type *newer = c->result->reader_is_newer ? r : w;
    struct place name = {at, "name", -1, BYTES_NULL}, size = {at, "size", -1, BYTES_NULL};
    bool is_ok = names_match(c, r, w) ||
                 report(c, "NAME_MISMATCH", &name,
                        "changed from `%.*s` to `%.*s`, and the %s schema has no alias `%.*s`",
                        BYTES_ARG(label(older)), BYTES_ARG(label(newer)), c->reader,
                        BYTES_ARG(avro_excerpt(w->full_name)));

    if (r->kind == AVRO_RECORD) {
        return can_read_record(c, r, w, at) && is_ok;
    }
    if (r->kind == AVRO_ENUM) {
        return can_read_enum(c, r, w, at) && is_ok;
    }
    return r->size == w->size
               ? is_ok
               : report(c, "FIXED_SIZE_MISMATCH", &size, "changed its size from %d to %d bytes",
                        older->size, newer->size);
}

static bool is_pair(const struct map_link *link, const void *ids)
{
    const struct pair *pair = CONTAINER_OF(link, const struct pair, link);

    return memcmp(pair->ids, ids, sizeof(pair->ids)) == 0;
}

static bool can_read_named(struct comparer *c, const struct avro_type *r, const struct avro_type *w,
                           const struct place *at)
{
    int32_t ids[] = {r->id, w->id};
    /* The seed is an address, which the author of a schema cannot predict. */
    uint64_t hash = bytes_hash((struct bytes){(const uint8_t *)ids, sizeof(ids)}, (uintptr_t)c);
    struct map_link *link = map_find(&c->pairs, hash, is_pair, ids);
    struct pair *pair =
        link != NULL ? CONTAINER_OF(link, struct pair, link) : ARENA_NEW(c->scratch, struct pair);

    if (pair == NULL) {
        return false;
    }
    if (link == NULL) {
        c->steps += STEPS_PER_PAIR;
        memcpy(pair->ids, ids, sizeof(ids));
        map_add(&c->pairs, hash, &pair->link);
        pair->is_reported = !c->is_trial;
        pair->problem = can_read_definition(c, r, w, at) ? BYTES_NULL : c->problem;
    } else if (pair->problem.at != NULL && !pair->is_reported && !c->is_trial) {
        pair->is_reported = true;
        (void)can_read_definition(c, r, w, at);
    }
    c->problem = pair->problem.at != NULL ? pair->problem : c->problem;
    return pair->problem.at == NULL;
}

/* `cause` gets the problem of the first branch that has the writer's kind and name. */
static bool try_branch(struct comparer *c, const struct avro_type *r, const struct avro_type *w,
                       const struct place *at, struct bytes *cause)
{
    bool was_trial = c->is_trial;

    if (r->kind != w->kind || (avro_is_named(r) && !names_match(c, r, w))) {
        return is_promotion(r->kind, w->kind);
    }
    c->is_trial = true;
    bool is_ok = can_read(c, r, w, at);

    c->is_trial = was_trial;
    *cause = is_ok || cause->at != NULL ? *cause : c->problem;
    return is_ok;
}

/* `w` is not a union. Branches with its short name are tried first, so that large unions do not take quadratic time. */
static bool union_can_read(struct comparer *c, const struct avro_type *r, const struct avro_type *w,
                           const struct place *at)
{
    const struct avro_names *names = &r->short_names;
    struct bytes name = avro_short_name(w->full_name), cause = BYTES_NULL;
    int32_t same = find_name(c, &r->names, w->full_name);

    if (same >= 0 && try_branch(c, r->branches[same], w, at, &cause)) {
        return true;
    }
    for (int32_t i = avro_names_lower_bound(names, name);
         i < names->count && bytes_equal(*names->sorted[i], name) && spend(c, 1); i++) {
        ptrdiff_t position = names->sorted[i] - names->list;

        if (position != same && try_branch(c, r->branches[position], w, at, &cause)) {
            return true;
        }
    }
    for (int32_t i = 0; i < names->count && spend(c, 1); i++) {
        if (!bytes_equal(names->list[i], name) && try_branch(c, r->branches[i], w, at, &cause)) {
            return true;
        }
    }
    if (cause.at != NULL) {
        c->problem = cause;
        return add_finding(c, "MISSING_UNION_BRANCH", at);
    }
    return report(c, "MISSING_UNION_BRANCH", at,
                  "can be `%.*s` in the %s schema, but not in the %s one", BYTES_ARG(label(w)),
                  c->writer, c->reader);
}

static bool report_other_kind(struct comparer *c, const struct avro_type *r,
                              const struct avro_type *w, const struct place *at)
{
    bool is_newer = c->result->reader_is_newer;
    struct bytes read = label(r), written = label(w);

    if (bytes_equal(read, written)) {
        read = avro_kind_name(r->kind);
        written = avro_kind_name(w->kind);
    }
    if (at != NULL && at->token == NULL) { /* a branch of the writer's union */
        return report(c, "TYPE_MISMATCH", at,
                      "can be `%.*s` in the %s schema, but must be `%.*s` in the %s one",
                      BYTES_ARG(written), c->writer, BYTES_ARG(read), c->reader);
    }
    return report(c, "TYPE_MISMATCH", at,
                  "changed from `%.*s` to `%.*s`, and the %s schema cannot read the %s values",
                  BYTES_ARG(is_newer ? written : read), BYTES_ARG(is_newer ? read : written),
                  c->reader, c->writer);
}

static bool can_read(struct comparer *c, const struct avro_type *r, const struct avro_type *w,
                     const struct place *at)
{
    bool is_ok = true;

    if (!spend(c, 1)) {
        return false;
    }
    c->depth++;
    if (w->kind == AVRO_UNION) {
        for (int32_t i = 0; i < w->names.count && (is_ok || !c->is_trial) && spend(c, 0); i++) {
            struct place branch = {at, NULL, i, BYTES_NULL};

            is_ok = can_read(c, r, w->branches[i], &branch) && is_ok;
        }
    } else if (r->kind == AVRO_UNION) {
        is_ok = union_can_read(c, r, w, at);
    } else if (r->kind != w->kind) {
        is_ok = is_promotion(r->kind, w->kind) || report_other_kind(c, r, w, at);
    } else if (avro_is_named(r)) {
        is_ok = can_read_named(c, r, w, at);
    } else if (r->kind == AVRO_ARRAY || r->kind == AVRO_MAP) {
        struct place element = {at, r->kind == AVRO_ARRAY ? "items" : "values", -1, BYTES("")};

        is_ok = can_read(c, r->element, w->element, &element);
    }
    c->depth--;
    return is_ok;
}

enum err avro_compare(struct schema_comparison *result, struct arena *scratch)
{
    struct comparer c = {.result = result,
                         .scratch = scratch,
                         .reader = result->reader_is_newer ? "new" : "old",
                         .writer = result->reader_is_newer ? "old" : "new"};

    result->finding_count = 0;

    bool is_ok = can_read(&c, avro_schema_of(result->reader)->root,
                          avro_schema_of(result->writer)->root, NULL);

    map_deinit(&c.pairs);
    (void)spend(&c, 0);
    result->steps = c.steps;
    ASSERT(c.err != OK || is_ok == (result->finding_count == 0));
    return c.err;
}
