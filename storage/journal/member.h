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

/* After so many I/O errors without a quiet minute between them, a journal takes nothing until the next startup. */
enum { JOURNAL_ERRORS_MAX = 16, JOURNAL_CAUSE_BYTES = 160 };

/* The state of the journal's files, as of the member's last news or last call that took the lock. Compared as bytes up to its last field. */
struct journal_view {
    uint64_t generation;    /* of the current file, or of the next one if there is none */
    uint64_t release_below; /* members should stop needing older generations; 0: no need */
    uint64_t bytes, used_bytes;
    size_t merged_bytes; /* memory in which the journal joins parts */
    size_t used_files, spare_files;
    bool is_wanted;   /* an entry was refused for lack of a file */
    bool is_draining; /* journal_is_draining() */
    bool has_gone;    /* files wait for their removal */
    bool is_removing;
    bool is_stuck; /* journal_declare_stuck() */
};

/* What happened to a member's parts, in the order of the fields. */
struct journal_news {
    bool is_written; /* the flying part is written; only if the member requested this news */
    bool is_durable; /* the flying part is synced */
    bool was_full;   /* its file was created on a full disk */
    enum err err;    /* the journal failed, and the remaining parts with it: call journal_drop() */
    uint32_t error_count; /* towards JOURNAL_ERRORS_MAX */
    bool is_first_error;  /* the journal had been working for a while: retry at once */
    char cause[JOURNAL_CAUSE_BYTES];
};

struct journal_member {
    struct shared_journal *shared;
    uint64_t bit; /* in the journal's sets of members */
    struct env_poller *home;
    const char *makes_way; /* path of a file to remove when the disk is full; NULL: none */

    /* Only the member's core changes these. */
    struct journal_buffer open, flying;
    struct journal_view view;
    uint64_t generation; /* no entry that is not durable yet goes into an older file */
    uint64_t pin;        /* UINT64_MAX: needs no file */
    uint64_t due_us;     /* when journal_group_begin() has work; UINT64_MAX: not before news */
    uint64_t parts_durable;
    size_t credit;        /* bytes, in whole blocks */
    size_t refused_bytes; /* credit that was refused in this turn; 0: none */
    size_t counted_bytes; /* of its buffers, as included in the journal's sum */
    size_t bypass_count;  /* journal_bypass_add() */
    bool busy;            /* `flying` is handed in */
    bool kept;            /* `flying` failed, and will be handed in again */
    bool is_queued;       /* it is woken when the group in flight ends */
    bool is_awaited;      /* the next group waits for its journal_hand_in() */
    bool sparing;         /* journal_sparing_set() */
    bool has_deletion;    /* an entry that deletes records was added; erasure.c clears it */
    bool has_garbage; /* it has recycled files, which may have to be removed; trash.c clears it */

    /* Any member changes these, with the journal's lock. */
    struct list_link link; /* shared_journal.waiting */
    uint64_t placed_in;    /* generation of the first file that got `flying`; 0: none yet */
    struct journal_news news;
    _Atomic bool has_news;
};

/* -- entries (credit.c) -- */

/* Is there room for an entry that can wait? That leaves some room for those that cannot. True holds until the end of the turn. */
bool journal_wants(struct journal_member *m, size_t payload);
/* ERR_LIMIT: no room, for lack of a free file or because the part is full; ERR_NOMEM. No entry was added then. */
enum err journal_add(struct journal_member *m, const struct journal_entry *entry);
/* Takes one of the blocks that are kept for SYNCED entries, for a log that begins to bypass the journal. False: none is left. */
bool journal_bypass_add(struct journal_member *m);
/* Returns the blocks that the member has beyond `count`. */
void journal_bypass_keep(struct journal_member *m, size_t count);
/* The memory of the member's buffers. That of the journal's own buffer counts for its first member. */
size_t journal_memory_bytes(const struct journal_member *m);
/* Frees the buffers if they are empty. True: there were some. */
bool journal_shrink(struct journal_member *m);

/* -- groups (group.c) -- */

struct journal_offer {
    bool is_allowed;    /* false: the member only reports that it has no part */
    bool is_copy;       /* the part has records from leaders, and none from clients */
    bool wants_written; /* requests journal_news.is_written */
};

/* Call at the end of a turn. True: the open part, or the kept one, is now `flying` and waits for the next group. */
bool journal_hand_in(struct journal_member *m, struct journal_offer offer);
/* If the next group is ready, makes `m` its writer and returns what to write. Otherwise NULL. */
struct journal_write *journal_group_begin(struct journal_member *m);
/* The writer calls these after journal_write(), if that news is wanted, and after journal_sync(). */
void journal_group_written(struct journal_member *m);
void journal_group_end(struct journal_member *m, const char *cause);
/* At shutdown, after shared_journal_stop(): ends the group of a writer whose core no longer runs. */
void journal_group_adopt(struct journal_member *m);

/* The first takes no lock. */
bool journal_has_news(const struct journal_member *m);
void journal_take_news(struct journal_member *m, struct journal_news *out);
/* After a failure: drops the open part, and the flying one unless `keep`. */
void journal_drop(struct journal_member *m, bool keep);
/* After a failed group, no other is written before each of its members has handed in a part or called one of these. The first says that
 * it has nothing to write. The second says that it found no room, and fails the members that wait. */
void journal_retry_needless(struct journal_member *m);
void journal_retry_impossible(struct journal_member *m, const char *cause);

/* -- files (shared_journal.c) -- */

/* The member's logs need no generation below `oldest`; UINT64_MAX: none at all. */
void journal_pin_set(struct journal_member *m, uint64_t oldest);
/* The member can never move its pin again, so the journal will fill up. All members see journal_view.is_stuck. */
void journal_declare_stuck(struct journal_member *m);
/* Requests all members to release the older files. */
void journal_want_room(struct journal_member *m);
/* New files are small while any member says that the disk is full. */
void journal_sparing_set(struct journal_member *m, bool sparing);
/* journal_retire_all() and journal_discard_spares(), with the lock. */
void journal_retire(struct journal_member *m);
void journal_free_spares(struct journal_member *m);
/* Returns when to erase a deletion of now: within `delay_us`, and together with the other members. */
uint64_t journal_erasure_due_us(struct journal_member *m, uint64_t delay_us);

/* For any other access to the files. The caller must not block before it unlocks. */
struct journal *journal_lock(struct journal_member *m);
void journal_unlock(struct journal_member *m);
