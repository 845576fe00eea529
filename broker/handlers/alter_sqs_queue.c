/* broker/handlers/alter_sqs_queue.c: AlterSqsQueue, one of Weir's own requests.
 *
 * The node that serves an SQS client sends it for every change of a queue, and `weir share delete` sends it to delete one.
 */
#include "schema/alter_sqs_queue.h"
#include "broker/handlers/handler.h"
#include "broker/sqs/catalog/queue_change.h"

void handle_alter_sqs_queue(struct request *rq, const struct alter_sqs_queue_request *in,
                            struct alter_sqs_queue_response *out)
{
    queue_change_submit(rq, in, out);
}
