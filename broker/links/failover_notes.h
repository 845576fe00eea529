/* broker/links/failover_notes.h: the notes of the step `offsets` that a failover needs (protocol/link_notes.h).
 *
 * The source is gone by then, so they cannot be found again. They outlast a failed step. From FEATURE_LEVEL_8 on they are also in the
 * link's record, where each ends with a NUL. Any core.
 */
#pragma once

#include "broker/image/cluster_links.h"
#include "broker/links/step_report.h"

/* Begins the stored notes. A record without it says nothing about the source's groups. */
#define FAILOVER_NOTES_HEAD BYTES("2\0")

/* Notes that the group lacks a commit in the topic. *count starts at 0; after the maximum, one note says that there are more. */
void failover_notes_uncommitted(struct step_report *to, struct bytes group, struct bytes topic,
                                int32_t *count);
/* Notes that the source has not said what `count` groups read, of which this is one. */
void failover_notes_unknown(struct step_report *to, struct bytes group, int32_t count);
/* Notes that a share group may have no position in a partition. That stops a failover too. */
void failover_notes_unstored(struct step_report *to, struct bytes group);
/* Adds the stored notes, or one that says that there are none. An ended link has none. */
void failover_notes_load(struct step_report *to, const struct link_record *link);
/* Do the stored notes name a running group whose topics are unknown? */
bool failover_notes_stop_failover(const struct link_record *link);
/* Adds the failover notes among `notes` that the report lacks. */
void failover_notes_add(struct step_report *to, struct bytes notes);
/* Returns the report's failover notes for a record. The caller checks the arena. */
struct bytes failover_notes_of(const struct step_report *report, struct arena *arena);
/* Copies what failover_notes_load() adds. */
struct string_array failover_notes_list(const struct link_record *link, struct arena *arena);
/* Do the records differ in their notes, and in nothing else? False if out of memory. */
bool failover_notes_are_only_change(const struct link_record *old, const struct link_record *now);
