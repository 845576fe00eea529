/* tests/sim/operator/survey.c: clusters are read as a consumer reads them; objects and files are searched for the records' labels.
 *
 * The applications do not compress, so the labels are plain text everywhere.
 */
#include "tests/sim/operator/survey.h"

#include "broker/tiering/remote_rebuild.h"
#include "tests/sim/bucket.h"
#include "tests/sim/script_records.h"

enum { RETRY_MS = 100, FILE_BYTES_MAX = 16 << 20 };

void survey_begin(struct estate *e)
{
    model_for_each(e, r)
    {
        r->seen = 0;
    }
}

struct model_record *survey_next_record(const struct estate *e, struct bytes *text)
{
    const uint8_t *at =
        text->len == 0 ? NULL : memmem(text->at, text->len, MODEL_LABEL, strlen(MODEL_LABEL));
    int64_t serial = -1;

    if (at == NULL) {
        return NULL;
    }
    *text = bytes_slice(*text, (size_t)(at - text->at) + strlen(MODEL_LABEL), text->len);
    const ptrdiff_t len = bytes_find(*text, '.');

    return len > 0 && bytes_to_i64(bytes_slice(*text, 0, (size_t)len), &serial) == OK &&
                   serial < e->model->count
               ? &e->model->records[serial]
               : NULL;
}

/* ---- clusters ---- */

struct reading {
    struct estate *estate;
    const struct site *site;
};

static void take(void *context, const struct script_record *got)
{
    const struct reading *reading = context;
    struct estate *e = reading->estate;
    const int cluster = reading->site->options.number;
    struct bytes label = script_record_header(got, MODEL_HEADER);
    struct model_record *r = survey_next_record(e, &label);

    SCENARIO_CHECK(r != NULL, "cluster %d serves a record that was never sent", cluster);
    SCENARIO_CHECK(!r->is_hidden, "cluster %d serves %s, which was aborted or written to a drill",
                   cluster, model_describe(e, r));
    SCENARIO_CHECK(r->offset < 0 || r->offset == got->offset,
                   "cluster %d serves %s at offset %" PRId64, cluster, model_describe(e, r),
                   got->offset);
    r->offset = got->offset;
    r->seen |= model_place(reading->site);
}

static void read_partition(struct estate *e, const struct site *s, const char *topic,
                           int32_t partition)
{
    const uint64_t end_us = sim_now(e->sim) + PATIENCE_US;
    struct reading reading = {e, s};
    struct script_reader r = {
        .topic = topic, .partition = partition, .take = take, .context = &reading};

    for (;;) {
        const int64_t before = r.next;
        int64_t stable = -1;
        const enum kafka_error error = script_try_fetch_committed(
            s->client, script_serving(s->client, topic, partition), &r, &stable);

        if (error == KAFKA_NONE && r.next >= (s == e->primary ? r.high_watermark : stable)) {
            return;
        }
        SCENARIO_CHECK(sim_now(e->sim) < end_us,
                       "consumers of %s[%d] on cluster %d are stuck at offset %" PRId64
                       " of %" PRId64 ": %s",
                       topic, partition, s->options.number, r.next, r.high_watermark,
                       kafka_error_info(error)->name);
        estate_sleep(e, r.next == before ? RETRY_MS : 0);
    }
}

void survey_site(struct estate *e, const struct site *s)
{
    for (enum topic t = 0; t < TOPIC_COUNT; t++) {
        const bool is_read =
            s == e->primary || s == e->standby ||
            !uuid_equal(script_topic_id(s->client, topic_names[t]), (struct uuid){0});

        for (int32_t p = 0; e->has_topic[t] && is_read && p < e->partition_count; p++) {
            read_partition(e, s, topic_names[t], p);
        }
    }
}

/* ---- the bucket ---- */

static struct bytes folder_of(struct bytes key)
{
    while (key.len > 0 && key.at[key.len - 1] != '/') {
        key.len--;
    }
    return key;
}

static void search_object(struct estate *e, struct bytes folder, const struct remote_entry *entry,
                          const struct remote_range *range)
{
    struct remote_key key = {.len = folder.len};

    memcpy(key.at, folder.at, folder.len);
    remote_key_add_entry(&key, entry);
    struct bytes content = bucket_read(e->bucket, remote_key_view(&key));

    for (struct model_record *r; (r = survey_next_record(e, &content)) != NULL;) {
        if (r->topic == TIERED && !r->is_hidden && (r->trimmed_on & IN_BUCKET) == 0 &&
            r->offset >= range->start && r->offset < MIN(entry->end, range->end)) {
            r->seen |= IN_BUCKET;
        }
    }
}

/* Reads the folder of the key with this index as a restore would. Returns the index after its keys. */
static uint32_t search_folder(struct estate *e, uint32_t index)
{
    const uint32_t key_count = bucket_object_count(e->bucket);
    const struct bytes folder = folder_of(bucket_key_at(e->bucket, index));
    struct remote_entry *entries = ARENA_ARRAY(&e->scratch, struct remote_entry, key_count);
    struct bytes newest = BYTES_NULL;
    struct remote_manifest manifest;
    struct remote_list list = {0};
    size_t count = 0;

    for (; index < key_count && bytes_equal(folder_of(bucket_key_at(e->bucket, index)), folder);
         index++) {
        const struct bytes key = bucket_key_at(e->bucket, index);
        const struct remote_name name = remote_name_parse(bytes_slice(key, folder.len, key.len));

        newest = name.kind == REMOTE_NAME_MANIFEST ? key : newest;
        entries[count] = name.entry;
        count += name.kind == REMOTE_NAME_ENTRY;
    }
    if (newest.at != NULL) {
        ASSERT(remote_manifest_parse(bucket_read(e->bucket, newest), &e->scratch, &manifest) == OK);
        ASSERT(remote_rebuild(entries, count, &manifest.range, &list) == OK);
        for (size_t i = 0; i < list.count; i++) {
            search_object(e, folder, &list.at[i], &manifest.range);
        }
        remote_list_deinit(&list);
    }
    return index;
}

void survey_bucket(struct estate *e)
{
    for (uint32_t i = 0; i < bucket_object_count(e->bucket);) {
        i = search_folder(e, i);
    }
}

/* ---- saved files ---- */

void survey_files(struct estate *e)
{
    const struct sim_disk *disk = sim_node_disk(e->desk);
    struct buf paths, content;

    buf_init(&paths, FILE_BYTES_MAX);
    buf_init(&content, FILE_BYTES_MAX);
    ASSERT(sim_disk_files(disk, &paths) == OK);
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        const char *path = (const char *)paths.at + at;
        const char *extension = strrchr(path, '.');

        if (extension != NULL && draw_list_has(".jsonl,.unfinished,.older", extension)) {
            ASSERT(sim_disk_peek(disk, path, &content) == OK);
        }
    }
    struct bytes text = buf_view(&content);

    for (struct model_record *r; (r = survey_next_record(e, &text)) != NULL;) {
        r->seen |= r->is_hidden ? 0 : IN_FILE;
    }
    buf_deinit(&content);
    buf_deinit(&paths);
}
