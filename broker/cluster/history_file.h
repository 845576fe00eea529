/* broker/cluster/history_file.h: <data>/history, which stores a node's runs and sightings (broker/peers/peer_history.h).
 *
 * BLOCKS   Every function. The directory must be locked.
 */
#pragma once

#include "base/env.h"
#include "broker/peers/peer_history.h"

/* These values are stored on disk, so never change them. */
enum history_state {
    HISTORY_CURRENT = 0,
    HISTORY_OLDER_COPY = 1, /* another node has seen a later state, so the node refuses to start */
    /* The directory was restored or forked, and the node or its replicas have not rejoined yet. */
    HISTORY_RESTORING = 2,
};

/* The nodes that were absent when a quorum accepted this directory's state. Their sightings of a later state no longer stop this node. */
struct history_left_out {
    int count;
    int32_t nodes[HISTORY_SIGHTINGS_MAX];
};

struct history_file {
    enum history_state state;
    bool is_copied;      /* set by copy_detect(); cleared when the node has rejoined */
    int64_t restored_ms; /* as in struct peer_history */
    struct history_runs runs;
    struct history_sightings sightings;
    struct history_left_out left_out;
};

/* Reads the file; a missing file is an empty history. If the file is damaged, logs that and marks the directory's first `starts` runs
 * as forgotten, so that the node is not taken for a copy. Returns disk errors. */
enum err history_file_read(struct env *env, const char *data_dir, uint32_t starts,
                           struct history_file *out);
/* Replaces the file atomically and durably. Returns disk errors. */
enum err history_file_write(struct env *env, const char *data_dir, const struct history_file *f);
