/* broker/links/sync_group.h: copies the offsets of one group, for broker/links/sync_offsets.c.
 *
 * Only offsets of the step's topics are copied, and never one beyond the end of its mirror. Nothing is written to a group that has
 * members on this cluster, or for a topic that is writable here. An offset that a client has committed here is never lowered.
 */
#pragma once

#include "broker/links/source_groups.h"
#include "schema/alter_share_group_offsets.h"
#include "schema/consumer_group_describe.h"
#include "schema/delete_groups.h"
#include "schema/describe_groups.h"
#include "schema/describe_share_group_offsets.h"
#include "schema/fetch.h"
#include "schema/find_coordinator.h"
#include "schema/import_groups.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "schema/streams_group_describe.h"

enum { FIND_ONE_KEY_UNTIL = 3 }; /* a version of FindCoordinator */

struct group_sync {
    struct step_task step; /* initialized by the owner; its task keeps the failure */
    struct source_groups *reading;
    struct source_group *group; /* one of `reading` */
    uint64_t retry_until_us;    /* set by the owner: how long it waits for a local coordinator */

    /* Private from here on. */
    task_step *send; /* the local request to repeat */
    task_step *compared;
    bool is_interim;
    bool reads_mirror; /* the group has a position here on one of the step's topics */
    bool lacks_end;    /* an offset was left out, because the end of its mirror is unknown */
    bool has_offsets;
    struct offset_commit_request commit;
    union {
        struct {
            struct find_coordinator_request find;
            struct find_coordinator_response found;
        };
        struct {
            int32_t at; /* in group->read */
            int64_t offset;
            struct uuid reported, repeated; /* the last topics that got each kind of note */
            struct fetch_response fetched;
            void (*on_error)(struct task *t, task_step *next); /* the task's own */
            task_step *next;
        } jobs;
        struct {
            union {
                struct describe_groups_request classic;
                struct consumer_group_describe_request consumer;
                struct streams_group_describe_request streams;
            } in;
            union {
                struct describe_groups_response classic;
                struct consumer_group_describe_response consumer;
                struct streams_group_describe_response streams;
            } out;
            void (*on_error)(struct task *t, task_step *next); /* the task's own */
        } members;
        struct delete_groups_response deleted;
        struct import_groups_response imported;
        struct {
            struct offset_fetch_request fetch;
            struct offset_fetch_request_group fetched_group;
            struct offset_fetch_response fetched;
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

/* These functions call g->step.failed at the end, with or without a failure, and never before they return. */

/* Fills g->group from the source, and counts it in g->reading if it has offsets. */
void group_sync_read(struct group_sync *g);
/* Stores what was read, in this round or an earlier one. Deletes the copy of a group that is gone, unless clients have used it here. */
void group_sync_store(struct group_sync *g);
/* Stores only what needs no output: a reset, and the mirror's first offset if the group has no valid one. */
void group_sync_store_interim(struct group_sync *g);

/* ---- shared by the files that implement these functions ---- */

static inline struct group_sync *group_sync_of(struct task *t)
{
    return CONTAINER_OF(t, struct group_sync, step.task);
}

static inline void group_sync_end(struct task *t)
{
    step_task_of(t)->failed(t);
}

void group_sync_fail(struct group_sync *g, const char *verb, const char *where,
                     enum kafka_error error);
/* Sets `reads_mirror`, and `local` and `interim` of each position that was read. After an error it ends without calling next(). */
void group_sync_compare(struct group_sync *g, task_step *next);
/* Reports the jobs that are finished after the start offsets, and fails a promotion that would make them dead letters. It may call next()
 * at once, or end without calling it. */
void group_sync_check_finished(struct group_sync *g, task_step *next);
/* Asks which topics the members read. Except in a promotion, adds to `read` the mirror's first offset wherever they have no commit. Then
 * it ends. Not for a dry run. */
void group_sync_check_subscriptions(struct group_sync *g);
/* Does the same for a group without members, in the topics where it still has such offsets here. */
void group_sync_check_stopped(struct group_sync *g);
void group_sync_ask_coordinator(struct group_sync *g, struct task_call how, task_step *next);
/* Repeats g->send, or reports the coordinator's error and ends. */
void group_sync_end_locally(struct group_sync *g, enum kafka_error error);
/* Values for g->send. The first stores g->commit as a share group's start offsets, and the second deletes a group that is gone. */
task_step group_sync_store_shares, group_sync_delete;
/* Returns true if the coordinator's error means that the group has members. */
bool group_sync_means_active(enum kafka_error error);
/* Returns the more important of two errors for one group. */
enum kafka_error group_sync_worse(enum kafka_error a, enum kafka_error b);
/* Returns the link's last write if the local start offset still comes from the link, and otherwise NULL. */
const struct group_position *
group_sync_own_position(const struct group_sync *g, struct uuid topic_id,
                        const struct describe_share_group_offsets_response_partition *local);
/* Makes g->describe ask for all topics of the group. */
void group_sync_plan_describe(struct group_sync *g);
/* Returns NULL if the position's topic is no longer the mirror that it was read for. */
const struct link_topic *group_sync_topic(const struct group_sync *g,
                                          const struct group_position *p);
/* Returns -1 if the topic is no mirror in the round's image. */
int64_t group_sync_mirror_epoch(const struct group_sync *g, struct uuid topic_id);
