/* broker/sqs/sns/sns_backlog.h: the step before a subscription's filter or format changes.
 *
 * It measures the messages that are published and not forwarded yet, for forward/subscription_versions.h. Below FEATURE_LEVEL_5 no
 * earlier version can be stored, so it waits a few seconds until they are forwarded, and otherwise fails the call.
 */
#pragma once

#include "broker/sqs/sns/sns_request.h"

/* Sets the backlog in r->change. */
void sns_backlog_measure(struct sns_request *r, const struct forwarding_record *subscription,
                         sqs_step *then);
/* `b` may be NULL. */
void sns_backlog_cancel(struct sns_backlog *b);
