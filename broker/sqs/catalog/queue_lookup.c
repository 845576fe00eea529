/* broker/sqs/catalog/queue_lookup.c: waits for the controller's metadata version, and then reads the core's image.
 *
 * The wait is short if the queue is known already, because the result is then useful even without a controller.
 */
#include "broker/sqs/catalog/queue_lookup.h"

#include "broker/sqs/catalog/queue_names.h"
#include "broker/sqs/sqs_json.h"

enum { KNOWN_QUEUE_WAIT_US = 1 * US_PER_S, UNKNOWN_QUEUE_WAIT_US = 10 * US_PER_S };

bool sqs_fail_missing_queue(struct sqs_call *call)
{
    return sqs_fail(call, SQS_QUEUE_DOES_NOT_EXIST, "The specified queue does not exist.");
}

bool sqs_input_queue_name(struct sqs_call *call, struct bytes *name)
{
    struct bytes url = BYTES_NULL;

    if (!sqs_input_required(call, call->input, "QueueUrl", &url)) {
        return false;
    }
    if (!sqs_queue_name_is_valid(sqs_queue_name_of_url(url))) {
        return sqs_fail_missing_queue(call);
    }
    *name = arena_copy(call->arena, sqs_queue_name_of_url(url));
    return name->at != NULL || sqs_fail(call, SQS_UNAVAILABLE, "The broker is out of memory.");
}

static void caught_up(struct metadata_sync *sync, enum err e)
{
    struct sqs_queue_lookup *lookup = CONTAINER_OF(sync, struct sqs_queue_lookup, sync);
    const struct sqs_queue_record *queue = image_sqs_queue(lookup->call->core->image, lookup->name);

    if (queue != NULL) {
        lookup->found(lookup, queue);
    } else if (e == OK) {
        (void)sqs_fail_missing_queue(lookup->call);
    } else {
        (void)sqs_fail(lookup->call, SQS_UNAVAILABLE,
                       "Cannot tell whether the queue exists, because this node has no contact "
                       "with the cluster's controller. Try again.");
    }
}

void sqs_queue_lookup_start(struct sqs_queue_lookup *lookup)
{
    struct core *c = lookup->call->core;

    lookup->sync = (struct metadata_sync){.done = caught_up};
    if (!metadata_sync_is_needed(c)) {
        caught_up(&lookup->sync, OK);
        return;
    }
    metadata_sync_start(c, &lookup->sync,
                        image_sqs_queue(c->image, lookup->name) != NULL ? KNOWN_QUEUE_WAIT_US
                                                                        : UNKNOWN_QUEUE_WAIT_US);
}

void sqs_queue_lookup_cancel(struct sqs_queue_lookup *lookup)
{
    metadata_sync_cancel(&lookup->sync);
}
