/* storage/producers/spill_file.h: the files of spilled producers, `<random number>.producers` in a log's directory.
 *
 * A file is an append-only array of records, one for each remembered batch. Only its struct spill_file says which records are valid.
 * That struct is part of the log's checkpoint, so files and checkpoint always agree, and a file that is not listed is garbage.
 * A file may hold aborted transactions instead (aborted_spill.h).
 * All functions block, and may run on any thread.
 */
#pragma once

#include "base/array.h"
#include "base/env.h"
#include "storage/producers/forgotten.h"

/* One batch of a producer, with the producer's own fields as they were when it was spilled. */
struct spilled_batch {
    int64_t producer_id, append_time_ms, last_end;
    int64_t last_offset, timestamp;
    int32_t last_sequence; /* negative for a marker */
    int32_t offset_delta, coordinator_epoch;
    int16_t epoch;
};

struct spill_file {
    int64_t number;         /* the number in the file's name */
    int64_t count;          /* number of synced records */
    int64_t id_min, id_max; /* range of the producer ids in the file */
    int64_t newest_ms;      /* largest append_time_ms in the file */
    int64_t end;            /* records at or after this offset are invalid: the log was truncated */
    int64_t expired_before_ms; /* a record with an earlier append_time_ms has expired */
};

struct spill_files {
    struct spill_file *at; /* oldest first; on the heap */
    int32_t len, capacity, max;
};

static inline bool spill_file_may_hold(const struct spill_file *f, int64_t producer_id)
{
    return producer_id >= f->id_min && producer_id <= f->id_max;
}

static inline bool spill_file_has_aborted(const struct spill_file *f)
{
    return f->id_max < 0;
}

/* The bounds of all producers in the file. Their timestamp_max is not known here, and is 0. */
struct forgotten spill_file_bounds(const struct spill_file *f);

/* Appends `count` records, makes them durable, and then updates *f. */
enum err spill_file_append(struct env *env, const char *dir, struct spill_file *f,
                           const struct spilled_batch *batches, size_t count);

struct spill_reader {
    /* Called for each valid record, newest first. An error ends the read. */
    enum err (*each)(struct spill_reader *r, const struct spilled_batch *b);
    bool is_done;       /* each() sets this to end the read */
    int64_t lost_count; /* records that were skipped because they are corrupt or missing */
};

enum err spill_file_read(struct env *env, const char *dir, const struct spill_file *f,
                         struct spill_reader *r);
/* Returns ERR_NOT_FOUND if the file is missing or too short. */
enum err spill_file_check(struct env *env, const char *dir, const struct spill_file *f);
void spill_file_remove(struct env *env, const char *dir, int64_t number);
/* Removes the directory's spill files that are not in `kept`. A file that cannot be removed stays until the next call. */
void spill_files_sweep(struct env *env, const char *dir, const struct spill_files *kept);
