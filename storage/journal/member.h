/* storage/journal/member.h: a store's side of the journal that it shares with other stores of its disk. Internal to storage.
 *
 * MEMBER   A store that writes to a journal. All functions run on its core.
 * PART     The entries of one member in one group. A member has one part in flight (`flying`) while the next collects (`open`).
 * WRITER   The member that finds the next group ready runs its write and sync, for all members.
 * CREDIT   Room in the journal that a member has borrowed for its open part. Entries within the credit touch nothing shared.
 * PIN      The oldest generation that a member may still need. A file is recycled when it is older than all pins.
 * NEWS     What other members have changed. The member is woken if it has to act, and calls journal_take_news().
 *
 *     journal_add() -> journal_hand_in() -> journal_group_begin() -> journal_group_end() -> journal_take_news()
 *     each member      each member          the writer               the writer             each member
 */
#pragma once

#include "storage/journal/journal.h"

struct shared_journal;

/* After JOURNAL_ERRORS_MAX I/O errors without a quiet minute between them, a journal refuses writes until the next startup. */
enum { JOURNAL_ERRORS_MAX = 16, JOURNAL_CAUSE_BYTES = 160 };

/* A member's copy of the state of the journal files, updated whenever the member releases the lock. Views are
 * compared with memcmp(), up to the end of the last field. */
struct journal_view {
    /* Generation of the current file, or of the next file if none is current. */
    uint64_t generation;
    /* Members should release the generations below this; 0 if none need be released. */
    uint64_t release_below;
    uint64_t bytes, used_bytes;
    size_t merged_bytes; /* memory in which the journal joins parts */
    size_t used_files, spare_files;
    bool is_wanted;   /* an entry was refused for lack of a file */
    bool is_draining; /* result of journal_is_draining() */
    bool has_gone;    /* files wait for their removal */
    bool is_removing;
    bool is_stuck; /* set by journal_declare_stuck() */
};

/* What happened to a member's parts, in the order of the fields. */
struct journal_news {
    /* The part in flight is written; set only if the member requested this notification. */
    bool is_written;
    bool is_durable; /* the part in flight is synced */
    bool was_full;   /* the journal or another member found the disk full */
    enum err err; /* if set, the journal and the remaining parts have failed; call journal_drop() */
    uint32_t error_count; /* errors that count towards JOURNAL_ERRORS_MAX */
    bool is_first_error;  /* the journal had been working for a while: retry at once */
    char cause[JOURNAL_CAUSE_BYTES];
};

struct journal_member {
    struct shared_journal *shared;
    uint64_t bit; /* this member's bit in the journal's member masks */
    struct env_poller *home;
    const char *makes_way; /* path of a file to remove when the disk is full; NULL: none */

    /* Only the member's core changes these. */
    struct journal_buffer open, flying;
    struct journal_view view;
    /* Oldest file generation that can receive the member's entries that are not durable yet. */
    uint64_t generation;
    uint64_t pin; /* oldest generation that the member needs, or UINT64_MAX for none */
    /* When journal_group_begin() next has work; UINT64_MAX until the member is notified. */
    uint64_t due_us;
    uint64_t parts_durable;
    size_t credit;        /* bytes, in whole blocks */
    size_t refused_bytes; /* credit that was refused in this turn; 0: none */
    size_t counted_bytes; /* this member's share of shared_journal.buffer_bytes */
    size_t bypass_count;  /* blocks reserved with journal_bypass_add() */
    bool busy;            /* `flying` has been submitted */
    bool kept;            /* `flying` failed, and will be submitted again */
    bool is_queued;       /* the member is woken when the group in flight ends */
    bool is_awaited;      /* the next group waits for this member's journal_hand_in() */
    bool sparing;         /* set by journal_sparing_set() */
    bool has_deletion;    /* an entry that deletes records was added; erasure.c clears it */
    /* The member has recycled files that may need removal; trash.c clears this flag. */
    bool has_garbage;

    /* Any member may change these fields while it holds the journal's lock. */
    struct list_link link; /* shared_journal.waiting */
    uint64_t placed_in;    /* generation of the first file that got `flying`; 0: none yet */
    struct journal_news news;
    _Atomic bool has_news;
};

/* -- entries (credit.c) -- */

/* Returns true if there is room for a non-urgent entry with this payload size. Some room is kept for urgent
 * entries. A true result stays valid until the end of this turn of the event loop. */
bool journal_wants(struct journal_member *m, size_t payload);
/* Adds an entry to the open part. Returns ERR_LIMIT if the part is full or no journal file has room. Can also fail
 * with ERR_NOMEM. On error nothing is added. */
enum err journal_add(struct journal_member *m, const struct journal_entry *entry);
/* Takes one of the blocks that are kept for SYNCED entries, for a log that begins to bypass the journal. Returns
 * false if no block is left. */
bool journal_bypass_add(struct journal_member *m);
/* Releases all but `count` of the blocks that the member took with journal_bypass_add(). */
void journal_bypass_keep(struct journal_member *m, size_t count);
/* Returns the size of the member's buffers. For the first member, the result includes the journal's shared buffer. */
size_t journal_memory_bytes(const struct journal_member *m);
/* Frees the member's buffers if they are empty. Returns true if any were freed. */
bool journal_shrink(struct journal_member *m);

/* -- groups (group.c) -- */

struct journal_offer {
    bool is_allowed;    /* if false, the member only reports that it has no part to submit */
    bool is_copy;       /* the part has records from leaders, and none from clients */
    bool wants_written; /* requests journal_news.is_written */
};

/* Submits the open part, or a failed part that was kept for a retry. Call at the end of each turn of the event
 * loop. Returns true if that part is now `flying` and waits for the next group. */
bool journal_hand_in(struct journal_member *m, struct journal_offer offer);
/* If the next group is ready, makes `m` its writer and returns what to write. Otherwise returns NULL. */
struct journal_write *journal_group_begin(struct journal_member *m);
/* The writer calls journal_group_written() after journal_write(), if a member requested that notification. It
 * calls journal_group_end() after journal_sync(). */
void journal_group_written(struct journal_member *m);
void journal_group_end(struct journal_member *m, const char *cause);
/* At shutdown, after shared_journal_stop(): ends the group of a writer whose core no longer runs. */
void journal_group_adopt(struct journal_member *m);

/* Returns true if the member should call journal_take_news(). Takes no lock. */
bool journal_has_news(const struct journal_member *m);
void journal_take_news(struct journal_member *m, struct journal_news *out);
/* Call after a failure. Drops the open part, and also the part in flight unless `keep` is set. */
void journal_drop(struct journal_member *m, bool keep);
/* After a group has failed, the journal waits until each member of that group has submitted a part or called one
 * of these functions. journal_retry_needless() reports that the member has nothing to write.
 * journal_retry_impossible() reports that the member found no room, and fails the waiting members. */
void journal_retry_needless(struct journal_member *m);
void journal_retry_impossible(struct journal_member *m, const char *cause);
/* The member has no room to flush. The others get journal_news.was_full. */
void journal_declare_full(struct journal_member *m);

/* -- files (shared_journal.c) -- */

/* Declares that the member's logs need no file generation below `oldest`. Pass UINT64_MAX if they need no file. */
void journal_pin_set(struct journal_member *m, uint64_t oldest);
/* Declares that the member can never move its pin again, so the journal will fill up. All members see journal_view.is_stuck. */
void journal_declare_stuck(struct journal_member *m);
/* Requests all members to release the older files. */
void journal_want_room(struct journal_member *m);
/* New files are small while any member says that the disk is full. */
void journal_sparing_set(struct journal_member *m, bool sparing);
/* These functions take the lock and call journal_retire_all() and journal_discard_spares(), respectively. */
void journal_retire(struct journal_member *m);
void journal_free_spares(struct journal_member *m);
/* Returns when to erase records that were just deleted. The time is within `delay_us`, and is shared with the other members. */
uint64_t journal_erasure_due_us(struct journal_member *m, uint64_t delay_us);

/* Locks the journal and returns its files for direct access. The caller must not block before journal_unlock(). */
struct journal *journal_lock(struct journal_member *m);
void journal_unlock(struct journal_member *m);
