/* tests/sim/operator/schemas.c: imports with the real command, and reads schemas as a consumer does.
 *
 * `weir schema import` does not read from the simulated disk, so its input is passed as a file in memory.
 */
#include "tests/sim/operator/schemas.h"

#include "base/env_linux_memory_file.h"
#include "protocol/registry/client/registry_call.h"
#include "protocol/registry/schema_id_range.h"
#include "schema/registry_request.h"
#include "tests/sim/operator/procedures.h"

#define EXPORT_PATH "/schemas.export"

enum {
    FILE_BYTES_MAX = 16 << 20,
    RETRY_MS = 200,
    BINARY_IDS = 20, /* more than a mirror looks up in a row */
    ID_DISTANCE = 1000,
};

/* Without `is_forced`, the command may fail. */
static void import(struct estate *e, const struct site *s, struct bytes content, bool is_forced)
{
    int file = -1;

    ASSERT(env_linux_memory_file(content, &file) == OK);
    const char *line = estate_text(e, "schema import /proc/self/fd/%d", file);

    if (is_forced) {
        (void)shell_until(e, s, estate_text(e, "%s --force", line));
    } else {
        (void)shell_try(e, s, line);
    }
    env_linux_memory_file_close(file);
}

static struct bytes export_of(struct estate *e, struct model_schema schema)
{
    return arena_format(&e->scratch,
                        "{\"weirSchemaExport\":1}\n{\"subject\":\"s%" PRIu64
                        "\",\"version\":1,\"id\":%d,\"schema\":\"" SCHEMA_FORMAT
                        "\"}\n{\"end\":true}\n",
                        schema.number, schema.id, schema.number);
}

/* Returns false if the record's id has no schema. The seed fails if it has a wrong one. */
static bool resolves(struct estate *e, const struct site *s, const struct model_record *r)
{
    const struct registry_request_request rq = {
        .method = BYTES("GET"),
        .target = arena_format(&e->scratch, "/schemas/ids/%d", r->schema.id),
        .body = BYTES("")};
    const char *name = estate_text(e, "S%" PRIu64 "_", r->schema.number);
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct registry_request_response rs;

    while (!script_try(s->client, 0, API_REGISTRY_REQUEST, &rq, &rs) ||
           (rs.status != REGISTRY_OK && rs.status != REGISTRY_NOT_FOUND)) {
        SCENARIO_CHECK(sim_now(e->sim) < end_us, "the registry of cluster %d does not respond",
                       s->options.number);
        estate_sleep(e, RETRY_MS);
    }
    SCENARIO_CHECK(rs.status != REGISTRY_OK ||
                       memmem(rs.body.at, rs.body.len, name, strlen(name)) != NULL,
                   "cluster %d decodes %s with another schema: %.*s", s->options.number,
                   model_describe(e, r), BYTES_ARG(rs.body));
    return rs.status == REGISTRY_OK;
}

void schemas_require(struct estate *e, const struct site *s, const struct model_record *r)
{
    SCENARIO_CHECK(r->schema.number == 0 || resolves(e, s, r), "cluster %d lacks the schema of %s",
                   s->options.number, model_describe(e, r));
}

void schemas_check(struct estate *e, const struct site *s)
{
    uint64_t previous = 0;

    model_for_each(e, r)
    {
        if ((r->places & model_place(s)) == 0 || r->schema.number == 0 ||
            r->schema.number == previous) {
            continue;
        }
        previous = r->schema.number;
        if (!resolves(e, s, r) && !schema_id_is_from_range(r->schema.id) &&
            !e->model->skips_schemas && (e->model->unguarded & model_place(s)) == 0) {
            import(e, s, export_of(e, (struct model_schema){r->schema.id, sim_now(e->sim)}), false);
            (void)resolves(e, s, r);
        }
    }
}

void schemas_copy(struct estate *e, struct site *from, struct site *to)
{
    struct buf content;

    shell_step(e, from, "schema export " EXPORT_PATH);
    buf_init(&content, FILE_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_peek(sim_node_disk(e->desk), EXPORT_PATH, &content) == OK,
                   "the export did not survive a power loss");
    import(e, to, buf_view(&content), true);
    buf_deinit(&content);
}

void schemas_mix_with_binary_data(struct estate *e)
{
    const int32_t first = e->model->count * ID_DISTANCE;

    for (int32_t i = 0; i < BINARY_IDS; i++) {
        (void)apps_write_with(e, (struct model_schema){.id = first + i});
    }
    standby_catch_up(e);
    /* The mirror has looked up the first id in vain. The second one is far from all that it knows. */
    for (int32_t id = first; id <= first + ID_DISTANCE; id += ID_DISTANCE) {
        const struct model_schema schema = {id, sim_now(e->sim)};

        import(e, e->primary, export_of(e, schema), true);
        const struct model_record *r = apps_write_with(e, schema);

        standby_catch_up(e);
        if (!e->model->skips_schemas) {
            schemas_require(e, e->standby, r);
        }
    }
}
