/* tools/admin/share_group.h: start offsets and settings of share groups.
 *
 * Results live in c->arena. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "schema/describe_share_group_offsets.h"
#include "tools/admin/configs.h"
#include "tools/admin/group_plan.h"

#define SHARE_OFFSET_RESET BYTES("share.auto.offset.reset")
#define SHARE_DLQ_TOPIC    BYTES("errors.deadletterqueue.topic.name")
#define SHARE_DLQ_ENABLE   BYTES("errors.deadletterqueue.group.enable")
#define SHARE_DLQ_COPY     BYTES("errors.deadletterqueue.copy.record.enable")
#define SHARE_QUEUE_TOPIC  BYTES("weir.queue")

/* Calls cli_connect(), and checks that the broker supports share groups. */
int share_group_connect(struct cli *c);
/* Fails if a group of another type has this name. */
int share_group_check_name(struct cli *c, struct bytes group);
/* Reads --from, which is "start" (the default) or "end". */
int share_group_from(const struct cli *c, bool *from_end);

/* Describes all partitions of the group; a missing group has none. If `records_max` is not -1, Weir also returns queue depths and
 * up to that many ranges of unfinished records. Fails with ERR_UNSUPPORTED if the broker rejects the request. */
enum err share_group_describe(struct cli *c, struct bytes group, int32_t records_max,
                              struct describe_share_group_offsets_response_topics *out);
bool share_group_has_topic(const struct describe_share_group_offsets_response_topics *topics,
                           struct bytes topic);
/* Returns true if the group has a start offset in this topic of a describe result. Subscribing to a topic, which needs only Describe,
 * does not create a start offset. If it returns false and *error is not KAFKA_NONE, a partition failed and the answer is unknown. */
bool share_group_has_started(const struct describe_share_group_offsets_response_topic *topic,
                             enum kafka_error *error);
/* Sets *out to a partition's start offset in a describe result, or to -1. Returns the partition's error. */
enum kafka_error
share_group_start(const struct describe_share_group_offsets_response_topics *topics,
                  struct bytes topic, int32_t partition, int64_t *out);

/* As in Kafka, a group's settings remain after the group is deleted, and a new group inherits them. If the group has no topic yet,
 * this function warns on standard error about its existing settings, except for those in `replaced`. */
void share_group_warn_inherited(struct cli *c, struct bytes group,
                                struct incremental_alter_configs_request_configs replaced);

/* By default a new group starts after the last record, which surprises a user who has just produced jobs. So if the group has neither
 * offsets nor its own share.auto.offset.reset, this function sets share.auto.offset.reset=earliest. It explains on standard error
 * where the group will start. It fails if that change fails, unless the user is not allowed to make it. */
int share_group_prefer_start(struct cli *c, struct bytes group,
                             const struct metadata_response_topic *topic);

/* Plans a start offset for each partition of a topic, unless the group already has it. Sets *known to the group's topics. */
int share_plan_start(struct cli *c, struct bytes name, bool from_end, struct group_plan *plan,
                     struct describe_share_group_offsets_response_topics *known);
/* Sends AlterShareGroupOffsets for the moves with `to` >= 0, which creates the group if needed. Stores errors in the moves. */
enum err share_plan_alter(struct cli *c, struct group_plan *p);
/* Sends DeleteShareGroupOffsets for each topic whose moves all have `to` < 0; that API can only delete whole topics. Stores errors in
 * the moves. */
enum err share_plan_delete(struct cli *c, struct group_plan *p);
/* Finds the coordinator and applies the plan. Fails if any move does. */
int share_plan_apply(struct cli *c, struct group_plan *p);

/* Returns false only if the topic's settings were read and lack weir.queue=true. */
bool share_topic_may_be_queue(struct cli *c, struct bytes topic);
