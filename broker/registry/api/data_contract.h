/* broker/registry/api/data_contract.h: the metadata and the rule set that accompany a schema.
 *
 * The registry stores both as JSON text in one canonical form, so equal values have equal texts. Null means that there is none,
 * which differs from "{}". Only clients execute rules.
 *
 * Results live in the arena. Errors: ERR_MALFORMED, with the field and the cause in err_reason(); ERR_LIMIT; ERR_NOMEM.
 * Any lack of memory leaves the arena exhausted, also in the functions that return no error.
 */
#pragma once

#include "base/json/json_tree.h"

enum { DATA_CONTRACT_BYTES_MAX = 1 << 20 }; /* of either text */

#define DATA_CONTRACT_VERSION "confluent:version" /* a property */

enum data_contract_part { DATA_CONTRACT_METADATA, DATA_CONTRACT_RULES };

/* Checks a value from a request, which may be NULL, and prints it. Unknown fields are dropped. */
enum err data_contract_read(struct arena *arena, enum data_contract_part part,
                            const struct json_node *value, struct bytes *out);
/* Tags, properties and rules of `upper` replace those of `lower` with the same name. */
enum err data_contract_merge(struct arena *arena, enum data_contract_part part, struct bytes lower,
                             struct bytes upper, struct bytes *out);
/* Appends what a GUID covers. */
enum err data_contract_add_to_hash(struct arena *arena, enum data_contract_part part,
                                   struct bytes text, struct buf *out);

/* Null if there is no such property, or if the arena is exhausted. */
struct bytes data_contract_property(struct arena *arena, struct bytes metadata, struct bytes name);
/* Sets the property DATA_CONTRACT_VERSION, or removes it if `version` is 0. The result is never null. */
enum err data_contract_set_version(struct arena *arena, struct bytes metadata, int32_t version,
                                   struct bytes *out);
bool data_contract_has_rule_type(struct arena *arena, struct bytes rules, struct bytes type);
