/* tools/admin/restore_snapshot.h: restores what another cluster's snapshot holds. Both functions only add what is missing. */
#pragma once

#include "tools/admin/restore_report.h"

/* ACLs, quotas, group settings and schemas. Returns false if the topics must not be restored, because their ACLs may be missing. */
bool restore_metadata(struct restore_report *r, struct bytes cluster);
/* The offsets of consumer groups and share groups in the topics that were restored from this cluster. */
void restore_offsets(struct restore_report *r, struct bytes cluster);
