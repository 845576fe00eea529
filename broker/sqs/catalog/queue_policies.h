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

/* Also sets dead_letter_queue and max_receive_count. It does not look for that queue. */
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

/* Are these the same JSON value, or both null? */
bool queue_policies_equal(struct arena *arena, struct bytes a, struct bytes b);
