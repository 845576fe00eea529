/* tests/sim/operator/backup.h: copies of the primary's data directories. */
#pragma once

#include "tests/sim/operator/estate.h"

/* Takes a backup, unless the primary has one: of the stopped cluster, as snapshots of one moment, or one node at a time. */
void backup_take(struct estate *e);
/* Replaces the data directories of a stopped cluster with the backup. */
void backup_unpack(struct estate *e, const struct site *to);
/* Runs this offline command on each directory, and starts the cluster. Copies of different moments also get a quorum rebuild. */
void backup_start_with(struct estate *e, struct site *s, const char *command);
