/* broker/queues/share_core.h: what the share groups of one core have in common: memory, caches and the list of leaders.
 *
 * It is created on first use, so a core without share groups pays one pointer. Everything runs on that core.
 */
#pragma once

#include "broker/core/core.h"

enum { SHARE_OPEN_BATCHES = 8, SHARE_SPARE_BUFFERS = 8 };

/* A saved position in the uncompressed records of a batch. */
struct share_mark {
    int32_t offset_delta; /* offset delta of the record at this position */
    int32_t index;
    size_t position;
};

/* A batch whose records were read recently (broker/queues/share_reader.h). */
struct share_open_batch {
    const void *log; /* identifies the log and is never dereferenced; NULL in an unused entry */
    int64_t base_offset;
    uint32_t crc;
    uint64_t used;
    struct buf unpacked; /* empty if the batch is not compressed */
    struct share_mark marks[2];
};

struct share_core {
    struct core *core;
    struct list leaders; /* list of struct share_leader */
    struct list unsaved; /* leaders that will save in this event loop iteration */
    struct message save; /* in the mailbox while is_save_posted */
    bool is_save_posted;
    struct list searches;  /* start offset lookups; broker/queues/share_start.c */
    uint64_t image_number; /* incremented for each new metadata image */

    /* The last result of share_core_pressure(), with the time and the core's usage then. */
    enum memory_pressure pressure;
    uint64_t pressure_us;
    size_t pressure_bytes;

    struct finished_surveyor *surveyor; /* limits/finished_segments.c; NULL until needed */
    struct list dead_letter_writes;     /* broker/queues/dead_letters.c */

    /* A review applies new metadata to all leaders. The timer enforces a pause between reviews. */
    uint64_t reviewed_image_number;
    struct timer review_timer;

    /* Both caches are emptied when they have not been used for a while. */
    struct share_open_batch batches[SHARE_OPEN_BATCHES];
    struct buf spare[SHARE_SPARE_BUFFERS];
    int spare_count;
    uint64_t uses, uses_seen;
    struct timer idle_timer;
};

/* Returns the core's share_core, creating it on first use. Returns NULL if out of memory, or if the node is shutting down. */
struct share_core *share_core_get(struct core *c);
/* Frees the core's share_core. All of its share_leaders must have been freed first. */
void share_core_free(struct core *c);

/* Like mailbox_send(), but does nothing if the node is shutting down. */
void share_post(struct core *c, int to, struct message *m);

/* The pressure on the node's MEMORY_QUEUES. When it is high, groups with many unfinished records get no new ones. When the memory is
 * full, all groups get only a few at a time. */
enum memory_pressure share_core_pressure(struct share_core *sc);
/* Returns false, and counts the refusal, if there is no memory for the state of one more group on a
 * partition. */
bool share_core_admits_group(struct share_core *sc);

/* Returns an empty buffer for the records of a reply. Buffers are reused, to avoid mapping fresh pages for each large reply. */
struct buf share_buffer_take(struct core *c);
/* Gives a buffer back for reuse, and takes ownership of its memory. The buffer may be a zeroed one. */
void share_buffer_give(struct core *c, struct buf *buffer);

/* Returns the cache entry of this batch. On a miss, it clears and reassigns the least recently used entry. */
struct share_open_batch *share_open_batch(struct share_core *sc, const void *log,
                                          int64_t base_offset, uint32_t crc);
