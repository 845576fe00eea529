/* broker/partition/maintenance.h: what is done to the logs of a core now and then: old records go, and old values of keys.
 *
 * Every log.retention.check.interval.ms all partitions of the core are looked at, every log.cleaner.backoff.ms those that
 * compact; some in each turn, by the settings that their topics have then. Every
 * producer.id.expiration.check.interval.ms idle producers are discarded, on followers too. Between two rounds it costs nothing.
 */
#pragma once

#include "broker/core/core.h"

struct partition;

void maintenance_start(struct core *c);
void maintenance_stop(struct core *c);
/* The disk is full: old records go now, and every second until it has room. */
void maintenance_make_room(struct core *c);
/* So many milliseconds until old records of it are deleted next, if no others come; INT64_MAX: never, as it is. */
int64_t maintenance_next_deletion_ms(const struct partition *p, bool *by_size);
/* Does another replica lack some of what is committed, or may it, for all that is known here? Then compaction keeps what that one
 * has to see. */
bool maintenance_may_lack(const struct partition *p);
/* A partition is new, or its settings may have changed. */
void maintenance_follow(struct core *c, struct partition *p);
/* Or it has another role. Only leaders that do not rest are asked which followers keep up. */
void maintenance_replica_moved(struct partition *p);
/* Also when it was never there. */
void maintenance_remove(struct core *c, struct partition *p);
