/* broker/image/internal_topics.h: the names of the topics in which coordinators store their state. */
#pragma once

#include "base/bytes.h"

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
