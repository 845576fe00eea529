/* broker/links/link_task_internal.h: the state of a link's task, for the files that implement it.
 *
 * A task has two loops. The round talks to the source. The watch talks only to this cluster, so a lost source does not delay it.
 * Neither keeps anything that matters: a task on another broker continues from the image.
 */
#pragma once

#include "broker/calls/broker_call.h"
#include "broker/links/link_steps.h"
#include "broker/links/link_survey.h"
#include "broker/links/source_query.h"
#include "schema/update_mirrors.h"

enum {
    LINK_SOON_US = 20 * 1000,      /* the pause after a change, for the leaders to follow it */
    LINK_PROGRESS_US = 250 * 1000, /* the pause between the rounds of a promotion */
    LINK_WAIT_TEXT_BYTES = 320,
};

#define LINK_IDLE UINT64_MAX

/* One iteration of either loop. */
struct link_pass {
    struct link_task *task;
    struct timer timer; /* starts the next one */
    bool is_wanted;     /* the next one is to start soon after this one */
    /* The rest is valid while the pass runs. */
    const struct image *image; /* NULL between passes */
    const struct link_record *link;
    struct caller owner;
    struct arena arena;
    struct link_survey survey;
    struct update_mirrors_request update;
    struct update_mirrors_response updated;
    struct broker_call call;
    void (*stored)(struct link_pass *p, const char *failure);
    char failure[LINK_TEXT_BYTES];
};

/* A topic that is being promoted. */
struct promotion_wait {
    struct uuid topic_id;
    uint64_t ends_hash; /* of the source's end offsets; 0: they were never known */
    uint64_t quiet_since_us;
    char message[LINK_WAIT_TEXT_BYTES]; /* empty: it is ready */
};

struct link_task {
    struct list_link in_tasks;
    struct core *core;
    struct uuid link_id;
    int64_t connection_epoch;
    uint64_t interval_us;

    struct link_pass watch;
    uint64_t watch_pause_us;

    struct link_pass round;
    struct outbound *source; /* NULL until needed */
    bool has_tried_source;
    char source_failure[LINK_TEXT_BYTES]; /* empty: the source responds */
    struct link_filter filter;
    struct source_query query;
    struct link_runner runner;

    struct link_report topics, topics_run; /* of discovery: the last run and the current one */
    int32_t first_creation; /* where in the source's list the search for new topics begins */
    int32_t unmirrored;     /* wanted topics or partitions that have no mirror yet, in this round */

    struct promotion_wait *waits; /* sorted by topic id */
    int32_t wait_count;
    bool ends_link; /* this round completes the promotion of all topics */
};

/* ---- link_pass.c ---- */

void link_pass_init(struct link_pass *p, struct link_task *task, void (*start)(struct timer *t));
void link_pass_deinit(struct link_pass *p);
/* Takes the core's image and lists the mirrors. Returns false, with the pass ended, if it cannot run now. */
bool link_pass_begin(struct link_pass *p);
/* Cancels the pass's calls, and starts the next one after the pause, or only after link_pass_wake() for LINK_IDLE. */
void link_pass_end(struct link_pass *p, uint64_t pause_us);
void link_pass_wake(struct link_pass *p);
/* Adds a change that keeps the mirror as it is, for the caller to modify. At most one for each mirror between two link_pass_store(). */
struct update_mirrors_request_change *link_pass_change(struct link_pass *p,
                                                       const struct mirror_record *mirror);
/* Sends p->update to the controller, and then empties it. `failure` is NULL if p->updated has the response. If the update is empty,
 * stored() is called at once. */
void link_pass_store(struct link_pass *p, void (*stored)(struct link_pass *p, const char *failure));

/* ---- link_watch.c ---- */

void link_watch_start(struct timer *timer);

/* ---- link_round.c ---- */

void link_round_start(struct timer *timer);
/* Ends or cancels the round. */
void link_round_end(struct link_task *t, uint64_t pause_us);
/* Called by discovery when it is done. */
void link_round_discovered(struct link_task *t, const char *failure);
/* Returns the source's topic that the mirror copies now, or NULL. */
struct source_topic *link_round_source_of(const struct link_task *t,
                                          const struct surveyed_mirror *m);
/* Runs the steps. A final run covers only the mirrors whose source topics are selected. */
void link_round_run_steps(struct link_task *t, bool is_final, void (*done)(struct link_runner *r));

/* ---- link_discovery.c and link_promotion.c: parts of a round ---- */

void link_discovery_start(struct link_task *t);
/* Ends the round. */
void link_promotion_start(struct link_task *t);
