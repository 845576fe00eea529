/* broker/controller/queue_limits.h: validates and completes the settings for a queue's storage, length limit and expiry.
 *
 * Any core; no state. Results live in the arena.
 */
#pragma once

#include "broker/controller/topic_plan.h"
#include "broker/core/caller.h"

enum { QUEUE_HIDDEN_SETTINGS = 2 };

/* Returns true for the owner, the expiry stamp and the pauses of restores, which only the controller writes. */
bool queue_setting_is_hidden(struct bytes key);
/* Returns false if the setting is one of these, and the feature level does not allow it yet. */
bool queue_setting_is_available(const struct image *image, enum topic_config_key key);
/* Returns why a topic cannot have these settings, or null. */
struct bytes queue_limits_check(const struct image *image, struct own_configs next);

/* The settings that a topic or group is about to get. */
struct queue_change {
    const struct image *image;
    const struct config *config;
    const struct caller *caller; /* if NULL, the owner stays */
    struct arena *arena;
    enum image_resource_type type;
    struct bytes name;
    struct image_config *at; /* with room for QUEUE_HIDDEN_SETTINGS more */
    int32_t count;
    struct bytes message; /* set with an error */
};

/* Validates the expiry, and renews or removes the stamp. The caller becomes the owner of a topic that expires. */
enum kafka_error queue_limits_stamp(struct queue_change *c);
/* Completes the plan of a topic that a client creates, with the weir.new.queues.* defaults and the stamp. It may refuse the plan.
 * Mirrors and restored topics keep the settings of their originals instead. */
void queue_limits_plan(struct topic_plan *plan, const struct metadata *m,
                       const struct caller *caller, struct arena *arena);
