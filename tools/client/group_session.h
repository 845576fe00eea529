/* tools/client/group_session.h: membership in a consumer group: join, heartbeat, commit, leave.
 *
 * Uses the classic protocol with eager rebalancing: the caller commits and stops reading before each join. Groups whose
 * other members use the consumer protocol (KIP-848) accept such a member too.
 *
 * Every call follows the coordinator when it moves, until the client's timeout. Errors of all calls:
 *   ERR_AGAIN   the group is rebalancing or has dropped this member: join again
 *   ERR_USAGE   the coordinator returned a permanent error; `error` has its code
 *   others      as client_do()
 */
#pragma once

#include "schema/consumer_protocol.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "tools/client/client.h"

struct group_session {
    struct client *client;
    struct bytes group;     /* borrowed */
    enum kafka_error error; /* error code of the last response */
    /* The results of a join; valid until the next one. */
    struct consumer_protocol_assignment assignment;
    struct string_array led_topics; /* only for the group leader: the topics of all members */
    uint64_t led_layout; /* topics_layout() of led_topics at the time of the assignment */
    /* Private. */
    int32_t coordinator, generation;
    struct buf member_id;
    struct arena joined, scratch;
};

void group_session_init(struct group_session *s, struct client *client, struct bytes group);
void group_session_deinit(struct group_session *s);

/* Subscribes to the topics and blocks until the rebalance is over, which can take minutes if other members are slow. */
enum err group_session_join(struct group_session *s, struct string_array topics);
enum err group_session_heartbeat(struct group_session *s);
/* The committed offsets of the assigned partitions, in the caller's arena. Waits for pending transactional commits. */
enum err group_session_offsets(struct group_session *s, struct arena *arena,
                               struct offset_fetch_response_topics *out);
/* Offsets of deleted topics are dropped without an error. */
enum err group_session_commit(struct group_session *s, struct offset_commit_request_topics offsets);
/* Leaves the group, and ignores errors. If the request fails, the coordinator removes the member after the session timeout. */
void group_session_leave(struct group_session *s);

/* The node id of a group's coordinator; the group need not exist. Retries until the client's timeout. */
enum err group_coordinator(struct client *c, struct arena *arena, struct bytes group, int32_t *out);
/* Like group_coordinator(), but does not retry. Fails with ERR_AGAIN if the coordinator is not available yet. */
enum err group_coordinator_once(struct client *c, struct arena *arena, struct bytes group,
                                int32_t *out);
/* Returns a hash of the topics' names, ids and partition counts that does not depend on their order. When the hash changes, the group
 * needs a rebalance. */
uint64_t topics_layout(const struct metadata_response_topics *topics);
