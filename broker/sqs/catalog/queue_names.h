/* broker/sqs/catalog/queue_names.h: the names, URLs and ARNs of queues.
 *
 * A cluster has one set of queues. So only the name counts in a URL or ARN that a client sends, whatever its host, region and account.
 * Any thread; no state.
 */
#pragma once

#include "broker/sqs/sqs_call.h"

#define SQS_FIFO_SUFFIX ".fifo"

/* True for 1 to `bytes_max` letters, digits, hyphens and underscores, of which the last five may instead be SQS_FIFO_SUFFIX. */
bool sqs_name_is_valid(struct bytes name, size_t bytes_max);
bool sqs_queue_name_is_valid(struct bytes name);
bool sqs_name_is_fifo(struct bytes name);

/* Returns the last segment of the URL's path, which points into `url` and need not be a valid name. A bare name is its own URL. */
struct bytes sqs_queue_name_of_url(struct bytes url);
/* Returns the name in arn:PARTITION:sqs:REGION:ACCOUNT:NAME, which points into `arn`, or null if `arn` has another form. */
struct bytes sqs_queue_name_of_arn(struct bytes arn);

/* These allocate from the call's arena, and return null if it is exhausted. */
struct bytes sqs_queue_url(const struct sqs_call *call, struct bytes name);
struct bytes sqs_queue_arn(const struct sqs_call *call, struct bytes name);

/* The second field of an ARN in this region: "aws", or that of the Chinese or US government regions. */
const char *sqs_arn_partition(struct bytes region);
