/* protocol/registry/client/registry_read.h: reads a whole registry through its REST API.
 *
 * The registry may be in use meanwhile. Whatever exists from the start to the end is read. Routes that some registries lack are
 * optional. Errors as in schema_fetch.h.
 */
#pragma once

#include "protocol/registry/client/registry_call.h"
#include "protocol/registry/client/registry_contents.h"

struct registry_reader {
    struct registry_client *registry;
    struct registry_contents *contents;
    struct registry_progress *progress; /* may be NULL */
    const char *stage;                  /* name of the stage in progress reports */
    size_t bytes_max;                   /* for temporary lists; 0: as much as a command may use */
    size_t skipped; /* result: versions that were listed but could not be fetched */
};

/* Reads all versions, including soft-deleted ones, and the highest id of each context. */
enum err registry_read_versions(struct registry_reader *reader);
/* Reads the config and the mode of each scope that has wants_settings. */
enum err registry_read_settings(struct registry_reader *reader);
/* Reads the versions, and the settings of all scopes. */
enum err registry_read_all(struct registry_reader *reader);
