/* broker/registry/api/schema_text.h: parses and prints the store's schemas, and writes them into responses. */
#pragma once

#include "broker/registry/api/call.h"
#include "protocol/registry/schema_format.h"

/* the most `schema_work` in one call, which bounds the call's time */
enum { REST_SCHEMA_WORK_MAX = 64 << 20 };

/* Parses a schema with its references. `is_new` applies the checks for new schemas. Errors as in schema_resolve(). */
enum err rest_parse(struct rest_call *x, struct arena *arena, const struct stored_schema *s,
                    bool is_new, const struct schema **out);
/* The result is in `arena`. */
enum err rest_print(struct arena *arena, const struct schema *parsed, enum schema_form form,
                    struct bytes *out);
/* Replaces the text with the form that the parameter `format` asks for, if any. */
bool rest_apply_format(struct rest_call *x, struct stored_schema *s);

/* Sets s->guid as Confluent does: the MD5 of the text, the references, the metadata and the rules. */
bool rest_compute_guid(struct rest_call *x, struct stored_schema *s);
/* True if the text is 32 hexadecimal digits, with or without a UUID's hyphens. */
bool rest_parse_guid(struct bytes text, struct uuid *out);

/* Appends members to the open object: the schema's, or those of a version and then its schema's. */
bool rest_put_schema(struct rest_call *x, const struct stored_schema *s);
bool rest_put_version(struct rest_call *x, struct stored_version v, const struct stored_schema *s);
/* Answers with a version and its schema, in the requested format. */
bool rest_answer_version(struct rest_call *x, struct stored_version v, struct stored_schema s);
/* Answers with only the text, in the requested format. */
bool rest_answer_text(struct rest_call *x, struct stored_schema s);
