/* broker/image/schema_store.h: the schema registry's state, which is part of the metadata image.
 *
 * The store keeps schemas, subject versions, settings and contexts, and indexes them. It does not know the registry's rules: it
 * accepts any change. broker/registry/api/ decides which changes are made.
 *
 * NAMES    A context is "." (the default) or ".name". A subject is always qualified: "S" in the default context, and ":.name:S" in
 *          another. Each context has its own schema ids.
 * LIFETIME A store is immutable and reference-counted, and NULL is the empty store. Any thread may read it. The texts in results
 *          point into the store, and live as long as it does.
 * COST     Every function is O(log n), plus the size of a change. A changed store shares everything else with the old one.
 */
#pragma once

#include "base/bytes.h"
#include "base/uuid.h"

#define SCHEMA_DEFAULT_CONTEXT BYTES(".")

/* The longest subject, context or reference name that a metadata record can hold. */
enum { SCHEMA_NAME_BYTES_MAX = INT16_MAX };

/* These numbers are stored in metadata records, and must not change. */
enum schema_type { SCHEMA_TYPE_AVRO, SCHEMA_TYPE_PROTOBUF, SCHEMA_TYPE_JSON, SCHEMA_TYPE_COUNT };
enum schema_setting_kind { SCHEMA_SETTING_CONFIG, SCHEMA_SETTING_MODE, SCHEMA_SETTING_KIND_COUNT };

struct stored_reference {
    struct bytes name;
    struct bytes subject; /* as the client wrote it, which may be relative to the context */
    struct bytes target;  /* the qualified subject that `subject` resolves to */
    int32_t version;
};

struct stored_schema {
    struct bytes context;
    int32_t id;
    enum schema_type type;
    struct uuid guid; /* not unique: equal schemas may have several contexts and ids */
    struct bytes text;
    struct bytes metadata, rule_set; /* JSON; null if absent */
    const struct stored_reference *references;
    int32_t reference_count;
};

/* One version of a subject. Its schema id belongs to the subject's context. */
struct stored_version {
    struct bytes subject;
    int32_t version, id;
    bool is_deleted; /* soft-deleted */
};

struct stored_setting {
    enum schema_setting_kind kind;
    struct bytes scope; /* "" for the registry, ":.name:" for a context, or a subject */
    struct bytes value; /* the store does not interpret it */
};

/* A context exists from its first schema on. It is never removed, so that its ids are not used again. */
struct stored_context {
    struct bytes name;
    int32_t highest_id; /* the highest id of any schema that the context has ever had */
    bool is_deleted;    /* cleared when the context gets another schema */
};

/* The positions [first, end) in one of the store's orders. Each function that returns one names the function that reads it. */
struct schema_range {
    int32_t first, end;
};

struct image;
struct schema_store;

/* The store of an image, which lives as long as the image. `i` may be NULL. */
const struct schema_store *image_schemas(const struct image *i);

const struct schema_store *schema_store_ref(const struct schema_store *s);
void schema_store_unref(const struct schema_store *s);
/* The memory that the store takes, including its indexes and the allocator's overhead. It is the same on every node. */
uint64_t schema_store_bytes(const struct schema_store *s);

/* "AVRO", "PROTOBUF" or "JSON". */
const char *schema_type_name(enum schema_type type);
/* The context of a qualified subject. It points into `subject`, unless it is the default. */
struct bytes schema_subject_context(struct bytes subject);

/* ---- schemas ---- */

bool schema_store_schema(const struct schema_store *s, struct bytes context, int32_t id,
                         struct stored_schema *out);
/* Schemas are ordered by context, then by id. */
int32_t schema_store_schema_count(const struct schema_store *s);
struct stored_schema schema_store_schema_at(const struct schema_store *s, int32_t at);

/* The schemas with this GUID, in order of context, then id. Read with schema_store_guid_at(). */
struct schema_range schema_store_with_guid(const struct schema_store *s, struct uuid guid);
struct stored_schema schema_store_guid_at(const struct schema_store *s, int32_t at);

/* The schemas that refer to this version, in order of context, then id. Read with schema_store_referrer_at(). */
struct schema_range schema_store_referrers(const struct schema_store *s, struct bytes subject,
                                           int32_t version);
struct stored_schema schema_store_referrer_at(const struct schema_store *s, int32_t at);

/* ---- versions, including soft-deleted ones ---- */

bool schema_store_version(const struct schema_store *s, struct bytes subject, int32_t version,
                          struct stored_version *out);
/* Versions are ordered by subject (bytewise), then by version. */
int32_t schema_store_version_count(const struct schema_store *s);
struct stored_version schema_store_version_at(const struct schema_store *s, int32_t at);
/* The versions of a subject. Read with schema_store_version_at(). If there are none, `first` is where the subject would be, which
 * is also where the subjects with this prefix begin. The next subject begins at `end`. */
struct schema_range schema_store_versions(const struct schema_store *s, struct bytes subject);
/* The number of subjects that have a version, also a soft-deleted one. */
int32_t schema_store_subject_count(const struct schema_store *s);

/* The versions that use a schema, in order of subject, then version. Read with schema_store_use_at(). */
struct schema_range schema_store_uses(const struct schema_store *s, struct bytes context,
                                      int32_t id);
/* Like schema_store_uses(), but only within one subject, whose context must be the schema's. */
struct schema_range schema_store_uses_in(const struct schema_store *s, struct bytes subject,
                                         int32_t id);
struct stored_version schema_store_use_at(const struct schema_store *s, int32_t at);

/* ---- settings and contexts ---- */

/* Returns null if nothing is set for exactly this scope. */
struct bytes schema_store_setting(const struct schema_store *s, enum schema_setting_kind kind,
                                  struct bytes scope);
/* Settings are ordered by kind, then by scope. */
int32_t schema_store_setting_count(const struct schema_store *s);
struct stored_setting schema_store_setting_at(const struct schema_store *s, int32_t at);

/* Returns 0 if the context has never had a schema. */
int32_t schema_store_highest_id(const struct schema_store *s, struct bytes context);
/* Contexts are ordered by name. */
int32_t schema_store_context_count(const struct schema_store *s);
struct stored_context schema_store_context_at(const struct schema_store *s, int32_t at);

/* ---- changes ---- */

/* A put replaces the entry with the same key. A removal reads only the key, and does nothing if there is no such entry. */
struct schema_change {
    enum schema_change_kind {
        SCHEMA_PUT, /* also creates the context, or raises its highest id */
        SCHEMA_REMOVE,
        SCHEMA_VERSION_PUT,
        SCHEMA_VERSION_REMOVE, /* the schema stays until it is removed too */
        SCHEMA_SETTING_PUT,    /* a null value removes the setting */
        SCHEMA_CONTEXT_PUT,    /* never lowers the highest id */
    } kind;
    union {
        struct stored_schema schema;
        struct stored_version version;
        struct stored_setting setting;
        struct stored_context context;
    };
};

/* Replaces the caller's reference *s with one to the changed store. Other holders of the old store are not affected. The change is
 * copied; if it points into a store, keep another reference to that store during the call.
 * Returns false if out of memory: *s may then have part of the change, and is only good for schema_store_unref(). */
bool schema_store_apply(const struct schema_store **s, const struct schema_change *change);
