/* broker/sqs/catalog/unenforced.h: attributes that protect something at Amazon but have no effect here, such as a policy or a KMS key. */
#pragma once

#include "broker/sqs/sqs_call.h"

/* Returns null if the call may store such an attribute: the cluster is not secured, or the operator has chosen to accept them. Otherwise
 * returns the message for the refusal, in the call's arena. */
struct bytes sqs_unenforced_refusal(const struct sqs_call *call, struct bytes attribute);
