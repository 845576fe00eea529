/* broker/controller/topic_plan.h: may this topic be made, and what would it be made of. For CreateTopics,
 * CreatePartitions and creation on first use.
 *
 * The checks, their order and their error codes are those of Kafka 4.4 (KIP-464 for the -1 values). Runs on
 * core 0, inside a metadata decision; what it makes lives in the arena given.
 */
#pragma once

#include "broker/controller/placement.h"
#include "broker/image/config_view.h"
#include "broker/image/internal_topics.h"
#include "broker/image/topic_name.h"
#include "broker/metadata/metadata.h"
#include "schema/create_topics.h"

struct topic_plan {
    enum kafka_error error;
    struct bytes message; /* null without error */
    struct metadata_new_topic topic;
    int16_t replication_factor;
};

/* Returns the context of a metadata decision, whose image is the draft. It is valid until the decision writes a record. */
struct topic_context topic_context_of(struct metadata *m);
void topic_plan_make(struct topic_plan *plan, struct topic_context context,
                     const struct create_topics_request_topic *in, struct arena *arena);

/* Refuses a good plan when there is no memory for so many partitions more. Topics of the brokers' own pass. */
void topic_plan_check_memory(struct topic_plan *plan, const struct metadata *m,
                             struct arena *arena);

/* Returns the request that creates an internal topic, in the arena: compacted, not recompressed, and with no more replicas than there
 * are brokers (broker/controller/internal_growth.h adds the rest). t->partitions must name a setting. */
struct create_topics_request_topic topic_plan_internal(const struct internal_topic *t,
                                                       const struct image *image,
                                                       const struct config *config,
                                                       struct arena *arena);

/* Are these settings of a topic right, each and together? `message`: null without error. */
enum kafka_error topic_configs_check(const struct config_view *view, struct own_configs own,
                                     struct arena *arena, struct bytes *message);

/* Partitions past those that `topic` has (NULL: a new one), `count` in all, each on `replication_factor` brokers;
 * `assignments` NULL, or one row of broker ids for each new one. Fills plan->topic.partitions only. */
struct partition_plan {
    const struct image_topic *topic;
    int32_t count;
    int32_t replication_factor;
    const struct int32_array *assignments;
};
void topic_plan_partitions(struct topic_plan *plan, struct topic_context context,
                           const struct partition_plan *in, struct arena *arena);
