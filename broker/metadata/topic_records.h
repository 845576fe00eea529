/* broker/metadata/topic_records.h: applies the records of topics, partitions and settings. Private to metadata_apply.c. */
#pragma once

#include "broker/metadata/metadata_apply.h"

/* The topic whose records are arriving. Arrays grow by doubling in the arena. */
struct open_topic {
    bool open;
    struct image_topic topic;
    struct image_partition *partitions;
    int32_t partition_room;
    struct image_config *configs;
    int32_t config_room;
};

struct metadata_applier {
    const struct config *config;
    struct arena *arena;
    struct image_edit *edit;
    struct open_topic now;
    int64_t next_producer_id;
    bool
        default_changed; /* a topic default changed, so all topic settings must be resolved again */
    enum err err;
};

/* These return ERR_CORRUPT if the record contradicts earlier ones, or ERR_NOMEM. */
enum err topic_record_apply(struct metadata_applier *a, const void *record);
enum err topic_removal_apply(struct metadata_applier *a, const void *record);
enum err partition_record_apply(struct metadata_applier *a, const void *record);
enum err partition_change_apply(struct metadata_applier *a, const void *record);
enum err config_record_apply(struct metadata_applier *a, const void *record);

/* Puts the open topic into the image edit. Call it before reading topics from the edit. */
void topic_records_flush(struct metadata_applier *a);
/* Computes a topic's settings again after its SQS queue or SNS topic has changed. `stored` may be NULL. */
void topic_records_resolve(struct metadata_applier *a, const struct image_topic *stored);
/* Computes the settings of all topics again after a default has changed. */
void topic_records_resolve_all(struct metadata_applier *a);
