/* broker/queues/limits/finished_segments.h: weir.queue.delete.finished: the leader deletes the segments that all groups have finished.
 *
 *     IDLE -- a segment is finished in memory --> QUEUED --> SURVEYING -- no other group needs it --> SAVING -- committed --> delete
 *
 * Each step can only lower the end of the deletion. It is chosen before the survey begins, so a group that the survey misses is newer
 * than every deleted record. Whatever is unknown keeps the records. Runs on the partition's core.
 */
#pragma once

#include "broker/core/core.h"

struct forwarded_copies;
struct share_core;
struct share_leader;

/* Part of a share_leader; all zero at first. */
struct finished_check {
    enum { FINISHED_IDLE, FINISHED_QUEUED, FINISHED_SURVEYING, FINISHED_SAVING } state;
    int64_t end;       /* the records below this offset are to be deleted */
    uint64_t pause_us; /* before the next check; it grows while checks delete nothing */
    uint64_t logged_us;
    int64_t state_lost_ms; /* durable_map_lost_ms(); set when the state is loaded */
    bool is_thorough;      /* the active segment may go even if it is small or was just written */
    struct forwarded_copies *copies;
    struct timer timer;
    struct list_link link; /* while QUEUED or SURVEYING */
};

/* Call when groups may have finished more. It costs a few comparisons. */
void finished_segments_plan(struct share_leader *l);
/* Call at each retention check, which runs every second while the disk is full. */
void finished_segments_plan_thorough(struct share_leader *l);
/* Call when the leader's state is unloaded. */
void finished_segments_cancel(struct share_leader *l);
/* Call after all leaders of the core are freed. */
void finished_segments_close(struct share_core *sc);
