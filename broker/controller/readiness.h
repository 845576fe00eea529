/* broker/controller/readiness.h: reports whether this node is ready for clients, and whether a rolling restart may continue.
 *
 * A node is ready when it is registered and not fenced, reaches the controller and a majority of the voters, and has no replica
 * that is out of sync or waits for the disk space to recover from a crash.
 * Partitions without a leader make the node unready only during startup, or if none of its partitions has a
 * leader. Otherwise one offline partition would remove every node that stores it from a load balancer.
 *
 * Readiness is not liveness. A node that responds at all is alive, and restarting it would not restore a lost quorum.
 */
#pragma once

#include "broker/core/request.h"
#include "protocol/readiness_state.h"
#include "schema/api_versions.h"

/* For this long after startup, a node waits for the leader of each partition that has a live majority. */
enum { READINESS_STARTUP_US = 30 * 1000 * 1000 };

/* Returns this node's readiness. Call it on core 0. It reads the metadata image once and sends no messages. */
enum readiness_state readiness_of(struct core *zero);

/* If the request is a readiness probe (protocol/readiness_state.h), puts the node's readiness into the response. Runs on any core. */
void readiness_report(struct request *rq, const struct api_versions_request *in,
                      struct api_versions_response *out);

/* Logs the line that Testcontainers waits for. A node that starts in a cluster logs the line automatically once it has joined. */
void readiness_announce(void);

/* ---- module hooks for broker/node_modules.c ---- */

enum err readiness_open(struct core *c);
void readiness_image_changed(struct core *c, const struct image *old);
