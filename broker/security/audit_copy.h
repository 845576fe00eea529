/* broker/security/audit_copy.h: the controller copies the audit records that are stored in the metadata to the audit topic.
 *
 * A record is removed from the metadata only after the topic has committed it. If the controller fails in between, the next controller
 * copies the record again. Both copies then have the same id.
 *
 * OWNER  Core 0. The state is part of that core's audit trail (audit.c).
 */
#pragma once

#include "broker/metadata/metadata.h"
#include "broker/security/audit_writer.h"

struct audit_copy {
    struct core *core;
    struct timer timer;
    struct audit_writer writer;
    struct buf batch;
    int32_t batch_records;
    int64_t batch_end,
        copied_end; /* sequence numbers after the current batch, and after the last copied record */
    struct metadata_change removal;
    bool is_busy; /* a write or a removal is in progress */
};

void audit_copy_init(struct audit_copy *p, struct core *zero);
/* Checks whether there are records to copy. Call it at startup and for every new image. */
void audit_copy_review(struct audit_copy *p);
/* Call at shutdown, when no core runs. */
void audit_copy_deinit(struct audit_copy *p);
