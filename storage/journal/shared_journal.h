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
    uint32_t member_count;   /* number of members that have joined */
    uint32_t finished_count; /* members that have called shared_journal_finish() */
    struct list waiting;     /* members whose part is handed in and in no group yet, oldest first */
    struct journal_buffer merged; /* buffer in which several parts are joined into a group */
    struct gather gather;

    /* Bit masks of members. */
    uint64_t present;       /* members that have not left */
    uint64_t handed_in;     /* members in `waiting` */
    uint64_t in_group;      /* members with a part in the group in flight */
    uint64_t wants_written; /* members whose last part had journal_offer.wants_written */
    uint64_t queued;        /* members that submit entries when the group in flight ends */
    uint64_t invited;       /* members that were queued, and may now submit at any time */
    uint64_t owing;         /* members of a failed group that have had no durable part since */
    uint64_t refused;       /* members that were refused credit since the last group began */
    uint64_t favored;       /* one of these members may exceed the next group's size limit */
    uint64_t sparing;       /* members that report a full disk (journal_sparing_set()) */
    uint64_t to_wake;       /* members that journal_unlock() will wake */
    /* Each of these masks has the bit of one member, or is 0. */
    uint64_t writer;     /* the member that writes the newest group */
    uint64_t timekeeper; /* the member whose timer ends the wait for the next group */
    uint64_t last_favored;

    size_t buffer_bytes, bypass_count; /* sums over the members */
    uint64_t paused_until_us; /* after a lack of memory or room, no group begins before this time */
    uint64_t timer_us;        /* when the timekeeper wakes up */
    uint64_t erasure_due_us;
    uint64_t error_us; /* time of the last I/O error */
    uint32_t error_count;
    uint64_t left_pin; /* the oldest pin of the members that have left */
    bool is_stuck;
};

/* Afterwards the caller must call journal_init() for j->files. Can fail with ERR_NOMEM. */
enum err shared_journal_init(struct shared_journal *j, struct env *env);
/* Blocks until the write or sync in flight has ended. May be called repeatedly. */
void shared_journal_stop(struct shared_journal *j);
/* Blocks. Call after all members have left. */
void shared_journal_deinit(struct shared_journal *j);

void shared_journal_join(struct shared_journal *j, struct journal_member *m,
                         struct env_poller *home);
/* Blocks. Call at shutdown, once the member's logs no longer need the journal. The last member removes the files,
 * unless another member has left without this call. */
enum err shared_journal_finish(struct journal_member *m);
/* Frees the member's buffers. Call after shared_journal_stop(). */
void shared_journal_leave(struct journal_member *m);

/* Makes the next group wait for these members, which are about to receive appends. Any core may call this. */
void shared_journal_expect(struct shared_journal *j, uint64_t members);

/* -- functions that require the lock -- */

/* Like journal_unlock(), but faster. Since it took the lock, the caller must not have raised a pin, or added, resized, retired or removed
 * a file. */
void journal_unlock_same_files(struct journal_member *m);
/* Sets has_news for these members without waking them. To wake a member, also add it to j->to_wake. */
void shared_journal_notify(struct shared_journal *j, uint64_t members);
/* Returns when the next group can begin, or UINT64_MAX if the group must wait for another event. */
uint64_t group_due_us(const struct shared_journal *j);
/* Takes the member's part out of j->waiting, if it is there. */
void group_withdraw(struct journal_member *m);
/* Gives the member's reserved room back to the journal. */
void credit_return(struct journal_member *m);
/* Call when a group has begun. Wakes the members that were refused room, so that they try again. */
void credit_renew(struct shared_journal *j);
/* Updates j->buffer_bytes. Returns true if the member should free its `flying` buffer when that part is durable. */
bool credit_count_buffers(struct journal_member *m);

/* The first member of a set that is not empty. */
static inline struct journal_member *shared_journal_first(const struct shared_journal *j,
                                                          uint64_t members)
{
    return j->members[__builtin_ctzll(members)];
}
