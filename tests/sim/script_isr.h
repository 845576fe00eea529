/* tests/sim/script_isr.h: a partition's voters and its ISR, as bit masks of broker ids. */
#pragma once

#include "tests/sim/script_client.h"

/* Returns the voters in the memory of the replica that serves, or 0 if none serves. */
uint32_t script_voters(const struct script_client *c, const char *topic, int32_t partition);
/* Returns the ISR in this broker's Metadata response, or 0 if it does not respond or does not know the partition. */
uint32_t script_try_isr(struct script_client *c, int broker, const char *topic, int32_t partition);
