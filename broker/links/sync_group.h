/* broker/links/sync_group.h: copies the offsets of one group, for broker/links/sync_offsets.c.
 *
 * Only offsets of the step's topics are copied, and never one beyond the end of its mirror. Nothing is written to a group that has
 * members on this cluster, or for a topic that is writable here. An offset that a client has committed here is never lowered.
 */
#pragma once

#include "broker/links/step.h"
#include "schema/alter_share_group_offsets.h"
#include "schema/describe_share_group_offsets.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"

struct source_group {
    struct bytes id;
    int32_t coordinator; /* a broker of the source */
    bool is_share, has_members;
};

struct group_sync {
    struct step_task step; /* initialized by the owner; its task keeps the failure */
    struct source_group group;
    uint64_t retry_until_us; /* set by the owner: how long it waits for a local coordinator */

    /* Private from here on. */
    task_step *send;      /* the local request to repeat */
    bool lacks_end;       /* an offset was left out, because the end of its mirror is unknown */
    int64_t acknowledged; /* how many offsets a share group has finished after its start offsets */
    union {
        struct {
            struct offset_fetch_request fetch;
            struct offset_fetch_request_group fetched_group;
            struct offset_fetch_response fetched;
            struct offset_commit_request commit;
            struct offset_commit_response committed;
        };
        struct {
            struct describe_share_group_offsets_request describe;
            struct describe_share_group_offsets_request_group described_group;
            struct describe_share_group_offsets_response source, local;
            struct alter_share_group_offsets_request alter;
            struct alter_share_group_offsets_response altered;
        };
    };
};

/* Copies the offsets of g->group, and counts the group if it has any. g->step.failed is called at the end, with or without
 * a failure, and never inside this function. */
void group_sync_start(struct group_sync *g);
