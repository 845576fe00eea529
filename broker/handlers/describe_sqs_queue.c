/* broker/handlers/describe_sqs_queue.c: DescribeSqsQueue, one of Weir's own requests.
 *
 * It names the group and not the queue, because the commands that send it already need Describe on the group.
 */
#include "schema/describe_sqs_queue.h"
#include "broker/handlers/handler.h"
#include "broker/image/sqs_catalog.h"

void handle_describe_sqs_queue(struct request *rq, const struct describe_sqs_queue_request *in,
                               struct describe_sqs_queue_response *out)
{
    const struct sqs_queue_record *queue = image_sqs_queue_of_group(rq->image, in->group_id);

    if (queue != NULL) {
        out->name = queue->name;
        out->queue_id = queue->queue_id;
        out->adopted = queue->adopted;
    }
}
