/* broker/cluster/history_file.h: <data>/history, which stores a node's runs and sightings (broker/peers/peer_history.h).
 *
 * BLOCKS   Every function. The directory must be locked.
 */
#pragma once

#include "base/env.h"
#include "broker/peers/peer_history.h"

/* The numbers are stored. */
enum history_state {
    HISTORY_CURRENT = 0,
    HISTORY_OLDER_COPY = 1, /* another node has seen a later state, so the node refuses to start */
    HISTORY_RESTORING = 2,  /* restored or forked; until the node and its replicas have rejoined */
};

/* The nodes without which a quorum has accepted this directory's state. What they saw before that no longer stops the node. */
struct history_left_out {
    int count;
    int32_t nodes[HISTORY_SIGHTINGS_MAX];
};

struct history_file {
    enum history_state state;
    bool is_copied; /* the files' times have shown that; until the node has rejoined */
    struct history_runs runs;
    struct history_sightings sightings;
    struct history_left_out left_out;
};

/* A missing file is an empty history. A damaged file proves nothing: it is logged, and the directory's `starts` runs so far count as
 * forgotten. Returns disk errors. */
enum err history_file_read(struct env *env, const char *data_dir, uint32_t starts,
                           struct history_file *out);
/* Replaces the file atomically and durably. Returns disk errors. */
enum err history_file_write(struct env *env, const char *data_dir, const struct history_file *f);
