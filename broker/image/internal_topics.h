/* broker/image/internal_topics.h: the names of the topics in which coordinators store their state. */
#pragma once

#include "broker/image/config_view.h"

#define OFFSETS_TOPIC      BYTES("__consumer_offsets")
#define TRANSACTIONS_TOPIC BYTES("__transaction_state")
#define SHARE_STATE_TOPIC  BYTES("__share_group_state")
#define AUDIT_TOPIC        BYTES("__audit_log") /* broker/security/audit_topic.h */

/* Clients may read an internal topic; only the broker and administrators write to it. */
static inline bool topic_name_is_internal(struct bytes name)
{
    return bytes_equal(name, OFFSETS_TOPIC) || bytes_equal(name, TRANSACTIONS_TOPIC) ||
           bytes_equal(name, SHARE_STATE_TOPIC) || bytes_equal(name, AUDIT_TOPIC);
}

enum { AUDIT_TOPIC_SETTING_COUNT = 8 };

/* The settings that could cause audit records to be lost or rejected. They are set on the audit topic itself, so that cluster
 * defaults do not affect it. */
extern const struct image_config audit_topic_settings[AUDIT_TOPIC_SETTING_COUNT];

/* True if an existing topic is internal. A topic with the audit topic's name but not its settings is a client's topic. */
bool topic_is_internal(struct bytes name, struct own_configs configs);
