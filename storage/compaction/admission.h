/* storage/compaction/admission.h: decides which stores may begin a pass of compaction, by the memory of the node. Internal to storage.
 *
 * A pass with a small key map would have to be repeated, and each pass rewrites the log. So a pass waits until it can have all the
 * memory that it needs, and the number of passes does not depend on how many cores compact. Functions run on the store's core.
 */
#pragma once

#include "base/list.h"
#include "base/mutex.h"

struct store;

/* Shared by the stores of a disk. */
struct compaction_admission {
    struct mutex lock;
    struct list queue; /* struct compaction_claim, oldest first */
    uint32_t passes;   /* number of running compaction passes */
    size_t bytes;      /* memory granted to the running passes */
};

/* A store's request for memory: a place in the queue, or a grant. The admission lock also guards the place in the queue. */
struct compaction_claim {
    struct list_link link;
    uint64_t asked_us;
    size_t bytes;
};

void compaction_admission_init(struct compaction_admission *a);
/* The size of the largest key map that a pass can get now. */
size_t compaction_map_bytes_max(const struct store *s);
/* Grants memory for a pass, and charges it to MEMORY_COMPACTION. If it returns false, the store keeps its place in the queue for a
 * second. An urgent pass goes ahead of the queue. */
bool compaction_admit(struct store *s, size_t bytes, bool is_urgent);
/* Raises the grant to `bytes`, which the running pass already uses. Returns how many passes run. */
uint32_t compaction_grant_update(struct store *s, size_t bytes);
/* Releases the memory granted to the store, and removes the store from the queue. */
void compaction_grant_return(struct store *s);
