/* broker/cluster/identity.h: which node of which cluster a data directory belongs to, how often it was left uncleanly, and in a
 * cluster, how often it was started.
 *
 * <data>/meta.properties, in the form of Kafka's file of that name (version, node.id, cluster.id,
 * directory.id), and a last line with the CRC-32C of what stands before it. It is rewritten whenever a field changes,
 * which includes most startups and clean shutdowns.
 */
#pragma once

#include "broker/core/node.h"

struct identity {
    int32_t node_id;
    char cluster_id[CLUSTER_ID_BYTES_MAX + 1];
    struct uuid directory_id;
    int32_t unclean_ends;
    int32_t starts; /* 0: it was never in a cluster */
    /* Directory of the node that begins the cluster: this one has agreed to it, and to no other. Zero: to none. */
    struct uuid founder;
    uint32_t quorum_term;    /* broker/peers/quorum_term.h */
    bool is_quorum_source;   /* that quorum was rebuilt from this directory */
    uint32_t set_aside_term; /* of the last quorum for which unassigned replicas were set aside */
    /* broker/cluster/directory_roster.h */
    bool has_roster; /* it has the metadata of a node with further directories */
    struct uuid
        home; /* in such a further directory, the id of the one with the metadata; else zero */
    int32_t step;
    int32_t adoption; /* see struct directories */
    struct uuid
        copy_id; /* shared by the directories that were last restored or forked together; else zero */
    int32_t inventory; /* the tag of broker/cluster/inventory.h after a clean shutdown; else 0 */
};

/* B. Checks that the directory is new or belongs to this node, and changes nothing. *out is all 0 if it has no identity or does not exist.
 * Returns ERR_USAGE if it belongs to another node or to Apache Kafka, or ERR_CORRUPT. */
enum err identity_check(struct env *env, const char *data_dir, int32_t node_id,
                        struct bytes cluster_id, struct identity *out);

/* B. Reads the stored identity. ERR_NOT_FOUND, ERR_CORRUPT, ERR_USAGE: Apache Kafka's, or not the one with the metadata. */
enum err identity_read(struct env *env, const char *data_dir, struct identity *out);
/* B. Like identity_read(), but also for the further directories of a node. */
enum err identity_read_any(struct env *env, const char *data_dir, struct identity *out);

/* B. The directory exists and is locked. `cluster_id` is what a fresh directory gets; empty: made up.
 * ERR_CORRUPT; ERR_USAGE: the directory belongs to another node or cluster than asked for. */
enum err identity_open(struct env *env, const char *data_dir, int32_t node_id,
                       struct bytes cluster_id, struct identity *out);

/* B. Replaces the file atomically and durably. The directory is locked. ERR_IO, ERR_NOSPACE. */
enum err identity_write(struct env *env, const char *data_dir, const struct identity *id);

/* B. One more unclean end; durable when it returns. On a full disk the file is overwritten in place. ERR_IO, ERR_NOSPACE: `id` is as before. */
enum err identity_count_unclean_end(struct env *env, const char *data_dir, struct identity *id);

/* B. The same for starts. Replicas name their start to others, so none may have the number of another. */
enum err identity_count_start(struct env *env, const char *data_dir, struct identity *id);

/* B. Agrees to a founder, for ever. ERR_EXISTS: it has agreed to another; else what the disk said. */
enum err identity_agree(struct env *env, const char *data_dir, struct uuid founder);
