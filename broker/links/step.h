/* broker/links/step.h: how to write a step, which copies one kind of thing from a link's source, such as ACLs.
 *
 * A step makes its requests on a task (broker/calls/task.h): task_call() for this cluster, with the rights of the link's owner, and
 * step_call_source() for the source. Each `struct task *` in this header belongs to a struct step_task.
 *
 * OUTCOME  A *failure* (task_fail()) makes the step run again, and holds up a promotion. A *note* only appears in the link's status.
 * SAFETY   For a short time two brokers may run the steps of one link, and one of them may have an old image.
 * OWNER    The context's core.
 */
#pragma once

#include "broker/calls/task.h"
#include "broker/image/cluster_links.h"
#include "broker/outbound/outbound.h"
#include "schema/errors.h"

#define LINK_CLIENT_ID BYTES("weir-link")
#define STEP_NO_MEMORY "The broker has too little memory for this step."

enum { SOURCE_TEXT_BYTES = 250 };

/* Like BYTES_ARG(), but shortens text that the source has chosen. */
#define SOURCE_TEXT(b) \
    (int)MIN((b).len, (size_t)SOURCE_TEXT_BYTES), (b).len == 0 ? "" : (const char *)(b).at

/* A topic that a step works on. It has the same name on both clusters. */
struct link_topic {
    struct bytes name;
    struct uuid source_id;           /* zero if the source has no topic ids */
    int32_t partition_count;         /* on the source */
    const struct image_topic *local; /* NULL in a dry run */
    /* For each partition of `local`, the high watermark of the mirror, or -1 if it is unknown. NULL in a dry run. */
    const int64_t *local_ends;
    const int64_t *local_starts; /* the same for the log start */
};

/* Valid until the step finishes or is cancelled. */
struct step_context {
    struct core *core;
    const struct image *image; /* as it was when the round began; core->image may be newer */
    const struct link_record *link;
    struct caller owner;
    struct outbound *source;
    const int32_t *source_brokers; /* the ids of the source's live brokers */
    int32_t source_broker_count;
    /* The link's mirrors that are being copied, sorted by name. In a dry run: the topics that would become mirrors. */
    const struct link_topic *topics;
    int32_t topic_count;
    struct arena *arena; /* for data that must outlive a reset of a task's arena */
    bool is_dry_run;     /* change nothing; count and note what would happen */
    /* `topics` are copied completely, and are promoted if the step succeeds. So the step must not put off any work. */
    bool is_final;
    void *state; /* the step's own; see link_step.state_bytes */

    /* The step sets these. */
    int64_t
        count; /* how many things the link covers: topics, groups, ACLs, quotas or schemas; -1: unknown */
    /* When the copied state was read, if that was in an earlier round; -1: nothing is copied yet. 0: now. */
    int64_t read_ms;
    void *kept; /* survives from round to round; NULL at first, and in a dry run */
};

struct step_task {
    struct task task;
    struct step_context *context;
    task_step
        *failed; /* called in place of `next` if a request got no response; the failure is set */
    struct outbound_call source; /* the latest request to the source */
    bool was_unanswered;         /* the source did not respond to that request */
};

struct link_step {
    const char *name; /* in the status and in link_record.skipped_steps: "offsets" */
    int every; /* the step runs in every nth round, and in the round after a failure or a new mirror */
    bool is_cluster_wide; /* the step runs even if the link has no topics */
    size_t state_bytes; /* the state is zeroed, and begins with the step's main struct step_task */
    task_step *start;   /* gets the main task; the step ends with step_finish(), now or later */
    task_step *
        release; /* may be NULL; frees the rest of the state when the step finishes or is cancelled */
    void (*free)(void *kept); /* may be NULL */
};

static inline struct step_task *step_task_of(struct task *t)
{
    return CONTAINER_OF(t, struct step_task, task);
}

static inline struct step_context *context_of(struct task *t)
{
    return step_task_of(t)->context;
}

/* For a step that makes requests in parallel. Its release() must call task_deinit(). */
void step_task_init(struct step_task *s, struct step_context *context, task_step *failed);
/* Ends the step, with the failure of its main task `t` if there is one. */
void step_finish(struct task *t);

/* `how` has the API, the bounds of its version, `in` and `out`. If the source lacks that API, next() is called with `out` at its
 * defaults, and step_was_unsupported() returns true. */
void step_call_source(struct task *t, int32_t broker, struct outbound_call how, task_step *next);
bool step_was_unsupported(struct task *t);

/* Reports something that cannot be copied. Write a whole sentence without secrets. Notes beyond a limit are only counted. */
void step_note(struct step_context *context, const char *format, ...) PRINTF_LIKE(2, 3);
/* Reports a Kafka error after a sentence about what failed: as a failure if it is retriable, and otherwise as a note. */
void step_error(struct task *t, enum kafka_error error, struct bytes message, const char *format,
                ...) PRINTF_LIKE(4, 5);

/* Does the link's filter include this group, or this topic? */
bool step_wants_group(struct step_context *context, struct bytes group);
bool step_wants_topic(struct step_context *context, struct bytes name);
/* Returns one of context->topics, or NULL. */
const struct link_topic *step_find_topic(const struct step_context *context, struct bytes name);
/* Like step_find_topic(), but returns NULL if the newest image no longer has the topic as a read-only mirror of this link. */
const struct link_topic *step_find_mirror(const struct step_context *context, struct bytes name);
