/* broker/image/image_edit.h: making the next image out of the last one. For broker/metadata/metadata.c and tests.
 *
 * An edit begins as the image it is made from (which costs no copy), takes puts and removals, and ends as a new
 * image, which the caller holds once. Everything given is copied. Without memory the edit is dead, and lacks what it was
 * given: finish it to learn so, or drop it.
 */
#pragma once

#include "broker/image/image.h"
#include "broker/image/image_records.h"

struct image_edit;
struct schema_change;

/* base NULL: an empty world. */
enum err image_edit_new(const struct image *base, struct image_edit **out);
void image_edit_free(struct image_edit *e);
/* There was no memory for something. */
bool image_edit_failed(const struct image_edit *e);

/* Replaces the topic of the same id, or adds it. */
void image_edit_topic_put(struct image_edit *e, const struct image_topic *topic);
/* Topics that `old` has, too, go on with its leaders: for an edit that began as an empty world. */
void image_edit_leaders(struct image_edit *e, const struct image *old);
void image_edit_topic_remove(struct image_edit *e, struct uuid id);
/* As it stands in the edit; NULL when there is none. Valid until the next put or removal. */
const struct image_topic *image_edit_topic(const struct image_edit *e, struct uuid id);
const struct image_topic *image_edit_topic_named(const struct image_edit *e, struct bytes name);
/* Replaces the settings of the same thing, or adds them; none (config_count 0) takes them out. */
void image_edit_resource_put(struct image_edit *e, const struct image_resource *resource);
/* Replaces the record with the same key, or adds it. */
void image_edit_record_put(struct image_edit *e, enum image_record_set set, const void *record);
/* Does nothing if there is no record with the key of `probe`. */
void image_edit_record_remove(struct image_edit *e, enum image_record_set set, const void *probe);
/* Changes the schema store (broker/image/schema_store.h). */
void image_edit_schemas(struct image_edit *e, const struct schema_change *change);
/* The image as it stands in the edit; not to be kept. */
const struct image *image_edit_image(const struct image_edit *e);
void image_edit_broker_put(struct image_edit *e, const struct image_broker *broker);
void image_edit_broker_remove(struct image_edit *e, int32_t id);
void image_edit_cluster(struct image_edit *e, struct bytes cluster_id, int32_t controller_id);
void image_edit_kafka_feature(struct image_edit *e, enum kafka_feature feature, int16_t level);
/* A lower level than the image has changes nothing. */
void image_edit_feature_level(struct image_edit *e, int16_t level);

/* Frees the edit in any case. `version`: metadata offset after the last record in it. */
enum err image_edit_finish(struct image_edit *e, int64_t version, const struct image **out);
