/* broker/image/schema_reservation.h: keeps schema ids free that stored records may use for schemas which this cluster does not know.
 *
 * Records can outlive their schemas: in a restore, in a rebuild of the quorum, or in a mirror. Which ids they use is unknown. So a
 * *reservation* covers all free ids outside the ranges (schema_ids.h). Clients get their ids from a range, and are not affected.
 *
 * HOLDER  The registry that the records were written with. Only the holder may use a reserved id, unless the user overrides that. It is
 *         a cluster's name in the object store, a link's source, or SCHEMA_HOLDER_SELF.
 * FORMAT  A reservation is the registry's configuration for the scope SCHEMA_RESERVED_PREFIX + HOLDER, so every release with a registry
 *         can store it. The user ends it with any configuration for SCHEMA_RELEASED_PREFIX + HOLDER.
 * IMPLIED Older releases store no reservations. So a restored topic implies one, and so does an unchecked link below feature level 5.
 * OWNER   Any thread.
 */
#pragma once

#include "broker/image/cluster_links.h"
#include "broker/image/schema_store.h"

#define SCHEMA_RESERVED_PREFIX "weir-reserved-ids/"
#define SCHEMA_RELEASED_PREFIX "weir-released-ids/"
#define SCHEMA_RELEASE_COMMAND "weir schema config --compatibility none " SCHEMA_RELEASED_PREFIX
#define SCHEMA_MARK_CONFIG \
    BYTES("{\"normalize\":false}")               /* a configuration that only has to exist */
#define SCHEMA_HOLDER_SELF BYTES("this-cluster") /* before its metadata went back in time */

/* Room for a holder or a scope. Functions that take it return a text in it. */
struct schema_name_room {
    char at[320];
};

struct bytes schema_holder_of_link(struct schema_name_room *room, const struct link_record *link);
struct bytes schema_reservation_scope(struct schema_name_room *room, const char *prefix,
                                      struct bytes holder);

/* False until the link has reached its source. Before that it has copied nothing, and its holder is not known. */
bool schema_link_has_begun(const struct image *image, const struct link_record *link);
/* Could an older release have copied this link's records, and left out their schemas for good? */
bool schema_link_is_unchecked(const struct link_record *link);

enum schema_reservation { SCHEMA_IDS_FREE, SCHEMA_IDS_RESERVED, SCHEMA_IDS_RELEASED };

enum schema_reservation schema_reservation_of_link(const struct image *image,
                                                   const struct link_record *link);

/* Where a schema with a given id comes from. All zero for an import. */
struct schema_supplier {
    const struct link_record *link;
    struct bytes snapshot; /* the name of the cluster whose snapshot is restored */
};

/* Returns the holder of a reservation that excludes the supplier, or null. `s` may be newer than `image`, which may be NULL. */
struct bytes schema_reservation_find(struct schema_name_room *room, const struct image *image,
                                     const struct schema_store *s, struct schema_supplier from);
/* Returns ERR_USAGE, with a reason that says what to do, if storing `version` would use an id that is reserved for another registry. */
enum err schema_reservation_check(const struct image *image, const struct schema_store *s,
                                  struct schema_supplier from, struct stored_version version);
