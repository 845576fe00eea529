/* broker/sqs/forward/forwarder_status.h: pauses a forwarder after failures, and reports pauses and lost messages. For this folder only. */
#pragma once

#include "broker/sqs/forward/forwarder.h"

#define FORWARDER_MEMBER BYTES("weir-forwarder")

/* Returns NULL unless this node leads the forwarder's partition. */
struct partition *forwarder_partition(const struct forwarder *f);

/* Postpones the next fetch. The forwarder counts as paused after several failures in a row, or at once if `is_certain`. An empty `why`
 * means out of memory. */
void forwarder_back_off(struct forwarder *f, struct bytes why, bool is_certain);
void forwarder_group_failed(struct forwarder *f, enum kafka_error error);
/* Ends a pause. */
void forwarder_succeeded(struct forwarder *f);
/* Sets f->owner. Backs off and returns false if the owner lacks a permission. */
bool forwarder_authorize(struct forwarder *f, const struct forwarding_record *r);

/* Counts the messages that a subscription has just dropped, and those that retention has deleted before it forwarded them. They are
 * logged at most once a minute. */
void forwarder_count_losses(struct forwarder *f, int32_t dropped);
/* Notes what the removal of a subscription discards. Call it as soon as the image may have lost the subscription, and before the partition
 * closes. `p` is NULL unless this node leads it. */
void forwarder_note_backlog(struct forwarder *f, const struct partition *p);
/* Ends a pause, and logs the losses that are not logged yet, including those of a removal. */
void forwarder_status_end(struct forwarder *f);
