/* broker/controller/folder_deletion_wait.h: delays a response until the object store knows that topics' folders are deleted.
 *
 * Until then, a restore from the store would bring their records back. See remote_deletion_is_pending(). Folders are found by their
 * topic's name, so a repeated request waits too. If this node and all brokers lack weir.remote.url, the operator has given up
 * the store, and the deletions are recorded as no longer pending.
 *
 * OWNER    The request's core, on the controller. The wait holds the request, and uses rq->sent and rq->handler_state.
 */
#pragma once

#include "broker/core/request.h"

/* Shorter than the command line's default timeout, so that it gets the response. */
enum { FOLDER_DELETION_WAIT_US = 8 * 1000 * 1000 };

#define FOLDER_DELETION_ADVICE                                                                   \
    "but the object store does not know that yet, so 'weir remote restore' could bring records " \
    "back. "                                                                                     \
    "'weir cluster health' reports that until the store has been told."

struct awaited_deletion {
    struct bytes topic; /* null: the entry is ignored */
    bool is_pending;    /* the result */
};

/* Calls done() once, possibly before it returns: when none of the topics has a pending deletion in the core's image, or after
 * FOLDER_DELETION_WAIT_US. `deletions` must live as long as the request. done() is not called if the request's arena is exhausted, or if
 * the node is torn down. */
void folder_deletion_wait(struct request *rq, struct awaited_deletion *deletions, int32_t count,
                          void (*done)(void *context), void *context);
