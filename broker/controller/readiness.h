/* broker/controller/readiness.h: should clients be sent to this node, and may the next node be restarted?
 *
 * A node is ready when it is registered and not fenced, reaches the controller and a majority of the voters, and has no replica
 * that is out of sync. Partitions without a leader make it unready only if all of its partitions have none, or while it is
 * starting: one offline partition must not take every node that stores it out of a load balancer.
 *
 * Liveness is a separate question: a node that answers at all is alive, and restarting it would not bring a quorum back.
 */
#pragma once

#include "broker/core/request.h"
#include "protocol/readiness_state.h"
#include "schema/api_versions.h"

/* For this long after startup, a node waits for the leader of each partition that has a live majority. */
enum { READINESS_STARTUP_US = 30 * 1000 * 1000 };

/* On core 0. Reads the metadata image once; sends nothing. */
enum readiness_state readiness_of(struct core *zero);

/* On any core. If the request is a readiness probe (protocol/readiness_state.h), puts the state into the response. */
void readiness_report(struct request *rq, const struct api_versions_request *in,
                      struct api_versions_response *out);

/* Logs the line that Testcontainers waits for. A node that starts in a cluster does so by itself, once it has joined. */
void readiness_announce(void);

/* ---- module hooks for broker/node_life.c ---- */

enum err readiness_open(struct core *c);
void readiness_image_changed(struct core *c, const struct image *old);
