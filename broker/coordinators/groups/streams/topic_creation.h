/* broker/coordinators/groups/streams/topic_creation.h: the internal topics that a heartbeat asks its request to create.
 *
 * A coordinator does no I/O, so the heartbeat operation only lists the missing topics. The request then creates them with its
 * caller's rights, and adds the cause of a failure to the response's status STREAMS_MISSING_INTERNAL_TOPICS. The group becomes ready
 * when the topics appear in the metadata.
 */
#pragma once

#include "broker/coordinators/groups/groups.h"
#include "broker/coordinators/groups/streams/layout.h"
#include "schema/create_topics.h"

/* One heartbeat creates at most this many topics, with at most TOPIC_PARTITIONS_MAX partitions; later ones create the rest. */
enum { STREAMS_CREATED_TOPICS_MAX = 1000 };

/* Returns a CreateTopics request for the layout's missing topics, or NULL if there are none or `a` is exhausted. It is a copy in `a`.
 * The heartbeat operation stores it in coordinator_call.missing_topics, and the handler passes that to streams_topics_create()
 * (broker/coordinators/streams_topics.h) in coordinator_request.done. */
struct create_topics_request *streams_missing_topics(struct arena *a,
                                                     const struct streams_layout *l);

struct streams_creation_failure {
    struct bytes group_id;
    struct bytes cause; /* the text that was appended to the member's status */
};

/* Keeps the cause in memory for StreamsGroupDescribe, until the group's topics change. c->in is a struct streams_creation_failure,
 * and c->out is not used. */
void group_streams_creation_failed(struct groups *g, struct coordinator_call *c);
