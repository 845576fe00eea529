/* protocol/registry/client/copy_plan.h: what must change in one registry so that it has everything of another. No I/O.
 *
 * A copy adds versions, soft-deletes those that the source has soft-deleted, and takes the source's settings. It removes nothing,
 * and leaves the global mode as it is, because a source is often made read-only for a migration.
 */
#pragma once

#include "protocol/registry/client/registry_contents.h"

enum { COPY_PROBLEMS_KEPT = 10 };

/* The subject under which the highest id is registered for a moment, so that the registry never gives it out. */
#define COPY_PLACEHOLDER_SUBJECT "weir-import-reserved-id"

/* Weir's own route, from feature level 5 on. */
#define COPY_IMPORT_ROUTE BYTES("/weir/import")

/* Counts problems, and keeps the messages of the first COPY_PROBLEMS_KEPT. */
struct copy_problems {
    size_t count;
    struct bytes texts[COPY_PROBLEMS_KEPT];
};

/* What a copy does if the destination has another schema under a version's number. Weir can move that schema to another number. */
enum copy_renumbering {
    COPY_RENUMBERS_NOTHING,   /* reports a conflict */
    COPY_RENUMBERS_RANGE_IDS, /* moves only a schema whose id is from a cluster's own range */
    COPY_RENUMBERS_ALL, /* moves any schema, and undeletes versions that are live in the source */
};

struct copy_step {
    const struct registry_version *v;
    int32_t depth; /* greater than the depth of every version that this version references */
};

/* The work on one scope of the source. */
struct copy_scope {
    struct bytes name;
    bool has_work;         /* a version or a config changes in this scope */
    bool is_unlocked;      /* the scope is in IMPORT mode during the copy */
    struct bytes config;   /* the body for PUT /config; null: no change */
    struct bytes old_mode; /* the destination's mode before the copy; null if none was set */
    struct bytes new_mode;
    int32_t reserved_id;  /* for a context: an id to reserve, or 0 */
    bool has_placeholder; /* for a context: an earlier copy left COPY_PLACEHOLDER_SUBJECT behind */
};

struct copy_plan {
    struct arena *arena;
    const struct registry_contents *from;
    struct registry_contents *to;
    enum copy_renumbering renumbering;
    bool keeps_modes; /* the destination accepts the writes in any mode */

    struct copy_step *additions,
        *deletions; /* additions by rising depth, deletions by falling depth */
    size_t addition_count, deletion_count;
    size_t present_count;      /* versions that the destination has already */
    size_t settings_count;     /* configs and modes that change */
    struct copy_scope *scopes; /* by the index of the source's scope */
    /* ids and versions that mean another schema in the destination */
    struct copy_problems conflicts;
};

/* Planning step 1: compares the versions. Sets wants_settings in the scopes of `to` whose settings step 2 needs.
 * Can fail with ERR_NOMEM or ERR_LIMIT. */
enum err copy_plan_versions(struct copy_plan *plan);
/* Planning step 2: compares the settings. The caller must have read the settings that step 1 requested. Can fail
 * with ERR_NOMEM. */
enum err copy_plan_settings(struct copy_plan *plan);

/* The version that reserves s->reserved_id. The API has no way to set the highest id, but a registry remembers that of a deleted
 * schema. Its texts are null if the arena is exhausted. */
struct registry_version copy_placeholder(struct arena *arena, const struct copy_scope *s);
/* The body for COPY_IMPORT_ROUTE that reserves s->reserved_id without ever giving the id a schema. Null if the arena is exhausted. */
struct bytes copy_reservation(struct arena *arena, const struct copy_scope *s);

void copy_problems_add(struct copy_problems *problems, struct arena *arena, const char *format, ...)
    PRINTF_LIKE(3, 4);
