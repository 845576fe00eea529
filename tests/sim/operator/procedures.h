/* tests/sim/operator/procedures.h: the procedures, each in the file of its name, and what their files need. */
#pragma once

#include "tests/sim/operator/apps.h"
#include "tests/sim/operator/backup.h"
#include "tests/sim/operator/model.h"
#include "tests/sim/operator/newcomers.h"
#include "tests/sim/operator/rights.h"
#include "tests/sim/operator/schemas.h"
#include "tests/sim/operator/shell.h"
#include "tests/sim/operator/standby.h"

bool run_put_back(struct estate *e);
bool run_copy_beside(struct estate *e);
bool run_fork(struct estate *e);
bool run_one_old_disk(struct estate *e);
bool run_reclaim(struct estate *e);
bool run_new_addresses(struct estate *e);
bool run_forced_recovery(struct estate *e);
bool run_lost_majority(struct estate *e);
bool run_restore(struct estate *e);
bool run_restore_drill(struct estate *e);
bool run_switch_over(struct estate *e);
bool run_failover(struct estate *e);
bool run_trim(struct estate *e);
bool run_link_outage(struct estate *e);
bool run_blackout(struct estate *e);
bool run_fifo_outage(struct estate *e);
bool run_store_outage(struct estate *e);
bool run_upgrade(struct estate *e);

/* Enables the backup, and restores it in a spare cluster. It needs the newest feature level. */
void backup_restore_drill(struct estate *e);
struct trim {
    int32_t partition;
    int64_t start; /* the log start is now at least this */
};
/* Trims a random partition of this topic, unless it is compacted. */
struct trim trim_somewhere(struct estate *e, struct site *s, enum topic topic);
/* Writes to a drill's topics, trims them and deletes them, while the applications use the primary. The drill may refuse all that. */
void drill_misuse(struct estate *e, const struct site *drill);
/* Runs `weir partition recover` until all partitions of the primary have a leader. */
void recover_partitions(struct estate *e);
/* Schedules an outage of the object store, which begins and ends within seconds. */
void store_outage_soon(struct estate *e);
/* The store is down while each node of the primary restarts, and the applications try to write. */
void store_outage_with_elections(struct estate *e);
/* Ends or cancels the store's outage. */
void store_outage_end(struct estate *e);
/* Waits for the end of the store's outage. If a partition got two histories, health must report
 * that, and the operator accepts the loss. */
void store_outage_settle(struct estate *e);
