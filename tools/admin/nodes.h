/* tools/admin/nodes.h: the nodes of a cluster: who is there, and who answers from here. For commands about the cluster.
 *
 * Nothing is waited for: what is missing is what such commands are about. Each question ends after NODES_TIMEOUT_MS unless
 * --timeout says otherwise.
 */
#pragma once

#include "schema/describe_quorum.h"
#include "schema/metadata.h"
#include "tools/cli/cli.h"

enum { NODES_TIMEOUT_MS = 3000 };

enum node_state {
    NODE_UP,
    NODE_SILENT, /* the cluster takes it for alive, but it does not answer from here */
    NODE_AWAY,   /* the cluster does without it */
};

struct cluster_node {
    int32_t id;
    struct bytes host; /* as clients are told */
    int32_t port;
    struct bytes rack; /* null: none */
    enum node_state state;
    const char *why;         /* NODE_SILENT: what happened; else "" */
    int32_t leads, replicas; /* partitions */
    int32_t behind;          /* of its replicas: those that are not in sync */
    int64_t bytes;           /* that partitions take there; -1: unknown */
    int64_t disk, disk_free; /* bytes; -1: unknown */
    int64_t heard_ms;        /* when the leader of the metadata log heard it last; -1: unknown */
};

struct cluster_nodes {
    struct cluster_node *at; /* by id */
    int32_t count;
    struct metadata_response metadata; /* of all topics, by name */
    bool decides;                      /* it has a controller, which answers */
    bool has_quorum;                   /* and tells of the replicas of the metadata log */
    bool denied; /* the user may not describe the cluster, so quorum and disks are unknown */
    struct describe_quorum_response_partition quorum; /* if it has */
};

/* The connection, and the nodes. Prints why they cannot be had and returns the code. */
int cluster_nodes_load(struct cli *c, struct cluster_nodes *out);
/* Also each node's `bytes`, which costs a visit to every partition. */
int cluster_nodes_load_with_sizes(struct cli *c, struct cluster_nodes *out);
/* The connection alone. */
int cluster_nodes_connect(struct cli *c);
/* Without a controller a cluster goes on naming leaders that are gone: those that do not answer are taken out. */
void leaders_check(struct cli *c, const struct metadata_response *m);
/* DescribeQuorum. QUORUM_DENIED: the user may not describe the cluster, which says nothing about its state. */
enum quorum_answer { QUORUM_DESCRIBED, QUORUM_NO_LEADER, QUORUM_DENIED };
enum quorum_answer cluster_quorum(const struct cli *c,
                                  struct describe_quorum_response_partition *out);
/* NULL: not of this cluster. */
struct cluster_node *cluster_node_find(const struct cluster_nodes *n, int32_t id);
/* "1,2,3" */
struct bytes numbers_text(struct arena *arena, const struct int32_array *numbers);
bool numbers_have(const struct int32_array *numbers, int32_t one);
