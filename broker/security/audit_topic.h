/* broker/security/audit_topic.h: the topic of the audit trail, and what protects its records.
 *
 * Clients read it like any topic, subject to ACLs. No client, not even a super user, can create it, write to it, delete its records
 * or change a setting so that records are lost. Deleting it needs weir.audit.enable=false on the controller. The first audit
 * event creates it, with one partition. A client's topic that already has the name stays an ordinary topic, and no trail is
 * written until it is deleted.
 */
#pragma once

#include "broker/calls/broker_produce.h"
#include "broker/core/caller.h"
#include "broker/image/config_view.h"
#include "broker/image/internal_topics.h"

/* The only caller that may create the audit topic and write to it. A node's other writes, such as dead letters, must not have that
 * right, because clients choose their target topics. */
#define CALLER_AUDIT           ((struct caller){.principal = BYTES("Node:audit"), .is_node = true})
#define AUDIT_RESERVED_MESSAGE BYTES("This topic name is reserved for the audit trail.")

struct request;

bool caller_is_audit(const struct caller *caller);
/* True if this node's settings or the request's caller show that the cluster uses security. */
bool audit_topic_is_secured(const struct request *rq);
/* Returns true if the name is reserved, so that the caller may not create a topic with it. Reserved are the audit topic's name and
 * names that differ from it only in '.' and '_'. Nothing is reserved in a cluster without security, or if the caller is
 * CALLER_AUDIT. */
bool audit_topic_reserves(const struct request *rq, struct bytes name);
/* Returns null if the audit topic's settings may change from `old` to `next`. Otherwise returns the reason why they may not. */
struct bytes audit_topic_check_configs(const struct config *config, struct own_configs old,
                                       struct own_configs next, struct arena *arena);

enum { AUDIT_TOPIC_CONFIG_COUNT = AUDIT_TOPIC_SETTING_COUNT + 1 };

struct audit_topic_plan {
    struct broker_produce_topic topic; /* points into this struct */
    struct image_config configs[AUDIT_TOPIC_CONFIG_COUNT];
};

/* Fills in the partition count, replication factor and settings for creating the topic now. */
void audit_topic_plan(struct audit_topic_plan *plan, const struct config *config,
                      const struct image *image);
