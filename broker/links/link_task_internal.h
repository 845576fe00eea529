/* broker/links/link_task_internal.h: the state of a link's task, for the files that implement it.
 *
 * TASK   Does the work of one link that no partition leader does. A task on another broker can continue from the image alone.
 * ROUND  Takes one image, collects facts, and sends its changes of mirrors to the controller. The task repeats two kinds independently.
 *        The *source round* creates mirrors, runs the steps and promotes. The *local round* stores what the partition leaders report; it
 *        never contacts the source, so an outage does not delay it.
 * STEP   A part of the source round that copies one kind of thing (step.h).
 */
#pragma once

#include "broker/links/link_steps.h"
#include "broker/links/replay_search.h"
#include "broker/links/source_query.h"
#include "broker/links/status_query.h"
#include "schema/update_mirrors.h"

enum {
    LINK_SOON_US = 20 * 1000,      /* the pause after a change, for the leaders to follow it */
    LINK_PROGRESS_US = 250 * 1000, /* the pause between the rounds of a promotion */
    LINK_WAIT_TEXT_BYTES = 512,
};

/* A pause that lasts until link_round_wake() is called. */
#define LINK_IDLE UINT64_MAX

/* What a round waits for, in order. A local round has only ROUND_ASKING_LEADERS and ROUND_STORING. */
enum round_state {
    ROUND_IDLE,
    ROUND_APPLYING_CHECKPOINT, /* like the last one, only in the standby round */
    ROUND_LISTING_TOPICS,
    ROUND_DESCRIBING_TOPICS,
    ROUND_CREATING_MIRRORS,
    ROUND_ASKING_LEADERS,
    ROUND_RUNNING_STEPS,
    ROUND_STORING_NOTES,
    ROUND_LISTING_ENDS, /* a source round gets here only during a promotion */
    ROUND_RUNNING_FINAL_STEPS,
    ROUND_SEARCHING_REPLAYS,
    ROUND_CONFIRMING_ENDS,
    ROUND_STORING,
    ROUND_FETCHING_CHECKPOINT,
};

struct link_round {
    struct task task; /* sleeps between rounds, calls the controller, and has the round's arena */
    struct link_task *parent;
    task_step *start;
    enum round_state state;
    bool is_wanted; /* the next round is to start soon */

    /* The rest is valid from link_round_begin() to link_round_end(). */
    const struct image *image;
    const struct link_record *link;
    struct caller owner;
    struct status_query status;
    struct update_mirrors_request update;
    struct update_mirrors_response updated;
};

/* A topic that is being promoted. */
struct promotion_wait {
    struct uuid topic_id;
    uint64_t ends_hash; /* a hash of the source's end offsets; 0 if they were never known */
    uint64_t quiet_since_us;
    char message[LINK_WAIT_TEXT_BYTES];      /* what the topic waits for; empty: it is ready */
    char last_failure[LINK_WAIT_TEXT_BYTES]; /* of the final steps; shown while they run again */
};

struct link_task {
    struct list_link in_tasks;
    struct core *core;
    struct uuid link_id;
    int64_t connection_epoch;
    uint64_t interval_us;

    struct link_round local_round;
    uint64_t local_pause_us;

    struct standby *standby; /* the third kind of round (standby.h) */
    uint64_t restarted_us;   /* when the link or the state of a mirror last changed */

    struct link_round source_round;
    /* When this round began, and the last one that had no more mirrors to create; 0: none. */
    uint64_t began_us, discovered_us;
    struct outbound *source; /* NULL until needed */
    bool has_tried_source;
    char source_failure[LINK_TEXT_BYTES]; /* empty: the source responds */
    struct link_filter filter;
    struct source_query query;
    struct link_steps steps;

    /* the reports of topic discovery in the last round and in this one */
    struct step_report topics, topics_draft;
    int32_t first_creation; /* where in the source's list the search for new topics begins */
    int32_t unmirrored;     /* wanted topics or partitions that have no mirror yet, in this round */

    struct promotion_wait *waits; /* sorted by topic id */
    int32_t wait_count;
    struct replay_search replays;
    bool ends_link; /* this round completes the promotion of all topics */
};

/* ---- link_round.c ---- */

void link_round_init(struct link_round *r, struct link_task *parent, task_step *start);
void link_round_deinit(struct link_round *r);
/* Takes the core's image and lists the mirrors. Returns false, with the round ended, if memory or the owner's rights are missing. */
bool link_round_begin(struct link_round *r);
/* Moves on to a later state, and logs it at the debug level. */
void link_round_enter(struct link_round *r, enum round_state state);
/* Adds a change that keeps the mirror as it is, for the caller to modify. An update may have one change for each mirror. */
struct update_mirrors_request_change *link_round_change(struct link_round *r,
                                                        const struct mirror_record *mirror);
/* Sends r->update to the controller, and then empties it. If the update is empty, stored() is called at once. */
void link_round_store(struct link_round *r, task_step *stored);
/* For stored(). Returns true if r->updated has the controller's response. Otherwise sets the failure of r->task. */
bool link_round_was_stored(struct link_round *r);
/* Cancels the round's requests to this cluster, and starts the next round after the pause. */
void link_round_end(struct link_round *r, uint64_t pause_us);
/* Makes the next round start soon. A running round finishes first. */
void link_round_wake(struct link_round *r);

/* ---- local_round.c and source_round.c ---- */

void local_round_start(struct task *task);
void source_round_start(struct task *task);
/* Like link_round_end(), and also cancels the steps and the requests to the source. */
void source_round_end(struct link_task *t, uint64_t pause_us);
/* Returns the source's topic that the mirror copies now, or NULL. */
struct source_topic *source_round_topic(const struct link_task *t, const struct reported_mirror *m);

/* ---- link_discovery.c and link_promotion.c: the decisions of a source round, in order. None of them waits. ---- */

/* Adds the changes of existing mirrors to the update, and selects the source's topics that get a mirror now. */
void link_discovery_select(struct link_task *t);
/* Adds the selected topics to the update, once the source has described their settings. */
void link_discovery_create(struct link_task *t);
/* Reports the outcome of the update as that of a step. Returns true if the controller has changed a mirror. */
bool link_discovery_finish(struct link_task *t);

/* Selects the source's topics whose mirrors are being promoted. Returns false if there is no promotion. */
bool link_promotion_select(struct link_task *t);
/* Leaves only the ready topics selected. Returns true if there is something to promote, or the link can end. */
bool link_promotion_select_ready(struct link_task *t);
/* Reports what the ready topics wait for. */
void link_promotion_note_wait(struct link_task *t, const char *reason);
/* Reports that the ready topics wait for the step that has failed. */
void link_promotion_note_failed_step(struct link_task *t);
/* Reports that the ready topics wait for a last checkpoint. */
void link_promotion_note_checkpoint(struct link_task *t, const char *reason);
/* Adds the promotion of the selected topics to the update. Returns false if the source's ends have moved since they were selected. */
bool link_promotion_confirm(struct link_task *t);

/* Returns the link's task, or NULL if this node does not run it. Call it on core 0. */
struct link_task *link_task_find(const struct core *c, struct uuid link_id);
