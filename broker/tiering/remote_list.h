/* broker/tiering/remote_list.h: a partition's objects in memory, and how they and the partition's state are stored in its durable map.
 *
 * Entries are in offset order and do not overlap. A hole between two of them means lost records. Each entry has a sequence number, and
 * the map stores REMOTE_PAGE_ENTRIES consecutive ones in a page. A stored entry counts only if its number is below
 * remote_state.sequence, so a page may be written before the state. No I/O; not thread-safe.
 */
#pragma once

#include "broker/tiering/remote_manifest.h"

enum {
    REMOTE_PAGE_ENTRIES = 16,
    REMOTE_PAGE_BYTES_MAX = 8 + REMOTE_PAGE_ENTRIES * REMOTE_ENTRY_BYTES,
    REMOTE_STATE_BYTES = 64 + REMOTE_RANGE_BYTES + 8,
    REMOTE_STATE_EXTENDED_BYTES = REMOTE_STATE_BYTES + 48,
    REMOTE_STATE_KEY = 0,
};

#define REMOTE_NO_SWEEP        INT64_MAX
#define REMOTE_SWEEP_MANIFESTS (INT64_MAX - 1)

struct remote_state {
    struct remote_range range;
    uint64_t sequence; /* the sequence number of the next entry */
    int64_t revision;  /* no manifest of this cluster has a higher revision */
    /* The newest manifest that is known to exist. Its revision is 0 if there is none. */
    struct remote_published {
        struct remote_manifest_name name;
        int64_t start, end;
        uint32_t topic_crc;
    } published;
    int64_t cleaned_start; /* the objects that end at or before this offset are deleted */
    /* The intention: old manifests, and unreferenced objects that begin at or after this offset, may exist. */
    int64_t sweep_from;
    bool is_taken; /* the owner file named another cluster; a reclaim clears this */

    /* The rest, and range.closed_end, are stored only from feature level 5 on. */
    int32_t reclaim_term, accepted_term; /* the folder record's terms that have been applied */
    struct remote_warnings {
        int64_t other_end; /* the end offset of a conflicting history; 0: none */
        uint32_t other_history;
        uint32_t old_topic_crc; /* retention is paused while the settings have this checksum */
    } warnings;
    /* The latest events that could make the log old, and after which a leader has compared it with the bucket. */
    struct remote_recoveries {
        int64_t restored_ms;  /* wall-clock time of `weir cluster restore` */
        int32_t forced_term;  /* the term of the latest forced recovery */
        uint32_t quorum_term; /* the term of the latest quorum rebuild */
    } checked;
};

void remote_state_put(const struct remote_state *s, uint8_t out[REMOTE_STATE_BYTES]);
/* The format of feature level 5. */
void remote_state_put_extended(const struct remote_state *s,
                               uint8_t out[REMOTE_STATE_EXTENDED_BYTES]);
/* ERR_CORRUPT, or ERR_UNSUPPORTED for a newer format. */
enum err remote_state_read(struct bytes value, struct remote_state *out);

/* A zeroed struct is an empty list. */
struct remote_list {
    struct remote_entry *at; /* at[0] to at[count - 1] */
    size_t count;
    uint64_t first_sequence;
    uint64_t data_bytes;         /* the sum over all entries */
    int64_t offsets;             /* the number of offsets in all entries */
    struct remote_entry *memory; /* private, like `cap` */
    size_t cap;
};

void remote_list_deinit(struct remote_list *l);
/* The entry must not begin before the end of the last one. ERR_NOMEM. */
enum err remote_list_add(struct remote_list *l, const struct remote_entry *e);
void remote_list_replace(struct remote_list *l, size_t i, const struct remote_entry *e);
/* Removes the entries that end at or before `start`. */
void remote_list_remove_before(struct remote_list *l, int64_t start);
/* Removes the offsets from `end` on. An entry that contains `end` is shortened. */
void remote_list_truncate(struct remote_list *l, int64_t end);
/* Returns the first entry that ends after `offset`, or l->count. */
size_t remote_list_find(const struct remote_list *l, int64_t offset);
/* Returns true if the list has this object, and not just another upload of the same offsets. */
bool remote_list_has(const struct remote_list *l, const struct remote_entry *e);
/* The number of offsets of the range that no entry covers. The list must have no entry outside the range. */
int64_t remote_list_missing(const struct remote_list *l, const struct remote_range *range);

/* The map's key for the page with this entry. */
static inline uint64_t remote_page_key(uint64_t sequence)
{
    return 1 + sequence / REMOTE_PAGE_ENTRIES;
}

/* Encodes the entries of a page, of which there must be at least one. */
struct bytes remote_page_put(const struct remote_list *l, uint64_t key,
                             uint8_t room[REMOTE_PAGE_BYTES_MAX]);

/* Collects the pages of a map, which arrive in any order. Initialize `bytes` with buf_init(). */
struct remote_pages {
    struct buf bytes;
    uint64_t key_min, key_max; /* 0 if there is no page */
};

/* ERR_CORRUPT, ERR_NOMEM or ERR_LIMIT. */
enum err remote_pages_add(struct remote_pages *pages, uint64_t key, struct bytes value);
/* Fills the empty list with the entries that the state includes. ERR_NOMEM, or ERR_CORRUPT if they do not match the state. */
enum err remote_list_load(struct remote_list *l, struct remote_pages *pages,
                          const struct remote_state *s);
