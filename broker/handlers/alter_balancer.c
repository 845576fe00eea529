/* broker/handlers/alter_balancer.c: AlterBalancer: validates an action, previews its moves, and stores it.
 * The response is sent once the metadata change is committed; the data is copied afterwards (broker/balancer/README.md).
 */
#include "schema/alter_balancer.h"
#include "broker/handlers/handler.h"

#include "broker/balancer/actions.h"
#include "broker/balancer/balancer.h"
#include "broker/security/audit_change.h"

enum { TOPICS_MAX = 1000 };

struct alteration {
    struct request *rq;
    const struct alter_balancer_request *in;
    struct alter_balancer_response *out;
    struct proposal action;
    struct balancer_query query;
    struct metadata_change change;
};

static void decide_action(struct metadata *m, struct metadata_change *change)
{
    struct alteration *a = CONTAINER_OF(change, struct alteration, change);

    action_put(m, &a->action, a->in->throttle, a->rq->arena, a->out);
}

static void action_decided(struct metadata_change *change)
{
    struct alteration *a = CONTAINER_OF(change, struct alteration, change);

    if (change->err != OK) {
        a->out->error_code = metadata_error_of(change->err);
        a->out->error_message = BYTES("The change could not be written to the metadata log.");
    }
    request_release(a->rq);
}

static void store_action(struct balancer_query *query)
{
    struct alteration *a = CONTAINER_OF(query, struct alteration, query);
    const struct image *image = a->rq->core->image;

    /* Refusing an intent that is stored already would suggest that its work has stopped. */
    if (a->out->error_code == KAFKA_POLICY_VIOLATION &&
        (a->in->force || action_is_stored(image, &a->action))) {
        a->out->error_code = KAFKA_NONE;
    }
    if (a->action.action == BALANCER_CANCEL) {
        a->out->move_count = action_count_reverts(image, &a->action);
    }
    a->out->is_paused = image_balancer(image).is_paused;
    a->out->cancel_count = image_balancer(image).cancel_count;
    if (a->out->error_code != KAFKA_NONE || a->in->validate_only || a->rq->arena->exhausted) {
        request_release(a->rq);
        return;
    }
    a->change =
        (struct metadata_change){.decide = decide_action, .done = action_decided, .confirms = true};
    audit_change_submit(a->rq, &a->change);
}

static bool is_admitted(struct request *rq, const struct alter_balancer_request *in,
                        struct alter_balancer_response *out)
{
    if (in->validate_only ? !access_cluster(rq, ACL_DESCRIBE) : !access_cluster(rq, ACL_ALTER)) {
        out->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    } else if (!image_allows(rq->image, FEATURE_LEVEL_6)) {
        out->error_code = KAFKA_UNSUPPORTED_VERSION;
        out->error_message = BYTES("There is no balancer, because " FEATURE_LEVEL_ADVICE ".");
    } else if (in->throttle < 0 || in->topics.len > TOPICS_MAX) {
        out->error_code = KAFKA_INVALID_REQUEST;
        out->error_message = arena_format(
            rq->arena, "The throttle is negative, or there are more than %d topics.", TOPICS_MAX);
    }
    return out->error_code == KAFKA_NONE;
}

void handle_alter_balancer(struct request *rq, const struct alter_balancer_request *in,
                           struct alter_balancer_response *out)
{
    if (!is_admitted(rq, in, out)) {
        return;
    }
    struct alteration *a = ARENA_NEW(rq->arena, struct alteration);
    struct uuid *topic_ids = ARENA_ARRAY(rq->arena, struct uuid, in->topics.len);

    if (rq->arena->exhausted) {
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        const struct image_topic *t = access_checked_topic(rq->image, in->topics.at[i]);

        topic_ids[i] = t == NULL ? (struct uuid){{0}} : t->id;
    }
    *a = (struct alteration){
        .rq = rq,
        .in = in,
        .out = out,
        .action = {.action = (enum balancer_action)in->action,
                   .node = in->node_id,
                   .topic_ids = topic_ids,
                   .topic_count = in->topics.len,
                   .replication_factor = in->replication_factor},
        .query = {
            .arena = rq->arena, .preview = out, .proposal = &a->action, .done = store_action}};
    if (!action_check(rq->image, &a->action, rq->arena, out)) {
        return;
    }
    request_hold(rq);
    if (a->action.action <= BALANCER_SET_FACTOR) {
        balancer_ask(rq->core, &a->query);
    } else {
        store_action(&a->query);
    }
}
