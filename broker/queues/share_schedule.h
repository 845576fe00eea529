/* broker/queues/share_schedule.h: the scheduled records of a group with order per key. The partition's core.
 *
 * A delayed record, and every later record of its key, is postponed: the stored state has one bit for it (share_state.h), and a
 * schedule (schedule.h) releases it when its time has come. The schedule is derived data. It is built again from the bits and the
 * log after a change of leader or any failure, and new records wait for that.
 */
#pragma once

#include "broker/queues/share_verdict.h"

/* Creates, replaces or frees the schedule, as the state and the settings ask. */
void share_schedule_refresh(struct share_partition *sp);
/* Starts the next step if there is one, and lowers sp->next_due_ms. share_partition_resume() follows a step. */
void share_schedule_run(struct share_partition *sp);
void share_schedule_close(struct share_partition *sp);

/* Is a record that the lanes have yielded to be postponed, instead of following its verdict? */
bool share_schedule_wants(const struct share_partition *sp, const struct share_verdict *v,
                          int64_t now_ms);
/* Postpones it. Sets state.failed if memory is short. */
void share_schedule_add(struct share_partition *sp, int64_t offset, const struct share_verdict *v);
/* False: the lanes must yield nothing until share_partition_resume(). */
bool share_schedule_has_room(const struct share_partition *sp);

/* The next released records. ERR_AGAIN: some may follow without a wait for the clock. ERR_NOT_FOUND. */
enum err share_schedule_peek(const struct share_partition *sp, struct lanes_run *out);
void share_schedule_take(struct share_partition *sp, int64_t count);

/* Can share_schedule_rebuild() get further now? */
bool share_schedule_can_rebuild(const struct share_partition *sp);
/* Reads postponed records into a new schedule until sp->reader.work has reached `work_max`. The errors of share_reader_batch(). */
enum err share_schedule_rebuild(struct share_partition *sp, int64_t work_max);

/* BEHIND while it is built. */
enum lanes_index_state share_schedule_state(const struct share_partition *sp);

/* Until the schedule is built, the records that it lacks count as ready. */
struct share_scheduled {
    int64_t ready, waiting, scheduled;
};
struct share_scheduled share_schedule_count(const struct share_partition *sp);
