/* broker/security/acl_index.h: the ACLs of an image, arranged for checks and for filters.
 *
 * The index is immutable and lives as long as the image. The first core that needs it builds it, once per change of the ACLs.
 * It shares most of its memory with the previous index, so a small change is cheap. Any core may read it.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/image/image_records.h"
#include "protocol/acl.h"

struct acl_index;

/* Returns the image's ACL index, or NULL if out of memory. */
const struct acl_index *acl_index_of(const struct image *image);

/* The combined effect of the ACLs for one caller and one resource. */
struct acl_decision {
    uint32_t allowed, denied; /* sets of operations */
    bool has_acls;            /* some ACL covers the resource, for any principal */
};

struct acl_decision acl_index_check(const struct acl_index *index, const struct caller *caller,
                                    enum acl_resource type, struct bytes name);
/* Returns true if an ALLOW rule gives the caller this operation on at least one resource of the type that no DENY rule covers. The
 * cost is linear in the number of ACLs of that type. */
bool acl_index_allows_any(const struct acl_index *index, const struct caller *caller,
                          enum acl_operation operation, enum acl_resource type);

/* Compares two ACLs by all fields except their ids. ACLs with the same resource pattern sort next to each other. */
int acl_compare(const struct access_control_entry_record *a,
                const struct access_control_entry_record *b);

/* Access to the ACLs in the order of acl_compare(). */
int32_t acl_index_count(const struct acl_index *index);
const struct access_control_entry_record *acl_index_at(const struct acl_index *index, int32_t at);
bool acl_index_contains(const struct acl_index *index,
                        const struct access_control_entry_record *acl);

/* Iterates over the ACLs that match a filter. A filter is a record whose enums may be ANY and whose strings may be null. The pattern
 * type MATCH selects every pattern that covers the name. A filter with a resource type and an exact name costs O(log n) to start. */
struct acl_cursor {
    const struct acl_index *index;
    const struct access_control_entry_record *filter;
    int32_t next, end;
};

/* Returns false if any enum field of the filter has an unknown value. */
bool acl_filter_is_valid(const struct access_control_entry_record *filter);
struct acl_cursor acl_cursor_of(const struct acl_index *index,
                                const struct access_control_entry_record *filter);
/* Returns the position of the next matching ACL, or -1 if there is none. */
int32_t acl_cursor_next(struct acl_cursor *cursor);
