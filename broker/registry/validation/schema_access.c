/* broker/registry/validation/schema_access.c: applies the registry's right to read to the messages of validation.
 *
 * It is stricter than the REST API: a right that the caller has only through a reference does not count. Nothing is audited, because
 * no request is denied.
 */
#include "broker/registry/validation/schema_access.h"

#include "broker/registry/api/rights.h"
#include "broker/registry/validation/subject_name.h"
#include "broker/security/authorizer.h"

bool schema_access_to_subject(const struct request *rq, struct bytes topic, struct bytes subject)
{
    struct bytes resource = rest_topic_of(subject);

    return rq == NULL || (resource.len < subject.len && bytes_equal(resource, topic)) ||
           (resource.at != NULL &&
            caller_allowed(&rq->caller, rq->image, ACL_DESCRIBE, ACL_TOPIC, resource));
}

static bool is_in_own_subject(struct bytes topic, const struct schema_store *store, int32_t id,
                              bool is_key, struct arena *scratch)
{
    const struct validation_settings by_topic = {.key_strategy = SUBJECT_BY_TOPIC,
                                                 .value_strategy = SUBJECT_BY_TOPIC};
    struct bytes subject = subject_name(topic, &by_topic, is_key, BYTES_NULL, scratch);
    struct schema_range uses =
        subject.at == NULL ? (struct schema_range){0} : schema_store_uses_in(store, subject, id);

    return uses.first < uses.end;
}

bool schema_access_to_schema(const struct request *rq, struct bytes topic,
                             const struct schema_store *store, const struct stored_schema *s,
                             struct arena *scratch)
{
    struct schema_range uses = schema_store_uses(store, s->context, s->id);

    for (int32_t i = uses.first; i < MIN(uses.end, uses.first + SCHEMA_ACCESS_CHECKS_MAX); i++) {
        if (schema_access_to_subject(rq, topic, schema_store_use_at(store, i).subject)) {
            return true;
        }
    }
    return bytes_equal(s->context, SCHEMA_DEFAULT_CONTEXT) &&
           (is_in_own_subject(topic, store, s->id, false, scratch) ||
            is_in_own_subject(topic, store, s->id, true, scratch));
}
