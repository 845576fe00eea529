/* tools/admin/balancer.h: requests to the controller's balancer, and its state in words. */
#pragma once

#include "protocol/balancer.h"
#include "schema/alter_balancer.h"
#include "schema/describe_balancer.h"
#include "tools/admin/moves.h"

/* Sets *out to false for Kafka, and for Weir below the balancer's feature level. Fails as client_do() does. */
enum err balancer_exists(struct cli *c, bool *out);
/* Connects, and refuses a cluster without a balancer. Prints any error and returns an exit code. */
int balancer_connect(struct cli *c);

/* Fails as client_do() does, or with ERR_AGAIN if the controller returns an error. */
enum err balancer_describe(struct cli *c, struct describe_balancer_response *out);
/* Sets *out to NULL if the cluster has no balancer, and on failure. */
enum err balancer_describe_if_any(struct cli *c, const struct describe_balancer_response **out);

/* These print any error and return an exit code. balancer_send() leaves the response's error code to the caller. */
int balancer_send(struct cli *c, const struct alter_balancer_request *rq,
                  struct alter_balancer_response *out);
int balancer_alter(struct cli *c, const struct alter_balancer_request *rq,
                   struct alter_balancer_response *out);

bool balancer_names_topic(const struct alter_balancer_request *rq, struct bytes topic);
/* True if an intent of this request's kind is open for its node or one of its topics. */
bool balancer_has_intent(const struct describe_balancer_response *d,
                         const struct alter_balancer_request *rq);
/* Returns NULL if `d` is NULL or lacks the node. */
const struct describe_balancer_response_node *
balancer_node(const struct describe_balancer_response *d, int32_t id);
/* Such as "4 moves running, 20 waiting, 1.5 GiB to copy, about 15.0 s left". It omits what is unknown. */
struct bytes balancer_progress_text(struct arena *arena,
                                    const struct describe_balancer_response *d);
