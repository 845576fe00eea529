/* broker/metadata/metadata_internal.h: the metadata of core 0, as the files that keep them see them. */
#pragma once

#include "broker/core/collect.h"
#include "broker/metadata/metadata.h"
#include "broker/metadata/metadata_records.h"
#include "broker/metadata/metadata_snapshot.h"
#include "broker/replica/replica.h"

enum { NO_CONTROLLER = -1 }; /* clients and nodes ask again */

/* The state that a batch leads to, until the batch is durable. */
struct pending {
    struct list_link link;
    int64_t end_offset;
    size_t bytes; /* of the batch */
    const struct image *image;
    int64_t next_producer_id;
};

struct metadata_fetch; /* metadata_fetch.c */

enum { METADATA_ASKED_MAX = 8 };

/* A node that wants to follow the metadata: broker/metadata/members_follow.h. */
struct metadata_asked {
    uint64_t id; /* of its replica */
    int64_t since_ms;
    bool granted;
};

struct metadata {
    struct core *core;
    struct metadata_asked asked[METADATA_ASKED_MAX];
    int asked_count;
    struct replica replica; /* of its log */
    struct metadata_snapshots *snapshots;
    const struct image *durable; /* what may be published */
    const struct image *draft;
    struct list pending; /* struct pending, oldest first */
    struct list waiting; /* struct metadata_change, by wait_version */
    /* Producer ids [next, block_end) may be handed out; block_end is what the log says is taken. */
    int64_t producer_id_next, producer_id_block_end;
    int64_t producer_id_durable_end;
    /* The change being decided. */
    struct metadata_writer writer;
    /* Publishing: one image at a time to all cores. */
    struct core_round delivery;
    const struct image *publishing;
    const struct image *published; /* every core has this one ... */
    int64_t published_version;     /* ... or a newer one */
    /* Changes are decided here: the replica serves, and the draft has all there was before. */
    bool deciding;
    struct plog_read read; /* of what others decided */
    bool reading;
    struct timer retry;
    struct metadata_fetch *fetch; /* NULL until needed */
    struct list given;            /* metadata_fetch.c: pieces of snapshots for other nodes */
    struct {
        struct timer timer;
        uint64_t progress; /* at the start */
        uint32_t looks;
        bool resynchronises; /* it needs a snapshot of a rebuilt quorum: metadata_rebuild.h */
        bool has_fetched;
    } repair; /* metadata_repair.c */
    struct {
        struct metadata_change change;
        struct timer timer;
        int32_t logged_limit; /* the node that was last named for holding the level back */
        bool under_way;
        bool unlogged; /* the image of a single node has a level that no record has yet */
    } level;           /* metadata_level.c */
};

#define METADATA_LOST_ADVICE                                                                       \
    "start with the same node.id, an empty data directory, and --seed unless settings list other " \
    "nodes. Keep the old directory until it has caught up"

/* ---- metadata.c ---- */

/* There is a newer durable image. */
void metadata_deliver(struct metadata *m);
/* What no record says: the cluster's id, and this node unless it has registered. */
void metadata_put_own(const struct metadata *m, struct image_edit *edit, struct bytes cluster_id);

/* ---- metadata_follow.c ---- */

/* The log is committed further than the image goes, or the replica begins to serve. */
void metadata_follow(struct metadata *m);
void metadata_follow_stop(struct metadata *m);
/* The newest durable image from now on; it belongs to the metadata. */
void metadata_take_image(struct metadata *m, const struct image *image);
