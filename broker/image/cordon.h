/* broker/image/cordon.h: brokers that get no new replicas (KIP-1066).
 *
 * A broker is cordoned while its setting cordoned.log.dirs is not empty; it has only one directory. `weir cluster drain` sets it.
 * Assignments that name the broker explicitly are still accepted. Any core.
 */
#pragma once

#include "broker/image/image.h"

#define CORDON_SETTING BYTES("cordoned.log.dirs")

/* Uses the dynamic setting if there is one, otherwise the broker's static setting. False for an unknown broker. */
bool cordon_is_set(const struct image *image, int32_t broker);
/* Counts the brokers that may get new replicas, alive or not. */
int32_t cordon_open_count(const struct image *image);
