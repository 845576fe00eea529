/* broker/handlers/alter_replica_log_dirs.c: AlterReplicaLogDirs: moves partitions to another log directory of their broker.
 *
 * Weir has one log directory. A request that names it succeeds and does nothing; any other path gets LOG_DIR_NOT_FOUND.
 */
#include "schema/alter_replica_log_dirs.h"
#include "broker/handlers/handler.h"

#include "broker/core/node.h"

static enum kafka_error answer(const struct request *rq, struct bytes path, struct bytes name,
                               int32_t partition)
{
    const struct image_topic *topic = access_checked_topic(rq->image, name);

    if (!bytes_equal(path, bytes_of(rq->core->node->data_dir))) {
        return KAFKA_LOG_DIR_NOT_FOUND;
    }
    return topic == NULL || partition < 0 || partition >= topic->partition_count
               ? KAFKA_UNKNOWN_TOPIC_OR_PARTITION
               : KAFKA_NONE;
}

void handle_alter_replica_log_dirs(struct request *rq,
                                   const struct alter_replica_log_dirs_request *in,
                                   struct alter_replica_log_dirs_response *out)
{
    bool allowed = access_cluster(rq, ACL_ALTER);
    int32_t count = 0, at = 0;

    for (int32_t i = 0; i < in->dirs.len; i++) {
        count += in->dirs.at[i].topics.len;
    }
    out->results = alter_replica_log_dirs_response_topics_new(rq->arena, count);
    for (int32_t i = 0; i < in->dirs.len; i++) {
        const struct alter_replica_log_dirs_request_dir *dir = &in->dirs.at[i];

        for (int32_t j = 0; j < dir->topics.len && at < out->results.len; j++) {
            const struct alter_replica_log_dirs_request_topic *from = &dir->topics.at[j];
            struct alter_replica_log_dirs_response_topic *to = &out->results.at[at++];

            to->topic_name = from->name;
            to->partitions =
                alter_replica_log_dirs_response_partitions_new(rq->arena, from->partitions.len);
            for (int32_t k = 0; k < to->partitions.len; k++) {
                to->partitions.at[k].partition_index = from->partitions.at[k];
                to->partitions.at[k].error_code =
                    allowed ? answer(rq, dir->path, from->name, from->partitions.at[k])
                            : KAFKA_CLUSTER_AUTHORIZATION_FAILED;
            }
        }
    }
}
