/* broker/metadata/metadata.h: the metadata state machine (D9): topics, configs, ids, producer-id blocks.
 *
 * Lives on core 0. Every change is one batch of Kafka's own metadata records (TopicRecord, PartitionRecord,
 * ConfigRecord, RemoveTopicRecord, ProducerIdsRecord) appended to a log of its own (zero uuid, partition 0,
 * topic "__cluster_metadata"). When the batch is durable the image it leads to goes to all cores, and only
 * when every core has it is the requester answered. So the log becomes Raft group 0 by changing who says
 * "durable".
 *
 * DRAFT    A change is decided against the draft: the newest durable state plus what is on its way. Two
 *          CreateTopics of one name in one turn cannot both pass. Whoever only looked at the draft waits
 *          until what he saw is durable, too. If the log fails, the draft falls back to the durable state and
 *          everybody who waited is told.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/image.h"
#include "broker/replica/replica.h"
#include "schema/errors.h"

struct message_info;
struct metadata;
struct metadata_change;
struct plog;

/* Decides on core 0, once: looks at metadata_draft(), calls metadata_put_*(), and writes its answers into
 * what it carries. No I/O, no waiting. */
typedef void metadata_decide(struct metadata *m, struct metadata_change *c);

/* One change asked for by a core. Embedded in its request's arena; untouched until done. */
struct metadata_change {
    struct message message; /* travels there and back */
    struct core *from;      /* who asks, and where done() runs */
    metadata_decide *decide;
    void (*done)(struct metadata_change *c); /* on `from`, whose image has the change by then */
    /* OK; or the log failed (ERR_IO, ERR_NOSPACE, ERR_LIMIT, ERR_NOMEM): nothing was changed, answers of
     * decide() are void. ERR_NOT_LEADER: this node is not the controller; if it was when decide() ran, the next one may
     * find the change in the log or not. */
    enum err err;
    /* What decide() has read must be the newest there is, also when it changes nothing: the voters are asked whether this node
     * is still the controller. */
    bool confirms;
    int64_t wait_version; /* metadata's own from here on */
    struct replica_confirmation confirmation;
    bool is_confirmed; /* or it need not be */
    struct list_link link;
};

/* Any core; c->decide and c->done are set. */
void metadata_submit(struct core *from, struct metadata_change *c);
/* What a client is told of change->err. */
enum kafka_error metadata_error_of(enum err e);
/* Core 0: are changes decided on this node now? Else they end with ERR_NOT_LEADER. */
bool metadata_decides(const struct core *core_0);

/* ---- inside decide(), core 0 ---- */

/* The world as it will be when everything on its way is durable. */
const struct image *metadata_draft(const struct metadata *m);
struct core *metadata_core(const struct metadata *m);

struct metadata_new_topic {
    struct bytes name;
    /* Replicas of each partition; one node: {broker id}. */
    const struct image_partition *partitions;
    int32_t partition_count;
    const struct image_config *configs;
    int32_t config_count;
};

/* The name is free and valid, the configs are checked. Gives the new topic's id. */
struct uuid metadata_put_topic(struct metadata *m, const struct metadata_new_topic *topic);
/* Adds partitions past those the topic has. */
void metadata_put_partitions(struct metadata *m, const struct image_topic *topic,
                             const struct image_partition *added, int32_t added_count);
/* Sets (or takes away: value null) a setting of a topic, broker or group that is there. */
void metadata_put_config(struct metadata *m, enum image_resource_type type, struct bytes name,
                         const struct image_config *config);
void metadata_remove_topic(struct metadata *m, struct uuid id);
/* Other replicas for a partition of a topic of the draft, or another one to lead. */
void metadata_put_partition_change(struct metadata *m, const struct image_topic *topic,
                                   int32_t partition, const struct image_partition *now);
/* A registration, in place of an older one of the same broker. Gives its epoch; that of `broker` counts for nothing. */
int64_t metadata_put_broker(struct metadata *m, const struct image_broker *broker);
/* `broker` is in the draft: from now on it is fenced, or is not. */
void metadata_put_fenced(struct metadata *m, const struct image_broker *broker, bool fenced);
/* `broker` is in the draft, and registered: it is forgotten. */
void metadata_remove_broker(struct metadata *m, const struct image_broker *broker);
/* Sets the level of one of Kafka's features. */
void metadata_put_kafka_feature(struct metadata *m, enum kafka_feature feature, int16_t level);
/* Writes a record of one of the sets in broker/image/image_records.h, or its removal record. Removing what is not there has no
 * effect. The draft shows the result only after decide() has returned. Below FEATURE_LEVEL_1 the whole change fails with
 * ERR_UNSUPPORTED, so check image_allows() first and refuse with FEATURE_LEVEL_ADVICE. */
void metadata_put_record(struct metadata *m, const struct message_info *type, const void *record);
/* A producer id never given before. */
int64_t metadata_producer_id(struct metadata *m);

/* ---- life, called by the node ---- */

/* B. Start-up, core 0, after store_new(): reads the log and builds the first image, with this broker in
 * it. core->metadata and core->image of core 0 are set. Where other nodes have to mend
 * the log first, node->mends is set. ERR_CORRUPT: they cannot. */
enum err metadata_open(struct core *core_0, struct bytes cluster_id);
/* B. In its place, for a node that will not run: only the log is opened. */
enum err metadata_open_log(struct core *core_0);
/* No core runs any more, the store is still open: nothing but the store writes after this. */
void metadata_stop(struct core *core_0);
/* Of any core: its image, and on core 0 all of it. */
void metadata_close(struct core *c);
