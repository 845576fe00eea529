/* broker/handlers/elect_leaders.c: ElectLeaders (KIP-183, KIP-460).
 *
 * A preferred election records the partition's first replica as leader in the metadata, and the current leader transfers leadership
 * to it (broker/partition/leadership.h). The response is sent after the transfer or a timeout. Unclean elections are in
 * broker/controller/unclean_election.h.
 */
#include "schema/elect_leaders.h"
#include "broker/handlers/handler.h"

#include "broker/controller/unclean_election.h"
#include "broker/image/balancer_intents.h"
#include "broker/image/leaders.h"
#include "broker/metadata/metadata.h"
#include "broker/partition/leadership.h"
#include "protocol/election_type.h"

enum { LOOK_US = 20 * 1000 };

struct election {
    struct metadata_change change;
    struct timer timer;
    uint64_t until_us;
    struct request *rq;
    const struct elect_leaders_request *in;
    struct elect_leaders_response *out;
};

static void refuse_election(struct elect_leaders_response_partition *out, enum kafka_error error,
                            struct bytes message)
{
    out->error_code = error;
    out->error_message = message;
}

static void elect_one(struct metadata *m, const struct election *e, const struct image_topic *topic,
                      struct elect_leaders_response_partition *out)
{
    if (topic == NULL || out->partition_id < 0 || out->partition_id >= topic->partition_count) {
        refuse_election(out, KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                        BYTES("The partition does not exist."));
        return;
    }
    struct image_partition now = topic->partitions[out->partition_id];
    int32_t leader = leader_of(topic, out->partition_id).broker;
    const struct image_broker *first = image_broker_find(metadata_draft(m), now.replicas[0]);

    if (e->in->election_type != ELECTION_PREFERRED) {
        e->out->error_code = KAFKA_INVALID_REQUEST;
        refuse_election(out, KAFKA_INVALID_REQUEST, BYTES("The election type is unknown."));
    } else if (leader == now.replicas[0]) {
        refuse_election(out, KAFKA_ELECTION_NOT_NEEDED,
                        BYTES("The preferred replica is already the leader."));
    } else if (leader < 0 || first == NULL || !image_broker_is_live(first)) {
        refuse_election(out, KAFKA_PREFERRED_LEADER_NOT_AVAILABLE,
                        BYTES("The preferred replica is offline, or the partition has no leader."));
    } else if (image_in_maintenance(metadata_draft(m), first->id)) {
        refuse_election(out, KAFKA_PREFERRED_LEADER_NOT_AVAILABLE,
                        BYTES("The broker of the preferred replica is in maintenance."));
    } else {
        now.leader = now.replicas[0];
        now.leader_epoch++;
        metadata_put_partition_change(m, topic, out->partition_id, &now);
    }
}

static void decide_elections(struct metadata *m, struct metadata_change *change)
{
    struct election *e = CONTAINER_OF(change, struct election, change);

    for (int32_t i = 0; i < e->out->replica_election_results.len; i++) {
        struct elect_leaders_response_replica_election_result *r =
            &e->out->replica_election_results.at[i];
        const struct image_topic *topic = access_checked_topic(metadata_draft(m), r->topic);

        for (int32_t j = 0; j < r->partition_result.len; j++) {
            elect_one(m, e, topic, &r->partition_result.at[j]);
        }
    }
}

/* Counts the partitions whose preferred replica is not the leader yet. With `refuse`, also sets an error on them. */
static int32_t count_waiting(const struct election *e, bool refuse)
{
    int32_t count = 0;

    for (int32_t i = 0; i < e->out->replica_election_results.len; i++) {
        struct elect_leaders_response_replica_election_result *r =
            &e->out->replica_election_results.at[i];
        const struct image_topic *topic = access_checked_topic(e->rq->core->image, r->topic);

        for (int32_t j = 0; j < r->partition_result.len; j++) {
            struct elect_leaders_response_partition *p = &r->partition_result.at[j];

            if (p->error_code != KAFKA_NONE || topic == NULL ||
                leader_of(topic, p->partition_id).broker ==
                    topic->partitions[p->partition_id].replicas[0]) {
                continue;
            }
            count++;
            if (refuse) {
                refuse_election(p, KAFKA_PREFERRED_LEADER_NOT_AVAILABLE,
                                BYTES("The preferred replica did not become leader in time. It may "
                                      "be out of sync or corrupt."));
            }
        }
    }
    return count;
}

/* If the request is for all partitions, the response lists only those that needed an election (KIP-460). */
static void leave_out_unchanged(const struct elect_leaders_request *in,
                                struct elect_leaders_response *out)
{
    for (int32_t i = 0; in->topic_partitions.len < 0 && i < out->replica_election_results.len;
         i++) {
        struct elect_leaders_response_partitions *all =
            &out->replica_election_results.at[i].partition_result;
        int32_t kept = 0;

        for (int32_t j = 0; j < all->len; j++) {
            if (all->at[j].error_code != KAFKA_ELECTION_NOT_NEEDED) {
                all->at[kept++] = all->at[j];
            }
        }
        all->len = kept;
    }
}

static void answer_elections(struct election *e)
{
    leave_out_unchanged(e->in, e->out);
    e->rq->sent = NULL;
    request_release(e->rq);
}

/* Called if the node shuts down while the request is waiting. */
static void drop_election(struct request *rq)
{
    struct election *e = rq->handler_state;

    timer_wheel_cancel(&rq->core->timers, &e->timer);
}

static void check_leaders(struct timer *t)
{
    struct election *e = CONTAINER_OF(t, struct election, timer);
    bool over = e->rq->core->now_us >= e->until_us || request_abandoned(e->rq);

    if (count_waiting(e, over) == 0 || over) {
        answer_elections(e);
    } else {
        request_timer(e->rq, t, LOOK_US);
    }
}

static void elections_decided(struct metadata_change *change)
{
    struct election *e = CONTAINER_OF(change, struct election, change);

    if (change->err != OK) {
        e->out->error_code = metadata_error_of(change->err);
        request_release(e->rq);
        return;
    }
    e->until_us =
        e->rq->core->now_us + (uint64_t)MIN(MAX(e->in->timeout_ms, 0), LEADS_NAMED_MS) * US_PER_MS;
    e->timer.fire = check_leaders;
    e->rq->handler_state = e;
    e->rq->sent = drop_election;
    check_leaders(&e->timer);
}

static void name_all(struct request *rq, struct elect_leaders_response *out)
{
    out->replica_election_results = elect_leaders_response_replica_election_results_new(
        rq->arena, image_topic_count(rq->image));
    for (int32_t i = 0; i < out->replica_election_results.len; i++) {
        const struct image_topic *topic = image_topic_at(rq->image, i);
        struct elect_leaders_response_replica_election_result *r =
            &out->replica_election_results.at[i];

        r->topic = topic->name;
        r->partition_result =
            elect_leaders_response_partitions_new(rq->arena, topic->partition_count);
        for (int32_t j = 0; j < r->partition_result.len; j++) {
            r->partition_result.at[j].partition_id = j;
        }
    }
}

static void name_those(struct request *rq, const struct elect_leaders_request *in,
                       struct elect_leaders_response *out)
{
    out->replica_election_results =
        elect_leaders_response_replica_election_results_new(rq->arena, in->topic_partitions.len);
    for (int32_t i = 0; i < out->replica_election_results.len; i++) {
        const struct elect_leaders_request_topic_partition *requested = &in->topic_partitions.at[i];
        struct elect_leaders_response_replica_election_result *r =
            &out->replica_election_results.at[i];

        r->topic = requested->topic;
        r->partition_result =
            elect_leaders_response_partitions_new(rq->arena, MAX(requested->partitions.len, 0));
        for (int32_t j = 0; j < r->partition_result.len; j++) {
            r->partition_result.at[j].partition_id = requested->partitions.at[j];
        }
    }
}

/* Responds to an unauthorized request. The response lists only the partitions that the request named. */
static void deny_elections(struct request *rq, const struct elect_leaders_request *in,
                           struct elect_leaders_response *out)
{
    out->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    if (in->topic_partitions.len > 0) {
        name_those(rq, in, out);
    }
    for (int32_t i = 0; i < out->replica_election_results.len; i++) {
        struct elect_leaders_response_partitions *partitions =
            &out->replica_election_results.at[i].partition_result;

        for (int32_t j = 0; j < partitions->len; j++) {
            partitions->at[j].error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
        }
    }
}

void handle_elect_leaders(struct request *rq, const struct elect_leaders_request *in,
                          struct elect_leaders_response *out)
{
    struct election *e = ARENA_NEW(rq->arena, struct election);

    if (!access_cluster(rq, ACL_ALTER)) {
        deny_elections(rq, in, out);
        return;
    }
    if (in->topic_partitions.len < 0) {
        name_all(rq, out);
    } else {
        name_those(rq, in, out);
    }
    if (rq->arena->exhausted) {
        return;
    }
    if (in->election_type == ELECTION_UNCLEAN || in->election_type == ELECTION_UNCLEAN_PLAN ||
        in->election_type == ELECTION_UNCLEAN_IF_ENABLED ||
        in->election_type == ELECTION_UNCLEAN_EVEN_UNFILLED) {
        unclean_election(rq, in, out, leave_out_unchanged);
        return;
    }
    *e = (struct election){.change = {.decide = decide_elections, .done = elections_decided},
                           .rq = rq,
                           .in = in,
                           .out = out};
    request_hold(rq);
    metadata_submit(rq->core, &e->change);
}
