/* broker/sqs/catalog/queue_policies.h: the attributes of a queue that are JSON documents.
 *
 * RedrivePolicy and RedriveAllowPolicy are enforced. Policy is only stored (broker/sqs/catalog/unenforced.h). The functions that take a
 * draft return false if they have refused the change. An empty text removes the attribute.
 */
#pragma once

#include "broker/sqs/catalog/queue_draft.h"

#define QUEUE_POLICY               "Policy"
#define QUEUE_REDRIVE_POLICY       "RedrivePolicy"
#define QUEUE_REDRIVE_ALLOW_POLICY "RedriveAllowPolicy"

enum { QUEUE_POLICY_BYTES_MAX = 20 << 10, QUEUE_MAX_RECEIVE_COUNT_MAX = 1000 };

/* Also sets dead_letter_queue and max_receive_count. Does not check that the dead-letter queue exists. */
bool queue_redrive_policy_set(struct queue_draft *d, struct bytes text);
/* Checks that the queue which the draft's redrive policy names exists and may receive its dead letters. */
bool queue_redrive_target_check(struct queue_draft *d, const struct image *image);
bool queue_redrive_allow_policy_set(struct queue_draft *d, struct bytes text);

bool queue_policy_set(struct queue_draft *d, struct bytes text);
/* Adds a statement with the Sid `label` to Policy. Repeating that has no effect. A new policy gets the Id `policy_id`. */
bool queue_policy_add(struct queue_draft *d, struct bytes label, struct bytes statement,
                      struct bytes policy_id);
/* Removing the last statement removes the policy. */
bool queue_policy_remove(struct queue_draft *d, struct bytes label);

/* The parameters of AddPermission, for a queue or an SNS topic. */
struct policy_grant {
    struct bytes label, arn;
    struct string_array accounts, actions;
    struct bytes action_prefix; /* "SQS:" or "SNS:" */
};

/* Returns the grant as a statement of a policy. If out of memory, the arena is exhausted. */
struct bytes queue_policy_statement(struct arena *arena, struct bytes region,
                                    const struct policy_grant *grant);

/* Returns true if the texts are the same JSON value, or are both null. */
bool queue_policies_equal(struct arena *arena, struct bytes a, struct bytes b);
