/* broker/coordinators/group_visit.c: requests about groups travel to the cores of their coordinators.
 *
 * WHY      A group belongs to the partition of __consumer_offsets that its name hashes to, and that to a core. The
 *          request's arena travels along, so it is at one place at a time: several groups are visited in turn.
 * DEPTH    A coordinator on the request's own core may answer inside the call; a loop, not recursion, goes to the
 *          next group (`going`, `came_back`).
 * REPLACED What waits for its records to be committed is right: a coordinator that was replaced without knowing commits none. Where an
 *          answer needs none, a majority is asked first (`confirms`).
 * IN SYNC  An operation cannot be taken back, so min.insync.replicas is asked before those that are there to write. What
 *          coordinators write by themselves (members that expire) is on a majority, like all they write.
 * FAILURE  Without the topic, without the partition here: NOT_COORDINATOR, which makes a client ask
 *          FindCoordinator, which makes the topic.
 */
#include "broker/coordinators/group_visit.h"

#include "broker/config/config_value.h"
#include "broker/controller/topic_plan.h"
#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/groups/group_partition.h"
#include "broker/core/node.h"
#include "broker/partition/in_sync.h"

static void go_on(struct group_visit *v);

static void came_home(struct partition_op *op)
{
    struct group_visit *v = CONTAINER_OF(op, struct group_visit, op);

    v->call.at++;
    go_on(v);
}

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct group_visit *v = CONTAINER_OF(c, struct group_visit, confirmation);

    if (!leads) {
        v->refuse(&v->call, KAFKA_NOT_COORDINATOR);
    }
    partition_op_finish(&v->op);
}

static void answered(struct coordinator_call *call)
{
    struct group_visit *v = CONTAINER_OF(call, struct group_visit, call);

    if (v->confirms && !call->wrote && v->op.at->replica.group != NULL) {
        v->confirmation.done = confirmed;
        replica_confirm(&v->op.at->replica, &v->confirmation);
    } else {
        partition_op_finish(&v->op);
    }
}

static void at_owner(struct partition_op *op, struct partition *p)
{
    struct group_visit *v = CONTAINER_OF(op, struct group_visit, op);

    if (p == NULL || p->machine == NULL) {
        v->refuse(&v->call, KAFKA_NOT_COORDINATOR);
        partition_op_finish(op);
        return;
    }
    if (v->writes && p->replica.role.serving && !in_sync_enough(p)) {
        v->refuse(&v->call, KAFKA_COORDINATOR_NOT_AVAILABLE);
        partition_op_finish(op);
        return;
    }
    v->run(p->machine, v);
}

static void run_group(struct machine *m, struct group_visit *v)
{
    group_machine_run(m, &v->call, v->operation);
}

static bool protocol_is_off(const struct group_visit *v)
{
    const struct config *config = v->rq->core->node->config;

    return v->consumer_protocol &&
           !config_list_has(config_text(config, CONFIG_GROUP_COORDINATOR_REBALANCE_PROTOCOLS),
                            BYTES("consumer"));
}

/* False: there is nowhere to go, it is refused. */
static bool submit(struct group_visit *v)
{
    const struct image_topic *topic =
        v->rq->image == NULL ? NULL : image_topic_by_name(v->rq->image, v->topic);

    if (protocol_is_off(v)) {
        v->refuse(&v->call, KAFKA_UNSUPPORTED_VERSION);
        return false;
    }
    if (topic == NULL) {
        v->refuse(&v->call, KAFKA_NOT_COORDINATOR);
        return false;
    }
    v->op.topic_id = topic->id;
    v->op.partition = group_partition_of(v->group_of(v), topic->partition_count);
    v->op.run = at_owner;
    v->op.done = came_home;
    partition_op_submit(v->rq->core, &v->op);
    return true;
}

static void go_on(struct group_visit *v)
{
    if (v->going) {
        v->came_back = true;
        return;
    }
    v->going = true;
    do {
        v->came_back = false;
        if (v->call.at >= v->count || v->rq->arena->exhausted) {
            if (v->done != NULL) {
                v->done(v);
            }
            request_release(v->rq);
            return;
        }
        if (!submit(v)) {
            v->call.at++;
            v->came_back = true;
        }
    } while (v->came_back);
    v->going = false;
}

struct group_visit *group_visit_new(struct request *rq, const void *in, void *out)
{
    struct group_visit *v = ARENA_NEW(rq->arena, struct group_visit);

    if (v == NULL) {
        return NULL;
    }
    v->rq = rq;
    v->count = 1;
    v->topic = OFFSETS_TOPIC;
    v->run = run_group;
    v->call = (struct coordinator_call){
        .arena = rq->arena,
        .in = in,
        .out = out,
        .version = rq->version,
        .client_id = rq->client_id.at == NULL ? BYTES("") : rq->client_id,
        .client_host = arena_format(rq->arena, "/%s", rq->peer.host),
        .answer = answered,
    };
    return v;
}

void group_visit_start(struct group_visit *v)
{
    v->call.refuse = v->refuse;
    request_hold(v->rq);
    go_on(v);
}

/* ---- every group ---- */

static void tour_each(void *context, const struct group_listing *l)
{
    struct group_tour *t = context;

    t->each(t, l);
}

static bool tour_visit(struct core *on, struct core_collect *tour)
{
    struct group_tour *t = CONTAINER_OF(tour, struct group_tour, tour);

    for (const struct machine *at = machine_next(on, &group_machine, NULL); at != NULL;
         at = machine_next(on, &group_machine, at)) {
        if (group_machine_groups(at) != NULL) {
            groups_list(group_machine_groups(at), tour_each, t);
        } else if (!machine_is_elsewhere(at)) {
            t->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
        }
    }
    return false;
}

static void tour_done(struct core_collect *tour)
{
    struct group_tour *t = CONTAINER_OF(tour, struct group_tour, tour);

    t->done(t);
    request_release(t->rq);
}

void group_tour_start(struct group_tour *t)
{
    t->tour.visit = tour_visit;
    t->tour.done = tour_done;
    t->error = KAFKA_NONE;
    request_hold(t->rq);
    core_collect_start(t->rq->core, &t->tour);
}
