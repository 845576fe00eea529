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
/* Whether the group has a start offset in this topic of a describe result. A subscription alone, which needs only Describe, creates
 * none. If it returns false and sets *error, a partition failed and the result is unknown. */
bool share_group_has_started(const struct describe_share_group_offsets_response_topic *topic,
                             enum kafka_error *error);
/* Sets *out to a partition's start offset in a describe result, or to -1. Returns the partition's error. */
enum kafka_error
share_group_start(const struct describe_share_group_offsets_response_topics *topics,
                  struct bytes topic, int32_t partition, int64_t *out);

/* A group's settings outlive it, as in Kafka. If the group has no topic yet, this warns on standard error about its existing
 * settings, except for those in `replaced`. */
void share_group_warn_inherited(struct cli *c, struct bytes group,
                                struct incremental_alter_configs_request_configs replaced);

/* Kafka starts a new group after the last record, which surprises someone who has just produced jobs. If the group has neither
 * offsets nor its own share.auto.offset.reset, this sets that to "earliest". It explains on standard error what will happen. */
int share_group_prefer_start(struct cli *c, struct bytes group,
                             const struct metadata_response_topic *topic);

/* Sends AlterShareGroupOffsets for the moves with `to` >= 0, which creates the group if needed. Stores errors in the moves. */
enum err share_plan_alter(struct cli *c, struct group_plan *p);
/* Sends DeleteShareGroupOffsets, which removes whole topics, for those whose moves all have `to` < 0. Stores errors in the moves. */
enum err share_plan_delete(struct cli *c, struct group_plan *p);
/* Finds the coordinator and applies the plan. Fails if any move does. */
int share_plan_apply(struct cli *c, struct group_plan *p);

/* Returns false only if the topic's settings were read and lack weir.queue=true. */
bool share_topic_may_be_queue(struct cli *c, struct bytes topic);
