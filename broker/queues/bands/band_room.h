/* broker/queues/bands/band_room.h: how much memory de-duplication ids may take right now. Any thread. */
#pragma once

#include "base/memory_budget.h"

enum { BAND_PRODUCERS_MARGIN_PART = 5 }; /* producers spill before they reach their limit */

/* Like memory_room(), but ids do not push producers out. Those need seconds to leave, and free only scattered pieces of pages, which a
 * table of ids cannot use. */
static inline size_t band_ids_room(const struct memory_account *a)
{
    const struct memory_budget *b = a->budget;
    const size_t room = memory_room(a);

    if (b == NULL || memory_budget_used(b, MEMORY_PRODUCERS) == 0) {
        return room;
    }
    const size_t safe = memory_budget_safe_bytes(b);
    const size_t used = memory_budget_state_used(b) +
                        memory_budget_used(b, MEMORY_PRODUCERS) / BAND_PRODUCERS_MARGIN_PART;
    const size_t least = b->minimum_bytes[a->kind], own = memory_budget_used(b, a->kind);

    return MIN(room, MAX(safe - MIN(used, safe), least - MIN(own, least)));
}
