/* broker/peers/peer_history.h: the evidence that tells a data directory from an older copy of it. No I/O.
 *
 * A run is the time from one startup of a node to its end. A node counts steps within each run. It saves each step before it tells the
 * other nodes, and they save the last one that they were told (broker/cluster/history_keeper.h). So a directory that lacks a step which
 * another node has seen is a copy from before that step, however often the copy was started since.
 */
#pragma once

#include "base/uuid.h"

struct wire_reader;
struct wire_writer;

enum { HISTORY_MARK_BYTES = 16, HISTORY_RUNS_MAX = 128, HISTORY_SIGHTINGS_MAX = 128 };

/* A point in the history of a directory. */
struct history_mark {
    uint64_t incarnation; /* random id of the run's process */
    uint32_t start;       /* number of the run: node.starts */
    uint32_t step;        /* counts from 1; is 0 if no step of the run is saved */
};

/* The last mark at which another node's directory was seen. */
struct history_sighting {
    int32_t node;
    uint32_t quorum_term; /* the quorum's term when the mark was seen */
    struct uuid directory;
    struct history_mark mark;
};

struct history_sightings {
    int count;
    struct history_sighting at[HISTORY_SIGHTINGS_MAX]; /* the most recently changed comes last */
};

struct history_runs {
    uint32_t known_from; /* runs with a lower number are forgotten */
    int count;
    struct history_mark at[HISTORY_RUNS_MAX]; /* the last mark of each run, oldest first */
};

/* This node's history (node.history). The runs and sightings are constant while the cores run. */
struct peer_history {
    struct history_runs earlier;
    struct history_sightings at_startup;
    /* Wall-clock time of the last restore or fork; 0: none. Each restore raises it, whatever the clock says. A node that was left empty
     * learns it from the hellos of the other nodes, because it copies their old logs. Only core 0 changes this field. */
    _Atomic int64_t restored_ms;
    /* True if the directory was restored, forked or detected as a copy, and the node has not fully rejoined. Only core 0 changes this
     * field. */
    _Atomic bool is_on_copy;
};

void history_mark_write(struct wire_writer *w, struct history_mark mark);
struct history_mark history_mark_read(struct wire_reader *r);

/* Appends a run. If the list is full, forgets the oldest. */
void history_runs_add(struct history_runs *runs, struct history_mark last);
/* True if the runs prove that the directory never reached `mark`. */
bool history_runs_lack(const struct history_runs *runs, struct history_mark mark);

/* Returns the sighting of this directory, or the node's newest one if `directory` is NULL. Returns
 * NULL if there is none. */
const struct history_sighting *history_sighting_find(const struct history_sightings *all,
                                                     int32_t node, const struct uuid *directory);
/* Stores the sighting if its mark is saved and later than the known one, and then returns true. A full table drops its oldest entry. */
bool history_sightings_note(struct history_sightings *all, const struct history_sighting *s);
