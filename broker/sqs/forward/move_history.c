/* broker/sqs/forward/move_history.c: compares a message's offset with the end offsets that tasks have reported.
 *
 * Tasks run one at a time. A task can take messages beyond its end offset, so only a later task bounds one that is not done.
 */
#include "broker/sqs/forward/move_history.h"

#include "broker/sqs/forward/move_change.h"

/* Returns the start of the last task that began before the message arrived, or 0. All earlier tasks had ended by then. */
static int64_t last_start_before(const struct image *image, struct move_message m)
{
    const struct forwarding_record *task;
    int64_t start_ms = 0;

    for (int32_t i = 0; (task = image_forwarding_at(image, m.topic_id, i)) != NULL; i++) {
        const int64_t end = move_progress_of(task, m.partition).end_offset;

        start_ms = end >= 0 && end <= m.offset ? MAX(start_ms, task->created_ms) : start_ms;
    }
    return start_ms;
}

struct move_history move_history_of(const struct image *image, struct move_message message,
                                    const struct forwarding_record *running)
{
    const int64_t first_ms = last_start_before(image, message);
    const bool is_replay = message.was_reset && !message.was_received;
    struct move_history h = {MOVE_NEVER, MOVE_NEVER, false};
    const struct forwarding_record *task;
    int32_t old_count = 0;

    for (int32_t i = 0; (task = image_forwarding_at(image, message.topic_id, i)) != NULL; i++) {
        const bool is_old = !move_shares_ids(task), is_completed = task->state == MOVE_COMPLETED;

        old_count += is_old;
        /* The copies of 0.2.0 in a standard queue have no id. */
        if (task == running && is_old && message.was_resumed && move_is_standard(task)) {
            h.old_task_ms = MIN(h.old_task_ms, task->created_ms);
        }
        if (task == running || task->created_ms < first_ms ||
            (is_old && is_completed && is_replay)) {
            continue;
        }
        const struct move_progress progress = move_progress_of(task, message.partition);
        /* 0.2.0 does not report the messages that it has copied beyond the end offset. A completed task has left one behind only if it
         * was hidden. A FIFO message is also hidden while an earlier one of its group is. */
        const bool is_old_fifo = is_old && !move_is_standard(task);
        const bool is_in_range = !progress.is_done || message.offset < progress.end_offset ||
                                 (is_old && (!is_completed || message.was_received)) ||
                                 (is_old_fifo && !progress.is_settled);

        if (is_old_fifo || (is_old && is_in_range)) {
            h.old_task_ms = MIN(h.old_task_ms, task->created_ms);
        }
        if (is_in_range &&
            (is_old || (running != NULL && task->created_ms >= forwarding_since_ms(running)))) {
            h.unsettled_ms = MIN(h.unsettled_ms, forwarding_since_ms(task));
        }
    }
    return old_count >= MOVE_TASKS_KEPT && first_ms == 0 && !is_replay
               ? (struct move_history){.is_incomplete = true}
               : h;
}
