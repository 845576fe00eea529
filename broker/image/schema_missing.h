/* broker/image/schema_missing.h: the list of schemas that mirrored records use, and that their link could not copy.
 *
 * If another schema got such an id, consumers would decode the records with it. The controller prevents that in both orders: it stores
 * no schema from another source under a listed id, and it lists no id that has just got a schema.
 *
 * FORMAT  An entry is the registry's configuration for the scope "weir-missing-schema/SUBJECT/ID". SUBJECT is TOPIC-key or TOPIC-value,
 *         and ID is a number or a GUID. So every release with a registry can store the list.
 * OWNER   Any thread. Results point into the store.
 */
#pragma once

#include "broker/image/cluster_links.h"
#include "broker/image/schema_store.h"

#define SCHEMA_MISSING_PREFIX "weir-missing-schema/"

struct schema_missing {
    struct bytes subject;
    struct bytes topic; /* empty if the subject is neither TOPIC-key nor TOPIC-value */
    struct bytes id_text;
    int32_t id; /* 0 for a GUID or an invalid number */
};

/* The entry that a scope names. All zero for a scope without the prefix. Clients can write such scopes too. */
struct schema_missing schema_missing_parse(struct bytes scope);
/* The entries whose scope begins with `prefix`, such as SCHEMA_MISSING_PREFIX. Read with schema_missing_at(). */
struct schema_range schema_missing_entries(const struct schema_store *s, struct bytes prefix);
struct schema_missing schema_missing_at(const struct schema_store *s, int32_t at);

/* Could a schema from elsewhere be mistaken for the entry's? False if the id is unique among clusters, if the topic is gone, or if the
 * topic's link skips schemas, so that its consumers use another registry. */
bool schema_missing_is_at_risk(const struct image *image, struct schema_missing entry);

/* Would a consumer of the entry's records get a schema? The cost grows with the number of contexts. */
bool schema_missing_is_taken(const struct schema_store *s, struct schema_missing entry);

/* May `link` store a new schema for `version`? `link` is NULL for any other writer. ERR_USAGE, with a reason that says what to do, if
 * records from another source would be decoded with that schema. It reads the whole list. */
enum err schema_missing_check_id(const struct image *image, const struct schema_store *s,
                                 const struct link_record *link, struct stored_version version);
/* Adds the parameter that names the writing link to the target of a registry request. Returns null
 * if the arena is exhausted. */
struct bytes schema_missing_link_target(struct arena *arena, struct bytes target,
                                        struct uuid link_id);

/* False for NULL. */
bool schema_link_skips_schemas(const struct link_record *link);
/* Do the ids of both links come from one registry? */
bool schema_links_share_registry(const struct link_record *a, const struct link_record *b);
