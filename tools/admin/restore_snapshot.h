/* tools/admin/restore_snapshot.h: restores what another cluster's snapshot holds. Restoring only adds what is missing. */
#pragma once

#include "schema/restore_remote_snapshot.h"
#include "tools/admin/restore_report.h"

/* Finds the topics to which the other cluster limited access with ACLs that this one lacks. Changes nothing; returns an exit code. */
int restore_find_protections(struct cli *c, struct bytes cluster,
                             struct restore_remote_snapshot_response_protections *out);
/* ACLs, quotas, group settings and schemas. If the ACLs are refused, it sets *missing as restore_find_protections() does. Returns false
 * if no topic may be restored, because it is unknown which ACLs are missing. */
bool restore_metadata(struct restore_report *r, struct bytes cluster,
                      struct restore_remote_snapshot_response_protections *missing);
/* The offsets of consumer groups and share groups in the topics that were restored from this cluster. */
void restore_offsets(struct restore_report *r, struct bytes cluster);
