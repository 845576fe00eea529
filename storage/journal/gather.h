/* storage/journal/gather.h: decides how long a journal's next group waits for the parts of other cores. No I/O and no clock.
 *
 * Sets of members are bit masks. A zeroed struct waits for no member.
 */
#pragma once

#include "base/base.h"

struct gather {
    uint64_t awaited;     /* members that were woken and may have a part when their turn ends */
    uint64_t progress_us; /* when a member was last added to `awaited`, or left it */
    uint64_t late; /* members that missed a group that waited for them, and have not run since */

    uint64_t wave, usual; /* members of the current wave (gather.c), and of the waves before it */
    uint64_t predicted;   /* members of `usual` whose parts the next group waits for */
    uint64_t wave_us, part_us; /* when the wave's first and newest parts came */
    int overlaps;              /* parts of the wave that came while another was not durable yet */
    int trust; /* confidence that the next wave will equal `usual`; 0 turns prediction off */
    bool
        is_wave_over; /* the prediction was wrong, so the next part that comes alone begins a new wave */
};

struct gather_part {
    uint64_t member;
    bool is_copy;  /* all records of the part were replicated from leaders */
    bool overlaps; /* another part is not durable yet */
};

/* The next group waits until each of these members has called gather_arrive(). */
void gather_await(struct gather *g, uint64_t members, uint64_t now_us);
/* Records that a member has submitted a part. Call before gather_arrive(). */
void gather_add(struct gather *g, struct gather_part part, uint64_t now_us);
/* Records that a member has ended a turn of its event loop, with or without submitting a part. */
void gather_arrive(struct gather *g, uint64_t member, uint64_t now_us);
/* Returns the time at which the next group may begin, or 0 if the group need not wait. */
uint64_t gather_due_us(const struct gather *g);
/* Call when the write of a group begins. Members that are still awaited are marked as late. */
void gather_end(struct gather *g);
