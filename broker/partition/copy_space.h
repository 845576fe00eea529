/* broker/partition/copy_space.h: pauses the copies that reassignments make to this node before they fill its disk.
 *
 * While a core has such replicas, it measures the disk. Above the level of planner_pauses_copies(), they refuse records and ask their leaders
 * to wait (broker/replica/raft_group_full_disk.c). They continue when there is space again. Voters, and replicas that replace those
 * of a lost disk, never pause.
 */
#pragma once

#include "broker/core/core.h"

/* Call when the core may have gained a replica that a reassignment adds. */
void copy_space_watch(struct core *c);

/* ---- for the table in broker/node_modules.c ---- */

enum err copy_space_open(struct core *c);
void copy_space_free(struct core *c);
