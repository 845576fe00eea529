/* broker/links/replay_search.h: finds the first offsets (protocol/first_offsets.h) from which a group would read copied records.
 *
 * At feature levels 5 to 7 any coordinator may be, or may be replaced by, a version that keeps them after a promotion. A promotion and the
 * deletion of a link therefore need a search that finds none. It changes nothing, so a failover still has all offsets.
 *
 * Those from below level 5 are -1, and protect a group only once a coordinator of this version has moved them after the failover. So a
 * failover at such a level, and the deletion of a link that may still have them, need a search for those. It also finds the offsets
 * that an operator has chosen in their place, if retention has passed them.
 *
 * Version 0.2.0 wrote none. If only it has read the groups, a failover needs a search for gaps: the partitions of a group's topics in which
 * it has no offset, or one before the log start. Any core.
 */
#pragma once

#include "base/hash_map.h"
#include "broker/calls/task.h"
#include "broker/image/cluster_links.h"
#include "broker/image/features.h"
#include "broker/image/leaders.h"
#include "schema/list_groups.h"
#include "schema/list_offsets.h"
#include "schema/offset_fetch.h"

enum search_target { SEARCH_REPLAYS, SEARCH_SKIPS, SEARCH_GAPS };

struct replay_search;
typedef bool replay_filter(struct replay_search *s, const struct mirror_record *mirror);

struct replay_search {
    struct task task;   /* its failure is the result: the obstacle, and what to do */
    int64_t version;    /* of the metadata with which the search began */
    struct bytes found; /* the partitions that the failure names, each after a comma */

    /* Private. */
    enum search_target target;
    replay_filter *covers;
    task_step *done;
    struct leader *coordinators; /* by partition; the broker is -1 once it has been searched */
    int32_t coordinator_count, node;
    struct list_groups_response listed; /* the node's groups that are not fetched yet */
    struct map starts;                  /* log starts, so that each is requested only once */
    struct arena page;                  /* has the rest */
    struct offset_fetch_response fetched;
    int32_t group, topic, partition; /* the place in `fetched` */
    struct list_offsets_response ends;
};

static inline bool replay_search_is_needed(const struct image *image)
{
    return image_allows(image, FEATURE_LEVEL_5) && !image_allows(image, FEATURE_LEVEL_8);
}

/* Searches the offsets of the mirrors that covers() accepts, and calls done() later. `s` must be zeroed, or have been started before. */
void replay_search_start(struct replay_search *s, struct core *c, enum search_target target,
                         replay_filter *covers, task_step *done);
/* Cancels the search and frees its memory. May be repeated, and called on a zeroed search. */
void replay_search_end(struct replay_search *s);
