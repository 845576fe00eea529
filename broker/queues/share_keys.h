/* broker/queues/share_keys.h: per-key ordering, as part of struct share_spans. No I/O and no clock.
 *
 * Normally one record of a key has a span. Later records of that key are deferred: the key remembers only the range of offsets in
 * which they lie, and caches the first few offsets. When the cache runs empty the key is "starved", and the leader searches the log:
 *
 *     from = share_keys_scan_begin();  share_keys_scan_found() for each record from there on;  share_keys_scan_end()
 *
 * One search fills the caches of all keys that it passes. So a key costs the same memory however many records wait for it.
 *
 * RUNS     A receive (share_receipt.h) may take several consecutive records of a key, each with its own span:
 *
 *     hide the key's available span;  share_key_open();  share_key_offer_next() or share_key_may_continue() ...;  share_key_close()
 *
 *          Afterwards only the key's first span can be AVAILABLE, and only while none of its spans is locked or hidden, and the end of
 *          every finished one is committed. The others that could be delivered are QUEUED.
 *
 * While share_spans.may_postpone is set, a key is "marked": each of its deferred records also has a bit in share_spans.postponed. The
 * bits identify the records exactly. So a marked key's range may include records that were already delivered under another order, and
 * its deferred records can be moved to the schedule at any time.
 */
#pragma once

#include "broker/queues/share_spans.h"

enum { SHARE_KEY_CACHE = 16, SHARE_KEY_SPANS_MAX = 10, SHARE_KEY_HASH_BITS = 62 };

/* The state of one record key. It exists while the key has a span or deferred records, or is in the list of freed keys. */
struct share_key {
    struct map_link link;
    uint64_t hash;
    struct share_span *spans; /* in offset order, linked by key_next; may be NULL */
    struct list_link freed, unsaved;
    struct ordered_node starved;
    int64_t freed_in; /* the save generation in which one of its spans was last finished */
    /* The deferred records are the cached offsets, and the key's records from scan_from to last. */
    int64_t *cache; /* SHARE_KEY_CACHE offsets; NULL until needed */
    int64_t scan_from, last;
    int64_t
        deferred; /* number of deferred records; used only for the lag, as the log or filter may change */
    uint64_t full_in; /* the number of the last search in which the cache overflowed */
    int cached;
    bool is_starved, is_marked, has_entry;
    bool may_expire; /* valid during one review in limits/oldest_jobs.c */
    bool is_open;    /* a receive is taking a run */
    bool had_run;    /* the last receive took more than one record */
    bool is_trimmed; /* a search began below the log start, so records may be missing */
};

/* Hashes a record key. The result is never 0. The function must not change, because hashes are stored. A collision only makes two keys
 * wait for each other. */
uint64_t share_key_hash(struct bytes key);

/* Returns the key's state, or NULL if the key has no unfinished record. */
struct share_key *share_key_find(const struct share_spans *s, uint64_t hash);
/* Finds or creates the key. If memory runs out, sets s->failed and returns NULL. */
struct share_key *share_key_get(struct share_spans *s, uint64_t hash);
/* Makes a single-record span block this key, which must have fewer than SHARE_KEY_SPANS_MAX spans. */
void share_key_block(struct share_spans *s, struct share_span *span, uint64_t hash);
/* Makes the record wait for its key. If the record's offset is not above all deferred records of the key, the record becomes available
 * instead. */
void share_key_defer(struct share_spans *s, struct share_key *key, int64_t offset);
/* Returns true if the postponed record at `offset` is one of the deferred records of the key `hash`. `hash` may be 0. */
bool share_key_has_deferred(const struct share_spans *s, uint64_t hash, int64_t offset);
/* Removes the first deferred record of a marked key, and its bit. May free the key. */
void share_key_remove_first(struct share_spans *s, struct share_key *key, int64_t offset);
/* Moves the deferred records of marked keys to the schedule. It stops early if too many changes are unsaved, and must then be called
 * again after the save. */
void share_keys_to_schedule(struct share_spans *s);
/* Returns a lower bound on the offsets of the key's deferred records. */
int64_t share_key_first(const struct share_key *key);
/* Sets the number of deferred records, and keeps the totals right. */
void share_key_set_deferred(struct share_spans *s, struct share_key *key, int64_t deferred);

/* Returns the number of the key's spans. `key` may be NULL. */
int share_key_span_count(const struct share_key *key);

/* Begins or continues a run. Until share_key_close(), the key's spans do not switch between AVAILABLE and QUEUED. */
void share_key_open(struct share_key *key);
/* Makes the next record of an open key available, if it is queued or its offset is cached. */
void share_key_offer_next(struct share_spans *s, struct share_key *key);
/* May a new record join the key's run, instead of being deferred? */
bool share_key_may_continue(const struct share_key *key);
/* Ends the run. An offered record that was not taken becomes queued. Does nothing if the key is not open. */
void share_key_close(struct share_spans *s, struct share_key *key);

/* Returns the offset at which to search; -1 if no key is starved. */
int64_t share_keys_scan_begin(struct share_spans *s);
/* Reports a deliverable record to the search that began at `from`. Returns false if the search can stop. */
bool share_keys_scan_found(struct share_spans *s, int64_t from, uint64_t hash, int64_t offset);
/* Ends a search that saw all records below `end`. Starved keys whose next record was found get an available span. */
void share_keys_scan_end(struct share_spans *s, int64_t end);

/* ---- for share_spans.c and share_format.c ---- */

/* Detaches a finished span from its key. The key's next record becomes available once that change is committed. */
void share_key_free(struct share_spans *s, struct share_span *span);
/* Makes each of the key's deliverable spans AVAILABLE or QUEUED. Call it after one of its spans has changed its state. */
void share_key_arrange(struct share_spans *s, struct share_key *key);
void share_keys_committed(struct share_spans *s);
void share_keys_loaded(struct share_spans *s);
void share_keys_truncate(struct share_spans *s, int64_t end);
/* The lowest deferred offset of the keys that have no span; INT64_MAX if there is none. */
int64_t share_keys_lowest(const struct share_spans *s);
void share_keys_deinit(struct share_spans *s);
