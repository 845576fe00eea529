/* tests/sim/sim_agreed.h: a leader's and a follower's log that must converge, with a model of each.
 *
 * MODEL    The entries with their bytes, the log start, and the log's note. Until a truncation or reset is durable, a crash may
 *          leave either state, so the previous model is kept until then.
 * WORK     One log leads and appends in its own terms. The other copies: it truncates entries that the leader does not have,
 *          or resets if the leader has deleted entries that it needs.
 */
#pragma once

#include "storage/plog_raft.h"
#include "tests/sim/sim_storage.h"

struct agreed_entry {
    uint64_t end; /* the Raft index at the entry's end */
    int64_t next_offset;
    int32_t term;
    bool configuration;
    size_t at, len; /* the entry's position in the model's bytes */
};

struct agreed_model {
    struct plog_bound first;
    int64_t first_offset;
    struct agreed_entry *entries;
    size_t count, cap;
    struct buf bytes;
    uint64_t acked; /* index that was reported durable */
};

struct agreed_log {
    struct storage_host *host;
    int log;
    struct agreed_model now, before; /* `before` is valid until before_ticket is durable */
    uint64_t before_ticket;          /* 0: already durable */
    int64_t note, note_acked;        /* a counter, stored as text in the log's note */
    uint64_t note_ticket;
};

struct agreed_pair {
    struct agreed_log logs[2];
    int leader;
    int32_t term;       /* the highest term of both logs */
    uint64_t committed; /* the highest index that has been durable in both logs */
    int32_t sequence;
};

void agreed_init(struct agreed_pair *p, struct storage_host *h, const int logs[2]);
void agreed_deinit(struct agreed_pair *p);
/* Runs one random operation. Expected storage errors are ignored. */
void agreed_step(struct agreed_pair *p);
/* Call after a restart. Checks that each log matches one of its allowed models. */
void agreed_reopened(struct agreed_pair *p);
/* Lets the follower catch up, and checks that the logs are equal. Returns false if the machine crashed. */
bool agreed_catch_up(struct agreed_pair *p);
