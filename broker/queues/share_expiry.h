/* broker/queues/share_expiry.h: stores the log start that retention has chosen, before any replica deletes the records.
 *
 * A replica moves its log start before that move is committed, and never moves it back. So the next leader could deliver a deleted record,
 * and its retry would be lost when the old leader returns. Therefore the start is first committed with the groups' state, and every leader
 * that loads the state applies it. Commits are ordered, so no later failure of such a record is acknowledged before the record is deleted.
 *
 * Needs FEATURE_LEVEL_8. Runs on the partition's core.
 */
#pragma once

#include "base/bytes.h"

/* Key in the durable map, under SHARE_DELETION_GROUP. The value is i64 offset, i32 newest epoch of the log. */
#define SHARE_ENTRY_EXPIRY (SHARE_ENTRY_HEAD + 5)

struct share_leader;

/* Part of a share_leader; all zero while it is not loaded. */
struct share_expiry {
    int64_t log_start;
    uint64_t mark, begun_us; /* of the write */
};

/* Returns true if retention must use share_expiry_begin(). It need not without groups, or if a disk is full and the write does not
 * finish. `l` is active, or NULL. */
bool share_expiry_is_required(const struct share_leader *l);
/* Stores the new log start, unless another one is being stored. */
void share_expiry_begin(struct share_leader *l, int64_t log_start);
/* Deletes the records once the start is committed. It may free `l`. */
void share_expiry_apply(struct share_leader *l);

/* Ignores a value that is invalid, or that covers records of a later epoch. */
void share_expiry_load(struct share_leader *l, struct bytes value);
/* Call when the log has lost records, because new ones may have offsets below the stored start. */
void share_expiry_forget(struct share_leader *l);
