/* broker/registry/api/subject.h: the names of subjects, and finding their versions.
 *
 * A scope is what a setting applies to: "" for the default context, ":.name:" for another context, or a qualified subject.
 */
#pragma once

#include "broker/registry/api/call.h"

enum { REST_SUBJECT_BYTES_MAX = 2048 };

/* The scope whose settings apply to contexts that have none. It cannot have subjects. */
#define REST_GLOBAL_SCOPE BYTES(":.__GLOBAL:")

/* "" or ":.name:", from the start of a qualified subject. */
struct bytes rest_subject_prefix(struct bytes subject);
/* The subject without its context. */
struct bytes rest_subject_name(struct bytes subject);
/* The prefix for a context's name, which is "." or ".name". */
struct bytes rest_context_prefix(struct rest_call *x, struct bytes context);
/* The store's form of a name that a client wrote. A name without a context gets `prefix`. */
struct bytes rest_qualify(struct rest_call *x, struct bytes prefix, struct bytes name);
/* Rejects a name under which nothing may be stored. */
bool rest_check_subject(struct rest_call *x, struct bytes subject);
bool rest_check_scope(struct rest_call *x, struct bytes scope);

/* Returns the next namesake: a subject in another context that has the same name, and has versions. Null if there is none, or if
 * `subject` names a context itself. Start with a cursor of 0. */
struct bytes rest_next_namesake(struct rest_call *x, struct bytes subject, int32_t *cursor);

/* The path's version: a positive number or REST_LATEST. */
bool rest_read_version(struct rest_call *x, int32_t *out);
/* True if found. REST_LATEST never finds a soft-deleted version. */
bool rest_find_version(struct rest_call *x, struct bytes subject, int32_t version,
                       bool with_deleted, struct stored_version *out);
/* True if the subject has a version. */
bool rest_has_subject(struct rest_call *x, struct bytes subject, bool with_deleted);
struct stored_schema rest_schema_of(const struct rest_call *x, struct stored_version v);

/* Refuse the call with "not found". If x->subject does not exist at all, the error always says so. */
bool rest_no_subject(struct rest_call *x);
bool rest_no_version(struct rest_call *x, int32_t version, bool with_deleted);
bool rest_no_match(struct rest_call *x, bool with_deleted);
