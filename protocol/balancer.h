/* protocol/balancer.h: the numbers in AlterBalancer, DescribeBalancer and the balancer's metadata records. They never change. */
#pragma once

/* The first five are also the kinds of intent: a goal that stays in the metadata until it is reached or cancelled. Every action may be
 * repeated. */
enum balancer_action {
    BALANCER_DRAIN = 0,       /* cordon node_id, and move all its replicas to other nodes */
    BALANCER_ADD = 1,         /* end the drain and the cordon of node_id, and give it its share */
    BALANCER_BALANCE = 2,     /* even out all nodes */
    BALANCER_SET_FACTOR = 3,  /* give each of the topics replication_factor replicas */
    BALANCER_MAINTENANCE = 4, /* keep leaders off node_id, and do not replace it while it is down */
    BALANCER_END_MAINTENANCE = 5,
    BALANCER_PAUSE = 6, /* start no more moves; those that are running finish */
    BALANCER_RESUME = 7,
    /* Drop the intents of node_id, or of the topics, or else all, and revert their running moves. Maintenance stays. Cancelling all also
     * pauses an automatic balancer that was at work by itself, because it would start again. */
    BALANCER_CANCEL = 8,
    BALANCER_UNPIN = 9, /* let automatic mode move the topics' explicitly placed replicas */
    BALANCER_ACTION_COUNT,
};

enum balancer_state {
    BALANCER_STARTING = 0, /* this controller has not planned yet */
    BALANCER_IDLE = 1,
    BALANCER_MOVING = 2,
    BALANCER_PAUSED = 3,
    BALANCER_STALLED = 4, /* there is work, but it makes no progress */
    BALANCER_STATE_COUNT,
};

static inline const char *balancer_state_name(int state)
{
    static const char *const names[] = {"starting", "idle", "moving", "paused", "stalled"};

    return state >= 0 && state < BALANCER_STATE_COUNT ? names[state] : "unknown";
}
