/* broker/registry/api/rights.h: who may do what with a subject.
 *
 * The subjects T-key and T-value in the default context have the rights of the topic T. Any other subject has those of a topic
 * with its own qualified name. The settings of a context, or of the registry, have those of the cluster.
 *
 * A right to read or write a subject extends to the versions that its schemas reference, directly or indirectly, because a client
 * cannot use a schema without them. It never allows changing them. To add a reference, the caller must be able to read its target.
 */
#pragma once

#include "broker/registry/api/call.h"

/* Return whether the caller has the right, and do not refuse the call. rest_may_use() also counts a right through a reference. */
bool rest_may(struct rest_call *x, enum registry_right right, struct bytes scope);
bool rest_may_use(struct rest_call *x, enum registry_right right, struct bytes subject,
                  int32_t version);

bool rest_require(struct rest_call *x, enum registry_right right, struct bytes scope);
/* Requires the right for the subject, or through a reference for at least one of its versions. */
bool rest_require_some_version(struct rest_call *x, enum registry_right right,
                               struct bytes subject);
/* Refuses the call, after rest_may_use() has said no. */
bool rest_deny(struct rest_call *x, enum registry_right right, struct bytes subject);

/* True if the caller may read one of the versions that use a schema. `out` is then that version. */
bool rest_may_read_schema(struct rest_call *x, const struct stored_schema *s,
                          struct stored_version *out);
/* Refuses the call after rest_may_read_schema() has returned false, without naming the schema's subjects. */
bool rest_deny_schema(struct rest_call *x, const struct stored_schema *s);

/* The Topic resource whose rights apply to a subject. Null for a context, which has those of the cluster. */
struct bytes rest_topic_of(struct bytes scope);
