/* broker/coordinators/share/share_request.h: the code shared by the ShareFetch and ShareAcknowledge handlers.
 *
 *     r = share_request_new(rq, n);  set the handler's fields and r->targets;  share_request_start(r);  done() writes the response
 *
 * The request is checked against its share session and the ACLs, and becomes one share_call. Everything is in the request's arena
 * and runs on its core.
 */
#pragma once

#include "broker/coordinators/share/share_session.h"
#include "broker/core/collect.h"
#include "broker/image/cluster_view.h"

/* One partition of the request or of its session. */
struct share_target {
    /* Set by the handler for the partitions of the request. */
    struct share_partition_id id;
    const struct share_ack *acks;
    int32_t ack_count;

    /* Results, for done(). */
    enum kafka_error error, ack_error;
    const struct share_part *part; /* the partition's result; NULL if the call skipped it */
    struct leader leader;          /* the current leader after a not-leader error; otherwise zero */

    /* Private to share_request.c. */
    const struct image_topic *topic;
    bool is_named, is_new, is_in_session;
};

struct share_request {
    /* Set by the handler, along with the group, member and limits in `call`. */
    struct share_call call;
    int32_t epoch;
    bool is_fetch; /* ShareFetch, which may open the session and change its partitions */
    bool may_renew;
    struct share_target
        *targets; /* in done(): only the partitions to include in the response, sorted */
    int32_t count;
    struct share_partition_id *forgotten;
    int32_t forgotten_count;
    void (*done)(struct share_request *r);

    /* Results, for done(). If `error` is set, there are no targets. */
    struct request *rq;
    enum kafka_error error;
    struct bytes message;
    int32_t lock_ms;
    struct leader_hints hints;

    /* Private to share_request.c. */
    struct core_collect collect;
    size_t sessions; /* share sessions on all cores, summed by `collect` */
    bool has_acks, has_session, is_started;
    struct share_session_fetch fetch;
    struct timer timer;
    uint64_t lost_wait_us; /* the wait that was refused or ended for lack of memory */
};

/* Allocates a request with `count` zeroed targets. Returns NULL if the arena is exhausted. */
struct share_request *share_request_new(struct request *rq, int32_t count);
/* May call done() synchronously. The request is held until done(), and the records stay valid until the response is sent. */
void share_request_start(struct share_request *r);
/* For done(): the number of topics among the targets. */
int32_t share_request_topic_count(const struct share_request *r);
/* The number of targets from `at` on that have the same topic. */
int32_t share_request_topic_len(const struct share_request *r, int32_t at);
