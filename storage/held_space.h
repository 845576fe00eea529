/* storage/held_space.h: disk space that a store holds without needing it, and gives back when the disk is full.
 *
 * Held space is the preallocated end of a stream's segment, journal files that can be flushed or are free already, and deleted
 * segments that wait for file.delete.delay.ms. Internal to storage. All functions run on the store's core.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

struct held_space {
    bool is_requested;         /* to free what it holds, with the next turn */
    bool is_requesting;        /* its request is visiting the other stores */
    bool others_hold;          /* by its last request, or until that is back */
    uint64_t short_until_us;   /* until then it holds as little as it can */
    uint64_t reclaim_until_us; /* until then, at most, appends wait and are not refused; 0: no */
    uint64_t free_bytes;       /* of the file system at the last measurement; 0: none yet */
};

/* How many bytes a stream may preallocate now. */
uint64_t held_space_allowance(const struct plog *l);

/* A write of this store found the disk full for the first time. Its appends wait while held space is freed. */
void held_space_begin_reclaim(struct store *s);
/* Asks all stores to free what they hold. */
void held_space_request(struct store *s);
/* May any store still hold space? */
bool held_space_exists(const struct store *s);
/* Nothing is left to free: appends are refused from now on. */
void held_space_end_reclaim(struct store *s);
/* Do appends wait for held space to be freed? */
bool held_space_is_reclaiming(const struct store *s);
/* Was the disk full in the last seconds, on any core? */
bool held_space_is_short(const struct store *s);
/* The pause before something that found the disk full is tried again. */
uint64_t held_space_retry_us(const struct store *s);
/* Gives journal files back as far as that can succeed. */
void held_space_release_journal(struct store *s);

/* At the beginning of each turn: follows the requests. */
void held_space_run(struct store *s);
/* True: the event was another store's request, or its own that has come back. */
bool held_space_take_request(struct store *s, struct env_job *job);
/* When held_space_run() has something to do; UINT64_MAX for never. */
uint64_t held_space_deadline_us(const struct store *s);
