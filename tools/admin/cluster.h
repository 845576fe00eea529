/* tools/admin/cluster.h: questions that several commands ask: topics, partitions, offsets. */
#pragma once

#include "schema/list_offsets.h"
#include "tools/cli/cli.h"

/* Metadata of these topics (names NULL: all), asked again while it says that a leader is being found. What is
 * wrong with a single topic stands in its error_code. Prints why it cannot be had and returns the code. */
int cluster_topics(struct cli *c, struct arena *arena, const struct bytes *names, int32_t count,
                   struct metadata_response *out);
/* One topic that must be there; prints what to do if it is not. Partitions are in order of their numbers. */
int cluster_topic(struct cli *c, struct arena *arena, struct bytes name,
                  struct metadata_response_topic *out);
/* The same for a topic to write to. A missing one is created if the broker allows that. */
int cluster_topic_or_new(struct cli *c, struct arena *arena, struct bytes name,
                         struct metadata_response_topic *out);
/* Every command that creates a topic calls this. It warns if `replicas` is 1 and the cluster has more brokers than that. */
void cluster_warn_unreplicated(struct cli *c, struct bytes topic, int32_t replicas);
/* After creating a topic: waits a few seconds at most until the broker reports it. */
void cluster_await_topic(struct cli *c, struct bytes name);
/* Sets *out to whether a partition has changed its leader since `before`, the metadata of one topic, was loaded. If that is a
 * coordinator's topic, a list that was collected from the brokers in between may lack entries. */
enum err cluster_leaders_moved(struct cli *c, const struct metadata_response *before, bool *out);
/* "retention.ms=7d" of a command line: what has a unit becomes the number that a broker wants. Prints what is wrong. */
int topic_setting(struct cli *c, struct bytes text, struct bytes *name, struct bytes *value);
/* Smallest and largest count of replicas are hardly ever different: that of the first partition. */
int32_t cluster_replicas(const struct metadata_response_topic *t);
/* CLIENT_ANY_BROKER: it has no leader, or does not exist. */
int32_t cluster_leader(const struct metadata_response_topic *t, int32_t partition);

/* Special timestamps of ListOffsets. */
enum { CLUSTER_OFFSET_END = -1, CLUSTER_OFFSET_START = -2 };
enum { CLUSTER_READ_ALL = 0, CLUSTER_READ_COMMITTED = 1 };

struct cluster_offset {
    struct bytes topic;
    int32_t partition, leader;
    int64_t at;             /* milliseconds since 1970, or a special one */
    enum kafka_error error; /* out */
    int64_t offset;         /* out; -1: there is none */
    int64_t timestamp;      /* out; -1 for special ones */
    /* With CLUSTER_OFFSET_END: asks Weir for a lower bound on the timestamp at the offset `time_of`, as `timestamp`. */
    bool asks_time;
    int64_t time_of;
};

/* One question for each partition of a topic. */
struct cluster_offset *cluster_offsets_of(struct arena *arena,
                                          const struct metadata_response_topic *t, int64_t at);
/* Asks each leader; no question may stand there twice. Quick when those of a topic stand together. While leaders change it
 * asks again (client_settle()). One that does not answer gives its questions LEADER_NOT_AVAILABLE; the first such error
 * comes back. */
enum err cluster_offsets(struct client *c, struct arena *arena, struct cluster_offset *questions,
                         int32_t count, int8_t isolation);
/* The same without retries. */
enum err cluster_offsets_once(struct client *c, struct arena *arena,
                              struct cluster_offset *questions, int32_t count, int8_t isolation);
/* Says in one line which partitions have no leader (LEADER_NOT_AVAILABLE), and what to do; returns how many. All are of one
 * topic. */
int cluster_tell_leaderless(const struct cli *c, const struct cluster_offset *answers,
                            int32_t count);
/* Reports every failed answer, which are all of one topic, and returns their number. */
int cluster_report_failed(const struct cli *c, const struct cluster_offset *answers, int32_t count);
/* The offsets that all partitions of a topic span; -1 if a partition does not answer. */
int64_t cluster_record_count(struct cli *c, const struct metadata_response_topic *t);
