/* tests/sim/sqs_link.h: one HTTP connection of a simulated SQS client, with one unsigned request at a time.
 *
 * Its owner is an actor. It passes the link's socket events, whose tag is the link, to sqs_link_ready().
 */
#pragma once

#include "base/env.h"

#define SQS_LINK_PORT_TEXT "9324"

struct sqs_link {
    struct env *env;
    struct env_poller *poller;
    int socket; /* -1: none */
    bool is_connected;
    struct buf in, out;
    size_t out_sent;

    /* Once the request has ended: the status, or 0 if the connection broke, and the body until the next request. */
    int status;
    struct bytes body;
};

void sqs_link_init(struct sqs_link *l, struct env *e, struct env_poller *poller);
void sqs_link_deinit(struct sqs_link *l);
/* Starts a request of SQS in JSON, or if `action` is NULL one of SNS as a form. Without a connection it opens one to `host`. Returns
 * false if the request has failed at once. */
bool sqs_link_send(struct sqs_link *l, const char *host, const char *action, struct bytes body);
/* Returns true if the request has ended. An idle connection that the server closes also ends with status 0. */
bool sqs_link_ready(struct sqs_link *l);
/* Closes the connection, and sets the status to 0. */
void sqs_link_close(struct sqs_link *l);
