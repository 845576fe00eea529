/* protocol/readiness_state.c: the text of each readiness state.
 *
 * WHY      The HTTP endpoint and the command line give the same reasons in the same words.
 */
#include "protocol/readiness_state.h"

const char *readiness_text(int state)
{
    switch (state) {
    case READINESS_READY:
        return "ready";
    case READINESS_STOPPING:
        return "not ready: the node is shutting down";
    case READINESS_NOT_JOINED:
        return "not ready: the node has not joined a cluster; its log says what it is waiting for";
    case READINESS_NO_QUORUM:
        return "not ready: the node cannot reach a controller and a majority of the voters";
    case READINESS_FENCED:
        return "not ready: the controller has fenced this node";
    case READINESS_NO_LEADERS:
        return "not ready: partitions on this node have no leader";
    case READINESS_CATCHING_UP:
        return "not ready: replicas on this node are out of sync";
    case READINESS_DISK_FULL:
        return "not ready: replicas on this node are offline until its disk has space for crash "
               "recovery";
    default:
        return "not ready: the node reports a reason that this version of weir does not know";
    }
}
