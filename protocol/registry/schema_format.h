/* protocol/registry/schema_format.h: what the schema registry needs from a schema language.
 *
 * Avro, Protobuf and JSON Schema each implement this table. Every operation is a function of its arguments and may run on any
 * thread. A parsed schema is immutable, lives in the arena that parse() was given, and may be shared between threads.
 *
 * Errors: ERR_MALFORMED for invalid input, ERR_LIMIT past a limit, ERR_UNSUPPORTED for a construct that cannot be checked, and
 * ERR_NOMEM, also for an exhausted arena. err_reason() then names the place (a line, or the path of a field) and the cause.
 */
#pragma once

#include "base/arena.h"

enum {
    SCHEMA_TEXT_BYTES_MAX = 4 << 20,
    SCHEMA_NESTING_MAX = 128,      /* deepest nesting of declarations in a schema */
    SCHEMA_DATA_NESTING_MAX = 256, /* deepest nesting of values in a payload */
    SCHEMA_FINDINGS_MAX = 64,      /* most findings that one comparison reports */
};

struct schema_format;

/* Linking and comparing can take much longer than the size of a schema suggests, so both count their work in steps. One step takes
 * about as long as parsing one byte. Each operation has its own limit; a caller that runs many operations also limits their sum. */

/* A parsed schema. It is the first member of each format's own struct. */
struct schema {
    const struct schema_format *format;
    int64_t link_steps; /* spent on resolving this schema's own names; only Protobuf counts them */
};

/* Another schema of the same format, already parsed with its own references. It must outlive the schema that uses it. */
struct schema_reference {
    struct bytes name; /* an Avro full name, a Protobuf import path or a JSON $ref */
    const struct schema *schema;
};

struct schema_source {
    struct bytes text; /* borrowed during parse() only */
    const struct schema_reference *references;
    int32_t reference_count;
    /* Set for a schema that was registered earlier or imported. Skips the checks that only new schemas must pass. */
    bool is_stored;
};

enum schema_form {
    SCHEMA_FORM_STORED,     /* the text that a registry stores, returns and hashes */
    SCHEMA_FORM_NORMALIZED, /* equal for schemas that differ only in order or notation */
    SCHEMA_FORM_RESOLVED, /* with the references inlined; the stored form if the format has none */
    SCHEMA_FORM_SERIALIZED, /* a Protobuf descriptor in base64; the stored form in other formats */
    SCHEMA_FORM_INDENTED, /* one declaration per line, for people and for line-based differences */
};

/* One reason why two schemas are incompatible. The texts live in the comparison's scratch arena. */
struct schema_finding {
    const char *kind;         /* Confluent's name, such as READER_FIELD_MISSING_DEFAULT_VALUE */
    struct bytes path;        /* the place in the schema */
    struct bytes description; /* for people: "`currency` was added without a default" */
};

/* Can `reader` read everything that was written with `writer`? */
struct schema_comparison {
    const struct schema *reader, *writer; /* both must have the same format */
    bool reader_is_newer;                 /* affects only the descriptions: "added" or "removed" */
    bool is_lenient;                      /* JSON Schema's LENIENT policy */
    int64_t steps;                        /* the work that was done; set even after an error */
    int32_t finding_count;                /* result; 0 means compatible */
    struct schema_finding findings[SCHEMA_FINDINGS_MAX];
};

/* A payload is what follows the schema id in a key or value. In Protobuf it begins with the message indexes. */
struct schema_format {
    const char *name; /* AVRO, PROTOBUF or JSON, as in the REST API */

    enum err (*parse)(struct arena *arena, const struct schema_source *source,
                      const struct schema **out);
    /* Appends the schema's text to `out`. */
    enum err (*print)(const struct schema *s, enum schema_form form, struct arena *scratch,
                      struct buf *out);
    /* Incompatible schemas are a result, not an error. */
    enum err (*compare)(struct schema_comparison *c, struct arena *scratch);
    /* The record's full name, for subject name strategies; null if it has none. Only Protobuf reads `payload`. */
    struct bytes (*record_name)(const struct schema *s, struct bytes payload);

    /* Is `name` a field of the Avro record, a property of the JSON object, or a field of a top-level Protobuf message? */
    bool (*has_field)(const struct schema *s, struct bytes name);

    /* Returns ERR_UNSUPPORTED if the schema has a constraint that validate() cannot check. */
    enum err (*can_validate)(const struct schema *s);
    /* Returns ERR_MALFORMED if the payload does not match. The time is bounded by a constant multiple of the
     * payload's size plus a constant; past that bound the result is ERR_LIMIT. */
    enum err (*validate)(const struct schema *s, struct bytes payload, struct arena *scratch);
    /* Appends the payload to `out` as one line of JSON. */
    enum err (*to_json)(const struct schema *s, struct bytes payload, struct arena *scratch,
                        struct buf *out);
    /* Appends the payload for `json` to `out`. `message` names a Protobuf message; null selects the first. */
    enum err (*from_json)(const struct schema *s, struct bytes message, struct bytes json,
                          struct arena *scratch, struct buf *out);
};
