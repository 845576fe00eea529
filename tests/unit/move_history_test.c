/* tests/unit/move_history_test.c: which completed tasks from below feature level 5 leave a message in doubt. */
#include "broker/image/image_edit.h"
#include "broker/image/image_records.h"
#include "broker/sqs/forward/move_history.h"
#include "tests/unit/sns_stage.h"

/* The message has arrived after the task began, and was never received. */
static bool is_in_doubt(const char *group, const char *progress)
{
    struct name_value attribute = {BYTES("partition.0"), bytes_of(progress), NULL};
    const struct name_values attributes = {&attribute, 1};
    struct forwarding_record task = {.kind = FORWARDING_MOVE_TASK,
                                     .group = bytes_of(group),
                                     .created_ms = 1000,
                                     .state = MOVE_COMPLETED};
    struct image_edit *edit = NULL;

    NAME_VALUES_STORE(task.attributes, attributes);
    CHECK(image_edit_new(NULL, &edit) == OK);
    image_edit_record_put(edit, RECORDS_FORWARDING, &task);
    const struct move_history h =
        move_history_of(image_edit_image(edit), (struct move_message){.offset = 5}, NULL);

    image_edit_free(edit);
    return h.unsettled_ms != MOVE_NEVER;
}

TEST(an_old_fifo_task_may_have_copied_a_blocked_message_unless_it_is_settled)
{
    CHECK(is_in_doubt("sqs.dead.fifo", "3 3 1"));
    CHECK(!is_in_doubt("sqs.dead.fifo", "3 3 1 1"));
    CHECK(!is_in_doubt("sqs.dead", "3 3 1"));
}
