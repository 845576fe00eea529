/* broker/sqs/forward/move_history.h: which move tasks may have copied a message that is still in their source.
 *
 * An old task is one from below feature level 5. On 0.2.0 it does not report whether it has left such a message. The controller keeps
 * MOVE_TASKS_KEPT old tasks, which newer ones do not displace. A message that is older than all of them may have met a forgotten task.
 *
 * Any thread; no state.
 */
#pragma once

#include "broker/sqs/forward/forwarding.h"

#define MOVE_NEVER INT64_MAX

struct move_message {
    struct uuid topic_id;
    int32_t partition;
    int64_t offset;
    bool was_received; /* by a consumer or a redrive, which may have hidden it from a task */
    bool was_reset;    /* its group was reset, so that a moved message may be meant to move again */
    bool was_resumed;  /* another leader, which may have run 0.2.0, began the running task */
};

/* The times are MOVE_NEVER if there is no such task. */
struct move_history {
    int64_t old_task_ms; /* the start of the first old task that may have copied the message */
    int64_t
        unsettled_ms; /* the start of the first unsettled task that had the message in its range */
    bool is_incomplete; /* a forgotten task may have copied it; both times are then 0 */
};

/* `running` is the task that asks. It counts only if it cannot recognize all of its own copies.
 * It is NULL for a redrive, which gets only the old tasks. */
struct move_history move_history_of(const struct image *image, struct move_message message,
                                    const struct forwarding_record *running);
