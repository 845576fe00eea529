/* tools/links/saved_schemas.h: checks that the schema ids in a file of saved records keep their meaning on another cluster.
 *
 * FILE.schemas has a line for each id in FILE: "key" or "value", the id or GUID, and a hash of the schema and its references. The hash is
 * 0 if the registry had no such schema, as with binary data that only looks like an id.
 */
#pragma once

#include "tools/cli/cli.h"

/* Durably writes FILE.schemas from the command's registry, unless the file at `path` has no ids. */
enum err saved_schemas_write(struct cli *c, struct bytes topic, struct bytes path);
/* Fails with a reason unless every id in the file is known to have its old meaning in the command's registry. */
enum err saved_schemas_check(struct cli *c, struct bytes topic, struct bytes path);
