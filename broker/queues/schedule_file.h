/* broker/queues/schedule_file.h: numbered pages of schedule entries, in memory and in a temporary file.
 *
 * The first slots are in memory, so a small schedule has no file. The file is unlinked when it is created, so it disappears with
 * its descriptor or the process, and nothing is ever recovered from it. Not thread-safe.
 */
#pragma once

#include "base/env.h"

enum { SCHEDULE_PAGE_ENTRIES = 170 };

struct schedule_entry {
    uint64_t key_hash; /* 0 if the record has no key */
    int64_t offset, due_ms;
};

/* One page of entries, exactly 4 KiB in size. */
struct schedule_page {
    uint64_t checksum, count;
    struct schedule_entry entries[SCHEDULE_PAGE_ENTRIES];
};

struct schedule_file {
    struct env *env;
    char path[ENV_PATH_BYTES]; /* the file's name until it is unlinked */
    int file;                  /* -1 until the file is created */
    uint32_t slot_count, memory_slots;
    struct buf free_slots; /* array of uint32_t slot numbers */
    struct schedule_page **memory;
};

/* The file will be created in `dir`, once more than `memory_slots` pages (at least 1) are needed. */
void schedule_file_init(struct schedule_file *f, struct env *env, const char *dir,
                        uint32_t memory_slots);
void schedule_file_deinit(struct schedule_file *f);
/* Closes the file. This is the slow part of schedule_file_deinit(), so it can be run on a helper thread first. */
void schedule_file_close(struct schedule_file *f);

/* The bytes of the pages in memory. */
size_t schedule_file_memory(const struct schedule_file *f);

/* Stores the page in a free slot, and sets *slot. Blocks on disk I/O. May return ERR_NOMEM, ERR_NOSPACE, ERR_IO or ERR_LIMIT. */
enum err schedule_file_add(struct schedule_file *f, struct schedule_page *page, uint32_t *slot);
/* Reads the page in a slot. Blocks on disk I/O. May return ERR_CORRUPT, or any error of schedule_file_add(). */
enum err schedule_file_read(struct schedule_file *f, uint32_t slot, struct schedule_page *out);
/* Frees the slot. The next page that is added reuses it. */
void schedule_file_free(struct schedule_file *f, uint32_t slot);
