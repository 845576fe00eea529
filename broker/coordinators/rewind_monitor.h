/* broker/coordinators/rewind_monitor.h: asks partition leaders which records have survived a forced recovery, or where a former mirror starts.
 *
 * It passes the results to one group coordinator (groups/offsets/offsets_rewind.h), and runs on that coordinator's core.
 */
#pragma once

#include "broker/calls/task.h"
#include "broker/coordinators/groups/offsets/offsets_rewind.h"
#include "schema/list_offsets.h"
#include "schema/offset_for_leader_epoch.h"

struct rewind_monitor {
    struct task task;
    struct groups *groups;
    struct unchecked_offset *offsets; /* the current page */
    int32_t count, at;
    int32_t failed;      /* offsets that this pass has left unchecked */
    int64_t deleted_end; /* offsets_written_end() after the last deletion for a promotion */
    struct offset_for_leader_epoch_response response;
    struct list_offsets_response listed;
};

void rewind_monitor_init(struct rewind_monitor *m, struct core *c, struct groups *g);
/* Runs the monitor until no offset is unchecked. Changes no group inside this call. */
void rewind_monitor_wake(struct rewind_monitor *m);
void rewind_monitor_deinit(struct rewind_monitor *m);
