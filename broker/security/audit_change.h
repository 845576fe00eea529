/* broker/security/audit_change.h: stores the audit record of a metadata change together with that change.
 *
 * Both are one batch of the metadata log, so neither exists without the other, whichever node fails and whether or not the audit
 * topic has a leader. The record stays in the image and in snapshots (RECORDS_AUDIT) until audit_copy.h has copied it to the topic.
 *
 * BOUND    While stored records wait, changes are refused with POLICY_VIOLATION, in three steps. The last step leaves room for an
 *          administrator to repair the cluster after other users have filled theirs. Elections, reassignments and changes to
 *          the set of nodes do not come this way, and are never refused.
 * LEVEL    Below FEATURE_LEVEL_2 nothing is stored, and the record goes through the core's queue (audit.h). So does that of a
 *          request that changed no metadata or whose outcome is unknown.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/metadata/metadata.h"

/* Bytes of stored records from which changes are refused. */
enum {
    AUDIT_STORED_BYTES_FOR_LARGE = 8 << 20, /* requests above AUDIT_SMALL_REQUEST_BYTES */
    AUDIT_STORED_BYTES_FOR_USERS = 12 << 20,
    AUDIT_STORED_BYTES_FOR_ADMINS = 16 << 20, /* with Alter on the cluster */
};

/* metadata_submit() for the change that a request asks for. When decide() returns, rq->out must be the response for the case that
 * the change commits. The caller holds the request until done(). */
void audit_change_submit(struct request *rq, struct metadata_change *change);
