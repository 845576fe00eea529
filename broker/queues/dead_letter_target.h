/* broker/queues/dead_letter_target.h: checks the dead-letter topic of a share group. Call share_partition_refresh() first. */
#pragma once

#include "broker/queues/share_partition.h"

#define DEAD_LETTERS_ENABLE_KEY "errors.deadletterqueue.group.enable"

/* Returns why dead letters cannot be written to the group's dead-letter topic, as a string literal, or NULL. */
const char *dead_letters_check_target(const struct share_partition *sp);
/* Explains the error of a write, as a string literal. */
const char *dead_letters_explain(const struct share_partition *sp, enum kafka_error error);
/* Is the group's dead-letter topic compacted? It then keeps only the last dead letter of each key. */
bool dead_letters_are_compacted(const struct share_partition *sp);
/* The name of the group's dead-letter topic, or of its SNS subscription's dead-letter queue. Empty if there is none. */
struct bytes dead_letters_target(const struct share_partition *sp);
/* True if the target has schema validation, so that an invalid record would block all later dead letters. */
bool dead_letters_are_validated(const struct share_partition *sp);
