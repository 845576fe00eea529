/* protocol/registry/schema_resolve.c: a depth-first walk over references.
 *
 * The walk does not recurse, because each parser needs a deep stack of its own.
 */
#include "protocol/registry/schema_resolve.h"

#include "protocol/registry/avro/avro.h"
#include "protocol/registry/json_schema/json_schema.h"
#include "protocol/registry/protobuf/protobuf.h"

enum { BUCKET_COUNT = 128, LINK_STEPS_MAX = 32 << 20 };

struct visit {
    struct visit *parent; /* the first schema that referenced this one; NULL for the root */
    struct visit *next_in_bucket;
    const struct schema_link *link; /* the parent's reference to this schema */
    struct schema_text text;
    struct schema_reference *references;
    int32_t resolved;            /* how many references are filled in */
    int32_t height;              /* the longest chain of references below this schema */
    const struct schema *schema; /* NULL until all references are resolved */
};

struct walk {
    struct arena *arena;
    const struct schema_finder *finder;
    struct visit *buckets[BUCKET_COUNT];
    int32_t referenced;
    int64_t links;
    size_t bytes;
    int64_t steps;
};

const struct schema_format *schema_format_named(struct bytes name)
{
    const struct schema_format *formats[] = {&avro_format, &protobuf_format, &json_schema_format};

    for (size_t i = 0; i < COUNT_OF(formats); i++) {
        if (name.len == 0 || bytes_equal(name, bytes_of(formats[i]->name))) {
            return formats[i];
        }
    }
    return NULL;
}

/* err_cause() without the place in the source. */
static const char *reason_for(enum err e)
{
    return err_cause(e) == err_text(e) ? err_text(e) : err_reason();
}

static enum err fail_at(enum err e, const struct schema_link *link, const char *cause)
{
    return fail(e, "reference `%.*s` (version %" PRId32 " of subject `%.*s`): %s",
                BYTES_ARG(link->name), link->version, BYTES_ARG(link->subject), cause);
}

static enum err visit_new(struct walk *w, const struct schema_text *text, struct visit **out)
{
    w->links += text->link_count;
    if (w->links > SCHEMA_LINKS_MAX) {
        return fail(ERR_LIMIT, "the schema and its references have more than %d references",
                    SCHEMA_LINKS_MAX);
    }
    struct visit *v = ARENA_NEW(w->arena, struct visit);
    struct schema_reference *references =
        ARENA_ARRAY(w->arena, struct schema_reference, text->link_count);

    if (v == NULL || references == NULL) {
        return fail(ERR_NOMEM, "not enough memory for the schema");
    }
    *v = (struct visit){.text = *text, .references = references};
    *out = v;
    return OK;
}

static enum err find_text(struct walk *w, const struct visit *parent,
                          const struct schema_link *link, struct schema_text *out)
{
    if (++w->referenced > SCHEMA_REFERENCED_MAX) {
        return fail(ERR_LIMIT, "the schema references more than %d schemas, directly or indirectly",
                    SCHEMA_REFERENCED_MAX);
    }
    enum err e = w->finder->find(w->finder->state, parent->text.context, link, out);

    if (e != OK) {
        return fail_at(e, link, e == ERR_NOT_FOUND ? "there is no such version" : reason_for(e));
    }
    if (out->format != parent->text.format) {
        return fail_at(ERR_MALFORMED, link, "it has another schema type");
    }
    w->bytes += out->text.len;
    if (w->bytes > SCHEMA_REFERENCED_BYTES_MAX) {
        return fail(ERR_LIMIT, "the referenced schemas are larger than %d bytes together",
                    SCHEMA_REFERENCED_BYTES_MAX);
    }
    out->is_stored = true;
    return OK;
}

/* The visit of the parent's next reference: a new one, or one that is parsed already. */
static enum err follow(struct walk *w, struct visit *parent, struct visit **out)
{
    const struct schema_link *link = &parent->text.links[parent->resolved];
    struct visit **bucket =
        &w->buckets[bytes_hash(link->subject, (uint32_t)link->version) % BUCKET_COUNT];
    struct schema_text text = {0};

    for (struct visit *v = *bucket; v != NULL; v = v->next_in_bucket) {
        if (v->link->version == link->version && bytes_equal(v->link->subject, link->subject) &&
            bytes_compare(v->parent->text.context, parent->text.context) == 0) {
            *out = v;
            return v->schema != NULL ? OK : fail_at(ERR_MALFORMED, link, "it references itself");
        }
    }
    TRY(find_text(w, parent, link, &text));
    TRY(visit_new(w, &text, out));
    (*out)->parent = parent;
    (*out)->link = link;
    (*out)->next_in_bucket = *bucket;
    *bucket = *out;
    return OK;
}

static enum err parse(struct walk *w, struct visit *v)
{
    const struct schema_source source = {.text = v->text.text,
                                         .references = v->references,
                                         .reference_count = v->text.link_count,
                                         .is_stored = v->text.is_stored};

    if (w->steps > LINK_STEPS_MAX) {
        return fail(ERR_LIMIT, "the referenced schemas have too many names to resolve");
    }
    enum err e = v->text.format->parse(w->arena, &source, &v->schema);

    w->steps += e == OK ? v->schema->link_steps : 0;
    return e == OK || v->parent == NULL ? e : fail_at(e, v->link, reason_for(e));
}

/* Makes a parsed schema the parent's next reference. */
static enum err attach(struct visit *parent, const struct visit *child)
{
    parent->references[parent->resolved] = (struct schema_reference){
        .name = parent->text.links[parent->resolved].name, .schema = child->schema};
    parent->resolved++;
    parent->height = MAX(parent->height, child->height + 1);
    if (parent->height > SCHEMA_REFERENCE_DEPTH_MAX) {
        return fail(ERR_LIMIT, "the references are nested more than %d deep",
                    SCHEMA_REFERENCE_DEPTH_MAX);
    }
    return OK;
}

static enum err walk_from(struct walk *w, const struct schema_text *root, const struct schema **out)
{
    struct visit *v = NULL;

    TRY(visit_new(w, root, &v));
    for (;;) { /* each turn follows a link or parses a schema, and both are limited */
        if (v->resolved < v->text.link_count) {
            struct visit *child = NULL;

            TRY(follow(w, v, &child));
            if (child->schema != NULL) {
                TRY(attach(v, child));
            } else {
                v = child;
            }
            continue;
        }
        TRY(parse(w, v));
        if (v->parent == NULL) {
            *out = v->schema;
            return OK;
        }
        TRY(attach(v->parent, v));
        v = v->parent;
    }
}

enum err schema_resolve_counted(struct arena *arena, const struct schema_text *root,
                                const struct schema_finder *finder, int64_t *steps,
                                const struct schema **out)
{
    struct walk w = {.arena = arena, .finder = finder};
    enum err e = walk_from(&w, root, out);

    *steps += w.steps;
    return e;
}

enum err schema_resolve(struct arena *arena, const struct schema_text *root,
                        const struct schema_finder *finder, const struct schema **out)
{
    int64_t steps = 0;

    return schema_resolve_counted(arena, root, finder, &steps, out);
}
