/* broker/image/internal_topics.h: the table of the topics in which the broker stores its own data, and their rules.
 *
 * Clients may read an internal topic. A new one needs a name here and a row in internal_topics.c. Any thread may use the table.
 */
#pragma once

#include "broker/image/config_view.h"

#define OFFSETS_TOPIC      BYTES("__consumer_offsets")
#define TRANSACTIONS_TOPIC BYTES("__transaction_state")
#define SHARE_STATE_TOPIC  BYTES("__share_group_state")
#define REMOTE_STATE_TOPIC BYTES("__remote_log_state")
#define AUDIT_TOPIC        BYTES("__audit_log") /* broker/security/audit_topic.h */

#define COMPACTED_POLICY ((struct image_config){BYTES("cleanup.policy"), BYTES("compact")})

/* Who may use Produce on an internal topic. */
enum internal_writers {
    WRITERS_NONE,
    WRITERS_ADMIN_CLIENT, /* as in Kafka, clients with the id "__admin_client" */
    WRITERS_AUDIT,        /* only the audit writer (CALLER_AUDIT) */
};

struct internal_topic {
    struct bytes name;
    /* The broker settings from which the topic is created. The topic gets more replicas as brokers join
     * (broker/controller/internal_growth.h). CONFIG_KEY_COUNT means that there is no such setting. If `partitions` has that value, the
     * module that writes the topic also creates it. If `min_isr` has that value, the topic has the same default as other topics. */
    enum config_key partitions, replicas, segment_bytes, min_isr;
    bool raises_min_isr; /* min.insync.replicas is raised to `min_isr` when replicas are added */
    enum internal_writers writers;
    bool
        allows_delete_records; /* the topic's state machine decides each request (broker/partition/machine.h) */
    /* The error messages for three kinds of change. A null message means that the change is allowed. */
    struct bytes no_deletion, no_more_partitions, no_other_policy;
    /* If set, the topic may be deleted despite `no_deletion` while this broker setting is "false". */
    const enum config_key *enabled_by;
};

enum { INTERNAL_TOPIC_COUNT = 5 };
extern const struct internal_topic internal_topics[INTERNAL_TOPIC_COUNT];

/* Returns the table row for this topic name, or NULL. For a topic that exists, use internal_topic_of(). */
const struct internal_topic *internal_topic_named(struct bytes name);
/* The topic's row, or NULL if it is a client's topic. */
const struct internal_topic *internal_topic_of(const struct image_topic *topic);
/* Returns why the topic cannot be deleted, or BYTES_NULL if it can. */
struct bytes internal_topic_check_deletion(const struct config *config,
                                           const struct image_topic *topic);

enum { AUDIT_TOPIC_SETTING_COUNT = 8 };

/* The settings that could cause audit records to be lost or rejected. They are set on the audit topic itself, so that cluster
 * defaults do not affect it. */
extern const struct image_config audit_topic_settings[AUDIT_TOPIC_SETTING_COUNT];

/* True if an existing topic is internal. A topic with the audit topic's name but not its settings is a client's topic. */
bool topic_is_internal(struct bytes name, struct own_configs configs);
