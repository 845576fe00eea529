/* tools/admin/nodes.h: lists the nodes of a cluster and checks which are reachable from this machine, for the cluster commands.
 *
 * These commands exist to diagnose outages, so nothing here waits for the cluster to recover. Each request times out after
 * NODES_TIMEOUT_MS unless --timeout is given.
 */
#pragma once

#include "schema/describe_quorum.h"
#include "schema/metadata.h"
#include "tools/admin/disks.h"
#include "tools/cli/cli.h"

enum { NODES_TIMEOUT_MS = 3000 };

enum node_state {
    NODE_UP,
    NODE_SILENT, /* alive according to the cluster, but unreachable from here */
    NODE_AWAY,   /* fenced by the controller */
};

struct cluster_node {
    int32_t id;
    struct bytes host; /* the advertised host */
    int32_t port;
    struct bytes rack; /* null if the node has no rack */
    enum node_state state;
    const char *why;         /* the connection error for NODE_SILENT, else "" */
    struct bytes version;    /* empty: unknown, as for Kafka and for Weir before 0.2.0 */
    int32_t leads, replicas; /* numbers of partitions that the node leads and hosts */
    int32_t behind;          /* number of the node's replicas that are out of sync */
    int64_t bytes;           /* total size of the node's replicas; -1 if unknown */
    int64_t disk, disk_free; /* bytes; -1: unknown */
    struct node_disks disks; /* none if unknown */
    int64_t last_fetch_ms;   /* when the node last fetched the metadata log; -1 if unknown */
    /* The node's replicas if health_check_nodes() has found an inconsistent replica there, otherwise NULL. */
    const struct describe_log_dirs_response_result *with_inconsistent;
    /* Set by health_check_nodes() if replicas are on a disk that the node lacks, which `disks` may not list. */
    bool misses_replicas;
};

struct cluster_nodes {
    struct cluster_node *at; /* sorted by id */
    int32_t count;
    struct metadata_response metadata; /* all topics, sorted by name */
    bool has_controller;               /* the cluster has a responding controller */
    bool has_quorum;                   /* DescribeQuorum succeeded */
    bool denied; /* the user may not describe the cluster, so quorum and disks are unknown */
    struct describe_quorum_response_partition quorum; /* valid if has_quorum */
};

/* Connects and loads the nodes. Prints any error and returns an exit code. */
int cluster_nodes_load(struct cli *c, struct cluster_nodes *out);
/* Like cluster_nodes_load(), and also sets each node's `bytes`. That is slower, because brokers must measure every partition. */
int cluster_nodes_load_with_sizes(struct cli *c, struct cluster_nodes *out);
/* Prints a warning for each fenced node, and returns their number. Metadata omits fenced nodes, so per-broker results lack them. */
int cluster_report_fenced(struct cli *c);
/* Connects with NODES_TIMEOUT_MS as the default timeout, and loads nothing. */
int cluster_nodes_connect(struct cli *c);
/* Sets leader_id to -1 where the leader is unreachable. Without a controller, metadata keeps listing dead leaders. */
void leaders_check(struct cli *c, const struct metadata_response *m);
/* The result of DescribeQuorum. QUORUM_DENIED means that the user lacks permission, so the quorum's state is unknown. */
enum quorum_result { QUORUM_DESCRIBED, QUORUM_NO_LEADER, QUORUM_DENIED };
enum quorum_result cluster_quorum(const struct cli *c,
                                  struct describe_quorum_response_partition *out);
/* Returns NULL if the cluster has no such node. */
struct cluster_node *cluster_node_find(const struct cluster_nodes *n, int32_t id);
/* Returns NULL if the metadata has no such topic or partition. */
struct metadata_response_topic *cluster_topic_find(const struct cluster_nodes *n,
                                                   struct bytes name);
struct metadata_response_partition *cluster_partition_find(const struct cluster_nodes *n,
                                                           struct bytes topic, int32_t partition);
/* False also if the quorum is unknown. */
bool cluster_is_voter(const struct cluster_nodes *n, int32_t id);
/* Parses the command's first argument. Prints any error and returns an exit code. */
int node_id_argument(const struct cli *c, int32_t *out);
/* Formats a list as "1,2,3". */
struct bytes numbers_text(struct arena *arena, const struct int32_array *numbers);
bool numbers_have(const struct int32_array *numbers, int32_t one);
struct int32_array numbers_without(struct arena *arena, const struct int32_array *all,
                                   const struct int32_array *left_out);
