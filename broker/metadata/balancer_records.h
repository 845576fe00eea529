/* broker/metadata/balancer_records.h: applies the balancer's records to an image. For metadata_apply.c and its helpers. */
#pragma once

#include "broker/metadata/topic_records.h"

/* Rows of the table of record types. ERR_CORRUPT: the record is invalid, or its partition does not exist. */
enum err balancer_record_apply(struct metadata_applier *a, const void *record);
enum err intent_record_apply(struct metadata_applier *a, const void *record);
enum err move_record_apply(struct metadata_applier *a, const void *record);
enum err pins_record_apply(struct metadata_applier *a, const void *record);

/* These remove the records of a topic that is deleted, or of a node that is unregistered. */
void balancer_topic_removal_apply(struct image_edit *edit, struct uuid topic_id);
void balancer_node_removal_apply(struct image_edit *edit, int32_t node);
