/* broker/cluster/history_file.c: the format of <data>/history.
 *
 *     u8 version, u8 state, u32 known from, u16 runs, u16 sightings, mark..., sighting...,
 *     u8 is copied, u16 nodes left out, i32 node..., optional i64 time of the restore, u32 CRC-32C
 *     mark: u64 incarnation, u32 start, u32 step          sighting: i32 node, u32 quorum term, uuid directory, mark
 */
#include "broker/cluster/history_file.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "base/log.h"
#include "protocol/wire.h"

enum {
    VERSION = 1,
    HEAD_BYTES = 10,
    SIGHTING_BYTES = 24 + HISTORY_MARK_BYTES,
    TAIL_BYTES_MAX = 11 + 4 * HISTORY_SIGHTINGS_MAX,
    CRC_BYTES = 4,
    FILE_BYTES_MAX = HEAD_BYTES + HISTORY_RUNS_MAX * HISTORY_MARK_BYTES +
                     HISTORY_SIGHTINGS_MAX * SIGHTING_BYTES + TAIL_BYTES_MAX + CRC_BYTES,
};

static const char name[] = "history";

static bool parse(struct bytes in, struct history_file *out)
{
    struct wire_reader r = wire_reader_of(in);
    uint8_t version = wire_u8(&r);
    uint8_t state = wire_u8(&r);

    out->runs.known_from = wire_u32(&r);
    out->runs.count = wire_u16(&r);
    out->sightings.count = wire_u16(&r);
    if (version != VERSION || state > HISTORY_RESTORING || out->runs.count > HISTORY_RUNS_MAX ||
        out->sightings.count > HISTORY_SIGHTINGS_MAX) {
        return false;
    }
    out->state = (enum history_state)state;
    for (int i = 0; i < out->runs.count; i++) {
        out->runs.at[i] = history_mark_read(&r);
    }
    for (int i = 0; i < out->sightings.count; i++) {
        struct history_sighting *s = &out->sightings.at[i];

        s->node = wire_i32(&r);
        s->quorum_term = wire_u32(&r);
        s->directory = wire_uuid(&r);
        s->mark = history_mark_read(&r);
    }
    out->is_copied = wire_u8(&r) != 0;
    out->left_out.count = wire_u16(&r);
    if (out->left_out.count > HISTORY_SIGHTINGS_MAX) {
        return false;
    }
    for (int i = 0; i < out->left_out.count; i++) {
        out->left_out.nodes[i] = wire_i32(&r);
    }
    out->restored_ms = r.end - r.at > CRC_BYTES ? wire_i64(&r) : 0;
    uint32_t crc = wire_u32(&r);
    return r.err == OK && crc == crc32c(0, bytes_slice(in, 0, in.len - CRC_BYTES));
}

enum err history_file_read(struct env *env, const char *data_dir, uint32_t starts,
                           struct history_file *out)
{
    uint8_t memory[FILE_BYTES_MAX];
    size_t len = 0;
    enum err e = small_file_read(env, data_dir, name, memory, sizeof(memory), &len);

    memset(out, 0, sizeof(*out));
    if (e == OK && !parse((struct bytes){memory, len}, out)) {
        log_warn(
            "the history file is damaged; assuming that the data directory is not an older copy",
            "path=%s/%s", data_dir, name);
        memset(out, 0, sizeof(*out));
        out->runs.known_from = starts + 1;
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

enum err history_file_write(struct env *env, const char *data_dir, const struct history_file *f)
{
    uint8_t memory[FILE_BYTES_MAX];
    struct wire_writer w = wire_writer_of(memory, sizeof(memory));

    wire_put_u8(&w, VERSION);
    wire_put_u8(&w, (uint8_t)f->state);
    wire_put_u32(&w, f->runs.known_from);
    wire_put_u16(&w, (uint16_t)f->runs.count);
    wire_put_u16(&w, (uint16_t)f->sightings.count);
    for (int i = 0; i < f->runs.count; i++) {
        history_mark_write(&w, f->runs.at[i]);
    }
    for (int i = 0; i < f->sightings.count; i++) {
        const struct history_sighting *s = &f->sightings.at[i];

        wire_put_i32(&w, s->node);
        wire_put_u32(&w, s->quorum_term);
        wire_put_uuid(&w, s->directory);
        history_mark_write(&w, s->mark);
    }
    wire_put_u8(&w, f->is_copied);
    wire_put_u16(&w, (uint16_t)f->left_out.count);
    for (int i = 0; i < f->left_out.count; i++) {
        wire_put_i32(&w, f->left_out.nodes[i]);
    }
    if (f->restored_ms != 0) {
        wire_put_u64(&w, (uint64_t)f->restored_ms);
    }
    wire_put_u32(&w, crc32c(0, (struct bytes){memory, (size_t)(w.at - memory)}));
    return small_file_write(env, data_dir, name, (struct bytes){memory, (size_t)(w.at - memory)});
}
