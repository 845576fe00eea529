/* storage/held_space.h: disk space that a store holds without needing it, and frees when the disk is full.
 *
 * Held space is preallocated segment space (bypass.c), journal files that can be flushed or are free already, and deleted
 * segments that wait for file.delete.delay.ms. Internal to storage. All functions run on the store's core.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

struct held_space {
    bool is_requested;  /* this store must free its held space in the next turn */
    bool is_requesting; /* this store's request is being passed around the other stores */
    bool
        others_hold; /* the last request found held space on another store, or has not returned yet */
    uint64_t short_until_us; /* until this time the store holds as little space as it can */
    /* Latest time until which appends wait for space instead of being refused; 0 if they are not waiting. */
    uint64_t reclaim_until_us;

    uint64_t free_bytes; /* free disk space at the last measurement; 0: not measured yet */
};

/* Returns how many bytes this log may preallocate now. Only a log that bypasses the journal preallocates. */
uint64_t held_space_allowance(const struct plog *l);

/* Call when a write of this store first finds the disk full. Its appends then wait while held space is freed. */
void held_space_begin_reclaim(struct store *s);
/* Requests all stores to free their held space. */
void held_space_request(struct store *s);
/* True if some store may still hold space that it could free. */
bool held_space_exists(const struct store *s);
/* Call when nothing is left to free. From then on appends are refused instead of waiting. */
void held_space_end_reclaim(struct store *s);
/* True while appends wait for held space to be freed. */
bool held_space_is_reclaiming(const struct store *s);
/* True if any core has found the disk full in the last few seconds. */
bool held_space_is_short(const struct store *s);
/* Returns how long to wait before retrying an operation that found the disk full. */
uint64_t held_space_retry_us(const struct store *s);
/* Frees the journal files, if their logs can be flushed. */
void held_space_release_journal(struct store *s);

/* Call at the beginning of each turn of the event loop. Frees held space if that was requested. */
void held_space_run(struct store *s);
/* Handles a finished job if it is a space request, from this store or another. Returns false for any other job. */
bool held_space_take_request(struct store *s, struct env_job *job);
/* Returns when held_space_run() next has work, or UINT64_MAX for never. */
uint64_t held_space_deadline_us(const struct store *s);
