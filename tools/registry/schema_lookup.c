/* tools/registry/schema_lookup.c: looks up a struct schema_name in the command's registry, through a cache.
 *
 * A context is passed to the registry as part of the subject, as Confluent's deserializers do.
 */
#include "tools/registry/schema_lookup.h"

enum { SUBJECT_BYTES_MAX = 1024 };

int schema_lookup_open(struct schema_lookup *lookup)
{
    lookup->has_failed = true;
    CLI_TRY(registry_connect(lookup->cli, &lookup->registry));
    CLI_TRY(cli_check(lookup->cli, registry_cache_new(lookup->registry, &lookup->cache),
                      "open the schema registry"));
    lookup->has_failed = false;
    return CLI_OK;
}

static enum err find(struct schema_lookup *lookup, const struct schema_name *name,
                     struct bytes usual_subject, struct cached_schema *out)
{
    char qualified[SUBJECT_BYTES_MAX];

    if (lookup->has_failed || (lookup->cache == NULL && schema_lookup_open(lookup) != CLI_OK)) {
        return fail(ERR_UNSUPPORTED, "the schema registry could not be opened");
    }
    if (name->subject.at != NULL) {
        return registry_cache_by_subject(lookup->cache, name->subject, name->version, out);
    }
    if (name->id == 0) {
        return registry_cache_by_guid(lookup->cache, name->guid, out);
    }
    if (name->context.at == NULL) {
        return registry_cache_by_id(lookup->cache, name->id, usual_subject, out);
    }
    if (snprintf(qualified, sizeof(qualified), ":%.*s:", BYTES_ARG(name->context)) >=
        SUBJECT_BYTES_MAX) {
        return fail(ERR_USAGE, "the name of the context is too long");
    }
    return registry_cache_by_id(lookup->cache, name->id, bytes_of(qualified), out);
}

void schema_lookup_init(struct schema_lookup *lookup, struct cli *c)
{
    *lookup = (struct schema_lookup){.find = find, .cli = c};
}

void schema_lookup_deinit(struct schema_lookup *lookup)
{
    registry_cache_free(lookup->cache);
    registry_close(lookup->registry);
}
