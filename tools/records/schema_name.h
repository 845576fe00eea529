/* tools/records/schema_name.h: the ways in which a record, a command line or a line of JSON names a registered schema. */
#pragma once

#include "base/uuid.h"

enum { SCHEMA_NAME_LATEST = -1 };

/* An id, a GUID, or a subject with a version. All zero: no schema. The texts are borrowed. */
struct schema_name {
    int32_t id;
    struct bytes context; /* the registry context of `id`, such as ".staging"; null: the default */
    struct uuid guid;
    struct bytes subject;
    int32_t version;      /* the subject's version, or SCHEMA_NAME_LATEST */
    struct bytes message; /* a Protobuf message name; null: the schema's first message */
};

bool schema_name_is_set(const struct schema_name *name);
/* Parses SUBJECT, SUBJECT:VERSION, SUBJECT:latest or an id. Each may begin with a context, as in ":.staging:17". Fails with ERR_USAGE. */
enum err schema_name_parse(struct bytes text, struct schema_name *out);
