/* tools/admin/topic_kind.h: what a topic is used for, whether its tiering and its mirror work, and what its deletion removes.
 *
 * Results live in c->arena. Nothing here prints an error: what cannot be loaded is unknown. Kafka and older versions of Weir report no kinds.
 */
#pragma once

#include "schema/describe_sqs_queue.h"
#include "schema/metadata.h"
#include "tools/cli/cli.h"

/* In order of severity. */
enum topic_condition { TOPIC_OK, TOPIC_PAUSED, TOPIC_RESTORING, TOPIC_UNKNOWN, TOPIC_FAILING };

struct topic_kind {
    struct describe_sqs_queue_response_topic facts;
    enum topic_condition condition; /* of tiering, mirroring and queues, not of replicas */
    struct bytes problem;           /* null with TOPIC_OK */
    /* The facts are unknown because a request failed, and not because the broker is old. */
    bool has_failed;
    int64_t remote_bytes; /* -1: unknown, or not tiered */
};

/* Returns one entry for each name, without a condition or a size. NULL if out of memory. Details need a request for each topic. */
struct topic_kind *topic_kinds_by_name(struct cli *c, struct string_array names, bool with_details);
/* Like topic_kinds_by_name(), and also asks the leaders of tiered topics and queues, and the links of mirrors. */
struct topic_kind *topic_kinds_load(struct cli *c, const struct metadata_response *m,
                                    bool with_details);

/* "plain", or a list such as "sqs,tiered" of sqs, sns, queue, mirror, restoring and tiered. Null if it is unknown. */
struct bytes topic_kind_text(struct arena *arena, const struct topic_kind *k);
struct bytes topic_condition_text(enum topic_condition condition);
/* One sentence for each kind of subscription or redrive policy that points at the topic's SQS queue. `k` must have details. */
struct string_array topic_sender_effects(struct arena *arena, const struct topic_kind *k);
/* One sentence for each effect of deleting the topic, other than losing its local records. `k` must have details. */
struct string_array topic_deletion_effects(struct arena *arena, struct bytes topic,
                                           const struct topic_kind *k);
