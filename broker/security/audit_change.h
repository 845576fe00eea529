/* broker/security/audit_change.h: stores the audit record of a metadata change together with that change.
 *
 * The change and its audit record are one batch of the metadata log. So neither exists without the other, even if a node fails or the
 * audit topic has no leader. The record stays in the image and in snapshots (RECORDS_AUDIT) until audit_copy.h has copied it to the
 * topic.
 *
 * LIMITS   If uncopied records pile up, changes are refused with POLICY_VIOLATION, at the three thresholds below. The highest
 *          threshold lets an administrator repair the cluster after other users are blocked. Elections, reassignments and changes to
 *          the set of nodes do not use this path, and are never refused.
 * FALLBACK Below FEATURE_LEVEL_2 nothing is stored in the metadata, and the record goes through the core's queue (audit.h). The queue
 *          is also used for a request that changed no metadata, or whose outcome is unknown.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* Changes are refused once this many bytes of audit records are stored in the metadata. */
enum {
    AUDIT_STORED_BYTES_FOR_LARGE = 8 << 20, /* requests above AUDIT_SMALL_REQUEST_BYTES */
    AUDIT_STORED_BYTES_FOR_USERS = 12 << 20,
    AUDIT_STORED_BYTES_FOR_ADMINS = 16 << 20, /* callers with Alter on the cluster */
};

/* Like metadata_submit(), for a change that a request makes. When decide() returns, rq->out must hold the response that will be sent
 * if the commit succeeds. The caller must keep the request alive until done(). A change that does not fit in memory is
 * refused with POLICY_VIOLATION (broker/metadata/metadata_memory.h). */
void audit_change_submit(struct request *rq, struct metadata_change *change);

/* ---- for a change that serves several requests ---- */

/* Returns the value of audit_stored_bytes() at which this request must be refused, or 0 if the
 * request is not audited. Call it on the request's core. */
int64_t audit_stored_bytes_max(const struct request *rq);
int64_t audit_stored_bytes(const struct image *image);
/* Inside decide(): adds the request's audit record to the change. rq->out must hold the response. Needs FEATURE_LEVEL_2. */
void audit_change_store(struct metadata *m, const struct request *rq);
