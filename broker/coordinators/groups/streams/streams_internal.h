/* broker/coordinators/groups/streams/streams_internal.h: the state of a streams group, shared by the streams_*.c files.
 *
 * As in all groups, a function that runs out of memory calls groups_break(). Pointers to members must not be used after that.
 */
#pragma once

#include "broker/coordinators/groups/epochs/epoch_group.h"
#include "broker/coordinators/groups/streams/layout.h"
#include "broker/coordinators/groups/streams/sticky.h"
#include "broker/coordinators/groups/streams/streams.h"
#include "broker/coordinators/groups/streams/tasks.h"

enum {
    STREAMS_NOT_VALIDATED = -1,
    STREAMS_RECORD_STATE_FIRST = 1, /* the number that stands for MEMBER_STABLE in a record */
};

/* The key under which the epoch's record stores the number of standby copies. */
#define STREAMS_STANDBYS_KEY BYTES("num.standby.replicas")

/* A member's metadata record. */
typedef struct streams_group_member_metadata_value streams_profile;

struct streams_offsets {
    struct streams_task_offset *at; /* owned */
    int32_t len;
};

struct streams_member {
    struct epoch_member base;
    struct bytes process_id; /* owned; the threads of one instance share it */
    int32_t topology_epoch;
    /* For interactive queries. The host is owned, and null if the member has no endpoint. */
    struct streams_group_member_metadata_value_endpoint endpoint;
    struct streams_group_member_metadata_value_client_tags tags; /* one allocation with the text */
    struct streams_offsets offsets, end_offsets;                 /* as last reported; not stored */
    /* The member may have missed the response that added tasks to its assignment. */
    bool may_lack_tasks;
    /* During loading: encoded record values that came before the topology, which is needed to read their tasks. Owned. */
    struct bytes early_target, early_current;
};

/* The inputs of an assignment, apart from the members. They are stored with the group epoch, and a change increments that epoch. */
struct streams_inputs {
    int64_t topics_hash;
    int32_t
        validated_epoch; /* the topology's epoch if its topics are ready, else STREAMS_NOT_VALIDATED */
    int32_t standby_replicas;
};

/* A topic that a subtopology reads. */
struct streams_source {
    struct bytes topic; /* points into the topology */
    int32_t subtopology;
};

struct streams_group {
    struct epoch_group base;
    struct streams_inputs inputs;
    struct streams_topology *topology; /* after loading, NULL only if there are no members */
    struct streams_source *sources;    /* sorted by topic */
    int32_t source_count;

    /* The remaining fields exist only in memory. */
    struct streams_layout *layout; /* NULL if not computed yet */
    int64_t layout_hash;           /* hash of the topics from which `layout` was computed */
    int32_t endpoint_count;        /* number of members that have an endpoint */
    int32_t endpoint_epoch;        /* changes with the map of endpoints to partitions */
    struct bytes shutdown_by;      /* owned; the member that asked for a shutdown, or null */
    struct coordinator_timer initial_delay;
};

/* Returns NULL if the argument is NULL. */
static inline struct streams_member *streams_member_of(const struct epoch_member *m)
{
    return m == NULL
               ? NULL
               : CONTAINER_OF((struct epoch_member *)(uintptr_t)m, struct streams_member, base);
}

/* ---- streams.c: groups and members ---- */

/* Makes `group`, which has no type, an empty streams group. Can fail with ERR_NOMEM. */
enum err streams_new(struct groups *g, struct group *group);
/* Replaces the topology; NULL removes it. Members must have no tasks. Can fail with ERR_NOMEM. */
enum err streams_set_topology(struct groups *g, struct streams_group *sg,
                              const struct streams_group_topology_value *value);
/* Returns the member, and creates it if necessary. Returns NULL if out of memory. */
struct epoch_member *streams_member_get(struct groups *g, struct group *group, struct bytes id);
void streams_member_free(struct groups *g, struct streams_member *m);
/* "NotReady", or the result of epoch_group_state(). */
struct bytes streams_state(const struct streams_group *sg);

/* ---- streams_put.c: writing records ---- */

void streams_put_topology(struct groups *g, struct group *group,
                          const struct streams_group_topology_value *value);
/* Raises the group epoch. */
void streams_put_epoch(struct groups *g, struct group *group, struct streams_inputs inputs,
                       struct bytes reason);
void streams_put_target_epoch(struct groups *g, struct group *group, int64_t wall_ms);
/* The result points into the member. */
streams_profile streams_profile_of(const struct streams_member *m);
/* `p` may point into the member. */
void streams_put_member(struct groups *g, struct group *group, struct bytes id,
                        const streams_profile *p);
void streams_put_target(struct groups *g, const struct epoch_member *m, struct group_parts target);
void streams_put_current(struct groups *g, struct epoch_member *m, const struct epoch_current *c);
/* Writes the member's tombstones, which frees the member. */
void streams_put_member_tombstones(struct groups *g, const struct epoch_member *m);
/* Writes the tombstones of a group that has no members. */
void streams_put_tombstones(struct groups *g, struct group *group);

/* ---- streams_member.c: what members report, and how they are replaced and removed ---- */

/* Writes the member's metadata if the request changes it. Returns true if the group needs a new assignment. */
bool streams_member_update(struct groups *g, struct streams_member *m,
                           const struct coordinator_call *call);
/* See struct epoch_protocol. */
struct epoch_member *streams_take_over(struct groups *g, struct epoch_member *old, struct bytes id);
void streams_remove(struct groups *g, struct epoch_member *m, struct bytes reason);

/* ---- streams_target.c: topics and the target assignment ---- */

/* Brings sg->layout up to date with the newest metadata. The group has a topology. Writes nothing. Returns false if there is no memory. */
bool streams_layout_update(struct groups *g, struct streams_group *sg);
/* Raises the group epoch if its inputs have changed, or if `reason` is not null. */
void streams_epoch_update(struct groups *g, struct streams_group *sg, struct bytes reason);
/* Call when the first member has joined. Delays the first assignment by the configured time, so that more members can join. */
void streams_initial_delay_start(struct groups *g, struct streams_group *sg);
/* See struct epoch_protocol. */
void streams_put_targets(struct groups *g, struct group *group);

/* ---- streams_response.c: the response to a heartbeat ---- */

/* Fills call->out and call->missing_topics. */
void streams_respond(struct groups *g, const struct streams_member *m,
                     struct coordinator_call *call, bool with_tasks);

/* ---- streams_status.c: what operators see ---- */

struct streams_group_describe_response_group;

/* Sets out->weir_status from the current layout, without recomputing the layout. */
void streams_describe_status(const struct streams_group *sg, struct arena *a,
                             struct streams_group_describe_response_group *out);
struct group_streams_numbers streams_numbers(const struct streams_group *sg);

/* ---- streams_endpoints.c: the map for interactive queries ---- */

/* Changes the endpoint epoch, so that all members get the endpoint map again. */
void streams_endpoints_changed(struct streams_group *sg);
/* Chooses an endpoint epoch that members cannot have from the previous coordinator. */
void streams_endpoints_loaded(struct groups *g, struct streams_group *sg);
/* Returns the partitions that each endpoint serves, copied into `a`. */
struct streams_group_heartbeat_response_endpoint_assignments
streams_endpoints(const struct image *image, const struct streams_group *sg, struct arena *a);
