/* tests/sim/tiered_model.c: each record's value is its serial number, so a reader can tell which record an offset has.
 *
 * The bucket is read as a restore would read it: the newest manifest, and the keys.
 */
#include "tests/sim/tiered_model.h"

#include "broker/core/node.h"
#include "broker/image/remote_folders.h"
#include "broker/tiering/cluster_files.h"
#include "broker/tiering/remote_rebuild.h"
#include "schema/delete_records.h"
#include "schema/delete_topics.h"
#include "schema/incremental_alter_configs.h"

enum {
    RECORDS_MAX = 16,
    VALUE_BYTES = 120,
    TIMEOUT_MS = 5000,
    LATE_US = 5 * 1000 * 1000,
    TRIM_PERCENT = 4
};

static uint64_t below(const struct tiered_model *m, uint64_t limit)
{
    return sim_random_range(m->stage->random, 0, limit - 1);
}

static int any_broker(const struct tiered_model *m)
{
    return (int)below(m, (uint64_t)m->stage->count);
}

static struct bytes value_of(const struct tiered_model *m, int32_t serial)
{
    return arena_format(script_client_arena(m->client), "record %-*d.", VALUE_BYTES, serial);
}

struct bucket_faults tiered_faults(void)
{
    struct bucket_faults faults = BUCKET_FAULTY;

    faults.late_us_max = LATE_US;
    return faults;
}

const struct partition *tiered_leader(const struct tiered_model *m, int32_t partition)
{
    int broker = script_serving(m->client, TIERED_TOPIC, partition);

    return broker < 0 ? NULL : script_replica(m->client, broker, TIERED_TOPIC, partition);
}

struct tiering_status tiered_status(const struct tiered_model *m, int32_t partition)
{
    const struct partition *p = tiered_leader(m, partition);
    struct tiering_status status = {0};

    if (p != NULL) {
        (void)tiering_status(p, &status);
    }
    return status;
}

static const struct image *image_of(const struct tiered_model *m, int broker)
{
    struct node *n = m->stage->brokers[broker].node;

    return n == NULL ? NULL : node_core(n, 0)->image;
}

const struct remote_folder_record *tiered_folder(const struct tiered_model *m)
{
    const struct remote_folder_record *folder = NULL;

    for (int i = 0; i < m->stage->count && folder == NULL; i++) {
        folder = image_of(m, i) == NULL
                     ? NULL
                     : remote_folder_of(image_of(m, i), script_topic_id(m->client, TIERED_TOPIC));
    }
    return folder;
}

/* ---- requests ---- */

bool tiered_write(struct tiered_model *m, int32_t partition, int32_t records)
{
    struct tiered_partition *p = &m->partitions[partition];
    struct batch_builder_record batch[RECORDS_MAX] = {0};
    int32_t first = m->serial + 1;

    ASSERT(records <= RECORDS_MAX);
    for (int32_t i = 0; i < records; i++) {
        batch[i].value = value_of(m, ++m->serial);
    }
    struct script_ack ack = script_try_produce(m->client, TIERED_TOPIC, partition, batch, records);

    if (ack.error != KAFKA_NONE) {
        return false;
    }
    ASSERT(ack.offset + records <= TIERED_OFFSETS_MAX);
    for (int32_t i = 0; i < records; i++) {
        p->serials[ack.offset + i] = first + i;
    }
    p->acked_end = ack.offset + records;
    return true;
}

static bool call(const struct tiered_model *m, int broker, int16_t api, const void *request,
                 void *response)
{
    /* While the store is down, the controller responds only after FOLDER_DELETION_WAIT_US. */
    script_client_set_extra_wait(m->client, SCRIPT_TRY_US);
    const bool has_response =
        (m->awaits_trims ? script_call : script_try)(m->client, broker, api, request, response);

    script_client_set_extra_wait(m->client, 0);
    return has_response;
}

enum kafka_error tiered_trim(struct tiered_model *m, int32_t partition, int64_t offset)
{
    struct tiered_partition *p = &m->partitions[partition];
    struct delete_records_request_partition part = {.partition_index = partition, .offset = offset};
    struct delete_records_request_topic topic = {.name = BYTES(TIERED_TOPIC),
                                                 .partitions = {&part, 1}};
    struct delete_records_request rq = {.topics = {&topic, 1}, .timeout_ms = TIMEOUT_MS};
    struct delete_records_response rs;

    p->trim_sent = MAX(p->trim_sent, offset);
    if (!call(m, script_serving(m->client, TIERED_TOPIC, partition), API_DELETE_RECORDS, &rq,
              &rs)) {
        return KAFKA_NETWORK_EXCEPTION;
    }
    const struct delete_records_response_partition *got = &rs.topics.at[0].partitions.at[0];

    if (got->error_code == KAFKA_NONE) {
        SCENARIO_CHECK(
            got->low_watermark >= offset && (m->expires || got->low_watermark <= p->trim_sent),
            "a trim to %" PRId64 " gave the log start %" PRId64, offset, got->low_watermark);
        p->trim_acked = MAX(p->trim_acked, offset);
    }
    return got->error_code;
}

enum kafka_error tiered_alter(struct tiered_model *m, const char *name, const char *const *settings)
{
    struct incremental_alter_configs_request_config configs[SCRIPT_SETTINGS_MAX];
    struct incremental_alter_configs_request_resource topic = {
        .resource_type = RESOURCE_TOPIC, .resource_name = bytes_of(name), .configs = {configs, 0}};
    struct incremental_alter_configs_request rq = {.resources = {&topic, 1}};
    struct incremental_alter_configs_response rs;

    for (; *settings != NULL; settings += 2) {
        configs[topic.configs.len++] = (struct incremental_alter_configs_request_config){
            .name = bytes_of(settings[0]), .value = bytes_of(settings[1])};
    }
    return call(m, any_broker(m), API_INCREMENTAL_ALTER_CONFIGS, &rq, &rs)
               ? rs.responses.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

enum kafka_error tiered_delete(struct tiered_model *m, const char *name)
{
    struct delete_topics_request_topic topic = {.name = bytes_of(name)};
    struct delete_topics_request rq = {.topics = {&topic, 1}, .timeout_ms = TIMEOUT_MS};
    struct delete_topics_response rs;

    return call(m, any_broker(m), API_DELETE_TOPICS, &rq, &rs) ? rs.responses.at[0].error_code
                                                               : KAFKA_NETWORK_EXCEPTION;
}

/* ---- reading ---- */

struct reading {
    const struct tiered_model *model;
    const struct tiered_partition *partition;
    int64_t next; /* -1: any offset may come */
};

static void take(void *context, const struct script_record *r)
{
    struct reading *reading = context;
    const struct tiered_partition *p = reading->partition;

    SCENARIO_CHECK(reading->next < 0 || r->offset == reading->next,
                   "offset %" PRId64 " came in place of %" PRId64, r->offset, reading->next);
    SCENARIO_CHECK(p->serials[r->offset] == 0 ||
                       bytes_equal(r->value, value_of(reading->model, p->serials[r->offset])),
                   "offset %" PRId64 " has another record than was acknowledged", r->offset);
    reading->next = r->offset + 1;
}

static void read_some(struct tiered_model *m, int32_t partition)
{
    struct tiered_partition *p = &m->partitions[partition];
    struct reading reading = {m, p, p->read_at};
    struct script_reader r = {TIERED_TOPIC, partition, take, &reading, p->read_at, -1, -1};
    enum kafka_error e =
        script_try_fetch(m->client, script_serving(m->client, TIERED_TOPIC, partition), &r);

    SCENARIO_CHECK(e != KAFKA_OFFSET_OUT_OF_RANGE || p->read_at < p->trim_sent,
                   "offset %" PRId64 " of partition %d is gone, and was not trimmed", p->read_at,
                   partition);
    SCENARIO_CHECK(reading.next == p->read_at || p->read_at >= p->trim_acked,
                   "the trimmed offset %" PRId64 " of partition %d came back", p->read_at,
                   partition);
    if (r.next != p->read_at || e == KAFKA_OFFSET_OUT_OF_RANGE || p->read_at >= p->acked_end) {
        p->read_at = (int64_t)below(m, (uint64_t)p->acked_end + 1);
    }
}

void tiered_check_records(struct tiered_model *m, int32_t partition)
{
    const struct tiered_partition *p = &m->partitions[partition];
    struct reading reading = {m, p, -1};
    struct script_reader r = {TIERED_TOPIC, partition, take, &reading, 0, -1, -1};

    script_read_all(m->client, &r);
    SCENARIO_CHECK(r.start >= p->trim_acked && (m->expires || r.start <= p->trim_sent),
                   "partition %d starts at %" PRId64 ", after trims to %" PRId64
                   " and perhaps %" PRId64,
                   partition, r.start, p->trim_acked, p->trim_sent);
    SCENARIO_CHECK(r.next >= p->acked_end && (reading.next == r.next || r.start == r.next),
                   "partition %d was read up to %" PRId64 " of %" PRId64, partition, reading.next,
                   p->acked_end);
}

void tiered_act(struct tiered_model *m)
{
    for (int32_t i = 0; i < m->partition_count; i++) {
        const struct tiered_partition *p = &m->partitions[i];

        (void)tiered_write(m, i, 1 + (int32_t)below(m, RECORDS_MAX));
        read_some(m, i);
        if (below(m, 100) < TRIM_PERCENT) {
            (void)tiered_trim(m, i, (int64_t)below(m, (uint64_t)p->acked_end + 1));
        }
    }
    tiered_check_bucket(m);
}

/* ---- the bucket ---- */

struct restored {
    struct remote_range range; /* zeroed without a manifest */
    struct remote_list list;
    size_t key_count;
};

static struct restored restore(const struct tiered_model *m,
                               const struct remote_folder_record *folder, int32_t partition)
{
    struct arena *arena = script_client_arena(m->client);
    struct remote_entry *found =
        ARENA_ARRAY(arena, struct remote_entry, bucket_object_count(m->bucket) + 1);
    struct bytes newest = BYTES_NULL;
    struct restored r = {0};
    struct remote_manifest manifest;
    struct remote_key prefix;
    size_t count = 0;

    remote_partition_folder(folder, partition, &prefix);
    for (uint32_t i = 0; i < bucket_object_count(m->bucket); i++) {
        struct bytes key = bucket_key_at(m->bucket, i);

        if (bytes_starts_with(key, remote_key_view(&prefix))) {
            struct remote_name name =
                remote_name_parse(bytes_slice(key, prefix.len, key.len - prefix.len));

            SCENARIO_CHECK(name.kind != REMOTE_NAME_UNKNOWN, "the key %.*s is invalid",
                           BYTES_ARG(key));
            newest = name.kind == REMOTE_NAME_MANIFEST ? key : newest;
            found[count] = name.entry;
            count += name.kind == REMOTE_NAME_ENTRY;
            r.key_count++;
        }
    }
    if (newest.at != NULL) {
        ASSERT(remote_manifest_parse(bucket_read(m->bucket, newest), arena, &manifest) == OK);
        r.range = manifest.range;
        remote_rebuild_extend(found, count, m->partitions[partition].restored_end, &r.range);
        ASSERT(remote_rebuild(found, count, &r.range, &r.list) == OK);
    }
    return r;
}

void tiered_check_bucket(const struct tiered_model *m)
{
    const struct remote_folder_record *folder = tiered_folder(m);

    for (int32_t i = 0; folder != NULL && i < m->partition_count; i++) {
        struct restored r = restore(m, folder, i);
        int64_t trimmed = m->partitions[i].trim_sent;

        SCENARIO_CHECK(remote_list_missing(&r.list, &r.range) == 0,
                       "the manifest of partition %d has offsets %" PRId64 " to %" PRId64
                       ", and objects are missing",
                       i, r.range.start, r.range.end);
        SCENARIO_CHECK(m->expires || r.range.start <= trimmed,
                       "the manifest of partition %d starts at %" PRId64, i, r.range.start);
        SCENARIO_CHECK(r.list.count == 0 || r.range.start >= m->partitions[i].trim_acked,
                       "a restore of partition %d would start at %" PRId64
                       ", after an acknowledged trim to %" PRId64,
                       i, r.range.start, m->partitions[i].trim_acked);
        for (int broker = 0; broker < m->stage->count && !m->expires; broker++) {
            const struct partition *p = script_replica(m->client, broker, TIERED_TOPIC, i);

            SCENARIO_CHECK(p == NULL || !plog_is_known(p->log) ||
                               plog_start(p->log) <= MAX(r.range.end, trimmed),
                           "broker %d has deleted partition %d up to %" PRId64
                           ", but the bucket ends at %" PRId64,
                           broker, i, plog_start(p->log), r.range.end);
        }
        remote_list_deinit(&r.list);
    }
}

static const char *partition_pending(const struct tiered_model *m, int32_t partition)
{
    const struct partition *p = tiered_leader(m, partition);
    struct tiering_status s = tiered_status(m, partition);

    if (!s.is_loaded || s.failure != NULL) {
        return s.failure != NULL ? s.failure : "a list of objects is not loaded";
    }
    if (s.end < plog_end(p->log) || s.lag_bytes > 0 || s.lag_ms > 0 || s.delete_lag_offsets > 0) {
        return "records are not uploaded, or objects are not deleted";
    }
    struct restored r = restore(m, tiered_folder(m), partition);
    bool is_exact =
        r.key_count == r.list.count + (r.key_count > 0) && (int64_t)r.list.count == s.objects;
    bool is_erased = r.list.count == 0 || r.list.at->summary.base_offset == s.start;

    remote_list_deinit(&r.list);
    if (!is_exact) {
        return "the bucket has objects that nothing refers to";
    }
    return is_erased ? NULL : "the first object still has trimmed records";
}

const char *tiered_pending(const struct tiered_model *m)
{
    const char *pending = bucket_late_count(m->bucket) > 0 ? "late writes are on their way" : NULL;

    for (int32_t i = 0; i < m->partition_count && pending == NULL; i++) {
        pending = partition_pending(m, i);
    }
    for (int i = 0; i < m->stage->count && pending == NULL; i++) {
        struct node *n = m->stage->brokers[i].node;

        for (int k = 0; n != NULL && k < n->core_count && pending == NULL; k++) {
            pending =
                tiering_is_busy(node_core(n, k)) ? "a job is running, or a sweep is planned" : NULL;
        }
    }
    return pending;
}

bool tiered_bucket_has(const struct tiered_model *m, int32_t partition, int64_t offset)
{
    struct bytes value = value_of(m, m->partitions[partition].serials[offset]);

    for (uint32_t i = 0; i < bucket_object_count(m->bucket); i++) {
        struct bytes content = bucket_read(m->bucket, bucket_key_at(m->bucket, i));

        if (memmem(content.at, content.len, value.at, value.len) != NULL) {
            return true;
        }
    }
    return false;
}

struct remote_folder_record tiered_copy_folder(const struct tiered_model *m, const char *name)
{
    for (int i = 0; i < m->stage->count; i++) {
        const struct remote_folder_record *r =
            image_of(m, i) == NULL
                ? NULL
                : remote_folder_of(image_of(m, i), script_topic_id(m->client, name));

        if (r != NULL) {
            return (struct remote_folder_record){.topic_id = r->topic_id,
                                                 .generation = r->generation,
                                                 .topic_name = bytes_of(name),
                                                 .folder_id = r->folder_id};
        }
    }
    return (struct remote_folder_record){0};
}

static bool is_marked_as_deleted(const struct tiered_model *m,
                                 const struct remote_folder_record *folder)
{
    for (uint32_t i = 0; i < bucket_object_count(m->bucket); i++) {
        const struct bytes key = bucket_key_at(m->bucket, i);
        struct cluster_heartbeat h;

        if (cluster_backup_time(key, BACKUP_DELETIONS) < 0 ||
            cluster_file_read(bucket_read(m->bucket, key), script_client_arena(m->client),
                              &cluster_heartbeat_message, &h) != OK) {
            continue;
        }
        for (int32_t k = 0; k < h.folders.len; k++) {
            if (h.folders.at[k].deleted && h.folders.at[k].folder_id == folder->folder_id) {
                return true;
            }
        }
    }
    return false;
}

bool tiered_is_restorable(const struct tiered_model *m, const struct remote_folder_record *folder)
{
    struct restored r = restore(m, folder, 0);
    const bool has_records = r.list.count > 0;

    remote_list_deinit(&r.list);
    return has_records && !is_marked_as_deleted(m, folder);
}
