/* broker/handlers/alter_move_task.c: AlterMoveTask, one of Weir's own requests: a change of an SQS message move task, on the controller.
 *
 * Clients reach it only through the SQS API, and the forwarders use it to store their progress.
 */
#include "schema/alter_move_task.h"
#include "broker/handlers/handler.h"

#include "broker/sqs/forward/move_change.h"

void handle_alter_move_task(struct request *rq, const struct alter_move_task_request *in,
                            struct alter_move_task_response *out)
{
    (void)in;
    move_change_submit(rq, out);
}
