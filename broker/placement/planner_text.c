/* broker/placement/planner_text.c: the reasons for moves and refusals, in words for operators.
 *
 * A refusal states the problem, its cause and the remedy.
 */
#include "broker/placement/planner.h"

struct bytes planner_reason_text(enum planner_reason reason, int32_t node, struct arena *arena)
{
    static const char *const about_node[] = {
        [PLANNER_REASON_NODE_LOST] = "has been down for too long",
        [PLANNER_REASON_NODE_LEAVING] = "is leaving",
        [PLANNER_REASON_RACKS] = "is in the same rack as another replica",
        [PLANNER_REASON_DISK_FULL] = "is running out of disk space",
        [PLANNER_REASON_REPLICAS] = "has more than its share of replicas",
        [PLANNER_REASON_BYTES] = "has more than its share of data",
        [PLANNER_REASON_LEADERS] = "has more than its share of leaders",
        [PLANNER_REASON_TRAFFIC] = "has more than its share of traffic",
        [PLANNER_REASON_FAILOVER] = "would fail over to too few nodes",
    };

    if (reason == PLANNER_REASON_REPLICA_COUNT) {
        return BYTES("the replication factor changes");
    }
    ASSERT((size_t)reason < COUNT_OF(about_node));
    return arena_format(arena, "node %d %s", node, about_node[reason]);
}

static struct bytes size_text(int64_t bytes, struct arena *arena)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    double value = (double)bytes;
    size_t unit = 0;

    for (; value >= 1024 && unit + 1 < COUNT_OF(units); unit++) {
        value /= 1024;
    }
    return arena_format(arena, "%.*f %s", unit > 0, value, units[unit]);
}

static struct bytes problem_text(const struct planner_refusal *r, struct arena *arena)
{
    struct bytes size = size_text(r->bytes, arena);
    const char *plural = r->replicas == 1 ? "" : "s";

    if (r->reason == PLANNER_REASON_DISK_FULL) {
        return arena_format(arena, "Node %d stays %.*s above its disk limit", r->node,
                            BYTES_ARG(size));
    }
    size = r->obstacle == PLANNER_NO_SPACE ? arena_format(arena, " (%.*s)", BYTES_ARG(size))
                                           : BYTES("");
    if (r->reason == PLANNER_REASON_REPLICA_COUNT) {
        return arena_format(arena, "%d replica%s%.*s cannot be %s", r->replicas, plural,
                            BYTES_ARG(size),
                            r->obstacle == PLANNER_NO_LEADER ? "added or removed" : "added");
    }
    return arena_format(arena, "%d replica%s%.*s cannot move off node %d", r->replicas, plural,
                        BYTES_ARG(size), r->node);
}

struct bytes planner_refusal_text(const struct planner_refusal *r, struct arena *arena)
{
    static const char *const obstacles[] = {
        [PLANNER_TOO_FEW_NODES] =
            "every other node has a replica already, is unavailable, or is in the wrong rack. "
            "Start or add a node, or lower the replication factor.",
        [PLANNER_NO_LEADER] =
            "the partitions have no leader. Start the nodes that hold their replicas.",
        [PLANNER_SIZE_UNKNOWN] =
            "the partitions' sizes have not been reported yet. Try again in a moment.",
        [PLANNER_NOTHING_MOVABLE] =
            "the space is taken by other files, or by replicas that a user placed or that cannot "
            "move now. "
            "Free space, or use 'weir partition move'.",
    };
    struct bytes problem = problem_text(r, arena), room = size_text(r->room, arena);

    if (r->obstacle == PLANNER_NO_SPACE) {
        return arena_format(arena,
                            "%.*s: no suitable node has room for more than %.*s. Add a node, "
                            "enlarge the disks, delete data, or raise weir.balancer.disk.percent.",
                            BYTES_ARG(problem), BYTES_ARG(room));
    }
    return arena_format(arena, "%.*s: %s", BYTES_ARG(problem), obstacles[r->obstacle]);
}
