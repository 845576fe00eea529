/* tests/sim/operator/consumer.h: a consumer group that knows only its committed offsets, and ignores leader epochs.
 *
 * CHECKED  The group has read every record that the primary has below its committed offset.
 */
#pragma once

#include "tests/sim/operator/estate.h"

/* Loads the offsets from the primary, fetches once from each partition, and commits. Returns false if a request has failed. */
bool consumer_work(struct estate *e);
