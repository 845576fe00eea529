/* broker/metadata/metadata_snapshot_file.c: writes and reads metadata snapshot files.
 *
 * FORMAT   v2 batches with consecutive offsets from 0: a SnapshotHeader control record, the records that rebuild the state
 *          (broker/metadata/metadata_state.h), and a SnapshotFooter control record. A control record's key is its version (0)
 *          and type, 16 bits each. The checksums, the consecutive offsets and the footer prove that a file is complete.
 * SAFETY   As in base/durable_file.c: each attempt writes a new temporary file, which is synced and then renamed.
 * OWNER    The calling thread; images are read-only.
 * LIMITS   A batch holds at most SNAPSHOT_BATCH_BYTES plus one record, so memory use does not grow with the metadata.
 */
#include "broker/metadata/metadata_snapshot_file.h"

#include "base/durable_file.h"
#include "base/mem.h"
#include "broker/metadata/metadata_apply.h"
#include "broker/metadata/metadata_encode.h"
#include "broker/metadata/metadata_state.h"
#include "protocol/wire.h"
#include "schema/control_records.h"

#include <stdio.h>

enum {
    SNAPSHOT_BATCH_BYTES = 256 << 10,
    SNAPSHOT_ARENA_BYTES = 2 * METADATA_BATCH_BYTES_MAX,
    SNAPSHOT_LIST_BYTES = 16 << 20,
    CONTROL_SNAPSHOT_HEADER = 3, /* types of control records, as Kafka numbers them */
    CONTROL_SNAPSHOT_FOOTER = 4,
    CONTROL_KEY_BYTES = 4,
    OFFSET_DIGITS = 20,
    EPOCH_DIGITS = 10,
    NAME_BYTES = 64,
};

static const char folder[] = "metadata";
static const char fresh_name[] = "snapshot.new";
static const char taken_name[] = "snapshot.taken"; /* a snapshot being fetched from another node */

static enum err path_of(const char *data_dir, const char *name, char path[ENV_PATH_BYTES])
{
    int len = snprintf(path, ENV_PATH_BYTES, "%s/%s%s%s", data_dir, folder,
                       name[0] == '\0' ? "" : "/", name);

    return len < ENV_PATH_BYTES ? OK
                                : fail(ERR_USAGE, "the path of the data directory is too long");
}

static void name_of_id(struct metadata_snapshot_id id, char name[NAME_BYTES])
{
    (void)snprintf(name, NAME_BYTES, "%0*" PRId64 "-%0*" PRId32 ".checkpoint", OFFSET_DIGITS,
                   id.end_offset, EPOCH_DIGITS, id.epoch);
}

static enum err path_of_id(const char *data_dir, struct metadata_snapshot_id id,
                           char path[ENV_PATH_BYTES])
{
    char name[NAME_BYTES];

    name_of_id(id, name);
    return path_of(data_dir, name, path);
}

/* ---- writing ---- */

struct output {
    struct env *env;
    int file;
    uint64_t at;
    struct batch_builder_options options; /* the options of the next batch */
    struct batch_builder batch;
    struct buf bytes;
    struct snapshot_output state; /* its arena holds the records of one batch */
};

static void output_flush(struct output *o)
{
    if (o->state.err != OK || o->batch.count == 0) {
        return;
    }
    o->state.err = batch_builder_finish(&o->batch, &o->options, &o->bytes);
    if (o->state.err == OK) {
        struct env_slice slice = {o->bytes.at, o->bytes.len};
        o->state.err = env_write(o->env, o->file, &slice, 1, o->at);
    }
    o->at += o->bytes.len;
    o->options.base_offset += o->batch.count;
    batch_builder_reset(&o->batch);
    buf_reset(&o->bytes);
    arena_reset(&o->state.arena);
}

static void output_record(struct snapshot_output *state, const struct message_info *m,
                          const void *record)
{
    struct output *o = CONTAINER_OF(state, struct output, state);

    if (o->state.err == OK) {
        o->state.err = metadata_encode(&o->state.arena, m, record, &o->batch);
    }
    if (batch_builder_size(&o->batch) >= SNAPSHOT_BATCH_BYTES) {
        output_flush(o);
    }
}

/* Writes a control record in its own batch. */
static void output_control(struct output *o, uint8_t type, const struct message_info *m,
                           const void *record)
{
    const uint8_t key[CONTROL_KEY_BYTES] = {0, 0, 0, type};

    output_flush(o);
    size_t len = message_size(m, m->last, record);
    uint8_t *value = arena_alloc(&o->state.arena, len);
    if (o->state.err != OK || value == NULL) {
        o->state.err =
            o->state.err != OK ? o->state.err : fail(ERR_NOMEM, "no memory for a snapshot");
        return;
    }
    struct wire_writer w = {value, value + len};
    message_write(&w, m, m->last, record);
    o->state.err = batch_builder_add(
        &o->batch, &(struct batch_builder_record){
                       .timestamp_ms = 0, .key = {key, sizeof(key)}, .value = {value, len}});
    o->options.attributes |= BATCH_CONTROL;
    output_flush(o);
    o->options.attributes &= (uint16_t)~BATCH_CONTROL;
}

static void output_all(struct output *o, const struct metadata_snapshot *s)
{
    struct snapshot_header_record header;
    struct snapshot_footer_record footer;

    message_init(&snapshot_header_record_message, &header);
    header.last_contained_log_timestamp = s->now_ms;
    output_control(o, CONTROL_SNAPSHOT_HEADER, &snapshot_header_record_message, &header);
    metadata_state_write(&o->state);
    message_init(&snapshot_footer_record_message, &footer);
    output_control(o, CONTROL_SNAPSHOT_FOOTER, &snapshot_footer_record_message, &footer);
}

static enum err fill_file(void *context, int file)
{
    struct output *o = context;
    const struct metadata_snapshot *s = o->state.of;

    o->file = file;
    o->options = batch_builder_options_default();
    o->options.attributes = BATCH_LOG_APPEND_TIME;
    o->options.append_time_ms = s->now_ms;
    o->options.leader_epoch = s->id.epoch;
    batch_builder_init(&o->batch, METADATA_BATCH_BYTES_MAX);
    arena_init(&o->state.arena, SNAPSHOT_ARENA_BYTES);
    buf_init(&o->bytes, METADATA_BATCH_BYTES_MAX + BATCH_HEADER_BYTES);
    output_all(o, s);
    buf_deinit(&o->bytes);
    arena_deinit(&o->state.arena);
    batch_builder_deinit(&o->batch);
    return o->state.err;
}

enum err metadata_snapshot_write(struct env *env, const char *data_dir,
                                 const struct metadata_snapshot *s, uint64_t *bytes)
{
    char dir[ENV_PATH_BYTES], fresh[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    struct output o = {.env = env, .state = {.of = s, .add = output_record}};

    TRY(path_of(data_dir, "", dir));
    TRY(path_of(data_dir, fresh_name, fresh));
    TRY(path_of_id(data_dir, s->id, path));
    TRY(env_mkdir(env, dir));
    TRY(env_sync_dir(env, data_dir));
    TRY(durable_file_write(env, fresh, fill_file, &o));
    *bytes = o.at;
    return durable_file_publish(env, fresh, path, dir);
}

/* ---- reading ---- */

struct input {
    struct env *env;
    int file;
    uint64_t at;
    int64_t next_offset;
    struct buf bytes; /* the batch that was read last */
};

static enum err read_exactly(const struct input *in, void *to, size_t len, uint64_t at)
{
    size_t got;

    TRY(env_read(in->env, in->file, to, len, at, &got));
    return got == len ? OK : fail(ERR_CORRUPT, "a metadata snapshot is truncated");
}

static enum err next_batch(struct input *in, struct batch_header *header)
{
    uint8_t head[BATCH_HEADER_BYTES];

    TRY(read_exactly(in, head, sizeof(head), in->at));
    if (batch_header_read((struct bytes){head, sizeof(head)}, header) != OK ||
        batch_size(header) > in->bytes.max || header->base_offset != in->next_offset ||
        header->record_count < 1 || header->last_offset_delta != header->record_count - 1) {
        return fail(ERR_CORRUPT, "a metadata snapshot has a malformed batch");
    }
    buf_reset(&in->bytes);
    TRY(buf_reserve(&in->bytes, batch_size(header)));
    TRY(read_exactly(in, in->bytes.at, batch_size(header), in->at));
    in->bytes.len = batch_size(header);
    if (!batch_crc_ok(buf_view(&in->bytes))) {
        return fail(ERR_CORRUPT, "a metadata snapshot has a checksum mismatch");
    }
    in->at += in->bytes.len;
    in->next_offset += header->record_count;
    return OK;
}

/* Checks that the batch just read is a control record of this type. */
static enum err expect_control(const struct input *in, const struct batch_header *header,
                               uint8_t type)
{
    const uint8_t key[CONTROL_KEY_BYTES] = {0, 0, 0, type};
    struct record_reader reader;
    struct record r;

    record_reader_init(&reader, batch_records(buf_view(&in->bytes)), header->record_count);
    if (!batch_is_control(header) || batch_codec(header) != 0 || record_next(&reader, &r) != OK ||
        !bytes_equal(r.key, (struct bytes){key, sizeof(key)})) {
        return fail(ERR_CORRUPT, "a metadata snapshot has an unknown control record");
    }
    return OK;
}

static enum err read_batches(struct input *in, enum err (*fn)(void *context, struct bytes batch),
                             void *context)
{
    struct batch_header header;
    uint64_t size;

    TRY(next_batch(in, &header));
    TRY(expect_control(in, &header, CONTROL_SNAPSHOT_HEADER));
    for (;;) {
        TRY(next_batch(in, &header));
        if (batch_is_control(&header)) {
            break;
        }
        TRY(fn(context, buf_view(&in->bytes)));
    }
    TRY(expect_control(in, &header, CONTROL_SNAPSHOT_FOOTER));
    TRY(env_size(in->env, in->file, &size));
    return in->at == size ? OK : fail(ERR_CORRUPT, "a metadata snapshot has data after its footer");
}

static enum err read_file(struct env *env, const char *path,
                          enum err (*fn)(void *context, struct bytes batch), void *context,
                          uint64_t *bytes)
{
    struct input in = {.env = env};

    TRY(env_open(env, path, ENV_OPEN_READ, &in.file));
    buf_init(&in.bytes, METADATA_BATCH_BYTES_MAX + BATCH_HEADER_BYTES);
    enum err e = read_batches(&in, fn, context);
    (void)env_close(env, in.file);
    buf_deinit(&in.bytes);
    *bytes = in.at;
    return e;
}

enum err metadata_snapshot_read(struct env *env, const char *data_dir,
                                struct metadata_snapshot_id id,
                                enum err (*fn)(void *context, struct bytes batch), void *context,
                                uint64_t *bytes)
{
    char path[ENV_PATH_BYTES];

    TRY(path_of_id(data_dir, id, path));
    return read_file(env, path, fn, context, bytes);
}

/* ---- transfer between nodes ---- */

enum err metadata_snapshot_read_chunk(struct env *env, const char *data_dir,
                                      struct metadata_snapshot_id id, uint64_t at, struct buf *out,
                                      uint64_t *size)
{
    char path[ENV_PATH_BYTES];
    size_t got = 0;
    int file;

    TRY(path_of_id(data_dir, id, path));
    TRY(buf_reserve(out, SNAPSHOT_PIECE_BYTES));
    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_size(env, file, size);
    if (e == OK) {
        e = env_read(env, file, out->at + out->len, SNAPSHOT_PIECE_BYTES, at, &got);
    }
    (void)env_close(env, file);
    out->len += e == OK ? got : 0;
    return e;
}

enum err metadata_snapshot_write_chunk(struct env *env, const char *data_dir, uint64_t at,
                                       struct bytes piece)
{
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    int file;

    TRY(path_of(data_dir, "", dir));
    TRY(path_of(data_dir, taken_name, path));
    if (at == 0) {
        TRY(env_mkdir(env, dir));
        enum err e = env_unlink(env, path); /* each attempt uses a new file; see SAFETY */
        TRY(e == ERR_NOT_FOUND ? OK : e);
    }
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    enum err e =
        env_write(env, file, &(struct env_slice){(void *)(uintptr_t)piece.at, piece.len}, 1, at);
    e = e == OK ? env_sync(env, file) : e;
    enum err closed = env_close(env, file);
    return e == OK ? closed : e;
}

enum err metadata_snapshot_install(struct env *env, const char *data_dir,
                                   struct metadata_snapshot_id id,
                                   enum err (*fn)(void *context, struct bytes batch), void *context)
{
    char dir[ENV_PATH_BYTES], from[ENV_PATH_BYTES], to[ENV_PATH_BYTES];
    uint64_t bytes;

    TRY(path_of(data_dir, "", dir));
    TRY(path_of(data_dir, taken_name, from));
    TRY(path_of_id(data_dir, id, to));
    TRY(read_file(env, from, fn, context, &bytes));
    TRY(env_sync_dir(env, data_dir));
    return durable_file_publish(env, from, to, dir);
}

/* ---- listing and deleting ---- */

/* Parses a snapshot's file name. Returns false for any other name. */
static bool id_of_name(struct bytes name, struct metadata_snapshot_id *out)
{
    struct bytes end_offset = bytes_slice(name, 0, OFFSET_DIGITS);
    struct bytes epoch = bytes_slice(name, OFFSET_DIGITS + 1, EPOCH_DIGITS);
    char again[NAME_BYTES];
    int64_t number = -1;

    if (bytes_to_i64(end_offset, &out->end_offset) != OK || bytes_to_i64(epoch, &number) != OK ||
        out->end_offset < 0 || number < 0 || number > INT32_MAX) {
        return false;
    }
    out->epoch = (int32_t)number;
    name_of_id(*out, again);
    return bytes_equal(name, bytes_of(again));
}

/* Calls fn for each snapshot. A missing directory is treated as empty. */
static enum err for_each(struct env *env, const char *data_dir,
                         enum err (*fn)(void *context, struct metadata_snapshot_id id),
                         void *context)
{
    struct metadata_snapshot_id id;
    char dir[ENV_PATH_BYTES];
    struct buf names;

    TRY(path_of(data_dir, "", dir));
    buf_init(&names, SNAPSHOT_LIST_BYTES);
    enum err e = env_list(env, dir, &names);
    for (size_t at = 0; e == OK && at < names.len;) {
        struct bytes name = bytes_of((const char *)names.at + at);
        at += name.len + 1;
        e = id_of_name(name, &id) ? fn(context, id) : OK;
    }
    buf_deinit(&names);
    return e == ERR_NOT_FOUND ? OK : e;
}

struct snapshot_search {
    int64_t below;
    struct metadata_snapshot_id *best;
};

static enum err take_better(void *context, struct metadata_snapshot_id id)
{
    const struct snapshot_search *s = context;

    if (id.end_offset < s->below && id.end_offset > s->best->end_offset) {
        *s->best = id;
    }
    return OK;
}

enum err metadata_snapshot_find(struct env *env, const char *data_dir, int64_t below,
                                struct metadata_snapshot_id *out)
{
    *out = (struct metadata_snapshot_id){0};
    return for_each(env, data_dir, take_better, &(struct snapshot_search){below, out});
}

struct removal {
    struct env *env;
    const char *data_dir;
    int64_t keep[2];
};

static enum err remove_other(void *context, struct metadata_snapshot_id id)
{
    const struct removal *r = context;
    char path[ENV_PATH_BYTES];

    if (id.end_offset == r->keep[0] || id.end_offset == r->keep[1]) {
        return OK;
    }
    TRY(path_of_id(r->data_dir, id, path));
    return env_unlink(r->env, path);
}

enum err metadata_snapshot_keep(struct env *env, const char *data_dir, int64_t end_offset,
                                int64_t other_end_offset)
{
    return for_each(env, data_dir, remove_other,
                    &(struct removal){env, data_dir, {end_offset, other_end_offset}});
}

struct supersession {
    struct env *env;
    const char *data_dir;
    int32_t epoch;
    struct metadata_snapshot_id newest;
};

static enum err take_later_epoch(void *context, struct metadata_snapshot_id id)
{
    struct supersession *s = context;

    if (id.epoch >= s->epoch && id.end_offset > s->newest.end_offset) {
        s->newest = id;
    }
    return OK;
}

static enum err remove_earlier_epoch(void *context, struct metadata_snapshot_id id)
{
    const struct supersession *s = context;
    char path[ENV_PATH_BYTES];

    TRY(path_of_id(s->data_dir, id, path));
    return id.epoch < s->epoch ? env_unlink(s->env, path) : OK;
}

enum err metadata_snapshot_supersede(struct env *env, const char *data_dir, int32_t epoch,
                                     struct metadata_snapshot_id *out)
{
    struct supersession s = {.env = env, .data_dir = data_dir, .epoch = epoch};
    char dir[ENV_PATH_BYTES];

    TRY(path_of(data_dir, "", dir));
    TRY(for_each(env, data_dir, take_later_epoch, &s));
    *out = s.newest;
    if (s.newest.end_offset == 0) {
        return OK;
    }
    TRY(env_sync_dir(
        env, dir)); /* the process that renamed the file may have crashed before its fsync */
    TRY(for_each(env, data_dir, remove_earlier_epoch, &s));
    return env_sync_dir(env, dir);
}
