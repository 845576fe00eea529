/* broker/links/mirror_schemas.h: holds back fetched records until this cluster has their schemas.
 *
 * If a registry refuses a schema, or does not deliver it for 15 s, the schema is listed as missing (missing_schemas.h) and the records are
 * copied anyway. Records are never copied if consumers could decode them with another schema. OWNER: the fetcher's core.
 */
#pragma once

#include "broker/links/mirror_internal.h"
#include "protocol/record_batch.h"

/* Like batch_copy_check(). It also sets awaits_schema in the fetcher's cursor if the batch needs mirror_schemas_await(). */
enum err mirror_schemas_check(struct mirror_partition *m, const struct batch *b, size_t *bytes);
/* Takes the batches that may be appended off f->cursor.unscanned. If some are left, it returns ERR_LIMIT (call it again soon), or
 * another error with a reason (fetch them again later). */
enum err mirror_schemas_await(struct mirror_fetcher *f, struct mirror_partition *m);
/* A sentence to append to the partition's error, or "". The step `schemas` reports nothing while the source is unreachable. */
const char *mirror_schemas_warning(const struct mirror_partition *m);
/* Call it before the client's connection is freed. `s` may be NULL. */
void mirror_schemas_free(struct mirror_schemas *s);
