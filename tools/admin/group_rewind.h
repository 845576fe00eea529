/* tools/admin/group_rewind.h: keeps consumer groups from skipping the records that get the offsets which a forced recovery discards.
 *
 * The groups are moved back before the recovery, so an interruption can only make them read records again. A tiered partition gets
 * records back from the object store, so its groups are moved forward again afterwards. A partition's leader moves its share groups.
 * Everything lives in c->arena.
 */
#pragma once

#include "tools/admin/group_plan.h"

/* A partition that is about to be recovered. */
struct rewind_point {
    struct group_place place;
    int64_t end;   /* log end offset of the surviving replica */
    int32_t epoch; /* the highest leader epoch that is known from before the recovery */
};

struct group_rewind {
    struct rewind_point *points;
    int32_t point_count;
    /* Private. */
    struct group_plan *plans;
    int32_t plan_count;
};

/* Lowers the committed offsets that are beyond a point, and names each group. Prints each failure, such as a group that has
 * members, and returns an exit code. */
int group_rewind_before(struct cli *c, struct group_rewind *r);
/* Puts the old offsets back, if the recovery does not take place. */
void group_rewind_undo(struct cli *c, struct group_rewind *r);
/* Moves the rewound offsets forward again, as far as their records have survived. On failure the offsets stay rewound. */
void group_rewind_after(struct cli *c, struct group_rewind *r);
