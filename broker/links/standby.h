/* broker/links/standby.h: the round of a link's task that follows a Weir source by checkpoints.
 *
 *     fetched --> pending --(all its records are here)--> stored in the metadata --> applied
 *
 * Users and schemas do not depend on records, so they come from the newest checkpoint at once. The round takes over the steps that it
 * replaces, and writes their reports.
 *
 * OWNER  Core 0 of the broker that runs the task.
 */
#pragma once

#include "broker/checkpoint/definitions_apply.h"
#include "broker/image/link_checkpoints.h"
#include "broker/links/checkpoint_fetch.h"
#include "broker/links/link_task_internal.h"
#include "schema/alter_mirrors.h"
#include "schema/store_link_checkpoint.h"

enum { STANDBY_PENDING_MAX = 6, STANDBY_STORED_BYTES_MAX = 64 << 20 };

/* The replaced steps run only in STANDBY_OFF. */
enum standby_mode { STANDBY_UNDECIDED, STANDBY_OFF, STANDBY_ON };
enum standby_final { FINAL_WAITING, FINAL_DONE, FINAL_FAILED };

/* What is applied from a checkpoint, in order. The parts from PART_GROUP_SETTINGS on come from the stored one. */
enum standby_part {
    PART_USERS,
    PART_SCHEMAS,
    PART_CLUSTER_SETTINGS,
    PART_GROUP_SETTINGS,
    PART_CATALOG,
    PART_PROGRESS,
    PART_COUNT
};

/* When a checkpoint was requested. It has all that the source had acknowledged by then. */
struct request_time {
    uint64_t us;
    int64_t wall_ms, image_version;
};

struct pending_checkpoint {
    struct cluster_checkpoint content; /* only the sections that are stored */
    struct request_time requested;
    uint64_t topics_us; /* since when the source is known to have these topics */
};

/* A pending checkpoint whose records are here. It lives in the round's arena. */
struct copied_checkpoint {
    int index; /* in standby.pending; -1: the stored one */
    struct mirror_checkpoint_record
        *topics; /* parallel to the round's mirrors; empty if not covered */
    struct bytes flaw;
};

struct standby {
    struct link_round round;
    enum standby_mode mode;
    struct link_filter filter;
    uint64_t pause_us;
    uint64_t final_us; /* a promotion waits for a checkpoint from this time on; 0: none does */

    /* Fetching. */
    struct outbound *source; /* NULL until needed */
    struct checkpoint_fetch fetch;
    struct request_time requested;
    uint64_t fetch_due_us, topics_us;
    uint64_t failed_us; /* when the last failed request was sent */
    struct uuid topics_hash, access_hash;
    struct pending_checkpoint pending[STANDBY_PENDING_MAX]; /* oldest first */
    int pending_count;
    char wait[LINK_TEXT_BYTES]; /* what the oldest one waits for */
    char fetch_failure[LINK_TEXT_BYTES], store_failure[LINK_TEXT_BYTES];

    /* Storing. */
    struct copied_checkpoint copied;
    struct store_link_checkpoint_request store;
    struct store_link_checkpoint_response stored;
    int32_t pieces_sent;
    int64_t stored_revision;       /* of the head that this task has stored or confirmed last */
    struct request_time confirmed; /* of the newest checkpoint that equals that head */
    uint64_t stored_us;
    uint64_t amended_us;    /* requested.us at the last search for new groups */
    uint64_t fetched_us;    /* when the last checkpoint arrived, or the task began */
    uint64_t kept_until_us; /* a failover waits, so the stored checkpoint stays */

    /* Applying. */
    struct cluster_checkpoint loaded,
        applied; /* `applied` is empty unless the groups are known to be as in it */
    int64_t tried_revision, applied_revision;
    uint64_t tried_us,
        retry_us; /* confirmed.us at the last attempt; when a failed one is repeated */
    int32_t kept_count, denied_count;     /* of groups */
    char kept_names[LINK_TEXT_BYTES / 2]; /* as many as fit, each followed by a blank */
    enum standby_part part, last_part;
    task_step *next; /* after storing or applying */
    struct part_state {
        struct uuid hash; /* of the section that was applied */
        uint64_t scope, due_us;
        struct step_report report; /* of a part that has no step */
    } parts[PART_COUNT];
    struct step_report draft;
    struct definitions_plan definitions_plan;
    struct definitions_apply definitions;
    struct progress_plan progress_plan;
    struct progress_apply progress;
    struct alter_mirrors_response failed_over;
};

static inline struct standby *standby_of(struct task *t)
{
    return CONTAINER_OF(t, struct standby, round.task);
}

/* Zero if the checkpoint has no such section. */
static inline struct uuid section_hash_of(const struct cluster_checkpoint *cp,
                                          enum section_kind kind)
{
    const struct checkpoint_section *section = checkpoint_find(cp, kind, 0);

    return section == NULL ? (struct uuid){0} : section->hash;
}

/* ---- standby_round.c ---- */

/* `s` is zeroed, and the task's steps are initialized. */
void standby_init(struct standby *s, struct link_task *t);
void standby_deinit(struct standby *s);
/* Cancels the running round, and starts another soon. */
void standby_restart(struct standby *s);
/* For a promotion of the topics that the source round has selected. The first call asks for a new checkpoint. After FINAL_DONE the
 * reports of the steps say whether it was applied. Clear s->final_us afterwards. */
enum standby_final standby_poll_final(struct standby *s);
/* After FINAL_FAILED: may the steps do the work of the last checkpoint, which the source is unable to take? */
bool standby_may_omit_final(const struct standby *s);
/* For a failover: applies the stored checkpoint even if the link is paused, and stores no other for a moment. */
void standby_keep(struct standby *s);
/* Why no newer checkpoint is stored yet. May be empty. */
const char *standby_obstacle(const struct standby *s);
void standby_describe(const struct standby *s, struct arena *arena,
                      struct link_status_response *out);

/* ---- standby_pending.c ---- */

/* Adds the newest checkpoint. May return ERR_NOMEM. */
enum err standby_add_pending(struct standby *s);
/* Drops the `count` oldest ones. */
void standby_drop_pending(struct standby *s, int count);
/* Once the leaders have reported: fills in s->copied, or else s->wait and returns false. */
bool standby_choose(struct standby *s);

/* ---- standby_positions.c. These need the leaders' reports, and fail like those of broker/checkpoint/positions.h. ---- */

/* Adds the groups that have a position only in the newest checkpoint. `cp` is that of s->copied. */
enum err standby_add_new_groups(struct standby *s, struct cluster_checkpoint *cp);
/* Names in s->draft the running groups that s->loaded makes read old records. It needs no reports. */
enum err standby_note_uncommitted(struct standby *s);
/* Lowers `unread` in s->copied to the positions in `cp`. */
enum err standby_note_unread(struct standby *s, const struct cluster_checkpoint *cp);
/* May `cp` have other positions than s->loaded in the topics that are being promoted? */
bool standby_moves_promoted(struct standby *s, const struct cluster_checkpoint *cp);

/* ---- standby_store.c. The steps may call next() at once, and set s->store_failure. ---- */

/* Stores s->copied unless nothing has changed, and drops it and the older pending checkpoints. */
void standby_store(struct standby *s, task_step *next);
/* Stores s->loaded again if there are new groups. */
void standby_store_new_groups(struct standby *s, task_step *next);
void standby_remove_stored(struct standby *s, task_step *next);
/* Reads the stored checkpoint into s->loaded. Fails like checkpoint_decode(). */
enum err standby_load(struct standby *s, const struct link_checkpoint_record *head);

/* ---- standby_apply.c. The steps may call next() at once, and write the reports of their parts. ---- */

/* Does the link copy the group? */
bool standby_wants_group(void *standby, struct bytes group);
void standby_apply_newest(struct standby *s, task_step *next);
/* Applies s->loaded. */
void standby_apply_stored(struct standby *s, task_step *next);
/* After standby_apply_stored(): have all its parts succeeded? */
bool standby_is_applied(const struct standby *s);
/* Makes the next steps write everything, not only what has changed. */
void standby_forget_applied(struct standby *s);
