/* broker/links/link_task.h: the task that copies everything of a link but its records, and the steps that it runs.
 *
 * Each link has one task, on core 0 of one live broker. It works in rounds, one per weir.link.sync.interval.ms. A round lists the
 * source's topics, creates and grows mirrors, and then runs the steps in link_steps[] that are due, one at a time. A promotion runs the
 * steps once more, and a dry run runs them without changing anything.
 *
 * For a short time two brokers may run the task of one link, and one of them may have an old image. A step must be safe then.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/image/cluster_links.h"
#include "broker/outbound/outbound.h"

#define LINK_CLIENT_ID BYTES("weir-link")
/* The name under which the discovery of topics is reported like a step. */
#define LINK_DISCOVERY_NAME "topics"

/* A topic that a step works on. It has the same name on both clusters. */
struct link_topic {
    struct bytes name;
    struct uuid source_id;           /* zero if the source has no topic ids */
    int32_t partition_count;         /* on the source */
    const struct image_topic *local; /* NULL in a dry run */
    /* For each partition of `local`, the high watermark of the mirror, or -1 if it is unknown. NULL in a dry run. */
    const int64_t *local_ends;
};

/* One run of one step. Everything in it stays valid until link_run_finish() or the step's cancel(). */
struct link_run {
    struct core *core;
    const struct image *image; /* as it was when the round began; core->image may be newer */
    const struct link_record *link;
    struct caller owner; /* make every local change through a broker_call with this caller */
    struct outbound *source;
    const int32_t *source_brokers; /* the ids of the source's live brokers */
    int32_t source_broker_count;
    /* The link's mirrors that are being copied, sorted by name. In a dry run: the topics that would become mirrors. */
    const struct link_topic *topics;
    int32_t topic_count;
    struct arena *arena; /* empty at the start, and freed after the run */
    bool is_dry_run;     /* change nothing; count and note what would happen */
    /* The last run before topics are promoted. `topics` has only those, and they are copied completely. The promotion waits until this
     * run finishes with OK, so it must not put anything off. */
    bool is_final;

    /* The step sets these. */
    int64_t count; /* how many things the link covers: topics, groups, ACLs, quotas or schemas */
    void *current; /* for cancel(); NULL at the start */
    void *kept; /* kept from run to run, until the step's free(); NULL at first, and in a dry run */
};

struct link_step {
    const char *name; /* in the status and in link_record.skipped_steps: "offsets" */
    int every; /* it runs in every nth round, and in the round after a failure or a new mirror */
    /* It copies something of the whole cluster. It no longer runs once the link has ended and all its topics are writable. Other steps
     * run only if there are topics. */
    bool is_cluster_wide;
    /* Starts a run, which must end with link_run_finish(), now or later. */
    void (*start)(struct link_run *run);
    /* Cancels whatever an unfinished run has pending. Also called from the release() hook at shutdown. */
    void (*cancel)(struct link_run *run);
    void (*free)(void *kept); /* may be NULL */
};

/* Reports something that cannot be copied, such as an unsupported setting or a missing right. It appears in the status and in the dry
 * run's report, and does not fail the run. Write a whole sentence without secrets. Notes beyond a limit are only counted. */
void link_run_note(struct link_run *run, const char *format, ...) PRINTF_LIKE(2, 3);
/* Ends the run. `failure` is NULL, or says why the run must be repeated; it is copied. The task continues in a later turn. */
void link_run_finish(struct link_run *run, const char *failure);
/* Does the link copy the offsets of this group? */
bool link_run_wants_group(struct link_run *run, struct bytes group);

struct link_status_response;

/* On core 0. If the link's task runs on this broker, fills in has_task, source_failure, steps and waits. */
void link_task_describe(const struct core *zero, struct uuid link_id, struct arena *arena,
                        struct link_status_response *out);

/* ---- for broker/node_life.c ---- */

enum err link_tasks_open(struct core *c);
void link_tasks_image_changed(struct core *c, const struct image *old);
/* The stop() and release() hooks. */
void link_tasks_stop(struct core *c);
