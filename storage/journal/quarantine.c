/* storage/journal/quarantine.c: writes a journal file that holds only the entries of failed logs.
 *
 * FORMAT   An ordinary journal file with a pseudo core number (CORE_ASIDE | core). Every startup, even of an earlier release,
 *          replays it after the core's journal.
 * TWICE    Until the original files are recycled, the entries are replayed twice. The copy is complete, so the result is the same.
 *          A partial copy could end with a truncation and lose later records, so the file has a temporary name until it is synced.
 */
#include "storage/journal/quarantine.h"

#include "base/array.h"
#include "base/durable_file.h"
#include "base/mem.h"
#include "storage/storage_internal.h"

#include <stdio.h>
#include <stdlib.h>

enum { GROUP_BYTES = 1 << 20, NAMES_BYTES_MAX = 1 << 20 };

/* -- describing a copy -- */

void quarantine_order_init(struct quarantine_order *o, const char *journal_dir)
{
    *o = (struct quarantine_order){0};
    (void)snprintf(o->journal_dir, sizeof(o->journal_dir), "%s", journal_dir);
    buf_init(&o->files, NAMES_BYTES_MAX);
    buf_init(&o->ends, NAMES_BYTES_MAX);
}

void quarantine_order_deinit(struct quarantine_order *o)
{
    mem_free(o->keys);
    buf_deinit(&o->files);
    buf_deinit(&o->ends);
}

enum err quarantine_order_key(struct quarantine_order *o, const struct plog_key *key)
{
    if (!ARRAY_APPEND(ARRAY_HEAP, o->keys, o->key_count, o->key_cap, *key)) {
        return fail(ERR_NOMEM, "out of memory for keys of failed logs");
    }
    return OK;
}

static enum err add_file(struct quarantine_order *o, const char *name, uint64_t end)
{
    TRY(buf_add(&o->ends, (struct bytes){(const uint8_t *)&end, sizeof(end)}));
    return buf_add(&o->files, (struct bytes){(const uint8_t *)name, strlen(name) + 1});
}

enum err quarantine_order_file(struct quarantine_order *o, const struct journal *j,
                               const struct journal_file *f)
{
    char path[ENV_PATH_BYTES];

    if (f->durable == 0) {
        return OK; /* skip the file: it may still have the header and the entries of its previous use */
    }
    journal_path(j, f->number, path);
    return add_file(o, strrchr(path, '/') + 1, f->durable);
}

enum err quarantine_order_old_files(struct quarantine_order *o, const struct store_recovery *r)
{
    for (uint32_t i = 0; i < r->file_count; i++) {
        const struct recovered_file *f = &r->files[i];

        if (f->generation != 0 && f->groups_end != 0) {
            TRY(add_file(o, f->name, f->groups_end));
            o->bytes_max += f->groups_end;
        }
    }
    return OK;
}

/* -- writing -- */

struct writer {
    struct store_recovery *recovery;
    struct env *env;
    const struct quarantine_order *order;
    int file;
    uint64_t position, salt, sequence;
    struct buf group, payload;
    uint32_t entries_crc, entry_count;
};

static enum err write_header(struct writer *w)
{
    uint8_t block[JOURNAL_BLOCK_BYTES];

    journal_file_header_write(block,
                              &(struct journal_file_header){.incarnation = w->order->incarnation,
                                                            .core = CORE_ASIDE | w->order->core,
                                                            .number = w->order->number,
                                                            .generation = w->order->number,
                                                            .first_sequence = 1,
                                                            .live_from = 1,
                                                            .salt = w->salt});
    w->position = sizeof(block);
    return env_write(w->env, w->file, &(struct env_slice){block, sizeof(block)}, 1, 0);
}

static enum err write_group(struct writer *w)
{
    size_t len = w->group.len, padded = journal_padded(len);

    if (w->entry_count == 0) {
        return OK;
    }
    if (w->position + padded > w->order->bytes_max) {
        return fail(ERR_IO, "the journal entries of failed partitions exceed weir.journal.bytes");
    }
    TRY(buf_reserve(&w->group, padded - len));
    memset(w->group.at + len, 0, padded - len);
    journal_group_seal(w->group.at,
                       &(struct journal_group){.salt = w->salt,
                                               .generation = w->order->number,
                                               .sequence = ++w->sequence,
                                               .core = CORE_ASIDE | w->order->core,
                                               .entry_count = w->entry_count,
                                               .bytes = (uint32_t)len},
                       w->entries_crc);
    TRY(env_write(w->env, w->file, &(struct env_slice){w->group.at, padded}, 1, w->position));
    w->position += padded;
    w->entry_count = w->entries_crc = 0;
    buf_reset(&w->group);
    return OK;
}

static enum err write_entry(struct writer *w, struct store_recovery *r, struct recovered_log *log,
                            size_t entry)
{
    const struct recovered_entry *e = &log->entries[entry];

    buf_reset(&w->payload);
    enum err there = recovery_payload(r, log, entry, &w->payload);
    if (there == ERR_CORRUPT && !r->only_wanted_logs) {
        return OK; /* at startup the corruption has been logged, and the file is kept */
    }
    TRY(there == ERR_NOT_FOUND ? OK : there);
    size_t bytes = journal_entry_bytes(e->len);
    if (w->group.len + bytes > GROUP_BYTES) {
        TRY(write_group(w));
    }
    if (w->entry_count == 0) {
        TRY(buf_reserve(&w->group, JOURNAL_GROUP_HEADER_BYTES));
        w->group.len = JOURNAL_GROUP_HEADER_BYTES;
    }
    TRY(buf_reserve(&w->group, bytes));
    w->entries_crc = journal_entry_write(w->group.at + w->group.len,
                                         &(struct journal_entry){.kind = e->kind,
                                                                 .topic_id = log->key.topic_id,
                                                                 .partition = log->key.partition,
                                                                 .segment_base = e->segment_base,
                                                                 .position = e->position,
                                                                 .offset = e->offset,
                                                                 .append_ms = e->append_ms,
                                                                 .payload = buf_view(&w->payload)},
                                         w->entries_crc);
    w->group.len += bytes;
    w->entry_count++;
    return OK;
}

static enum err write_logs(void *context, int file)
{
    struct writer *w = context;
    struct store_recovery *r = w->recovery;

    w->file = file;
    TRY(write_header(w));
    map_for_each(&r->logs, link)
    {
        struct recovered_log *l = CONTAINER_OF(link, struct recovered_log, link);

        for (size_t i = 0; l->failed && i < l->count; i++) {
            if (l->entries[i].done && l->entries[i].kind == JOURNAL_APPEND) {
                continue;
            }
            TRY(write_entry(w, r, l, i));
        }
    }
    return write_group(w);
}

enum err quarantine_write(struct store_recovery *r, struct quarantine_order *o)
{
    char path[ENV_PATH_BYTES], unfinished[ENV_PATH_BYTES];
    struct writer w = {.recovery = r, .env = r->env, .order = o, .salt = env_random(r->env)};

    (void)snprintf(path, sizeof(path), "%.900s/%" PRIu64 "-%" PRIu32 "-%" PRIu32 ".journal",
                   o->journal_dir, o->incarnation, CORE_ASIDE | o->core, o->number);
    (void)snprintf(unfinished, sizeof(unfinished), "%.*s" JOURNAL_UNFINISHED,
                   (int)(strlen(path) - strlen(".journal")), path);
    buf_init(&w.group, SIZE_MAX / 2);
    buf_init(&w.payload, SIZE_MAX / 2);
    enum err e = durable_file_write(r->env, unfinished, write_logs, &w);
    buf_deinit(&w.group);
    buf_deinit(&w.payload);
    TRY(e);
    o->bytes = w.position;
    return durable_file_publish(r->env, unfinished, path, o->journal_dir);
}

enum err quarantine_copy(struct env *env, struct quarantine_order *o)
{
    struct store_recovery r = {.env = env, .open_file = -1, .lock = -1};
    enum err e = OK;

    (void)snprintf(r.journal_dir, sizeof(r.journal_dir), "%s", o->journal_dir);
    for (size_t i = 0; e == OK && i < o->key_count; i++) {
        e = recovery_want(&r, &o->keys[i]);
    }
    for (size_t at = 0, i = 0; e == OK && at < o->files.len; i++) {
        const char *name = (const char *)o->files.at + at;
        uint64_t end;

        memcpy(&end, o->ends.at + i * sizeof(end), sizeof(end));
        at += strlen(name) + 1;
        e = recovery_scan_file(&r, name, end);
    }
    if (e == OK) {
        e = quarantine_write(&r, o);
    }
    recovery_close_journal(&r);
    recovery_maps_free(&r);
    return e;
}

/* -- erasing -- */

bool quarantine_has_name(const char *name)
{
    enum { DECIMAL = 10 };
    const char *dash = strchr(name, '-');

    return dash != NULL && (strtoul(dash + 1, NULL, DECIMAL) & CORE_ASIDE) != 0;
}

/* Rewrites the one quarantine file that `r` has scanned, without the entries of the logs in `keys`. */
static enum err write_without(struct store_recovery *r, const struct plog_key *keys,
                              size_t key_count)
{
    const struct recovered_file *f = &r->files[0];
    char path[ENV_PATH_BYTES];
    struct quarantine_order order;
    size_t logs = 0, dropped = 0;

    map_for_each(&r->logs, link)
    {
        CONTAINER_OF(link, struct recovered_log, link)->failed = true;
        logs++;
    }
    for (size_t i = 0; i < key_count; i++) {
        struct recovered_log *l = recovery_log(r, &keys[i]);

        if (l != NULL && l->failed) {
            l->failed = false;
            dropped++;
        }
    }
    if (dropped == 0) {
        return OK;
    }
    if (dropped == logs) {
        (void)snprintf(path, sizeof(path), "%.900s/%.100s", r->journal_dir, f->name);
        return journal_remove(r->env, r->journal_dir, path);
    }
    r->only_wanted_logs = true; /* an entry that cannot be read is an error */
    quarantine_order_init(&order, r->journal_dir);
    order.incarnation = f->incarnation;
    order.core = f->core;
    order.number = (uint32_t)f->generation;
    order.bytes_max = UINT64_MAX;
    enum err e = quarantine_write(r, &order);
    quarantine_order_deinit(&order);
    return e;
}

enum err quarantine_drop_logs(struct env *env, const char *journal_dir, const char *name,
                              const struct plog_key *keys, size_t key_count)
{
    struct store_recovery r = {.env = env, .open_file = -1, .lock = -1};

    (void)snprintf(r.journal_dir, sizeof(r.journal_dir), "%s", journal_dir);
    enum err e = recovery_scan_file(&r, name, UINT64_MAX);
    if (e == OK) {
        e = write_without(&r, keys, key_count);
    }
    recovery_close_journal(&r);
    recovery_maps_free(&r);
    return e;
}
