/* broker/tiering/cluster_files.c: names, encodes and decodes a cluster's own objects.
 *
 * Times in keys have 20 digits, so a listing is in their order.
 */
#include "broker/tiering/cluster_files.h"

#include "base/crc32c.h"
#include "base/sort.h"
#include "broker/image/internal_topics.h"

enum { MAGIC = 0x57434c55, HEADER_BYTES = 8, CRC_BYTES = 4, TIME_DIGITS = 20 };

static const char *const prefixes[BACKUP_SERIES_COUNT] = {"/metadata-", "/offsets-", "/deletions-"};

int64_t cluster_owner_id(const struct image *image, struct arena *arena)
{
    if (image_allows(image, FEATURE_LEVEL_5)) {
        return cluster_name_id(cluster_own_name(image, arena));
    }
    const struct uuid id = image_topic_by_name(image, REMOTE_STATE_TOPIC)->id;

    return (int64_t)(wire_load_u64(id.at) ^ wire_load_u64(id.at + sizeof(uint64_t)));
}

bool cluster_owner_id_of(struct bytes name, int64_t *out)
{
    struct uuid id;

    if (name.len < UUID_TEXT_BYTES ||
        uuid_parse(bytes_slice(name, name.len - UUID_TEXT_BYTES, UUID_TEXT_BYTES), &id) != OK) {
        return false;
    }
    *out = (int64_t)(wire_load_u64(id.at) ^ wire_load_u64(id.at + sizeof(uint64_t)));
    return true;
}

struct bytes cluster_folder(struct arena *arena, struct bytes name)
{
    return arena_format(arena, "%.*s%.*s/", BYTES_ARG(CLUSTERS_FOLDER), BYTES_ARG(name));
}

struct bytes cluster_backup_key(struct arena *arena, struct bytes name, enum backup_series series,
                                int64_t ms)
{
    return arena_format(arena, "%.*s%.*s%s%0*" PRId64, BYTES_ARG(CLUSTERS_FOLDER), BYTES_ARG(name),
                        prefixes[series], TIME_DIGITS, ms);
}

int64_t cluster_backup_time(struct bytes key, enum backup_series series)
{
    struct bytes prefix = bytes_of(prefixes[series]);
    int64_t ms;

    if (key.len < prefix.len + TIME_DIGITS ||
        !bytes_ends_with(bytes_slice(key, 0, key.len - TIME_DIGITS), prefix) ||
        bytes_to_i64(bytes_slice(key, key.len - TIME_DIGITS, TIME_DIGITS), &ms) != OK) {
        return -1;
    }
    return ms < 0 || ms > INT64_MAX / 2 ? -1 : ms;
}

struct bytes cluster_file_write(struct arena *arena, const struct message_info *type,
                                const void *message)
{
    size_t len = HEADER_BYTES + message_size(type, type->last, message) + CRC_BYTES;
    uint8_t *at = arena_alloc(arena, len);

    if (at == NULL) {
        return BYTES_NULL;
    }
    struct wire_writer w = wire_writer_of(at, len);

    wire_put_u32(&w, MAGIC);
    wire_put_u32(&w, (uint32_t)type->last);
    message_write(&w, type, type->last, message);
    wire_put_u32(&w, crc32c(0, (struct bytes){at, len - CRC_BYTES}));
    return (struct bytes){at, len};
}

enum err cluster_file_read(struct bytes file, struct arena *arena, const struct message_info *type,
                           void *out)
{
    if (file.len < HEADER_BYTES + CRC_BYTES || wire_load_u32(file.at) != MAGIC ||
        crc32c(0, bytes_slice(file, 0, file.len - CRC_BYTES)) !=
            wire_load_u32(file.at + file.len - CRC_BYTES)) {
        return fail(ERR_CORRUPT, "it has a wrong checksum");
    }
    struct wire_reader r = wire_reader_of(bytes_slice(file, 0, file.len - CRC_BYTES));

    (void)wire_u32(&r);
    uint32_t version = wire_u32(&r);

    if (version > (uint32_t)type->last) {
        return fail(ERR_UNSUPPORTED, "it was written by a newer version of Weir");
    }
    if (message_read(&r, arena, type, (int16_t)version, out) != OK) {
        return arena->exhausted ? fail(ERR_NOMEM, "it does not fit into memory")
                                : fail(ERR_CORRUPT, "it is malformed");
    }
    return OK;
}

static bool has_process(struct int64_array processes, int64_t process)
{
    for (int32_t i = 0; i < processes.len; i++) {
        if (processes.at[i] == process) {
            return true;
        }
    }
    return false;
}

bool heartbeat_lists(const struct cluster_heartbeat *h, int64_t process)
{
    return has_process(h->processes, process);
}

bool heartbeat_admits(const struct cluster_heartbeat *h, int64_t process)
{
    return heartbeat_lists(h, process) && !has_process(h->unseen_processes, process);
}

const struct cluster_heartbeat_folder *
heartbeat_find_folder(const struct cluster_heartbeat *h, const struct remote_folder_record *folder)
{
    int32_t low = LOWER_BOUND(i, h->folders.len,
                              uuid_compare(h->folders.at[i].topic_id, folder->topic_id) < 0);

    for (; low < h->folders.len && uuid_equal(h->folders.at[low].topic_id, folder->topic_id);
         low++) {
        if (h->folders.at[low].folder_id == folder->folder_id) {
            return &h->folders.at[low];
        }
    }
    return NULL;
}
