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

/* cli_connect(), and a check that the broker has share groups. */
int share_group_connect(struct cli *c);
/* Fails if a group of another type has this name. */
int share_group_check_name(struct cli *c, struct bytes group);
/* Reads --from, which is "start" (the default) or "end". */
int share_group_from(const struct cli *c, bool *from_end);

/* The group's partitions of all topics. A group that does not exist has none. `records_max` is -1, or asks Weir for queue
 * depths and for at most that many ranges of unfinished records. ERR_UNSUPPORTED: the request was refused. */
enum err share_group_describe(struct cli *c, struct bytes group, int32_t records_max,
                              struct describe_share_group_offsets_response_topics *out);
bool share_group_has_topic(const struct describe_share_group_offsets_response_topics *topics,
                           struct bytes topic);
/* Has the group a start offset in this topic of such a result? A subscription, which needs only Describe, gives none. If the
 * answer is false and *error is set, a partition has failed, so it is not known. */
bool share_group_has_started(const struct describe_share_group_offsets_response_topic *topic,
                             enum kafka_error *error);
/* The start offset of one partition in such a result, or -1. Returns the partition's error. */
enum kafka_error
share_group_start(const struct describe_share_group_offsets_response_topics *topics,
                  struct bytes topic, int32_t partition, int64_t *out);

/* A group's settings outlive it, as in Kafka. If the group has no topic yet, this lists on standard error those that it has
 * already, except for the ones in `replaced`. */
void share_group_tell_inherited(struct cli *c, struct bytes group,
                                struct incremental_alter_configs_request_configs replaced);

/* Kafka starts a new group after the last record, which surprises someone who has just produced jobs. If the group has neither
 * offsets nor its own share.auto.offset.reset, this sets that to "earliest". It explains on standard error what will happen. */
int share_group_prefer_start(struct cli *c, struct bytes group,
                             const struct metadata_response_topic *topic);

/* AlterShareGroupOffsets for the moves that have a target. It creates the group if necessary. Errors go to the moves. */
enum err share_plan_alter(struct cli *c, struct group_plan *p);
/* DeleteShareGroupOffsets, which removes whole topics: those of which no move has a target. Errors go to the moves. */
enum err share_plan_delete(struct cli *c, struct group_plan *p);
/* Finds the coordinator and applies the plan. Fails if any move does. */
int share_plan_apply(struct cli *c, struct group_plan *p);

/* False only if the broker says that the topic lacks weir.queue=true. */
bool share_topic_may_be_queue(struct cli *c, struct bytes topic);
