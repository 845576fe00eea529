/* tools/commands/cmd_log_verify.c: `weir log verify`: is every byte of these logs what was written?
 *
 * WHY      Before a disk is trusted again, after a copy, as a cron job: a check that needs no broker.
 * FORMAT   A row for each bad range of a file: where it begins, how long it is, the offset that was expected. The
 *          files of a folder are those called *.log, at any depth up to DEPTH_MAX. A batch must have a checksum
 *          that fits and an offset that follows: in our logs exactly, in others (which may be compacted) at all.
 *          While a broker runs, the last batch of a log may be torn, and files go between the listing and their turn.
 * EPOCHS   The checksum does not cover the leader epoch. As in the broker, it must be the one that the log's checkpoint records
 *          for the offset; past the checkpoint, or without one, it must not decrease.
 * LOSS     Each segment that the checkpoint lists must exist and have at least the listed size. The size of a compacted file is not
 *          compared, because the checkpoint may be older. This needs a clean shutdown. Otherwise a journal may hold the missing
 *          bytes, a truncation or a new log start, or the folder of a deleted topic may be partly removed.
 * OWNER    One thread. Progress goes to standard error when that is a terminal, after a second.
 */
#include "tools/cli/cli_internal.h"

#include "base/sort.h"
#include "broker/cluster/copied_directory.h"
#include "storage/move/move_folder.h"
#include "storage/recovery/checkpoint.h"
#include "storage/rollback_guard.h"
#include "storage/segment.h"
#include "tools/records/segment_file.h"

#include <stdio.h>

enum {
    DEPTH_MAX = 8,
    NAME_DIGITS = 20, /* with which the name of a segment begins */
    NAMES_BYTES_MAX = 64 << 20,
    PROGRESS_FIRST_US = 1000000,
    PROGRESS_EACH_US = 250000,
};

static const double bytes_per_mib = 1 << 20;

struct verify {
    struct cli *cli;
    struct cli_table *table;
    int64_t files, bytes, bad;
    bool is_any_unclean; /* some records may not be in the segments yet */
    uint64_t began_us, shown_us;
    bool shown;
    int exit;

    /* of the file at hand */
    struct segment_file file;
    const char *path;
    int64_t expected;    /* offset; -1: any */
    int32_t epoch;       /* of the last good batch; -1: none */
    uint64_t data_bytes; /* its size without unwritten space at the end */
    bool ours;

    /* of its folder */
    char checkpoint_path[ENV_PATH_BYTES];
    struct checkpoint checkpoint; /* zeroes: there is none that verifies */
    bool was_unclean;             /* when the checkpoint was read */
};

/* ---- telling ---- */

static void show_progress(struct verify *v)
{
    uint64_t now = env_now_us(v->cli->env);

    if (v->cli->terminal_err && now - v->began_us > PROGRESS_FIRST_US &&
        now - v->shown_us > PROGRESS_EACH_US) {
        v->shown_us = now;
        v->shown = true;
        (void)fprintf(stderr, "\r%" PRId64 " files, %.1f MiB, %" PRId64 " bad ", v->files,
                      (double)v->bytes / bytes_per_mib, v->bad);
    }
}

static void add_bad(struct verify *v, uint64_t position, uint64_t bytes, const char *what)
{
    v->bad++;
    cli_cell(v->table, bytes_of(v->path));
    cli_cell_number(v->table, (int64_t)position);
    cli_cell_number(v->table, (int64_t)bytes);
    if (v->expected >= 0) {
        cli_cell_number(v->table, v->expected);
    } else {
        cli_cell_none(v->table);
    }
    cli_cell(v->table, bytes_of(what));
}

/* ---- the checkpoint ---- */

static bool ends_in(const char *path, struct bytes end)
{
    return strlen(path) > end.len && bytes_ends_with(bytes_of(path), end);
}

static bool is_journal(const char *name)
{
    return ends_in(name, BYTES(".journal")) && strcmp(name, ROLLBACK_GUARD_NAME) != 0;
}

static bool is_reserve(const char *name)
{
    return bytes_starts_with(bytes_of(name), BYTES("reserve-"));
}

/* True if this folder of the checkpoint's data directory has a matching file, or is unreadable. */
static bool may_have_file(const struct verify *v, const char *folder,
                          bool (*matches)(const char *name))
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    (void)snprintf(path, sizeof(path), "%.*s../../../%s",
                   (int)(strlen(v->checkpoint_path) - strlen("checkpoint")), v->checkpoint_path,
                   folder);
    buf_init(&names, NAMES_BYTES_MAX);
    const enum err e = env_list(v->cli->env, path, &names);
    bool found = e != OK && e != ERR_NOT_FOUND && e != ERR_USAGE;

    for (size_t at = 0; !found && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        found = matches((const char *)names.at + at);
    }
    buf_deinit(&names);
    return found;
}

/* True if the node is running or has crashed. An idle node may have no journal, and a full disk has no reserve. */
static bool is_unclean(const struct verify *v)
{
    return may_have_file(v, "journal", is_journal) || may_have_file(v, ".", is_reserve);
}

static enum err read_whole(struct env *env, const char *path, struct buf *out)
{
    uint64_t size;
    int file;

    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_size(env, file, &size);
    e = e == OK ? buf_reserve(out, (size_t)size) : e;
    e = e == OK && size > 0 ? env_read(env, file, out->at, (size_t)size, 0, &out->len) : e;
    (void)env_close(env, file);
    return e;
}

/* The checkpoint in the folder of this file. The broker rebuilds one that is missing or corrupt, so neither is a fault. */
static void load_checkpoint(struct verify *v, const char *file)
{
    const char *slash = strrchr(file, '/');
    char path[ENV_PATH_BYTES];
    struct buf bytes;

    (void)snprintf(path, sizeof(path), "%.*scheckpoint",
                   slash == NULL ? 0 : (int)(slash + 1 - file), file);
    if (strcmp(path, v->checkpoint_path) == 0) {
        return;
    }
    memcpy(v->checkpoint_path, path, sizeof(path));
    v->was_unclean = is_unclean(v);
    v->is_any_unclean |= v->was_unclean;
    checkpoint_deinit(&v->checkpoint);
    buf_init(&bytes, CHECKPOINT_BYTES_MAX);
    if (read_whole(v->cli->env, path, &bytes) != OK ||
        checkpoint_read(buf_view(&bytes), &v->checkpoint) != OK) {
        v->checkpoint = (struct checkpoint){0};
    }
    v->checkpoint.raft = v->checkpoint.producers = BYTES_NULL; /* views into `bytes` */
    buf_deinit(&bytes);
}

static bool epoch_fits(const struct verify *v, const struct batch_header *h)
{
    const struct checkpoint *c = &v->checkpoint;
    uint32_t i = c->epoch_count;

    while (i > 0 && c->epochs[i - 1].offset > h->base_offset) {
        i--;
    }
    if (batch_is_internal(h)) {
        return h->leader_epoch >= v->epoch;
    }
    if (i > 0 && h->base_offset < c->next_offset) {
        return h->leader_epoch == c->epochs[i - 1].epoch;
    }
    return h->leader_epoch >= MAX(v->epoch, i > 0 ? c->epochs[i - 1].epoch : 0);
}

/* ---- lost records ---- */

/* True if the files must have segment `i` of the checkpoint. A broker may have started since the checkpoint was read. */
static bool is_required(const struct verify *v, uint32_t i)
{
    const struct checkpoint *c = &v->checkpoint;
    const bool is_expired =
        i + 1 < c->segment_count && c->segments[i + 1].base_offset <= c->start_offset;

    return !is_expired && c->segments[i].bytes > 0 && !v->was_unclean && !is_unclean(v);
}

static void check_size(struct verify *v)
{
    const struct checkpoint *c = &v->checkpoint;
    const char *slash = strrchr(v->path, '/');
    struct segment_name name;

    if (segment_parse_name(slash == NULL ? v->path : slash + 1, ".log", &name) != OK ||
        name.end != 0) {
        return;
    }
    const uint32_t i = LOWER_BOUND(k, c->segment_count, c->segments[k].base_offset < name.base);

    if (i < c->segment_count && c->segments[i].base_offset == name.base &&
        v->data_bytes < c->segments[i].bytes && is_required(v, i)) {
        add_bad(v, v->data_bytes, c->segments[i].bytes - v->data_bytes, "end of file is missing");
    }
}

/* `names` is the sorted listing of the folder. A compacted file replaces all segments that begin in its range. */
static void check_missing_files(struct verify *v, const char *folder, const struct buf *names)
{
    const struct checkpoint *c = &v->checkpoint;
    char path[ENV_PATH_BYTES];
    int64_t covered = -1; /* the highest base offset that the names before `at` account for */
    size_t at = 0;

    for (uint32_t i = 0; i < c->segment_count; i++) {
        const int64_t base = c->segments[i].base_offset;

        for (; at < names->len; at += strlen((const char *)names->at + at) + 1) {
            struct segment_name name;

            if (segment_parse_name((const char *)names->at + at, ".log", &name) != OK) {
                continue;
            }
            if (name.base > MAX(base, c->start_offset)) {
                break;
            }
            const int64_t last = name.end == 0 ? name.base : name.end - 1;

            covered = MAX(covered, last);
        }
        if (base > covered && is_required(v, i)) {
            segment_path(folder, &(struct segment_name){.base = base}, ".log", path);
            v->path = path;
            v->expected = base;
            add_bad(v, 0, c->segments[i].bytes, "file is missing");
            v->path = NULL;
        }
    }
}

/* ---- one file ---- */

static void check_header(struct verify *v, uint64_t position, const struct batch *b)
{
    const struct batch_header *h = &b->header;
    bool follows = v->expected < 0 || h->base_offset >= v->expected;
    bool gap = v->ours && v->expected >= 0 && h->base_offset > v->expected;
    bool counts = batch_is_internal(h) || (h->last_offset_delta >= 0 &&
                                           h->record_count <= (int64_t)h->last_offset_delta + 1);

    if (!follows || gap || !counts) {
        add_bad(v, position, b->bytes.len,
                !follows ? "offset goes back"
                : gap    ? "offsets are missing"
                         : "more records than offsets");
    } else if (v->ours && position > 0) { /* the segment header is not an entry of the log */
        bool fits = epoch_fits(v, h);

        v->epoch = fits ? h->leader_epoch : -1;
        if (!fits) {
            add_bad(v, position, b->bytes.len, "wrong leader epoch");
        }
    }
    v->expected = batch_next_offset(h);
}

/* Behind what is broken at `position`; the end of the file when only zeros follow. */
static enum err skip_bad(struct verify *v, enum err fault, uint64_t *position)
{
    bool zero = false;
    uint64_t next;

    TRY(segment_file_is_zero(&v->file, *position, &zero));
    if (zero) {
        v->data_bytes = *position;
        *position = v->file.size;
        return OK;
    }
    TRY(segment_file_resync(&v->file, *position + 1, v->expected, &next));
    add_bad(v, *position, next - *position, segment_file_fault(fault));
    v->expected = -1;
    *position = next;
    return OK;
}

static enum err check_batches(struct verify *v)
{
    struct batch batch;
    uint64_t position = 0;

    for (;;) {
        enum err e = segment_file_batch(&v->file, position, &batch);
        if (e == ERR_NOT_FOUND) {
            check_size(v);
            return OK;
        }
        if (e == ERR_CORRUPT || e == ERR_AGAIN || e == ERR_MALFORMED) {
            e = skip_bad(v, e, &position);
        } else if (e == OK) {
            v->ours = v->ours || (position == 0 && batch_is_internal(&batch.header));
            check_header(v, position, &batch);
            position += batch.bytes.len;
        }
        TRY(e);
        show_progress(v);
    }
}

/* Its folder does not list it any more. A link that leads nowhere is listed, and a fault. `path` has a slash. */
static bool is_deleted(const struct verify *v, const char *path)
{
    const char *name = strrchr(path, '/') + 1;
    char folder[ENV_PATH_BYTES];
    struct buf names;

    (void)snprintf(folder, sizeof(folder), "%.*s", (int)(name - path), path);
    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(v->cli->env, folder, &names);
    bool deleted = e == OK || e == ERR_NOT_FOUND;
    for (size_t at = 0; deleted && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        deleted = strcmp((const char *)names.at + at, name) != 0;
    }
    buf_deinit(&names);
    return deleted;
}

/* A folder may also hold text logs. A file without a segment's name is taken for one if it begins with a batch. */
static bool is_segment(struct verify *v)
{
    bool has_name = strspn(strrchr(v->path, '/') + 1, "0123456789") == NAME_DIGITS;
    struct batch first;
    enum err e = has_name ? OK : segment_file_batch(&v->file, 0, &first);

    return e != ERR_MALFORMED && e != ERR_AGAIN && e != ERR_NOT_FOUND;
}

/* `named`: on the command line, so that it must be there. */
static void check_file(struct verify *v, const char *path, bool named)
{
    enum err e = segment_file_open(v->cli->env, path, &v->file);

    if (e == ERR_NOT_FOUND && !named && is_deleted(v, path)) {
        return;
    }
    v->path = path;
    v->expected = segment_file_name_offset(bytes_of(path));
    v->epoch = -1;
    v->ours = false;
    if (e == OK && !named && !is_segment(v)) {
        segment_file_close(&v->file);
    } else if (e == OK) {
        load_checkpoint(v, path);
        v->files++;
        v->bytes += (int64_t)v->file.size;
        v->data_bytes = v->file.size;
        e = check_batches(v);
        segment_file_close(&v->file);
    }
    if (e != OK) {
        v->exit = cli_fail_err(v->cli, e, "verify");
    }
    v->path = NULL; /* the caller's, gone when it returns */
}

/* ---- folders ---- */

static void check_copy(struct verify *v, const char *path)
{
    const enum err e = copied_directory_verify(v->cli->env, path);

    if (e != OK) {
        v->exit = cli_fail(v->cli, e == ERR_USAGE ? CLI_CHECK : CLI_PARTLY, "%s", err_reason());
    }
}

/* DEPTH_MAX bounds it. */
static void check_path(struct verify *v, const char *path, int depth, bool named)
{
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(v->cli->env, path, &names);
    if (e != OK) {
        buf_deinit(&names);
        if (e != ERR_USAGE && e != ERR_NOT_FOUND) { /* it may be a folder full of segments */
            v->exit = cli_fail_err(v->cli, e, "verify");
        } else if (named || ends_in(path, BYTES(".log"))) {
            check_file(v, path, named);
        }
        v->is_any_unclean |= ends_in(path, BYTES(".journal"));
        return;
    }
    bool is_data_directory = false;
    size_t len;
    for (size_t at = 0; at < names.len; at += len + 1) {
        char below[ENV_PATH_BYTES];
        const char *name = (const char *)names.at + at;
        len = strlen(name);
        int n = snprintf(below, sizeof(below), "%s/%s", path, name);
        is_data_directory |= strcmp(name, "topics") == 0 || strcmp(name, "meta.properties") == 0;
        if (move_folder_may_be_partial(name)) {
            continue;
        }
        if (n < (int)sizeof(below) && depth < DEPTH_MAX) {
            check_path(v, below, depth + 1, false);
            if (strcmp(name, "checkpoint") == 0) {
                load_checkpoint(v, below);
                check_missing_files(v, path, &names);
            }
        } else {
            v->exit = cli_fail(v->cli, CLI_PARTLY, "%s/%s: too deep", path, name);
        }
    }
    buf_deinit(&names);
    if (is_data_directory) {
        check_copy(v, path);
    }
}

int command_log_verify(struct cli *c)
{
    static const struct cli_column columns[] = {{"FILE", "file", CLI_TEXT},
                                                {"POSITION", "position", CLI_NUMBER},
                                                {"SIZE", "bytes", CLI_SIZE},
                                                {"OFFSET", "offset", CLI_NUMBER},
                                                {"WHAT", "what", CLI_TEXT}};
    struct verify v = {.cli = c, .began_us = env_now_us(c->env)};
    char path[ENV_PATH_BYTES];

    v.table = cli_table_begin(c, columns, COUNT_OF(columns));
    for (int i = 0; i < c->argument_count; i++) {
        if (bytes_to_cstr(c->arguments[i], path, sizeof(path)) == OK) {
            check_path(&v, path, 0, true);
        } else {
            v.exit = cli_fail(c, CLI_USAGE, "a path of %zu bytes", c->arguments[i].len);
        }
    }
    checkpoint_deinit(&v.checkpoint);
    (void)fputs(v.shown ? "\r" : "", stderr);
    /* No head over no rows. */
    int exit =
        v.bad == 0 && c->format == CLI_TABLE ? cli_table_drop(v.table) : cli_table_end(v.table);
    (void)fprintf(c->format == CLI_TABLE ? stdout : stderr,
                  "%" PRId64 " segments, %.1f MiB, %" PRId64 " bad\n", v.files,
                  (double)v.bytes / bytes_per_mib, v.bad);
    if (v.is_any_unclean) {
        (void)fprintf(stderr,
                      "Records that are only in the journal were not checked, and missing records "
                      "may go unreported. "
                      "Stop the broker cleanly to check all records.\n");
    }
    return v.bad > 0 ? CLI_CHECK : v.exit != CLI_OK ? v.exit : exit;
}
