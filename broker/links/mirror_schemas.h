/* broker/links/mirror_schemas.h: holds back the records of a Weir source until this cluster has their schemas.
 *
 * Records matter more than their schemas. So they go on without one that a registry refuses, or does not deliver for 15 s; the broker
 * logs that. OWNER: the fetcher's core.
 */
#pragma once

#include "broker/links/mirror_internal.h"

/* Takes the batches whose schemas are here off f->cursor.unscanned. Returns ERR_LIMIT if some are left: call it again later. */
enum err mirror_schemas_await(struct mirror_fetcher *f, const struct mirror_partition *m);
/* Before the client's connection is freed. `s` may be NULL. */
void mirror_schemas_free(struct mirror_schemas *s);
