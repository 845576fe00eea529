/* storage/journal/shared_journal.h: one of a disk's journals, with the state that its members share. Terms: member.h.
 *
 * Members join and leave while no core runs. In between, `lock` protects everything that changes.
 */
#pragma once

#include "base/mutex.h"
#include "storage/journal/gather.h"
#include "storage/journal/member.h"

struct shared_journal {
    struct mutex lock;
    struct journal files;
    struct journal_view view;
    struct env_lane *lane; /* for writes and syncs; NULL after shared_journal_stop() */
    struct journal_member *members[JOURNAL_PARTS_MAX];
    uint32_t member_count;   /* that have joined */
    uint32_t finished_count; /* shared_journal_finish() */
    struct list waiting;     /* members whose part is handed in and in no group yet, oldest first */
    struct journal_buffer merged; /* a group of several parts */
    struct gather gather;

    /* Sets of members. */
    uint64_t present;       /* have not left */
    uint64_t handed_in;     /* are in `waiting` */
    uint64_t in_group;      /* have a part in the group in flight */
    uint64_t wants_written; /* journal_offer.wants_written of their last part */
    uint64_t queued;        /* have entries, and hand them in when the group in flight ends */
    uint64_t invited;       /* were queued, and may now hand in at any time */
    uint64_t owing;         /* had a part in a failed group, and none in a durable group since */
    uint64_t refused;       /* were refused credit since the last group began */
    uint64_t favored;       /* one of these may exceed the size of the next group */
    uint64_t sparing;       /* journal_sparing_set() */
    uint64_t to_wake;       /* journal_unlock() wakes these */
    /* Single members, or 0. */
    uint64_t writer;     /* of the newest group */
    uint64_t timekeeper; /* wakes up when the next group has waited long enough */
    uint64_t last_favored;

    size_t buffer_bytes, bypass_count; /* sums over the members */
    uint64_t paused_until_us;          /* after a lack of memory or room */
    uint64_t timer_us;                 /* when the timekeeper wakes up */
    uint64_t erasure_due_us;
    uint64_t error_us; /* time of the last I/O error */
    uint32_t error_count;
    uint64_t left_pin; /* the oldest pin of the members that have left */
    bool is_stuck;
};

/* The caller then calls journal_init() for j->files. ERR_NOMEM. */
enum err shared_journal_init(struct shared_journal *j, struct env *env);
/* B. Waits for the write or sync in flight. May be repeated. */
void shared_journal_stop(struct shared_journal *j);
/* B. After all members have left. */
void shared_journal_deinit(struct shared_journal *j);

void shared_journal_join(struct shared_journal *j, struct journal_member *m,
                         struct env_poller *home);
/* B. At shutdown, when the member's logs need nothing of the journal. The last member removes the files, unless another has left without
 * this call. */
enum err shared_journal_finish(struct journal_member *m);
/* After shared_journal_stop(). Frees the member's buffers. */
void shared_journal_leave(struct journal_member *m);

/* Any core: these members are about to be woken with appends, so the next group waits for them. */
void shared_journal_expect(struct shared_journal *j, uint64_t members);

/* -- with the lock -- */

/* These members have news. Those that must act on it also belong into j->to_wake. */
void shared_journal_notify(struct shared_journal *j, uint64_t members);
/* When the next group can begin; UINT64_MAX: not before something else happens. */
uint64_t group_due_us(const struct shared_journal *j);
/* Takes the member's part out of j->waiting, if it is there. */
void group_withdraw(struct journal_member *m);
/* Returns the member's credit. */
void credit_return(struct journal_member *m);
/* A group has begun, so there is credit again. */
void credit_renew(struct shared_journal *j);
/* Updates j->buffer_bytes. True: the member should free its `flying` buffer when that part is durable. */
bool credit_count_buffers(struct journal_member *m);

/* The first member of a set that is not empty. */
static inline struct journal_member *shared_journal_first(const struct shared_journal *j,
                                                          uint64_t members)
{
    return j->members[__builtin_ctzll(members)];
}
