/* broker/links/checkpoint_fetch.h: gets a checkpoint from a link's source, or finds out why it gives none.
 *
 * OWNER  The task's core.
 */
#pragma once

#include "broker/checkpoint/checkpoint.h"
#include "broker/links/step.h"
#include "schema/api_versions.h"
#include "schema/take_checkpoint.h"

enum fetch_outcome {
    FETCH_UNREACHABLE, /* it is unknown whether the source has checkpoints */
    FETCH_NOT_WEIR,
    FETCH_TOO_OLD,
    FETCH_TOO_NEW, /* this cluster could not apply it */
    FETCH_DENIED,
    FETCH_FAILED,
    FETCH_DONE,
};

/* Zero it first, and keep it between fetches, so that only changed sections are sent. */
struct checkpoint_fetch {
    struct cluster_checkpoint newest;
    bool has_secrets; /* otherwise `newest` says nothing about users */
    enum fetch_outcome outcome;
    char reason[TASK_FAILURE_BYTES]; /* unless FETCH_DONE: sentences for the operator */

    /* Private from here on. */
    struct task *task;
    struct outbound *source;
    struct outbound_call call;
    uint64_t secrets_denied_until_us;
    struct api_versions_request probe;
    struct api_versions_response probed;
    struct take_checkpoint_request request;
    struct take_checkpoint_response response;
};

/* A step of `t`, whose caller is the link's owner. It sets the outcome. */
void checkpoint_fetch_start(struct checkpoint_fetch *f, struct outbound *source,
                            const struct link_record *link, struct task *t, task_step *next);
/* Call it whenever `t` is cancelled. */
void checkpoint_fetch_cancel(struct checkpoint_fetch *f);
void checkpoint_fetch_deinit(struct checkpoint_fetch *f);
/* A note for the operator, if a fetch was done without secrets. */
const char *checkpoint_why_no_secrets(const struct link_record *link);
