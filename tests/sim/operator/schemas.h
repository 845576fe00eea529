/* tests/sim/operator/schemas.h: the operator's work with schemas, and the model of what their ids mean.
 *
 * CHECKED  On a cluster that serves a record, the record's id means the schema that it was written with, or none. That holds even
 *          though the operator tries to import an unrelated registry under each id that has no schema.
 */
#pragma once

#include "tests/sim/operator/model.h"

/* The schema of a number (uint64_t), escaped for a JSON string. */
#define SCHEMA_FORMAT \
    "{\\\"type\\\":\\\"fixed\\\",\\\"size\\\":1,\\\"name\\\":\\\"S%" PRIu64 "_\\\"}"

/* Call it after model_check(). */
void schemas_check(struct estate *e, const struct site *s);
/* Fails unless the cluster has the record's schema. */
void schemas_require(struct estate *e, const struct site *s, const struct model_record *r);
/* Exports one cluster's registry, and imports it into the other. */
void schemas_copy(struct estate *e, struct site *from, struct site *to);
/* Mirrors binary data that looks like ids, and then records whose new schemas have such ids. The standby must get these schemas. */
void schemas_mix_with_binary_data(struct estate *e);
