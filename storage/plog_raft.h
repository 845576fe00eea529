/* storage/plog_raft.h: the Raft view of a partition log: indexes, terms and the saved vote (struct raft_log in raft/raft.h).
 *
 * ENTRY    One batch. Internal entries (enum internal_kind) take no offset, and readers of plog.h never see them. A segment header
 *          is local to each replica and is not an entry.
 * INDEX    Identifies the boundary after an entry: the offset of the next record plus the number of internal entries before it.
 *          Index 0 is before the first entry. Compaction changes no index, but an emptied batch may then cover several entries.
 * TERM     The leader epoch of an entry's batch. Logs written before replication existed begin with epoch 0, which is treated as
 *          term 1 because Raft has no term 0. A replica's first own term must therefore exceed that of its last entry.
 * MEMORY   A log without internal entries pays only for one pointer.
 * OWNER    The log's core, as for plog.h. No function blocks.
 */
#pragma once

#include "storage/plog.h"

enum {
    PLOG_CONFIGURATION_BYTES_MAX = 1024, /* payload of an INTERNAL_CONFIGURATION */
    PLOG_INTERNAL_BYTES_MAX = 64 << 10,  /* payload of any other internal entry */
    PLOG_NOTE_BYTES_MAX = 64,
};

struct plog_bound {
    uint64_t index;
    int32_t term;
};

/* The index and term at which the oldest segment begins; {0, 0} if no segment was ever deleted. */
struct plog_bound plog_bound_first(const struct plog *l);
struct plog_bound plog_bound_last(const struct plog *l);
/* All entries up to this index are durable. */
uint64_t plog_durable_index(const struct plog *l);
/* Returns the term of the entry that covers `index`, or 0 if the index is not in the log. For the index of plog_bound_first(), returns
 * the term of the entry before it. */
int32_t plog_term_at(const struct plog *l, uint64_t index);
/* End of the newest run of entries whose term is <= term_max; the first boundary when there is none. */
struct plog_bound plog_run_end(const struct plog *l, int32_t term_max);
/* The offset of the first record after `index`. Converts a commit index to a high watermark. */
int64_t plog_offset_at(const struct plog *l, uint64_t index);

struct plog_internal {
    int kind; /* any enum internal_kind but the segment header */
    struct bytes payload;
    int32_t term;
    int64_t wall_ms;
};
/* Appends an internal entry. It takes no offset, so out->base_offset is the next record's offset and out->last_offset is one less.
 * A term start or a configuration is accepted although plog_has_room() is false, and then takes one chunk of the smallest size.
 * Returns the errors of plog_append(), or ERR_LIMIT if the payload is too large. */
enum err plog_append_internal(struct plog *l, const struct plog_internal *entry,
                              struct plog_appended *out);

/* Appends an entry that moves the log start on every replica that has it, also across restarts. `offset` must not exceed the high
 * watermark. plog_start() follows as soon as all records before `offset` are written here. */
enum err plog_append_start(struct plog *l, int64_t offset, int32_t term, int64_t wall_ms,
                           struct plog_appended *out);
/* Returns the highest log start that an entry or a snapshot has set, or 0 if it was forgotten in a restart. A truncation of that entry
 * does not lower it. */
int64_t plog_start_said(const struct plog *l);

struct plog_start_entry {
    int64_t offset; /* the log start that the entry sets */
    uint64_t index;
};
/* Returns the entry with the highest log start, which other replicas get by copying this log. Both fields are 0 if there is none, or if a
 * restart, a reset or a truncation has made it unknown. */
struct plog_start_entry plog_start_entry(const struct plog *l);
/* For an unreplicated log: appends an entry with the current log start if the segments hold records below it, and no known entry has it.
 * Does nothing unless plog_takes_internal_entries(). An urgent entry is accepted like a term start. Returns the errors of plog_append_internal(). */
enum err plog_record_start(struct plog *l, int32_t term, int64_t wall_ms, bool is_urgent);
/* Returns the ticket of the last move of the log start, for plog_is_durable(). */
uint64_t plog_start_ticket(const struct plog *l);

/* Appends another replica's entries unchanged, including internal and emptied batches. They must continue this log. `append_time_ms` is
 * the other replica's plog_stamp_at(); pass 0 to use the current time. The bytes are untrusted, so an invalid checksum, order, kind or
 * term returns ERR_MALFORMED. The other errors are those of plog_append(). On error nothing was appended. */
enum err plog_append_copy(struct plog *l, struct bytes batches, int64_t append_time_ms,
                          struct plog_appended *out);
/* Like plog_append_copy(), for entries that plog_has_room() has admitted in this same Raft step. The step's vote or truncation may
 * have used up that room since, so it is not required again. */
enum err plog_append_admitted_copy(struct plog *l, struct bytes batches, int64_t append_time_ms,
                                   struct plog_appended *out);

/* Truncates the log to this index, which must not be below the commit index. Producers that lose all their remembered batches are
 * forgotten (KIP-360). Returns ERR_USAGE if the index is inside an entry or has been compacted. Returns ERR_AGAIN if the index's file
 * position is not in memory. In that case, read the entries after the index (plog_read.entries) and call again. */
enum err plog_truncate_index(struct plog *l, uint64_t index, uint64_t *ticket);
/* True if corruption hides the end of the log: an unknown number of durable entries followed the last readable one. The log
 * refuses appends and keeps those bytes until plog_truncate_index() discards them. Truncating to the current last index does that. */
bool plog_end_is_hidden(const struct plog *l);
/* Makes the next entry begin a new segment, so that moving the log start there frees all older files. If corruption hides the end of the
 * log (plog_end_is_hidden()), discards that end. Returns the errors of plog_append(). */
enum err plog_start_segment(struct plog *l);
/* True if, at startup, the files ended before the durable end in the checkpoint, or after plog_mark_replaced(). The log still accepts
 * entries. Later startups report the loss again until an entry is appended. */
bool plog_end_was_lost(const struct plog *l);
/* The last leader epoch in that checkpoint, or -1 if no end was lost. Later startups report it until a record is appended. */
int32_t plog_lost_epoch(const struct plog *l);
/* True if the log is empty because its folder was removed (storage/recovery/witness.h). */
bool plog_folder_was_lost(const struct plog *l);
/* Blocks. Saves that the log has lost an end whose last leader epoch was at least `epoch`. On a full disk the store retries,
 * and the log refuses all entries with ERR_NOSPACE meanwhile. Any other error fails the log. */
void plog_save_lost_end(struct plog *l, int32_t epoch);
/* Blocks. Makes the closed log in `dir` open with a lost end, because its files are not the ones that it wrote. It must have a segment or a
 * checkpoint. This has no effect if its end is corrupt, or if a journal knows its end. Returns the errors of the disk. */
enum err plog_mark_replaced(struct env *env, const char *dir);
/* True if, at startup, a segment was missing although later ones existed. The next startup will not detect it again. */
bool plog_file_was_lost(const struct plog *l);

/* Sets the commit index. Later entries may still be truncated, so a segment that ends after it is kept even if the log start has
 * passed all its records: internal entries can follow the last committed record. Until this is called, only entries before the
 * log start are treated as committed. */
void plog_committed_set(struct plog *l, uint64_t index);

struct plog_entry_note {
    uint64_t index; /* index at the end of the entry */
    struct bytes payload;
};

/* Fills `out` with the newest configuration entries, newest first, and returns their number. They are known even if their segments are
 * deleted. The payloads are valid until the log changes. After a truncation only one may be left, and all earlier ones were committed. */
int plog_configurations(const struct plog *l, struct plog_entry_note out[2]);

/* Saves the log's note: a few bytes with the replica's term and vote. The note is durable once *ticket is, even in a log without records.
 * After an error in on_durable() the note may not be on disk, so set it again before relying on it. Returns ERR_LIMIT if the note is too
 * large or the journal is full; for a full journal, retry after the next on_durable(). Can also fail with ERR_IO, ERR_NOSPACE or
 * ERR_NOMEM. */
enum err plog_note_set(struct plog *l, struct bytes note, uint64_t *ticket);
/* Returns the newest note, durable or not, or empty bytes if there is none. Valid until the next plog_note_set(). */
struct bytes plog_note(const struct plog *l);
/* True if a note may have existed but cannot be read. The replica may have voted, so it must not take part in Raft any more,
 * unless it is the only replica. */
bool plog_note_lost(const struct plog *l);
/* True if a note must have existed: the log has entries after a configuration, which a replica accepts only with a durable note,
 * or all of the log's files were removed. */
bool plog_note_is_missing(const struct plog *l);

/* The start of a log, from which an empty follower can begin. The content of a Raft snapshot. */
struct plog_origin {
    int64_t offset; /* offset of the first record after `index` */
    uint64_t index;
    int32_t term;
    int64_t log_start; /* log start offset of the source log; may be greater than `offset` */
    struct bytes configuration; /* the configuration in force at `index`; empty: none */
    uint64_t configuration_index;
    struct bytes
        producers; /* producers_snapshot(), after the mirror entry in force if there is one */
};

/* Discards everything but the note, and restarts the log at `o`. The log start is o->offset, and becomes o->log_start when the log
 * gets there. The reset is atomic across a crash, includes the current note, and is durable once *ticket is. Until then
 * plog_durable_index() is 0. `o` comes from a peer, and ERR_MALFORMED is returned if it is invalid. The other errors are those of
 * plog_note_set(). */
enum err plog_reset(struct plog *l, const struct plog_origin *o, uint64_t *ticket);
/* True if a read found corruption that is not repaired yet. It is in the first entries after *index. */
bool plog_damage(const struct plog *l, uint64_t *index);
/* True if plog_scan() stopped at corruption that plog_repair() can fix. Corruption that hides the end of the log does not count. */
bool plog_scan_met_damage(const struct plog *l);
/* Locates the corruption at which plog_scan() stopped, and reports it through on_damage() as a read would. May be called repeatedly. */
void plog_look_for_damage(struct plog *l);
/* Overwrites the corrupt range with a peer's copy. `entries` must be complete, committed entries that start at the index from
 * plog_damage(). More entries make a fit more likely. The bytes are copied. on_damage() gets the result, which is ERR_NOT_FOUND if the
 * entries do not fit into the file. Returns ERR_NOMEM, or ERR_AGAIN if there is nothing to repair now. A later read finds any remaining
 * corruption. */
enum err plog_repair(struct plog *l, struct bytes entries);

/* Describes the start of this log, for a follower that must begin at plog_bound_first(). The producer state is appended to
 * `memory`. The configuration is valid until the log changes. Can fail with ERR_LIMIT or ERR_NOMEM. */
enum err plog_origin_get(struct plog *l, struct buf *memory, struct plog_origin *out);
