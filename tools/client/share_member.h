/* tools/client/share_member.h: membership in a share group, subscribed to one topic.
 *
 * There is no heartbeat thread: the owner calls share_member_maintain() several times a second.
 */
#pragma once

#include "tools/client/client.h"

/* The message for UNSUPPORTED_VERSION in responses that have no error message. */
#define SHARE_GROUPS_OFF \
    BYTES("Share groups are turned off. Turn them on with 'weir feature set share.version=2'.")

struct share_member {
    struct client *client;
    struct bytes group, topic; /* borrowed */
    char id[UUID_TEXT_BYTES + 1];
    /* The assignment. It is valid until the next call. */
    struct uuid topic_id;
    struct int32_array partitions;
    uint32_t assignments; /* counts the assignments received */
    /* Private. */
    int32_t coordinator, epoch;
    uint32_t early_heartbeats;
    uint64_t next_us;
    struct arena assigned, scratch;
};

void share_member_init(struct share_member *m, struct env *env, struct client *client,
                       struct bytes group, struct bytes topic);
/* Leaves the group if the coordinator can be reached. Otherwise the member's session times out. */
void share_member_deinit(struct share_member *m);

/* Sends a heartbeat if one is due, and joins again if the group has dropped the member. Returns ERR_AGAIN if the
 * coordinator is unavailable; a later call tries again. Returns ERR_UNSUPPORTED if the coordinator refused the
 * member. Can also return the errors of client_do(). */
enum err share_member_maintain(struct share_member *m, uint64_t now_us);
