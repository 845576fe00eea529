/* broker/metadata/member_choice.h: computes the desired members and voters of the metadata log.
 *
 * broker/metadata/members_follow.h states the rules, and its module applies the result.
 *
 * OWNER  Core 0 of the controller.
 */
#pragma once

#include "broker/metadata/metadata_internal.h"

enum { MEMBER_SILENT_MS = 3000 }; /* a replica that is silent for this long may be replaced */

struct member_choice {
    struct replica_member at[REPLICA_COUNT_MAX];
    bool voted[REPLICA_COUNT_MAX]; /* whether each member was a voter before this change */
    int count;
    int most; /* the maximum number of nodes */
    int renewed; /* number of members that replace a lost replica, which stays a member until the change completes */
    bool is_partial; /* some replacements have to wait for the next change */
};

/* Computes the members from the current ones, the granted join requests, the registrations and liveness. Revokes the grant for a new
 * disk whose node has returned with its registered one. */
void member_choice_make(struct metadata *m, struct member_choice *out);

/* Returns the replica id of a live, registered voter that can be the controller, or 0 if there is none. */
uint64_t member_choice_controller(const struct metadata *m);

/* Returns the maximum number of nodes in the cluster. */
int member_count_max(const struct core *c);

/* True if the node has been removed, or is new. At feature level 0 that is unknown, because a founder may not have registered yet.
 * From level 1, all founders have registered once. */
bool member_is_outsider(const struct core *c, int32_t node);

/* True if the node is down and unregistered. A configured voter stays a member unless it is an outsider. */
bool member_is_gone(const struct core *c, int32_t node);
