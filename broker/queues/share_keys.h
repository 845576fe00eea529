/* broker/queues/share_keys.h: per-key ordering, as part of struct share_spans. No I/O and no clock.
 *
 * At most one record of a key has a span. Later records of that key are deferred: the key remembers only the range of offsets in
 * which they lie, and caches the first few. When the cache runs empty the key is starved, and the leader searches the log:
 *
 *     from = share_keys_scan_begin();  share_keys_scan_found() for each record from there on;  share_keys_scan_end()
 *
 * One search fills the caches of all keys that it passes. So a key costs the same memory however many records wait for it.
 *
 * While may_postpone is set, a key is "marked": its deferred records also have their bit in `postponed`. Its range may then
 * include records that were delivered under another order, and its records can be moved to the schedule at any time.
 */
#pragma once

#include "broker/queues/share_spans.h"

enum { SHARE_KEY_CACHE = 16, SHARE_KEY_HASH_BITS = 62 };

/* Exists while it has a span or deferred records, or is in the list of freed keys. */
struct share_key {
    struct map_link link;
    uint64_t hash;
    struct list_link freed, unsaved;
    struct ordered_node starved;
    int64_t freed_in; /* the save generation in which its span was finished */
    /* The deferred records are the cached offsets, and the key's records from scan_from to last. */
    int64_t *cache; /* SHARE_KEY_CACHE offsets; NULL until needed */
    int64_t scan_from, last;
    int64_t
        deferred; /* their number; only for the lag, because the log or the filter may have changed */
    uint64_t full_in; /* the search in which the cache overflowed */
    int cached;
    bool has_span, is_starved, is_marked, has_entry;
    bool is_trimmed; /* a search began below the log start, so records may be missing */
};

/* Never 0. It is stored, so it must not change. A collision only makes two keys wait for each other. */
uint64_t share_key_hash(struct bytes key);

/* NULL: no record of this key is unfinished. */
struct share_key *share_key_find(const struct share_spans *s, uint64_t hash);
/* Finds or creates the key. If memory runs out, sets s->failed and returns NULL. */
struct share_key *share_key_get(struct share_spans *s, uint64_t hash);
/* Makes a single-record span block this key, which must have no other span. */
void share_key_block(struct share_spans *s, struct share_span *span, uint64_t hash);
/* Makes the record wait for its key. If its offset is not above the key's deferred records, it becomes available instead. */
void share_key_defer(struct share_spans *s, struct share_key *key, int64_t offset);
/* Is this postponed record one that its key has deferred? `hash` may be 0. */
bool share_key_has_deferred(const struct share_spans *s, uint64_t hash, int64_t offset);
/* Moves the deferred records of marked keys to the schedule. It stops when too much is unsaved; call it again after the save. */
void share_keys_to_schedule(struct share_spans *s);
/* No deferred record of the key is below this offset. */
int64_t share_key_first(const struct share_key *key);
/* Sets the number of deferred records, and keeps the totals right. */
void share_key_set_deferred(struct share_spans *s, struct share_key *key, int64_t deferred);

/* Returns the offset at which to search; -1 if no key is starved. */
int64_t share_keys_scan_begin(struct share_spans *s);
/* Reports a deliverable record to the search that began at `from`. Returns false if the search can stop. */
bool share_keys_scan_found(struct share_spans *s, int64_t from, uint64_t hash, int64_t offset);
/* Ends a search that saw all records below `end`. Starved keys whose next record was found get an available span. */
void share_keys_scan_end(struct share_spans *s, int64_t end);

/* ---- for share_spans.c and share_format.c ---- */

/* Call it when the key's span is finished. The key's next record becomes available once that is committed. */
void share_key_free(struct share_spans *s, struct share_key *key);
void share_keys_committed(struct share_spans *s);
void share_keys_loaded(struct share_spans *s);
void share_keys_truncate(struct share_spans *s, int64_t end);
/* The lowest deferred offset of the keys that have no span; INT64_MAX if there is none. */
int64_t share_keys_lowest(const struct share_spans *s);
void share_keys_deinit(struct share_spans *s);
