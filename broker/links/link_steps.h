/* broker/links/link_steps.h: the table of a link's steps (step.h), and the state that runs them one after the other.
 *
 * OWNER  The core that is given to link_steps_init().
 */
#pragma once

#include "broker/links/link_filter.h"
#include "broker/links/step.h"
#include "broker/links/step_report.h"

enum { LINK_STEPS_MAX = 16 };

/* Each is in the sync_ file of its name. sync_settings.c has both kinds of settings. */
extern const struct link_step link_sync_settings, link_sync_group_settings, link_sync_offsets,
    link_sync_acls, link_sync_quotas, link_sync_users, link_sync_schemas, link_sync_holds;

/* The standby round does the work of these two (standby.h). The first also runs in a dry run. */
extern const struct link_step link_checkpoint, link_sqs;

/* The steps in the order in which they run. The first NULL ends the table. */
extern const struct link_step *const link_step_table[LINK_STEPS_MAX + 1];
/* A check of the partition leaders (mirror_gaps.c). From FEATURE_LEVEL_5 on, a link can skip it like a step. */
extern const struct link_step link_tombstone_check;
/* A part of the step `schemas` that can be skipped from the same level on (schema_audit.h). */
extern const struct link_step link_record_name_check;
/* The wait of offsets for their output (output_barrier.h). It can be skipped from FEATURE_LEVEL_7 on. */
extern const struct link_step link_output_check;
/* Without checkpoints, a promotion waits for queues whose finished jobs would become dead letters. Can be skipped from FEATURE_LEVEL_7 on. */
extern const struct link_step link_queue_check;
/* Only a name to skip: passwords, tokens and access keys are not copied, but missing users are reported. */
extern const struct link_step link_secrets;

/* NULL if there is no such step. */
const struct link_step *link_step_named(struct bytes name);
bool link_skips_step(const struct link_record *link, const struct link_step *step);
/* outbound_new() with the link's address and login. */
enum err link_open_source(struct core *c, const struct link_record *link, struct outbound **out);
/* The usual pause between two rounds. */
uint64_t link_interval_us(const struct core *c);
/* The ceiling for each arena of a link's task. */
size_t link_arena_bytes_max(const struct core *c);

struct link_topics {
    const struct link_topic *at;
    int32_t len;
};

struct link_steps {
    /* May be set before link_steps_start(): the topics of the step `offsets`, which include paused and stopped ones. */
    struct link_topics with_idle;
    /* Likewise, for a promotion without a last checkpoint: the steps that checkpoints replace run themselves. */
    bool lacks_checkpoint;
    struct link_step_state {
        struct step_report report;
        uint64_t due_us; /* 0: in the next round */
        void *kept;
        bool has_failed_slowly; /* in its last run */
        bool is_outdated;       /* the source has changed since the step began */
        bool is_replaced;       /* the standby round does its work, and writes its report */
        bool runs_finally;      /* it runs before a promotion although it is replaced */
        bool is_hidden;         /* it does not apply to this source */
    } states[LINK_STEPS_MAX];   /* by row of link_step_table[] */
    const struct link_step_state
        *failed; /* in done(): the first step that has just failed, or NULL */

    /* Private from here on. */
    enum { STEPS_IDLE, STEPS_BETWEEN, STEPS_RUNNING } state;
    struct step_context context;
    struct link_topics copying; /* the topics of the other steps */
    struct link_filter *filter;
    void (*done)(struct link_steps *r);
    struct step_report report;   /* of the running step */
    struct task task;            /* has the context's arena, and yields between two steps */
    int at;                      /* the current row of the table */
    uint64_t round_us, began_us; /* when the first step and the current one began */
};

void link_steps_init(struct link_steps *r, struct core *c);
/* Cancels the running step, and frees what the steps have kept. */
void link_steps_deinit(struct link_steps *r);
/* Runs the steps that are due, or all of them in a dry run and before a promotion. `context` has the fields that a step only reads, except the
 * arena. What it points to, and the filter, must stay valid until done(), which is called in a later turn. */
void link_steps_start(struct link_steps *r, const struct step_context *context,
                      struct link_filter *filter, void (*done)(struct link_steps *r));
/* Frees what the step has kept. Returns false and does nothing while it runs. */
bool link_steps_forget(struct link_steps *r, const struct link_step *step);
/* done() is not called. Does nothing if no step is running. */
void link_steps_cancel(struct link_steps *r);
/* `step` must be in the table. */
struct link_step_state *link_steps_state(struct link_steps *r, const struct link_step *step);
/* Makes every step due. */
void link_steps_hurry(struct link_steps *r);
