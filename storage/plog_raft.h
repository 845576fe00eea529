/* storage/plog_raft.h: a log that replicas agree on: the same log, counted as Raft counts (raft/raft.h, struct raft_log).
 *
 * ENTRY    One batch. A log has internal ones (enum internal_kind), which take no offset and which no reader of plog.h sees.
 *          A segment's header is each replica's own and is no entry.
 * INDEX    Of the boundary behind an entry: the offset of the next record + the internal entries before it. 0: the boundary
 *          before the first entry. Compaction changes no index, but an emptied batch may cover several entries then.
 * TERM     The leader epoch of an entry's batch. Logs from before there were replicas begin with epoch 0; Raft has no such
 *          term, so here these entries are of term 1. A replica's first own term must therefore be larger than that of the
 *          last entry it finds.
 * MEMORY   A log without internal entries has a pointer more, and nothing else.
 * OWNER    The log's core, as for plog.h. All functions answer at once, from memory.
 */
#pragma once

#include "storage/plog.h"

enum {
    PLOG_CONFIGURATION_BYTES_MAX = 1024, /* payload of an INTERNAL_CONFIGURATION */
    PLOG_INTERNAL_BYTES_MAX = 64 << 10,  /* of any other */
    PLOG_NOTE_BYTES_MAX = 64,
};

struct plog_bound {
    uint64_t index;
    int32_t term;
};

/* The boundary at which the kept files begin; {0, 0} for a log from its beginning. */
struct plog_bound plog_bound_first(const struct plog *l);
struct plog_bound plog_bound_last(const struct plog *l);
/* All entries up to this boundary are on disk. */
uint64_t plog_durable_index(const struct plog *l);
/* Of the entry that covers `index`; of the first boundary the term before it. 0: not in the log. */
int32_t plog_term_at(const struct plog *l, uint64_t index);
/* End of the newest run of entries whose term is <= term_max; the first boundary when there is none. */
struct plog_bound plog_run_end(const struct plog *l, int32_t term_max);
/* The offset that follows the boundary `index`: what a commit index means for consumers. */
int64_t plog_offset_at(const struct plog *l, uint64_t index);

struct plog_internal {
    int kind; /* INTERNAL_TERM_START, INTERNAL_CONFIGURATION, INTERNAL_LOG_START */
    struct bytes payload;
    int32_t term;
    int64_t wall_ms;
};
/* Appends an internal entry. Errors as plog_append(); ERR_LIMIT also for a payload past the maximum. `out` names the next
 * offset as base_offset, and the one before it as last_offset. */
enum err plog_append_internal(struct plog *l, const struct plog_internal *entry,
                              struct plog_appended *out);

/* Appends an entry that says where the log begins from now on: on every replica that has the entry, and after every start. It
 * must not lie past what is committed. plog_start() follows as soon as all before `offset` is written here. */
enum err plog_append_start(struct plog *l, int64_t offset, int32_t term, int64_t wall_ms,
                           struct plog_appended *out);
/* What the newest of these says; 0: none, or it was forgotten with a start. */
int64_t plog_start_said(const struct plog *l);

/* Appends entries of another replica as they stand in its log, internal ones among them, and batches that compaction emptied.
 * They follow the end of this one. They may be a peer's bytes: ERR_MALFORMED for a checksum, an order, a kind or a term that
 * cannot be. Other errors as plog_append(). On error nothing happened. `append_time_ms` is the other replica's
 * plog_stamp_at(); 0: unknown, they count as appended now. */
enum err plog_append_copy(struct plog *l, struct bytes batches, int64_t append_time_ms,
                          struct plog_appended *out);

/* The end goes back to this boundary, which must not be below what is committed. ERR_AGAIN: where it is in the files is not
 * known at once: read what follows it (plog_read.entries), then call again. ERR_USAGE: no boundary, or compacted.
 * Producers that lose all their remembered batches are forgotten (KIP-360). */
enum err plog_truncate_index(struct plog *l, uint64_t index, uint64_t *ticket);
/* Damage hides what followed the last entry that is known: it was durable, and how far it went cannot be told. Until
 * plog_truncate_index() gives it up, also at the index where the log ends now, the log takes no entries, and the hidden bytes
 * stay in the file. */
bool plog_end_is_hidden(const struct plog *l);
/* Gives up a hidden end, and makes the next entry begin a segment, so that a log start there frees all older files. Errors as
 * plog_append(). */
enum err plog_start_segment(struct plog *l);
/* When it was opened, its files ended before what its checkpoint calls durable. It takes entries all the same. */
bool plog_end_was_lost(const struct plog *l);
/* When it was opened, a segment was missing and later ones were there. The next start does not know of it. */
bool plog_file_was_lost(const struct plog *l);

/* What follows this boundary may still be cut off: a file that ends behind it stays, though the log start has passed all of its
 * records. Internal entries can follow the last record that is committed. Until it is set, only what lies before the log start
 * counts as committed. */
void plog_committed_set(struct plog *l, uint64_t index);

struct plog_entry_note {
    uint64_t index; /* of the boundary behind the entry */
    struct bytes payload;
};

/* The newest configuration entries, newest first, also when the files that held them are gone; how many. Views, valid
 * until the log changes. After a cut there may be only one: the entries before it were committed. */
int plog_configurations(const struct plog *l, struct plog_entry_note out[2]);

/* A few bytes that must not be lost: the term and vote of the replica. Durable with the ticket. A log without records keeps
 * them, too. After an error of on_durable() it is not known whether they are on disk: set them again before they count.
 * ERR_LIMIT: too many bytes, or the journal is full: try after the next durable event. ERR_IO, ERR_NOSPACE, ERR_NOMEM. */
enum err plog_note_set(struct plog *l, struct bytes note, uint64_t *ticket);
/* The newest, durable or not; empty: none. A view, valid until the next one. */
struct bytes plog_note(const struct plog *l);
/* True: the disk does not give back what may have been one. Such a replica may have voted, and must not take part any more
 * unless it is alone. */
bool plog_note_lost(const struct plog *l);
/* It has none, but entries behind a configuration: a replica takes those only when its note is durable. Or all of its
 * files were removed. */
bool plog_note_is_missing(const struct plog *l);

/* Where a log begins, for a replica that has nothing before it. */
struct plog_origin {
    int64_t offset; /* of the boundary `index` */
    uint64_t index;
    int32_t term;
    int64_t log_start;          /* of the log it was taken from; may lie behind `offset` */
    struct bytes configuration; /* in force at the boundary; empty: none */
    uint64_t configuration_index;
    struct bytes producers; /* producers_snapshot() */
};

/* Throws away everything but the note, and begins there. Log start is `offset`, and o->log_start when the log has got there.
 * On disk with the ticket: after a crash all of it is there, with the note of that moment, or nothing of it; until
 * then plog_durable_index() is 0. ERR_MALFORMED: no log begins so (a peer's bytes). Other errors as plog_note_set(). */
enum err plog_reset(struct plog *l, const struct plog_origin *o, uint64_t *ticket);
/* Where a read has met damage in the files; false: nowhere, or it was mended. It is in the first entries behind `index`. */
bool plog_damage(const struct plog *l, uint64_t *index);
/* Did plog_scan() end at bytes that plog_repair() can replace? Not where the end of the log is hidden. */
bool plog_scan_met_damage(const struct plog *l);
/* Looks for that damage as if a read had met it: on_damage() tells. May be called again. */
void plog_look_for_damage(struct plog *l);
/* Puts a peer's bytes in place of the damaged ones: whole entries from that boundary on, committed ones only, the more the
 * better. They are copied; the configuration's on_damage() tells the end: ERR_NOT_FOUND, they do not fit there. ERR_AGAIN:
 * there is nothing to mend now, and a read will tell if there still is damage; ERR_NOMEM. */
enum err plog_repair(struct plog *l, struct bytes entries);

/* Of this log, for a follower that is to begin at plog_bound_first(). `memory` gets the producers and nothing else; the
 * configuration is a view, valid until the log changes. ERR_LIMIT, ERR_NOMEM. */
enum err plog_origin_get(struct plog *l, struct buf *memory, struct plog_origin *out);
