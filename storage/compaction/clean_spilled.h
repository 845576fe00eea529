/* storage/compaction/clean_spilled.h: tells compaction which batches the spilled producers refer to. Internal to storage.
 *
 * The answer may be a wrong yes, which only keeps an empty batch until a later pass. That bounds the memory for any number of producers.
 */
#pragma once

#include "storage/producers/spill_file.h"

/* The caller sets `files`, which the struct then owns, and zeroes the rest. */
struct clean_spilled {
    struct spill_files files;
    int32_t read_count; /* files that were read */
    struct spill_reader reader;
    uint8_t *bits; /* a bit is set for each batch's last offset, modulo bit_count */
    int64_t bit_count;
    int64_t end; /* all spilled batches are below this offset */
    struct forgotten lost;
};

/* Reads the next file. Blocks. Call it until read_count reaches files.len. */
enum err clean_spilled_read(struct clean_spilled *s, struct env *env, const char *dir);
bool clean_spilled_has(const struct clean_spilled *s, const struct batch_header *h);
void clean_spilled_deinit(struct clean_spilled *s);
