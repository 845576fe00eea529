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
    struct bytes mode;   /* the scope's own mode; null if none is set */
    int32_t highest_id;  /* contexts: the highest id ever given, as far as it is known */
    int32_t any_id;      /* contexts: the id of one version; -1 if there is none */
    int32_t latest;      /* subjects: the highest version, even if deleted; 0 if there is none */
    bool wants_settings; /* for registry_read_settings() */
    size_t index;        /* in the order of registry_contents_scope_at() */
};

struct registry_entry {
    struct map_link by_version, by_id;
    struct registry_version v;
    size_t index; /* in the order of registry_contents_at() */
};

struct registry_contents {
    struct arena arena; /* holds entries, scopes and their texts */
    struct registry_entry **entries;
    struct registry_scope **scopes;
    size_t count, capacity, scope_count, scope_capacity;
    struct map by_version, by_id, by_name;
    uint64_t seed;
};

/* `seed` should be random, because others choose the names. */
void registry_contents_init(struct registry_contents *c, uint64_t seed);
void registry_contents_deinit(struct registry_contents *c);

/* Adds a version whose texts are in c->arena, and the scopes of its subject and context.
 * ERR_MALFORMED without a subject, version or id; ERR_EXISTS; ERR_NOMEM. */
enum err registry_contents_add(struct registry_contents *c, const struct registry_version *v);
/* Finds or adds a scope and that of its context. ERR_NOMEM. */
enum err registry_contents_add_scope(struct registry_contents *c, struct bytes name,
                                     struct registry_scope **out);

/* In the order in which they were added. */
struct registry_entry *registry_contents_at(const struct registry_contents *c, size_t index);
struct registry_scope *registry_contents_scope_at(const struct registry_contents *c, size_t index);

/* These return NULL if there is none. Version -1 is the highest. */
struct registry_entry *registry_contents_find(const struct registry_contents *c,
                                              struct bytes subject, int32_t version);
struct registry_entry *registry_contents_find_id(const struct registry_contents *c,
                                                 struct bytes context, int32_t id);
struct registry_scope *registry_contents_find_scope(const struct registry_contents *c,
                                                    struct bytes name);

bool registry_scope_is_context(const struct registry_scope *scope);
