/* tests/sim/script_log_dirs.h: a script moves replicas between the directories of a broker. */
#pragma once

#include "tests/sim/script_client.h"

/* One AlterReplicaLogDirs for all partitions of the topics. Returns the first one's answer, or NETWORK_EXCEPTION. */
enum kafka_error script_try_move_many(struct script_client *c, int broker,
                                      const struct script_topic *topics, int32_t count,
                                      const char *path);

static inline enum kafka_error script_try_move(struct script_client *c, int broker,
                                               const struct script_topic *t, const char *path)
{
    return script_try_move_many(c, broker, t, 1, path);
}
/* True if no core of the node has a move to do or a folder to remove. */
bool node_moves_are_over(const struct node *n);
/* Sends one DeleteRecords for partition 0. Returns its error, or NETWORK_EXCEPTION. */
enum kafka_error script_try_trim(struct script_client *c, int broker, const char *topic,
                                 int64_t offset);
/* Fails the scenario if a "-future" or "-left" folder of the topic has segments, and a log start below `start`. */
void check_starts_of_moves(struct sim_disk *d, const char *topic, int64_t start);
/* Counts the files whose path has this text. */
int sim_disk_count_files(const struct sim_disk *d, const char *path_part);
