/* broker/sqs/catalog/queue_lookup.h: finds the queue that a call names, even if this node has not yet heard of it.
 *
 * Another node may have just created or changed the queue, so the lookup first catches up with the controller. All lookups of a core
 * share one request (broker/calls/metadata_sync.h). Check the caller's rights first, so that a denial does not reveal whether the
 * queue exists.
 *
 * OWNER    The call's core. Cancel a lookup before its memory is freed.
 */
#pragma once

#include "broker/calls/metadata_sync.h"
#include "broker/image/sqs_catalog.h"
#include "broker/sqs/sqs_call.h"

struct sqs_queue_lookup {
    struct sqs_call *call;
    struct bytes name; /* must stay valid until the lookup ends */
    /* Called at most once, possibly inside sqs_queue_lookup_start(). `queue` is valid until found() returns to the event loop. If there
     * is no such queue, or if that cannot be known, the lookup fails the call instead. */
    void (*found)(struct sqs_queue_lookup *lookup, const struct sqs_queue_record *queue);

    struct metadata_sync sync; /* private */
};

/* Always catches up. If the controller does not respond in time, a queue that this node knows is still found. A frequent operation
 * should try image_sqs_queue() first, and start a lookup only if that queue is missing or turns out to be deleted. */
void sqs_queue_lookup_start(struct sqs_queue_lookup *lookup);
/* Does nothing if the lookup is zeroed or has ended. */
void sqs_queue_lookup_cancel(struct sqs_queue_lookup *lookup);

/* Fails the call with QueueDoesNotExist. Returns false. */
bool sqs_fail_missing_queue(struct sqs_call *call);
/* Reads the parameter QueueUrl, and sets *name to a valid queue name in the call's arena. Otherwise fails the call. */
bool sqs_input_queue_name(struct sqs_call *call, struct bytes *name);
