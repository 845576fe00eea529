/* tests/sim/script_log_dirs.c: the request, and what the scenarios look at afterwards.
 *
 * Both moving_stage.h and the all-features scenario use it.
 */
#include "tests/sim/script_log_dirs.h"

#include "broker/core/directories.h"
#include "schema/alter_replica_log_dirs.h"
#include "schema/delete_records.h"
#include "storage/move/move_internal.h"

#include <stdio.h>

enum { PATHS_BYTES_MAX = 64 << 20, TRIM_TIMEOUT_MS = 3000 };

enum kafka_error script_try_move_many(struct script_client *c, int broker,
                                      const struct script_topic *topics, int32_t count,
                                      const char *path)
{
    struct arena *arena = script_client_arena(c);
    struct alter_replica_log_dirs_request_dir dir = {
        .path = bytes_of(path), .topics = alter_replica_log_dirs_request_topics_new(arena, count)};
    const struct alter_replica_log_dirs_request rq = {.dirs = {.at = &dir, .len = 1}};
    struct alter_replica_log_dirs_response rs;

    for (int32_t i = 0; i < dir.topics.len; i++) {
        struct alter_replica_log_dirs_request_topic *to = &dir.topics.at[i];

        to->name = bytes_of(topics[i].name);
        to->partitions = int32_array_new(arena, topics[i].partitions);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            to->partitions.at[k] = k;
        }
    }
    return script_try(c, broker, API_ALTER_REPLICA_LOG_DIRS, &rq, &rs)
               ? (enum kafka_error)rs.results.at[0].partitions.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

bool node_moves_are_over(const struct node *n)
{
    for (int i = 0; n->directories != NULL && i < n->core_count; i++) {
        if (n->directories->cores[i].move_stats.pending > 0 ||
            core_any_store(n->cores[i], store_is_discarding)) {
            return false;
        }
    }
    return true;
}

int sim_disk_count_files(const struct sim_disk *d, const char *path_part)
{
    struct buf paths;
    int count = 0;

    buf_init(&paths, PATHS_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(d, &paths) == OK, "too many files");
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        count += strstr((const char *)paths.at + at, path_part) != NULL;
    }
    buf_deinit(&paths);
    return count;
}

enum kafka_error script_try_trim(struct script_client *c, int broker, const char *topic,
                                 int64_t offset)
{
    struct delete_records_request_partition part = {.offset = offset};
    struct delete_records_request_topic of = {.name = bytes_of(topic), .partitions = {&part, 1}};
    const struct delete_records_request rq = {.topics = {&of, 1}, .timeout_ms = TRIM_TIMEOUT_MS};
    struct delete_records_response rs;

    return script_try(c, broker, API_DELETE_RECORDS, &rq, &rs)
               ? rs.topics.at[0].partitions.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

/* A folder whose checkpoint is incomplete is not served. */
static int64_t start_beside(struct sim_disk *d, const char *segment)
{
    char path[ENV_PATH_BYTES];
    struct checkpoint c = {0};
    struct buf file;

    (void)snprintf(path, sizeof(path), "%.*s/" MOVE_CHECKPOINT,
                   (int)(strrchr(segment, '/') - segment), segment);
    buf_init(&file, CHECKPOINT_BYTES_MAX);
    if (sim_disk_peek(d, path, &file) == OK && checkpoint_read(buf_view(&file), &c) != OK) {
        c.start_offset = INT64_MAX;
    }
    const int64_t start = c.start_offset;

    checkpoint_deinit(&c);
    buf_deinit(&file);
    return start;
}

void check_starts_of_moves(struct sim_disk *d, const char *topic, int64_t start)
{
    char folder[ENV_PATH_BYTES];
    struct buf paths;

    (void)snprintf(folder, sizeof(folder), "/topics/%s/", topic);
    buf_init(&paths, PATHS_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(d, &paths) == OK, "too many files");
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        const char *path = (const char *)paths.at + at;

        if (strstr(path, folder) != NULL && strstr(path, ".log") != NULL &&
            (strstr(path, "-future/") != NULL || strstr(path, "-left/") != NULL)) {
            SCENARIO_CHECK(start_beside(d, path) >= start,
                           "%s would be served from %" PRId64 ", after a trim to %" PRId64, path,
                           start_beside(d, path), start);
        }
    }
    buf_deinit(&paths);
}
