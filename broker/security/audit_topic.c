/* broker/security/audit_topic.c: protects the audit topic's name, records and settings.
 *
 * A cluster without security has no audit trail, so its clients may use the name as they could in older versions.
 */
#include "broker/security/audit_topic.h"

#include "broker/config/config_value.h"
#include "broker/core/request.h"
#include "broker/image/cordon.h"

#define RETENTION_MS BYTES("retention.ms")

/* Changing these settings cannot lose a record. Reassignment tools set the first two. */
static const struct bytes harmless[] = {BYTES("follower.replication.throttled.replicas"),
                                        BYTES("leader.replication.throttled.replicas"),
                                        BYTES("compression.type"), BYTES("segment.ms")};

bool caller_is_audit(const struct caller *caller)
{
    return caller->is_node && bytes_equal(caller->principal, CALLER_AUDIT.principal);
}

/* A dedicated controller may have no security settings, and then only the caller's principal shows that the cluster has them. */
bool audit_topic_is_secured(const struct request *rq)
{
    struct bytes who = caller_principal(&rq->caller);

    return rq->core->audit != NULL || rq->caller.checks != CALLER_UNCHECKED ||
           (bytes_starts_with(who, BYTES("User:")) && !bytes_equal(who, CALLER_ANONYMOUS));
}

bool audit_topic_reserves(const struct request *rq, struct bytes name)
{
    bool same = name.len == AUDIT_TOPIC.len;

    for (size_t i = 0; same && i < name.len; i++) {
        same = (name.at[i] == '.' ? '_' : name.at[i]) == AUDIT_TOPIC.at[i];
    }
    return same && audit_topic_is_secured(rq) && !caller_is_audit(&rq->caller);
}

static bool keeps_long_enough(const struct config *config, struct bytes retention)
{
    int64_t least = config_i64(config, CONFIG_WEIR_AUDIT_RETENTION_MS), ms;

    return retention.at != NULL && config_number(CONFIG_LONG, retention, &ms) &&
           (ms == -1 || (least >= 0 && ms >= least));
}

static bool may_change(const struct config *config, struct bytes key, struct bytes old,
                       struct bytes next)
{
    for (size_t i = 0; i < COUNT_OF(harmless); i++) {
        if (bytes_equal(key, harmless[i])) {
            return true;
        }
    }
    return ((old.at == NULL) == (next.at == NULL) && bytes_equal(old, next)) ||
           (bytes_equal(key, RETENTION_MS) && keeps_long_enough(config, next));
}

struct bytes audit_topic_check_configs(const struct config *config, struct own_configs old,
                                       struct own_configs next, struct arena *arena)
{
    if (!topic_is_internal(
            AUDIT_TOPIC,
            old)) { /* an ordinary topic with this name must not be made to look like the audit topic */
        return topic_is_internal(AUDIT_TOPIC, next)
                   ? BYTES("This combination of settings is reserved for the audit trail.")
                   : BYTES_NULL;
    }
    for (int32_t i = 0; i < old.len + next.len; i++) {
        struct bytes key = i < old.len ? old.at[i].key : next.at[i - old.len].key;

        if (may_change(config, key, own_config(old, key), own_config(next, key))) {
            continue;
        }
        struct bytes why = bytes_equal(key, RETENTION_MS)
                               ? BYTES(
                                     "retention.ms of the audit topic cannot be less than "
                                     "weir.audit.retention.ms.")
                               : arena_format(arena, "%.*s cannot be changed for the audit topic.",
                                              BYTES_ARG(key));
        return why.at == NULL ? BYTES("") : why;
    }
    return BYTES_NULL;
}

void audit_topic_plan(struct audit_topic_plan *plan, const struct config *config,
                      const struct image *image)
{
    int64_t replicas = MIN(config_i64(config, internal_topic_named(AUDIT_TOPIC)->replicas),
                           (int64_t)MAX(cordon_open_count(image), 1));

    memcpy(plan->configs, audit_topic_settings, sizeof(audit_topic_settings));
    plan->configs[AUDIT_TOPIC_SETTING_COUNT] =
        (struct image_config){RETENTION_MS, config_text(config, CONFIG_WEIR_AUDIT_RETENTION_MS)};
    plan->topic = (struct broker_produce_topic){.partitions = 1,
                                                .replication_factor = (int16_t)replicas,
                                                .configs = plan->configs,
                                                .config_count = AUDIT_TOPIC_CONFIG_COUNT};
}
