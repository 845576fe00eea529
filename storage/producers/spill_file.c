/* storage/producers/spill_file.c: writes, reads and removes spill files. No descriptor stays open.
 *
 * FORMAT   A record has 64 bytes: a CRC-32C of the rest, the fields of struct spilled_batch in big-endian, and zeroes.
 */
#include "storage/producers/spill_file.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "protocol/batch_copy_range.h"
#include "protocol/wire.h"

#include <stdio.h>

#define SUFFIX ".producers"

enum {
    RECORD_BYTES = 64,
    CRC_BYTES = 4,
    READ_RECORDS = 1024,
    NAME_DIGITS = 20,
    NAMES_BYTES_MAX = 64 << 20,
};

static void path_of(const char *dir, int64_t number, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%020" PRId64 SUFFIX, dir, number);
}

static uint32_t crc_of(const uint8_t *record)
{
    return crc32c(0, (struct bytes){record + CRC_BYTES, RECORD_BYTES - CRC_BYTES});
}

static void encode(const struct spilled_batch *b, uint8_t *record)
{
    struct wire_writer w = wire_writer_of(record + CRC_BYTES, RECORD_BYTES - CRC_BYTES);

    wire_put_u64(&w, (uint64_t)b->producer_id);
    wire_put_u64(&w, (uint64_t)b->append_time_ms);
    wire_put_u64(&w, (uint64_t)b->last_end);
    wire_put_u64(&w, (uint64_t)b->last_offset);
    wire_put_u64(&w, (uint64_t)b->timestamp);
    wire_put_i32(&w, b->last_sequence);
    wire_put_i32(&w, b->offset_delta);
    wire_put_i32(&w, b->coordinator_epoch);
    wire_put_u16(&w, (uint16_t)b->epoch);
    wire_store_u32(record, crc_of(record));
}

/* Returns false if the record is corrupt. */
static bool decode(const uint8_t *record, struct spilled_batch *b)
{
    struct wire_reader r = wire_reader_of((struct bytes){record, RECORD_BYTES});
    const uint32_t crc = wire_u32(&r);

    b->producer_id = wire_i64(&r);
    b->append_time_ms = wire_i64(&r);
    b->last_end = wire_i64(&r);
    b->last_offset = wire_i64(&r);
    b->timestamp = wire_i64(&r);
    b->last_sequence = wire_i32(&r);
    b->offset_delta = wire_i32(&r);
    b->coordinator_epoch = wire_i32(&r);
    b->epoch = (int16_t)wire_u16(&r);
    return crc == crc_of(record) && b->producer_id >= 0 && b->epoch >= 0 && b->offset_delta >= 0 &&
           b->last_offset >= b->offset_delta;
}

/* The time from which the record's expiry counts. The marks of redrives are kept longer, as in memory. */
static int64_t idle_since_ms(const struct spilled_batch *b)
{
    return b->producer_id < COPY_RANGE_PRODUCER_MIN
               ? b->append_time_ms
               : MIN(b->append_time_ms, INT64_MAX - COPY_RANGE_KEPT_MS) + COPY_RANGE_KEPT_MS;
}

static enum err write_durably(struct env *env, const char *dir, const struct spill_file *f,
                              struct env_slice records)
{
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, f->number, path);
    TRY(env_open(env, path, ENV_OPEN_WRITE | (f->count == 0 ? ENV_OPEN_CREATE : 0), &file));
    enum err e = env_write(env, file, &records, 1, (uint64_t)f->count * RECORD_BYTES);

    e = e == OK ? env_sync(env, file) : e;
    (void)env_close(env, file);
    return e == OK && f->count == 0 ? env_sync_dir(env, dir) : e;
}

enum err spill_file_append(struct env *env, const char *dir, struct spill_file *f,
                           const struct spilled_batch *batches, size_t count)
{
    uint8_t *records = mem_zalloc(count, RECORD_BYTES);

    if (records == NULL) {
        return fail(ERR_NOMEM, "out of memory for spilling producers");
    }
    for (size_t i = 0; i < count; i++) {
        encode(&batches[i], records + i * RECORD_BYTES);
    }
    enum err e = write_durably(env, dir, f, (struct env_slice){records, count * RECORD_BYTES});

    mem_free(records);
    for (const struct spilled_batch *b = batches; e == OK && b < batches + count; b++) {
        f->id_min = f->count == 0 ? b->producer_id : MIN(f->id_min, b->producer_id);
        f->id_max = MAX(f->id_max, b->producer_id);
        f->newest_ms = MAX(f->newest_ms, idle_since_ms(b));
        f->end = MAX(f->end, MAX(b->last_offset, b->last_end) + 1);
        f->count++;
    }
    return e;
}

static enum err read_records(struct env *env, int file, const struct spill_file *f, uint8_t *buffer,
                             struct spill_reader *r)
{
    for (int64_t left = f->count; left > 0 && !r->is_done;) {
        size_t count = (size_t)MIN(left, (int64_t)READ_RECORDS), got = 0;

        left -= (int64_t)count;
        TRY(env_read(env, file, buffer, count * RECORD_BYTES, (uint64_t)left * RECORD_BYTES, &got));
        for (; count > 0 && !r->is_done; count--) {
            struct spilled_batch b;

            if (count * RECORD_BYTES > got || !decode(buffer + (count - 1) * RECORD_BYTES, &b)) {
                r->lost_count++;
            } else if (b.last_offset < f->end && idle_since_ms(&b) >= f->expired_before_ms) {
                b.last_end = b.last_end < f->end ? b.last_end : -1;
                TRY(r->each(r, &b));
            }
        }
    }
    return OK;
}

enum err spill_file_read(struct env *env, const char *dir, const struct spill_file *f,
                         struct spill_reader *r)
{
    char path[ENV_PATH_BYTES];
    int file;

    path_of(dir, f->number, path);
    enum err e = env_open(env, path, ENV_OPEN_READ, &file);

    if (e == ERR_NOT_FOUND) {
        r->lost_count += f->count;
        return OK;
    }
    TRY(e);
    uint8_t *buffer = mem_alloc((size_t)READ_RECORDS * RECORD_BYTES);

    e = buffer == NULL ? fail(ERR_NOMEM, "out of memory for reading spilled producers")
                       : read_records(env, file, f, buffer, r);
    mem_free(buffer);
    (void)env_close(env, file);
    return e;
}

struct forgotten spill_file_bounds(const struct spill_file *f)
{
    const bool has_copies = f->id_max >= COPY_RANGE_PRODUCER_MIN;

    return (struct forgotten){.end = f->end,
                              .id_max = f->id_min >= COPY_RANGE_PRODUCER_MIN
                                            ? -1
                                            : MIN(f->id_max, COPY_RANGE_PRODUCER_MIN - 1),
                              .append_ms = f->newest_ms,
                              .has_copies = has_copies};
}

enum err spill_file_check(struct env *env, const char *dir, const struct spill_file *f)
{
    char path[ENV_PATH_BYTES];
    uint64_t bytes = 0;
    int file;

    path_of(dir, f->number, path);
    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    const enum err e = env_size(env, file, &bytes);

    (void)env_close(env, file);
    return e == OK && bytes < (uint64_t)f->count * RECORD_BYTES ? ERR_NOT_FOUND : e;
}

void spill_file_remove(struct env *env, const char *dir, int64_t number)
{
    char path[ENV_PATH_BYTES];

    path_of(dir, number, path);
    (void)env_unlink(env, path);
}

static bool is_listed(const struct spill_files *files, int64_t number)
{
    for (int32_t i = 0; i < files->len; i++) {
        if (files->at[i].number == number) {
            return true;
        }
    }
    return false;
}

void spill_files_sweep(struct env *env, const char *dir, const struct spill_files *kept)
{
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    const enum err e = env_list(env, dir, &names);

    for (size_t at = 0; e == OK && at < names.len;) {
        const struct bytes name = bytes_of((const char *)names.at + at);
        int64_t number;

        at += name.len + 1;
        if (bytes_equal(bytes_slice(name, NAME_DIGITS, name.len), BYTES(SUFFIX)) &&
            bytes_to_i64(bytes_slice(name, 0, NAME_DIGITS), &number) == OK &&
            !is_listed(kept, number)) {
            spill_file_remove(env, dir, number);
        }
    }
    buf_deinit(&names);
}
