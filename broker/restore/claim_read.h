/* broker/restore/claim_read.h: the first steps of a check of the heartbeat, which read the store. Private to store_claim.c. On core 0. */
#pragma once

#include "broker/restore/store_claim.h"

/* Reads the heartbeat into the claim, and calls decide(). Ends the check instead if the store cannot be read, is the wrong one, or has a
 * backup that the metadata must learn of first. */
void claim_read(struct store_claim *claim, void (*decide)(struct store_claim *claim));
