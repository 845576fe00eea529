/* protocol/registry/client/schema_fetch.h: fetches single schemas and lists from a registry. Results live in `arena`.
 *
 * Errors as registry_send() and registry_expect_ok().
 */
#pragma once

#include "protocol/registry/client/registry_call.h"
#include "protocol/registry/client/registry_version.h"

/* Reads a reply that is one version of `subject`. */
enum err schema_fetch_take(struct registry_client *r, struct arena *arena,
                           const struct registry_call *call, struct bytes subject,
                           struct registry_version *out);
/* Version -1 is the latest. */
enum err schema_fetch_version(struct registry_client *r, struct arena *arena,
                              const struct schema_link *wanted, bool with_deleted,
                              struct registry_version *out);

/* Finds references in a registry, also soft-deleted ones. */
struct schema_fetcher {
    struct registry_client *registry;
    struct arena *arena;
    enum err failure; /* set if a request failed, as opposed to an invalid schema */
};

/* A function for struct schema_finder. `state` is a struct schema_fetcher. */
enum err schema_fetch_reference(void *state, struct bytes context, const struct schema_link *link,
                                struct schema_text *out);
/* Parses a registered schema with its references. Returns ERR_CORRUPT if one of them is invalid or missing. */
enum err schema_fetch_parse(struct registry_client *r, struct arena *arena,
                            const struct registry_version *v, const struct schema **out);

struct subject_list {
    struct bytes *at; /* sorted, without duplicates */
    size_t count, capacity;
};

/* Lists the subjects that begin with `prefix`. With an empty prefix, most registries list the subjects of all contexts. */
enum err schema_fetch_subjects(struct registry_client *r, struct arena *arena, struct bytes prefix,
                               bool with_deleted, struct subject_list *out);

struct version_list {
    int32_t *at; /* ascending, without duplicates */
    int32_t count;
};

/* Prepares the request for a subject's version numbers. */
void schema_fetch_numbers_call(struct arena *arena, struct bytes subject, bool with_deleted,
                               struct registry_call *call);
/* Reads the reply to schema_fetch_numbers_call(). The list is empty if the subject does not exist. */
enum err schema_fetch_numbers_take(struct registry_client *r, struct arena *arena,
                                   const struct registry_call *call, struct version_list *out);
/* Sends the request for a subject's version numbers, and reads the reply. */
enum err schema_fetch_numbers(struct registry_client *r, struct arena *arena, struct bytes subject,
                              bool with_deleted, struct version_list *out);
bool version_list_has(const struct version_list *list, int32_t version);

/* Whether a 404 is the registry's own, and not that of a wrong URL or a missing route. */
bool schema_fetch_is_absent(const struct registry_call *call);
