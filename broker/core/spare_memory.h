/* broker/core/spare_memory.h: returns freed memory to the operating system when a core becomes idle.
 *
 * WHY      By itself the allocator returns only the memory at the end of its arenas. One block in use pins everything before it,
 *          which after a busy period can be as much as the broker really uses.
 * IDLE     At most SPARE_QUIET_TURNS event loop iterations in SPARE_LOOK_US, after at least SPARE_BUSY_TURNS iterations.
 * COST     A busy core checks once per SPARE_LOOK_US; an idle one never does. Arenas are not strictly per thread, so all of them
 *          are trimmed. A core that is still busy then takes page faults to get its free pages back.
 */
#pragma once

#include "broker/core/core.h"

enum { SPARE_LOOK_US = 1000000, SPARE_QUIET_TURNS = 100, SPARE_BUSY_TURNS = 1000 };

/* Call it at the end of each event loop iteration. */
void spare_memory_turn(struct core *c);
/* Starts to return freed memory although the core is busy. Returns false if that cannot start now. */
bool spare_memory_return(struct core *c);
