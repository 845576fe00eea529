/* broker/handlers/describe_client_quotas.c: DescribeClientQuotas (KIP-546): the quotas whose entity matches a filter.
 *
 * An entity matches if it has every component of the filter. With `strict`, it must have no other part. The image keeps the records of
 * one entity next to each other.
 */
#include "schema/describe_client_quotas.h"
#include "broker/handlers/handler.h"

#include "broker/security/quota_rules.h"

enum match_type { MATCH_EXACT, MATCH_DEFAULT, MATCH_ANY };

static bool refuse_filter(struct describe_client_quotas_response *out, enum kafka_error error,
                          struct bytes message)
{
    out->error_code = error;
    out->error_message = message;
    return false;
}

static bool check_component(const struct describe_client_quotas_request_component *c,
                            struct describe_client_quotas_response *out)
{
    if (c->entity_type.len == 0) {
        return refuse_filter(out, KAFKA_INVALID_REQUEST, BYTES("The entity type is empty."));
    }
    if (!bytes_equal(c->entity_type, QUOTA_USER) && !bytes_equal(c->entity_type, QUOTA_CLIENT_ID) &&
        !bytes_equal(c->entity_type, QUOTA_IP)) {
        return refuse_filter(out, KAFKA_UNSUPPORTED_VERSION,
                             BYTES("The entity type must be user, client-id or ip."));
    }
    if (c->match_type < MATCH_EXACT || c->match_type > MATCH_ANY) {
        return refuse_filter(out, KAFKA_INVALID_REQUEST,
                             BYTES("The match type must be 0 (exact), 1 (default) or 2 (any)."));
    }
    if ((c->match_type == MATCH_EXACT) != (c->match.at != NULL)) {
        return refuse_filter(out, KAFKA_INVALID_REQUEST,
                             BYTES("An exact match needs a name, and other matches take none."));
    }
    return true;
}

static bool check_filter(const struct describe_client_quotas_request *in,
                         struct describe_client_quotas_response *out)
{
    bool has_ip = false;

    for (int32_t i = 0; i < in->components.len; i++) {
        struct bytes type = in->components.at[i].entity_type;

        for (int32_t before = 0; before < i;
             before++) { /* bounded: only three entity types are valid */
            if (bytes_equal(in->components.at[before].entity_type, type)) {
                return refuse_filter(out, KAFKA_INVALID_REQUEST,
                                     BYTES("The filter names an entity type twice."));
            }
        }
        if (!check_component(&in->components.at[i], out)) {
            return false;
        }
        has_ip = has_ip || bytes_equal(type, QUOTA_IP);
    }
    return !has_ip || in->components.len == 1 ||
           refuse_filter(out, KAFKA_INVALID_REQUEST,
                         BYTES("Invalid entity filter component combination: ip cannot be "
                               "combined with user or client-id."));
}

static bool same_name(struct bytes a, struct bytes b)
{
    return (a.at == NULL) == (b.at == NULL) && bytes_equal(a, b);
}

static bool matches(const struct describe_client_quotas_request *in,
                    const struct client_quota_record *r)
{
    int32_t matched = 0;

    for (int32_t i = 0; i < in->components.len; i++) {
        const struct describe_client_quotas_request_component *c = &in->components.at[i];

        for (int32_t j = 0; j < r->entity.len; j++) {
            matched +=
                bytes_equal(r->entity.at[j].entity_type, c->entity_type) &&
                (c->match_type == MATCH_ANY || same_name(r->entity.at[j].entity_name, c->match));
        }
    }
    return matched == in->components.len && (!in->strict || matched == r->entity.len);
}

static const struct client_quota_record *quota_at(const struct request *rq, int32_t at)
{
    return image_record_at(rq->image, RECORDS_QUOTA, at);
}

static bool same_entity(const struct client_quota_record *a, const struct client_quota_record *b)
{
    bool same = a->entity.len == b->entity.len;

    for (int32_t i = 0; same && i < a->entity.len; i++) {
        same = bytes_equal(a->entity.at[i].entity_type, b->entity.at[i].entity_type) &&
               same_name(a->entity.at[i].entity_name, b->entity.at[i].entity_name);
    }
    return same;
}

/* The position after the last record of the entity that begins at `from`. */
static int32_t entity_end(const struct request *rq, int32_t from)
{
    int32_t end = from + 1;

    while (end < image_record_count(rq->image, RECORDS_QUOTA) &&
           same_entity(quota_at(rq, from), quota_at(rq, end))) {
        end++;
    }
    return end;
}

static void describe_entity(struct request *rq, int32_t from,
                            struct describe_client_quotas_response_entry *out)
{
    const struct client_quota_record *first = quota_at(rq, from);

    out->entity = describe_client_quotas_response_entities_new(rq->arena, first->entity.len);
    for (int32_t i = 0; i < out->entity.len; i++) {
        out->entity.at[i].entity_type = first->entity.at[i].entity_type;
        out->entity.at[i].entity_name = first->entity.at[i].entity_name;
    }
    out->values =
        describe_client_quotas_response_values_new(rq->arena, entity_end(rq, from) - from);
    for (int32_t i = 0; i < out->values.len; i++) {
        out->values.at[i].key = quota_at(rq, from + i)->key;
        out->values.at[i].value = quota_at(rq, from + i)->value;
    }
}

void handle_describe_client_quotas(struct request *rq,
                                   const struct describe_client_quotas_request *in,
                                   struct describe_client_quotas_response *out)
{
    int32_t records = quotas_exist(rq->image) ? image_record_count(rq->image, RECORDS_QUOTA) : 0;
    int32_t count = 0, filled = 0;

    if (!check_filter(in, out)) {
        out->entries.len = -1;
        return;
    }
    for (int32_t at = 0; at < records; at = entity_end(rq, at)) {
        count += matches(in, quota_at(rq, at));
    }
    out->entries = describe_client_quotas_response_entries_new(rq->arena, count);
    for (int32_t at = 0; filled < out->entries.len; at = entity_end(rq, at)) {
        if (matches(in, quota_at(rq, at))) {
            describe_entity(rq, at, &out->entries.at[filled++]);
        }
    }
}
