/* broker/sqs/sns/sns_policy.h: the attribute Policy of an SNS topic, which is stored and returned but never enforced. */
#pragma once

#include "broker/sqs/sns/sns_request.h"

/* Returns the topic's policy, or else Amazon's default. It is valid as long as the topic's record and the call's arena. */
struct bytes sns_policy_of(const struct sqs_call *call, const struct sns_topic_record *topic);

/* Fails the call and returns false if r->change sets an attribute that would protect the topic, and the cluster refuses those. */
bool sns_check_unenforced(struct sns_request *r);
