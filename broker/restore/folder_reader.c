/* broker/restore/folder_reader.c: lists a partition's folder, and then reads its newest manifest.
 *
 * Both are repeated if the manifest is gone, because a running cluster replaces it, or if it seems corrupt, which the network can cause.
 */
#include "broker/restore/folder_reader.h"

#include "base/err_explain.h"
#include "base/hex.h"
#include "broker/image/image_records.h"

enum {
    ATTEMPTS_MAX = 3,
    MANIFEST_ARENA_BYTES = 64 << 10,
    FOLDER_ID_DIGITS = 8,
    SUFFIX_BYTES = 1 + UUID_TEXT_BYTES + 1 + FOLDER_ID_DIGITS,
};

static void deinit(struct task *t)
{
    struct folder_reader *helpers = folder_reader_of(t)->helpers;

    for (int i = 0; helpers != NULL && i < FOLDER_READER_HELPERS; i++) {
        store_task_clear(&helpers[i].clusters.store.task);
        buf_deinit(&helpers[i].entries);
        arena_deinit(&helpers[i].manifest_arena);
    }
    buf_deinit(&folder_reader_of(t)->entries);
    arena_deinit(&folder_reader_of(t)->manifest_arena);
}

void folder_reader_serve(struct folder_reader *r, struct request *rq)
{
    store_task_serve(&r->clusters.store, rq, deinit);
    buf_init(&r->entries, r->clusters.store.task.arena->bytes_max);
    arena_init(&r->manifest_arena, MANIFEST_ARENA_BYTES);
}

enum err folder_reader_add_helpers(struct folder_reader *r)
{
    const struct task *t = &r->clusters.store.task;

    r->helpers = ARENA_ARRAY(t->arena, struct folder_reader, FOLDER_READER_HELPERS);
    if (r->helpers == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    for (struct folder_reader *h = r->helpers; h < r->helpers + FOLDER_READER_HELPERS; h++) {
        h->parent = r;
        h->folder = r->folder;
        h->history = r->history;
        store_task_init(&h->clusters.store, t->core);
        buf_init(&h->entries, r->entries.max / FOLDER_READER_HELPERS);
        arena_init(&h->manifest_arena, MANIFEST_ARENA_BYTES);
    }
    return OK;
}

bool folder_reader_select(struct folder_reader *r, struct bytes name)
{
    struct remote_key again;

    if (name.len <= SUFFIX_BYTES || !object_key_is_valid(name) || bytes_find(name, '/') >= 0) {
        return false;
    }
    int64_t id = hex_number(name, name.len - FOLDER_ID_DIGITS, FOLDER_ID_DIGITS);

    r->folder = (struct remote_folder_record){
        .topic_name = bytes_slice(name, 0, name.len - SUFFIX_BYTES), .folder_id = (int32_t)id};
    if (uuid_parse(bytes_slice(name, r->folder.topic_name.len + 1, UUID_TEXT_BYTES),
                   &r->folder.topic_id) != OK) {
        return false;
    }
    size_t prefix_len = BYTES(REMOTE_TOPICS_FOLDER).len;

    remote_topic_folder(&r->folder, &again);
    return !uuid_is_zero(r->folder.topic_id) &&
           bytes_equal(
               name, bytes_slice(remote_key_view(&again), prefix_len, again.len - prefix_len - 1));
}

/* The name is complete if a longer name would give a longer folder name. */
bool folder_reader_has_whole_name(const struct folder_reader *r)
{
    struct remote_folder_record longer = r->folder;
    struct remote_key own, other;

    longer.topic_name.len++; /* includes the dash after the topic's name */
    remote_topic_folder(&r->folder, &own);
    remote_topic_folder(&longer, &other);
    return other.len > own.len;
}

static void owner_read(struct task *t)
{
    struct folder_reader *r = folder_reader_of(t);
    struct bytes text = t->err == OK ? r->clusters.store.content : BYTES_NULL;

    r->owner_term = remote_owner_take_term(&text);
    r->owner =
        t->err == OK ? arena_copy(t->arena, bytes_slice(text, 0, REMOTE_OWNER_BYTES)) : BYTES_NULL;
    t->err = t->err == ERR_NOT_FOUND ? OK : t->err;
    r->done(t);
}

void folder_reader_read_owner(struct folder_reader *r, task_step *done)
{
    r->done = done;
    remote_owner_key(&r->folder, &r->key);
    store_task_get(&r->clusters.store.task, remote_key_view(&r->key), owner_read);
}

bool folder_reader_is_taken(const struct folder_reader *r, const struct image *image,
                            const struct remote_folder_record *own)
{
    return r->owner.at != NULL &&
           (!cluster_is_owner(image, own->owner_id, r->owner) || r->owner_term > own->reclaim_term);
}

static void visit(struct task *t, const struct object_entry *entry)
{
    struct folder_reader *r = folder_reader_of(t);
    struct remote_name name =
        remote_name_parse(bytes_slice(entry->key, r->key.len, entry->key.len));

    r->archived_count += name.kind == REMOTE_NAME_ENTRY && entry->is_archived;
    if (name.kind == REMOTE_NAME_MANIFEST) {
        if (r->history == 0 || r->newest.history != r->history ||
            name.manifest.history == r->history) {
            r->newest = name.manifest;
            r->newest_bytes = entry->bytes;
        }
    } else if (name.kind == REMOTE_NAME_ENTRY &&
               entry->bytes == remote_object_bytes(&name.entry.summary) &&
               buf_add(&r->entries,
                       (struct bytes){(const uint8_t *)&name.entry, sizeof(name.entry)}) != OK) {
        t->arena->exhausted = true;
    }
}

static task_step listed, manifest_read;
static void list_partition(struct folder_reader *r);

void folder_reader_read(struct folder_reader *r, int32_t partition, bool wants_entries,
                        task_step *done)
{
    r->partition = partition;
    r->wants_entries = wants_entries;
    r->done = done;
    r->has_manifest = false;
    r->attempts = 0;
    list_partition(r);
}

static void list_partition(struct folder_reader *r)
{
    buf_reset(&r->entries);
    r->archived_count = 0;
    r->newest = (struct remote_manifest_name){0};
    remote_partition_folder(&r->folder, r->partition, &r->key);
    r->after = r->key;
    remote_key_add_offset(&r->after, INT64_MAX);
    store_task_scan(&r->clusters.store.task, remote_key_view(&r->key),
                    r->wants_entries ? BYTES("") : remote_key_view(&r->after), visit, listed);
}

static void listed(struct task *t)
{
    struct folder_reader *r = folder_reader_of(t);

    if (t->err != OK || r->newest.revision == 0) {
        r->done(t);
        return;
    }
    remote_key_add_manifest(&r->key, r->newest);
    store_task_get_listed(
        t, (struct object_entry){.key = remote_key_view(&r->key), .bytes = r->newest_bytes},
        manifest_read);
}

static void manifest_read(struct task *t)
{
    struct folder_reader *r = folder_reader_of(t);
    const struct remote_manifest *m = &r->manifest;

    if (t->err != OK && t->err != ERR_NOT_FOUND) {
        r->done(t);
        return;
    }
    arena_reset(&r->manifest_arena);
    enum err e =
        t->err != OK
            ? fail(ERR_AGAIN, "the manifest is replaced faster than it can be read")
            : remote_manifest_parse(r->clusters.store.content, &r->manifest_arena, &r->manifest);

    if (e == OK &&
        (!uuid_equal(m->topic_id, r->folder.topic_id) || m->folder_id != r->folder.folder_id ||
         m->partition != r->partition || m->revision != r->newest.revision ||
         !bytes_starts_with(m->topic_name, r->folder.topic_name))) {
        e = fail(ERR_CORRUPT, "the manifest belongs to another partition");
    }
    if (e != OK && ++r->attempts < ATTEMPTS_MAX) {
        list_partition(r);
        return;
    }
    r->has_manifest = e == OK;
    if (e != OK) {
        store_task_fail(
            t, e, "partition %d: %s%s", r->partition, err_explain(e),
            e == ERR_CORRUPT
                ? "; delete its newest manifest from the store to restore it from the objects alone"
                : "");
    }
    r->done(t);
}

const struct remote_folder_record *folder_deleted_here(const struct image *image,
                                                       const struct remote_folder_record *folder)
{
    const struct remote_folder_record probe = {.topic_id = folder->topic_id};

    for (int32_t i = image_record_lower_bound(image, RECORDS_REMOTE_FOLDER, &probe);
         i < image_record_count(image, RECORDS_REMOTE_FOLDER); i++) {
        const struct remote_folder_record *own = image_record_at(image, RECORDS_REMOTE_FOLDER, i);

        if (!uuid_equal(own->topic_id, folder->topic_id) || own->folder_id == folder->folder_id) {
            return uuid_equal(own->topic_id, folder->topic_id) && own->deleted ? own : NULL;
        }
    }
    return NULL;
}
