/* tools/registry/schema_lookup.h: finds the schemas that records are decoded and encoded with. */
#pragma once

#include "tools/records/schema_name.h"
#include "tools/registry/registry_cache.h"

struct schema_lookup {
    /* `usual_subject` is TOPIC-key or TOPIC-value, from which a registry can tell the context of an id. The result is valid until
     * the next call. Errors as in registry_cache.h. */
    enum err (*find)(struct schema_lookup *lookup, const struct schema_name *name,
                     struct bytes usual_subject, struct cached_schema *out);
    struct cli *cli;
    struct registry_client *registry; /* NULL until it is open */
    struct registry_cache *cache;
    bool has_failed; /* the registry could not be opened */
};

/* Uses the command's registry. It is opened by the first look-up, so a command that meets no schema ignores its settings. */
void schema_lookup_init(struct schema_lookup *lookup, struct cli *c);
/* Opens the registry now. Prints its errors and returns an exit code. */
int schema_lookup_open(struct schema_lookup *lookup);
void schema_lookup_deinit(struct schema_lookup *lookup);
