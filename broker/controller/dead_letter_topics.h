/* broker/controller/dead_letter_topics.h: refuses changes that give a dead-letter topic compaction or schema validation.
 *
 * A dead-letter topic has errors.deadletterqueue.group.enable=true, or is named by a group (which includes the redrive policy of an SQS
 * queue) or by an SNS subscription. weir.dead.letters.protect=false on the topic turns the checks off.
 *
 * Only a change that creates such a combination is refused, so an existing one blocks no other change. Mirrors and restores copy
 * existing combinations, and are not refused either.
 *
 * Each function returns BYTES_NULL, or the reason for a refusal in the arena. Any thread may call them.
 */
#pragma once

#include "broker/controller/alter_config.h"

struct dead_letter_check {
    const struct image *image;
    const struct config *config;
    struct arena *arena;
    /* The changes that dead_letter_check_alteration() has accepted, which the image does not have yet. NULL at first. */
    const struct accepted_change *topics, *groups, *brokers;
};

/* Call for each item of a request that alter_config_plan() has accepted, in order. */
struct bytes dead_letter_check_alteration(struct dead_letter_check *c,
                                          const struct config_alteration *a);
/* Checks the settings of a topic that is about to be created. */
struct bytes dead_letter_check_creation(const struct dead_letter_check *c,
                                        const struct metadata_new_topic *topic);
/* Checks a topic that is about to be named as a dead-letter topic. It need not exist. */
struct bytes dead_letter_check_target(const struct dead_letter_check *c, struct bytes topic);
