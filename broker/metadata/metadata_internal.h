/* broker/metadata/metadata_internal.h: the metadata state on core 0, shared by the files of broker/metadata. */
#pragma once

#include "broker/core/collect.h"
#include "broker/metadata/metadata.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot.h"
#include "broker/replica/replica.h"

enum { NO_CONTROLLER = -1 }; /* the controller is not known, so clients and nodes retry */

/* A batch that was appended but is not yet durable, and the state after it. */
struct pending {
    struct list_link link;
    int64_t end_offset;
    size_t bytes; /* size of the batch */
    const struct image *image;
    int64_t next_producer_id;
};

struct metadata_fetch; /* metadata_fetch.c */

enum { METADATA_JOIN_REQUESTS_MAX = 8 };

/* A node's request to join the metadata log; see broker/metadata/members_follow.h. */
struct metadata_join_request {
    uint64_t id; /* the node's replica id */
    int64_t since_ms;
    uint64_t asked_us; /* when the node last sent the request */
    bool granted;
};

struct metadata {
    struct core *core;
    struct metadata_join_request join_requests[METADATA_JOIN_REQUESTS_MAX];
    int join_request_count;
    struct timer join_expiry;           /* fires when the next join request expires */
    struct timer resignation;           /* fires while this node is an unregistered controller */
    bool has_waiting_members;           /* a granted request did not fit into the current change */
    int32_t leaving[REPLICA_COUNT_MAX]; /* member_addresses.c: ids of unregistered members */
    int leaving_count;
    struct replica replica; /* the local replica of the metadata log */
    struct metadata_snapshots *snapshots;
    const struct image *durable; /* the newest image that may be published */
    const struct image *draft;
    const struct image *counted; /* the image that MEMORY_METADATA is charged for; may be NULL */
    struct list pending;         /* list of struct pending, oldest first */
    struct list waiting;         /* list of struct metadata_change, by wait_version */
    /* Producer ids in [next, block_end) may be allocated. The log records block_end as the first unreserved id. */
    int64_t producer_id_next, producer_id_block_end;
    int64_t producer_id_durable_end;
    /* The change being decided. */
    struct metadata_writer writer;
    /* Publishing: one image at a time to all cores. */
    struct core_broadcast delivery;
    const struct image *publishing;
    const struct image *published; /* the newest image that every core has received */
    int64_t published_version;     /* the version of `published` */
    /* This node is the active controller: its replica leads, and the draft includes all earlier records. */
    bool deciding;
    bool has_skipped_ids;  /* this leader has called metadata_skip_ids() in its current term */
    struct plog_read read; /* reads records written by other controllers */
    bool reading;
    bool cannot_apply; /* the last attempt to apply committed records failed */
    struct timer retry;
    struct metadata_fetch *fetch; /* NULL until needed */
    struct list chunks_served;    /* metadata_fetch.c: snapshot chunks being read for other nodes */
    struct {
        struct timer timer;
        uint64_t progress; /* the value of progress() when the repair began */
        uint32_t polls;
        bool
            resynchronises; /* the node needs a snapshot of the rebuilt quorum; see metadata_rebuild.h */
        bool has_fetched;
    } repair; /* metadata_repair.c */
    struct {
        struct metadata_change change;
        struct timer timer;
        int32_t
            logged_limit; /* id of the node that the log last named as preventing a higher level */
        /* The levels from weir.initial.features; -1 for a feature that is not listed. */
        int16_t initial[KAFKA_FEATURE_COUNT];
        bool had_no_metadata; /* at startup, as a single node or in a cluster */
        bool began_empty;     /* a single node that started with an empty log */
        bool under_way;
        bool
            unlogged; /* on a single node: the image has a level that is not yet in the metadata log */
        bool has_old_links; /* the log had links below level 7 at startup */
    } level;                /* metadata_level.c */
};

#define METADATA_LOST_ADVICE                                                                       \
    "start with the same node.id, an empty data directory, and --seed unless settings list other " \
    "nodes. Keep the old directory until it has caught up. With several disks, see docs/disks.md"

/* ---- metadata.c ---- */

/* Publishes m->durable to all cores, if it has changed. */
void metadata_deliver(struct metadata *m);
/* Adds to `edit` what no metadata record contains: the cluster id, and this node if it is not registered. */
void metadata_put_own(const struct metadata *m, struct image_edit *edit, struct bytes cluster_id);

/* ---- metadata_follow.c ---- */

/* Applies newly committed records. Call when the commit offset advances or the replica's role changes. */
void metadata_follow(struct metadata *m);
void metadata_follow_stop(struct metadata *m);
/* Makes `image` the durable image, and takes over the caller's reference. */
void metadata_take_image(struct metadata *m, const struct image *image);
