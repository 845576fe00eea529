/* tests/unit/schema_resolve_test.c: parsing a schema with its references. */
#include "protocol/registry/avro/avro.h"
#include "protocol/registry/json_schema/json_schema.h"
#include "protocol/registry/protobuf/protobuf.h"
#include "protocol/registry/schema_resolve.h"
#include "tests/harness/test.h"

/* Version N of the subject is a JSON Schema with `width` references to version N - step. Versions below 1 have none. */
struct graph {
    struct arena *arena;
    int32_t width, step, finds;
    bool spreads; /* each of those references names another subject */
    struct schema_text leaf;
    enum err error;
};

static struct schema_text text_at(struct graph *g, int32_t version)
{
    struct schema_link *links = ARENA_ARRAY(g->arena, struct schema_link, g->width);

    for (int32_t i = 0; i < g->width; i++) {
        struct bytes name = arena_format(g->arena, "r%" PRId32, i);

        links[i] = (struct schema_link){name, g->spreads ? name : BYTES("s"), version - g->step};
    }
    return version < 1 ? g->leaf
                       : (struct schema_text){.format = &json_schema_format,
                                              .text = BYTES("{\"items\":{\"$ref\":\"r0\"}}"),
                                              .links = links,
                                              .link_count = g->width};
}

static enum err find(void *state, struct bytes context, const struct schema_link *link,
                     struct schema_text *out)
{
    struct graph *g = state;

    (void)context;
    g->finds++;
    *out = text_at(g, link->version);
    return g->error;
}

static struct graph graph_of(struct arena *arena, int32_t width)
{
    return (struct graph){
        .arena = arena,
        .width = width,
        .step = 1,
        .leaf = {.format = &json_schema_format, .text = BYTES("{\"type\":\"integer\"}")}};
}

static void check_refused(struct graph g, int32_t version, enum err want, const char *reason)
{
    struct schema_text root = text_at(&g, version);
    const struct schema *s = NULL;

    CHECK_ERR(schema_resolve(g.arena, &root, &(struct schema_finder){find, &g}, &s), want);
    CHECK_SAYS(strstr(err_reason(), reason) != NULL, "%s", err_reason());
}

TEST(formats_are_found_by_name_and_the_default_is_avro)
{
    CHECK(schema_format_named(BYTES_NULL) == &avro_format);
    CHECK(schema_format_named(BYTES("AVRO")) == &avro_format);
    CHECK(schema_format_named(BYTES("PROTOBUF")) == &protobuf_format);
    CHECK(schema_format_named(BYTES("JSON")) == &json_schema_format);
    CHECK(schema_format_named(BYTES("XML")) == NULL);
}

TEST(a_schema_that_is_referenced_many_times_is_parsed_once)
{
    struct graph g = graph_of(arena, 3);
    struct schema_text root = text_at(&g, 2);
    const struct schema *s = NULL;

    CHECK_OK(schema_resolve(arena, &root, &(struct schema_finder){find, &g}, &s));
    CHECK_EQ(g.finds, 2);
    CHECK_OK(s->format->validate(s, BYTES("[[1]]"), arena));
    CHECK_ERR(s->format->validate(s, BYTES("[[true]]"), arena), ERR_MALFORMED);
}

TEST(a_bad_reference_is_named)
{
    struct graph g = graph_of(arena, 1);

    g.leaf.text = BYTES("{");
    check_refused(g, 2, ERR_MALFORMED, "reference `r0` (version 0 of subject `s`): ");
    g.leaf.format = &avro_format;
    check_refused(g, 2, ERR_MALFORMED, "another schema type");
    g.step = 0;
    check_refused(g, 2, ERR_MALFORMED, "references itself");
    g.error = ERR_NOT_FOUND;
    check_refused(g, 2, ERR_NOT_FOUND, "no such version");
    g.error = ERR_CLOSED;
    check_refused(g, 2, ERR_CLOSED, err_text(ERR_CLOSED));
}

TEST(references_are_limited_in_depth_number_size_and_memory)
{
    struct graph g = graph_of(arena, SCHEMA_REFERENCED_MAX + 1);
    struct arena none;
    const struct schema *s = NULL;

    check_refused(graph_of(arena, 1), SCHEMA_REFERENCE_DEPTH_MAX + 1, ERR_LIMIT, "deep");
    check_refused(graph_of(arena, SCHEMA_LINKS_MAX), 2, ERR_LIMIT, "references have more than");
    g.spreads = true;
    check_refused(g, 1, ERR_LIMIT, "directly or indirectly");
    g.leaf.text.len = SCHEMA_REFERENCED_BYTES_MAX + 1;
    check_refused(g, 1, ERR_LIMIT, "bytes together");
    arena_init(&none, 1);
    CHECK_ERR(schema_resolve(&none, &g.leaf, NULL, &s), ERR_NOMEM);
    arena_deinit(&none);
}
