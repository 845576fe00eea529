/* broker/image/leaders.h: which broker leads each partition of a topic, and in which epoch.
 *
 * Not a part of the image but beside it: leaders change by themselves, and a new one must neither wait for a change of
 * metadata nor copy its topic. All images of a topic have the same leaders. They are heard of, from this node's replicas
 * (broker/partition/partition.c), and until then not known: clients are told to ask again.
 */
#pragma once

#include "broker/image/image.h"

struct leader {
    int32_t broker, epoch; /* -1: not known */
};

/* Any core. -1 and -1 also for a partition that is not there, or topic NULL. */
struct leader leader_of(const struct image_topic *topic, int32_t partition);
/* Any core. This broker leads in this epoch. News of an older epoch change nothing. */
void leader_heard(const struct image_topic *topic, int32_t partition, struct leader now);
/* Any core. This broker says itself that it does not lead, neither in this epoch nor in an older one. That an epoch has begun
 * without a leader says nothing of others: a replica that was left out may have begun it for itself. */
void leader_stepped_down(const struct image_topic *topic, int32_t partition, struct leader was);

/* Replicas that lack some of what their leader has: bit n is the partition's replica number n, as the image counts them. What
 * the newest leader says; any core. */
uint32_t replicas_behind(const struct image_topic *topic, int32_t partition);
void replicas_behind_heard(const struct image_topic *topic, int32_t partition, int32_t epoch,
                           uint32_t behind);

/* ---- for broker/image/image.c ---- */

/* Those of `old` (NULL: none) and of new partitions up to `count`; a reference more. NULL: no memory. */
struct leaders *leaders_grown(struct leaders *old, int32_t count);
/* NULL is allowed. */
void leaders_unref(struct leaders *l);
