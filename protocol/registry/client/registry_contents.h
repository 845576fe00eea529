/* protocol/registry/client/registry_contents.h: everything that a registry holds, in memory. No I/O. */
#pragma once

#include "base/hash_map.h"
#include "protocol/registry/client/registry_version.h"

/* This context has no subjects. Its settings apply to all contexts that have none of their own. */
#define REGISTRY_GLOBAL_CONTEXT BYTES(":.__GLOBAL:")

/* A subject, a context (":.name:"), or the whole registry with its default context (empty name). */
struct registry_scope {
    struct map_link link;
    struct bytes name;
    /* the scope's own config, as the JSON object of GET /config; null if none is set */
    struct bytes config;
    struct bytes mode;  /* the scope's own mode; null if none is set */
    int32_t highest_id; /* for a context: the highest id known to have been assigned */
    int32_t any_id;     /* for a context: the id of any one version; -1 if there is none */
    int32_t latest; /* for a subject: the highest version, even if deleted; 0 if there is none */
    bool wants_settings; /* registry_read_settings() reads this scope's settings */
    size_t index;        /* position for registry_contents_scope_at() */
};

struct registry_entry {
    struct map_link by_version, by_id;
    struct registry_version v;
    size_t index; /* position for registry_contents_at() */
};

struct registry_contents {
    struct arena arena; /* holds entries, scopes and their texts */
    struct registry_entry **entries;
    struct registry_scope **scopes;
    size_t count, capacity, scope_count, scope_capacity;
    struct map by_version, by_id, by_name;
    uint64_t seed;
};

/* `seed` is a hash seed. It should be random, because clients choose the subject names. */
void registry_contents_init(struct registry_contents *c, uint64_t seed);
void registry_contents_deinit(struct registry_contents *c);

/* Adds a version whose texts are in c->arena, and the scopes of its subject and context. Returns ERR_MALFORMED
 * without a subject, version or id. Can also fail with ERR_EXISTS or ERR_NOMEM. */
enum err registry_contents_add(struct registry_contents *c, const struct registry_version *v);
/* Finds or adds a scope and that of its context. Can fail with ERR_NOMEM. */
enum err registry_contents_add_scope(struct registry_contents *c, struct bytes name,
                                     struct registry_scope **out);

/* Returns the entry at `index`. Entries are in the order in which they were added. */
struct registry_entry *registry_contents_at(const struct registry_contents *c, size_t index);
struct registry_scope *registry_contents_scope_at(const struct registry_contents *c, size_t index);

/* These look-ups return NULL if nothing matches. Version -1 means the highest version. */
struct registry_entry *registry_contents_find(const struct registry_contents *c,
                                              struct bytes subject, int32_t version);
struct registry_entry *registry_contents_find_id(const struct registry_contents *c,
                                                 struct bytes context, int32_t id);
struct registry_scope *registry_contents_find_scope(const struct registry_contents *c,
                                                    struct bytes name);

bool registry_scope_is_context(const struct registry_scope *scope);
