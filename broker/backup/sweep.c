/* broker/backup/sweep.c: the two jobs that delete objects.
 *
 *     sweep:  expire -> save -> list -> write a second head -> fence -> delete
 *     erase:  list -> fence -> delete, until nothing is left
 *
 * REASON  A stored head says which range of ids it accounts for. Only objects in that range that it does not name are deleted.
 * FENCE   The controller confirms the term after that head was stored. So every later writer starts from this head or a newer one.
 * HEADS   Two equal heads remain, so that every head in the store is complete, and one may be damaged.
 * CLEAN   A pack that is mostly unused is rewritten. Four times per retention, and for a purge, so is a pack with any unused byte.
 *
 * The listing also finds missing objects.
 */
#include "broker/backup/writer.h"

#include "base/sort.h"
#include "broker/backup/expiry.h"
#include "broker/config/config.h"
#include "broker/image/backup_restore.h"
#include "broker/tiering/store_fence.h"
#include "storage/store.h"

#include <stdlib.h>

enum {
    ROUNDS_PER_SWEEP = 20,
    SNAPSHOT_POLL_US = 2 * US_PER_S,
    CLEANINGS_PER_RETENTION = 4,
    GARBAGE_MAX = 10 * OBJECT_DELETE_KEYS_MAX
};

struct used_object {
    int64_t id;
    int64_t bytes, listed_bytes;
    uint32_t nonce;
    int8_t copies, listed_copies;
    bool is_clipped;
};

struct sweep {
    ARRAY_OF(struct used_object) used; /* in order of id */
    ARRAY_OF(struct bytes) garbage;
    int32_t deleted, head_count, orphan_count;
    bool has_head;
    task_step *done;
};

static int32_t position_of(const struct sweep *w, int64_t id)
{
    return LOWER_BOUND(i, w->used.len, w->used.at[i].id < id);
}

static struct used_object *find_used(const struct sweep *w, int64_t id)
{
    int32_t at = position_of(w, id);

    return at < w->used.len && w->used.at[at].id == id ? &w->used.at[at] : NULL;
}

static bool is_in_pack(const struct backup_page_piece *p)
{
    return p->bytes > 0 && p->shared_key.len == 0;
}

/* Sorts the entries, and adds up those of one object. */
static void combine_used(struct sweep *w)
{
    struct used_object *all = w->used.at;
    int32_t kept = 0;

    if (w->used.len > 0) {
        qsort(all, (size_t)w->used.len, sizeof(*all), sort_compare_i64);
    }
    for (int32_t i = 0; i < w->used.len; i++) {
        if (kept > 0 && all[kept - 1].id == all[i].id) {
            all[kept - 1].bytes += all[i].bytes;
            all[kept - 1].is_clipped |= all[i].is_clipped;
        } else {
            all[kept++] = all[i];
        }
    }
    w->used.len = kept;
}

static void collect_used(struct sweep *w, const struct backup_catalog *c, struct arena *arena)
{
    for (int32_t i = 0; i < c->pages.len; i++) {
        const struct backup_head_page *p = &c->pages.at[i];
        struct used_object used = {
            .id = p->id, .bytes = p->bytes, .nonce = p->nonce, .copies = BACKUP_PAGE_COPIES};

        (void)ARRAY_APPEND(arena, w->used.at, w->used.len, w->used.capacity, used);
    }
    for (int32_t i = 0, combined = 0; i < c->chains.len; i++) {
        if (w->used.len / 2 > combined) { /* a pack may have thousands of pieces */
            combine_used(w);
            combined = w->used.len;
        }
        for (int32_t k = 0; k < c->chains.at[i]->pieces.len; k++) {
            const struct backup_page_piece *p = &c->chains.at[i]->pieces.at[k];
            struct used_object used = {.id = p->pack,
                                       .bytes = p->bytes,
                                       .nonce = p->nonce,
                                       .copies = 1,
                                       .is_clipped = p->is_clipped};

            if (is_in_pack(p)) {
                (void)ARRAY_APPEND(arena, w->used.at, w->used.len, w->used.capacity, used);
            }
        }
    }
    combine_used(w);
}

static void add_garbage(struct task *t, struct bytes key)
{
    struct sweep *w = backup_session_of(t)->job;

    if (w->garbage.len < GARBAGE_MAX) {
        (void)ARRAY_APPEND(t->arena, w->garbage.at, w->garbage.len, w->garbage.capacity,
                           arena_copy(t->arena, key));
    }
}

/* A purge of all topics also erases what an index that was lost has left. An object of this term with another nonce is from a copy of the cluster. */
static bool is_accounted_for(struct task *t, struct backup_object o)
{
    const struct backup_session *s = backup_session_of(t);

    return (o.id >= s->reader.catalog.first_id ||
            (s->dropped_purge > s->update.purged &&
             image_backup(t->core->image).purge_topic.len == 0)) &&
           o.id < s->reader.catalog.head.id &&
           (o.id >> BACKUP_TERM_SHIFT < s->term || (o.nonce ^ s->nonce) < BACKUP_PAGE_COPIES);
}

static void visit_head(struct task *t, const struct object_entry *entry)
{
    struct backup_session *s = backup_session_of(t);
    struct sweep *w = s->job;
    struct backup_object o;
    enum backup_key_kind kind = backup_key_parse(entry->key, &o);

    if (kind != BACKUP_KEY_UNKNOWN && is_accounted_for(t, o)) {
        add_garbage(t, entry->key);
        w->head_count += kind == BACKUP_KEY_OBJECT && o.id == s->twin_head;
    }
    w->has_head |= kind == BACKUP_KEY_OBJECT && o.id == s->reader.catalog.head.id;
}

static void visit_data(struct task *t, const struct object_entry *entry)
{
    struct backup_object o;
    enum backup_key_kind kind = backup_key_parse(entry->key, &o);
    struct used_object *used =
        kind == BACKUP_KEY_OBJECT ? find_used(backup_session_of(t)->job, o.id) : NULL;

    if (used != NULL && (o.nonce ^ used->nonce) < (uint32_t)used->copies) {
        used->listed_bytes = (int64_t)MIN(entry->bytes, (uint64_t)INT32_MAX);
        used->listed_copies++;
    } else if (kind != BACKUP_KEY_UNKNOWN && is_accounted_for(t, o)) {
        add_garbage(t, entry->key);
    } else if (kind != BACKUP_KEY_UNKNOWN && o.id < backup_session_of(t)->reader.catalog.head.id) {
        ((struct sweep *)backup_session_of(t)->job)->orphan_count++;
    }
}

static void delete_some(struct task *t)
{
    struct sweep *w = backup_session_of(t)->job;
    int32_t count = MIN(w->garbage.len - w->deleted, OBJECT_DELETE_KEYS_MAX);

    if (backup_job_stops(t)) {
        return;
    }
    w->deleted += count;
    if (count == 0) {
        w->done(t);
    } else {
        store_fence_delete(t, &w->garbage.at[w->deleted - count], (uint32_t)count, delete_some);
    }
}

static void note_missing_packs(struct backup_session *s)
{
    const struct backup_catalog *c = &s->reader.catalog;

    for (int32_t i = 0; i < c->chains.len; i++) {
        for (int32_t k = 0; k < c->chains.at[i]->pieces.len; k++) {
            struct backup_page_piece *p = &c->chains.at[i]->pieces.at[k];
            const struct used_object *used =
                is_in_pack(p) && !p->is_damaged ? find_used(s->job, p->pack) : NULL;

            if (used != NULL && used->listed_bytes < p->position + p->bytes) {
                backup_note_damage(s, c->chains.at[i], p, true);
            }
        }
    }
}

static void swept(struct task *t)
{
    struct backup_session *s = backup_session_of(t);
    struct backup_catalog *c = &s->reader.catalog;
    const struct sweep *w = s->job;
    int64_t age_ms = t->core->wall_ms - c->cleaned_ms;
    bool purges = s->dropped_purge > s->update.purged;
    bool cleans =
        (purges && s->cleaned_purge != s->dropped_purge) ||
        MAX(age_ms, -age_ms) > image_backup(t->core->image).keep_ms / CLEANINGS_PER_RETENTION;

    s->orphan_count = w->orphan_count;
    if (purges && s->is_cleaning && backup_snapshot_purge(t->core) != 0) {
        if (t->core->backup->snapshots_fail) {
            store_task_fail(t, ERR_IO, "the purge cannot replace the snapshots under clusters/");
        }
        s->sweep_due_us = t->core->now_us + SNAPSHOT_POLL_US;
        backup_job_end(t);
        return;
    }
    /* A sweep begins only when the packs that the previous one has chosen are empty. */
    if (s->is_cleaning && w->garbage.len < GARBAGE_MAX) {
        s->update.purged = s->cleaned_purge;
        c->cleaned_ms = MAX(t->core->wall_ms, 0);
        s->is_cleaning = cleans = false;
    } else if (cleans) {
        s->cleaned_purge = s->dropped_purge;
        s->is_cleaning = true;
    }
    for (int32_t i = 0; i < w->used.len; i++) {
        const struct used_object *o = &w->used.at[i];

        if (o->copies == 1 && o->listed_copies == 1 &&
            (cleans ? o->bytes < o->listed_bytes || o->is_clipped
                    : o->bytes < o->listed_bytes / 2)) {
            c->is_broken |= !ARRAY_APPEND(ARRAY_HEAP, s->sparse_packs.at, s->sparse_packs.len,
                                          s->sparse_packs.capacity, o->id);
        }
    }
    note_missing_packs(s);
    s->sweep_due_us = 0;
    if (s->dropped_purge == s->update.purged && w->garbage.len < GARBAGE_MAX && !c->is_unsaved) {
        s->sweep_due_us = t->core->now_us + ROUNDS_PER_SWEEP * backup_interval_us(t->core);
    }
    backup_job_end(t);
}

static void fence(struct task *t)
{
    struct backup_session *s = backup_session_of(t);

    backup_release_folders(s);
    if (((struct sweep *)s->job)->garbage.len > 0 || s->update.folders.len > 0) {
        backup_update(t, delete_some);
    } else {
        delete_some(t);
    }
}

static void data_listed(struct task *t)
{
    struct backup_session *s = backup_session_of(t);
    struct backup_catalog *c = &s->reader.catalog;
    struct sweep *w = s->job;
    bool has_index = w->has_head;

    if (backup_job_stops(t)) {
        return;
    }
    for (int32_t i = 0; i < w->used.len; i++) {
        has_index &= w->used.at[i].copies == 1 || w->used.at[i].listed_copies == BACKUP_PAGE_COPIES;
    }
    if (!has_index) {
        backup_catalog_forget_pages(c);
        note_missing_packs(s);
        store_task_fail(t, ERR_IO,
                        "a part of the backup's index has disappeared from the object store, and "
                        "is written again");
        backup_job_end(t);
    } else if (w->garbage.len == 1 &&
               w->head_count == 1) { /* nothing has happened since the last sweep */
        w->garbage.len = 0;
        fence(t);
    } else {
        s->twin_head = c->head.id;
        backup_save_head(t, fence);
    }
}

static void scan(struct task *t, const char *part, store_visit *visit, task_step *next)
{
    if (!backup_job_stops(t)) {
        store_task_scan(
            t, backup_folder(t->arena, bytes_of(backup_session_of(t)->reader.catalog.name), part),
            BYTES(""), visit, next);
    }
}

static void heads_listed(struct task *t)
{
    scan(t, BACKUP_DATA, visit_data, data_listed);
}

static void list_objects(struct task *t)
{
    struct backup_session *s = backup_session_of(t);
    struct sweep *w = s->job = ARENA_NEW(t->arena, struct sweep);

    if (w != NULL) {
        w->done = swept;
        collect_used(w, &s->reader.catalog, t->arena);
    }
    scan(t, BACKUP_HEADS, visit_head, heads_listed);
}

void backup_sweep(struct task *t)
{
    struct backup_catalog *c = &backup_session_of(t)->reader.catalog;

    /* If deletions keep failing, merges still get their turn. */
    backup_session_of(t)->sweep_due_us = t->core->now_us + 2 * backup_interval_us(t->core);
    (void)backup_count_damaged(c);
    if (image_running_restore(t->core->image) == NULL) { /* it may be reading an old checkpoint */
        backup_expire(c, store_now(t->core->store), image_backup(t->core->image).keep_ms);
    }
    if (c->is_unsaved) {
        backup_save(t, list_objects);
    } else {
        list_objects(t);
    }
}

/* ---- erasing the whole backup ---- */

static void visit_erased(struct task *t, const struct object_entry *entry)
{
    struct backup_object o;

    if (backup_key_parse(entry->key, &o) != BACKUP_KEY_UNKNOWN) {
        add_garbage(t, entry->key);
    }
}

/* Uploads may still be on their way, so the folder must also be empty after a request's timeout. */
static void erased_data_listed(struct task *t)
{
    struct backup_session *s = backup_session_of(t);
    struct sweep *w = s->job;

    if (backup_job_stops(t)) {
        return;
    }
    w->done = backup_job_end;
    s->update.is_erased = w->garbage.len == 0 && s->was_empty;
    s->was_empty = w->garbage.len == 0;
    if (s->was_empty) {
        s->jobs_due_us =
            t->core->now_us +
            (uint64_t)config_i64(t->core->config, CONFIG_WEIR_REMOTE_REQUEST_TIMEOUT_MS) *
                US_PER_MS;
    }
    backup_update(t, delete_some);
}

static void erased_heads_listed(struct task *t)
{
    scan(t, BACKUP_DATA, visit_erased, erased_data_listed);
}

void backup_erase(struct task *t)
{
    backup_session_of(t)->job = ARENA_NEW(t->arena, struct sweep);
    scan(t, BACKUP_HEADS, visit_erased, erased_heads_listed);
}
