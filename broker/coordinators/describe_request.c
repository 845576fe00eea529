/* broker/coordinators/describe_request.c: authorizes the description of groups, before and after the coordinators write it.
 *
 * A refusal resets the whole item, so that no part of a description reaches a caller who may not see it.
 */
#include "broker/coordinators/describe_request.h"

#include "broker/security/access.h"

struct describing {
    struct describe_request request;
    uint8_t default_item[];
};

static void *field_of(const struct described_groups *groups, int32_t index, size_t offset)
{
    return (uint8_t *)groups->at + (size_t)index * groups->item_bytes + offset;
}

static struct bytes group_of(const struct coordinator_request *r)
{
    return ((const struct describing *)r->context)->request.ids.at[r->call.at];
}

static enum kafka_error authorize(struct coordinator_request *r)
{
    return coordinator_request_needs(r, ACL_DESCRIBE, ACL_GROUP);
}

static void refuse(struct coordinator_call *c, enum kafka_error error)
{
    const struct describing *d = CONTAINER_OF(c, struct coordinator_request, call)->context;
    const struct described_groups *g = &d->request.groups;

    memcpy(field_of(g, c->at, 0), d->default_item, g->item_bytes);
    *(struct bytes *)field_of(g, c->at, g->group_id) = d->request.ids.at[c->at];
    *(enum kafka_error *)field_of(g, c->at, g->error_code) = error;
}

static void apply_access(struct coordinator_request *r)
{
    const struct describe_request *request = &((const struct describing *)r->context)->request;
    const struct described_groups *g = &request->groups;

    for (int32_t i = 0; i < g->len && !r->rq->arena->exhausted; i++) {
        const enum kafka_error *error = field_of(g, i, g->error_code);

        r->call.at = i;
        if (request->is_visible != NULL && !request->is_visible(r->rq, field_of(g, i, 0))) {
            refuse(&r->call, KAFKA_TOPIC_AUTHORIZATION_FAILED);
            *(struct bytes *)field_of(g, i, g->error_message) = bytes_of(request->hidden_message);
        } else if (request->includes_operations && *error == KAFKA_NONE) {
            *(int32_t *)field_of(g, i, g->authorized_operations) =
                access_operations(r->rq, ACL_GROUP, group_of(r));
        }
    }
}

void describe_request_start(struct request *rq, const void *in, void *out,
                            struct describe_request request)
{
    struct coordinator_request *r = group_request_new(rq, in, out, request.operation);
    struct describing *d = arena_alloc(rq->arena, sizeof(*d) + request.groups.item_bytes);

    if (r == NULL || d == NULL || request.groups.len <= 0) {
        return;
    }
    d->request = request;
    memcpy(d->default_item, request.groups.at, request.groups.item_bytes);
    r->context = d;
    r->count = request.groups.len;
    r->refusal = request.refusal;
    r->key_of = group_of;
    r->refuse = refuse;
    r->authorize = authorize;
    r->done = apply_access;
    coordinator_request_start(r);
}
