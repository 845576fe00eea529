/* broker/image/cluster_identity.h: what tells a cluster from another installation and from its forks. Any thread.
 *
 * IDENTITY  A cluster id is configured or derived from addresses, so two installations can share it. At feature level 5 the controller
 *           also stores a random identity (broker/cluster/identity_record.h), which the nodes compare.
 * FORK      `weir cluster fork` changes only the cluster id, to "fork-" and a UUID. Everything else follows from that id, also on nodes
 *           that join the fork later.
 * COPIES    A cluster that starts from copies of its directories may have gone back in time, even without `weir cluster restore`. The
 *           controller counts those startups (broker/metadata/id_skip.h), so that transactional producers can be fenced.
 */
#pragma once

#include "broker/image/image_records.h"
#include "protocol/fork_id.h"

struct image_edit;

enum { FORK_ID_BYTES = sizeof(FORK_ID_PREFIX) + UUID_TEXT_BYTES };

/* Returns NULL until the cluster has an identity. Lives as long as the image. */
const struct cluster_identity_record *image_cluster_identity(const struct image *i);
/* How often the cluster has started from copies that were not marked as restored. */
int32_t image_copy_count(const struct image *i);
/* True in a fork until its controller has marked what belongs to the original. Until then it owns nothing outside its own disks. */
bool image_is_inherited(const struct image *i);

bool cluster_id_is_fork(struct bytes cluster_id);
/* Writes the id of this cluster's fork `name`, with a NUL. A cluster that is that fork already keeps its id. */
void cluster_id_of_fork(struct bytes cluster_id, struct bytes name, char out[FORK_ID_BYTES]);
/* The incarnation id with which a process registers. In a fork, its second half names the fork. */
struct uuid cluster_incarnation_id(struct bytes cluster_id, uint64_t incarnation);
/* In a fork, removes the addresses that brokers registered in the original, so that neither nodes nor clients are sent there. */
void image_edit_forget_inherited(struct image_edit *edit, struct bytes cluster_id);
