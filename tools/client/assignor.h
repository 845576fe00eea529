/* tools/client/assignor.h: the partition assignors that the leader of a classic consumer group runs.
 *
 *     range                each topic is split into consecutive ranges, one per subscriber
 *     roundrobin           partitions are assigned to the subscribers in turn
 *     cooperative-sticky   like roundrobin, but a partition that another member still owns stays unassigned. Its owner
 *                          then releases it and starts a second rebalance (KIP-429).
 *
 * Pure functions; everything they return lives in the arena. Subscriptions and assignments come from other clients and
 * are not trusted: a member whose subscription cannot be decoded gets no partitions.
 */
#pragma once

#include "schema/consumer_protocol.h"
#include "schema/join_group.h"
#include "schema/metadata.h"
#include "schema/sync_group.h"

/* For JoinGroup: a subscription to these topics under each of the names above. */
struct join_group_request_protocols assignor_protocols(struct arena *arena,
                                                       struct string_array topics);
/* The topics that any member subscribes to, sorted, each once. */
struct string_array assignor_topics(struct arena *arena, const struct join_group_response *group);
/* For SyncGroup: an assignment for every member, by group->protocol_name. The caller checks arena->exhausted. */
struct sync_group_request_assignments
assignor_assign(struct arena *arena, const struct join_group_response *group,
                const struct metadata_response_topics *topics);
/* Decodes a member's assignment. Empty input is an empty assignment. Fails with ERR_MALFORMED, ERR_LIMIT or ERR_NOMEM. */
enum err assignor_decode(struct arena *arena, struct bytes from,
                         struct consumer_protocol_assignment *out);
