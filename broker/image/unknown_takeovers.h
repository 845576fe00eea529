/* broker/image/unknown_takeovers.h: marks the partitions whose last takeover grant may be missing from the metadata.
 *
 * broker/controller/takeover.h says what the mark prevents, and when it is removed. Any thread; no state.
 */
#pragma once

#include "broker/image/image_edit.h"

/* A value of image_takeover.replica_id. No replica has this id. */
#define TAKEOVER_UNKNOWN UINT64_MAX

/* Marks every partition with more than one replica. Does nothing at feature level 0. May return ERR_NOMEM. */
enum err image_edit_forget_takeovers(struct image_edit *edit);
