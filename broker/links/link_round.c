/* broker/links/link_round.c: what the source round and the local round share: their pauses, their image, and their updates.
 *
 * The controller ignores a change whose mirror has changed since the round's image. So a round with an old image, or on a broker that no
 * longer has the task, does no harm.
 */
#include "broker/links/link_task_internal.h"

#include "base/log.h"
#include "broker/links/link_access.h"
#include "schema/apis.h"

void link_round_init(struct link_round *r, struct link_task *parent, task_step *start)
{
    *r = (struct link_round){.parent = parent, .start = start};
    task_init(&r->task, parent->core, link_arena_bytes_max(parent->core));
    r->task.caller = &r->owner;
    link_round_wake(r);
}

void link_round_deinit(struct link_round *r)
{
    r->is_wanted = false;
    link_round_end(r, LINK_IDLE);
    task_deinit(&r->task);
}

bool link_round_begin(struct link_round *r)
{
    struct core *c = r->parent->core;

    ASSERT(r->state == ROUND_IDLE);
    r->is_wanted = false;
    r->image = image_ref(c->image);
    r->link = image_link_by_id(r->image, r->parent->link_id);
    ASSERT(r->link != NULL);
    owner_of(c->config, r->link->owner, &r->owner);
    status_query_init(&r->status, c, r->image, r->link, r->task.arena);
    r->update = (struct update_mirrors_request){
        .link_id = r->link->link_id,
        .source_cluster_id = r->link->source_cluster_id,
        .changes = update_mirrors_request_changes_new(r->task.arena, r->status.mirror_count)};
    r->update.changes.len = 0;
    if (r->task.arena->exhausted ||
        link_missing_right(c->config, r->image, r->link, BYTES_NULL) != NULL) {
        log_debug("a link skips a round", "link=%.*s lacks=%s", BYTES_ARG(r->link->name),
                  r->task.arena->exhausted ? "memory" : "rights");
        link_round_end(r, r->parent->interval_us);
        return false;
    }
    return true;
}

void link_round_enter(struct link_round *r, enum round_state state)
{
    static const char *const names[ROUND_FETCHING_CHECKPOINT + 1] = {"idle",
                                                                     "applying-checkpoint",
                                                                     "listing-topics",
                                                                     "describing-topics",
                                                                     "creating-mirrors",
                                                                     "asking-leaders",
                                                                     "running-steps",
                                                                     "storing-notes",
                                                                     "listing-ends",
                                                                     "running-final-steps",
                                                                     "searching-replays",
                                                                     "confirming-ends",
                                                                     "storing",
                                                                     "fetching-checkpoint"};

    ASSERT(state > r->state);
    r->state = state;
    log_debug("a round of a link advances", "link=%.*s round=%s state=%s", BYTES_ARG(r->link->name),
              r == &r->parent->local_round    ? "local"
              : r == &r->parent->source_round ? "source"
                                              : "standby",
              names[state]);
}

struct update_mirrors_request_change *link_round_change(struct link_round *r,
                                                        const struct mirror_record *mirror)
{
    ASSERT(r->update.changes.len < r->status.mirror_count);
    struct update_mirrors_request_change *change = &r->update.changes.at[r->update.changes.len++];

    *change = (struct update_mirrors_request_change){.topic_id = mirror->topic_id,
                                                     .revision = mirror->revision,
                                                     .state = mirror->state,
                                                     .stop_reason = mirror->stop_reason,
                                                     .message = mirror->message,
                                                     .accepts_loss = mirror->accepts_loss,
                                                     .partitions.len = -1};
    return change;
}

void link_round_store(struct link_round *r, task_step *stored)
{
    struct update_mirrors_request *update = &r->update;

    r->updated = (struct update_mirrors_response){0};
    r->task.err = OK;
    r->task.failure[0] = '\0';
    if (update->changes.len == 0 && update->creations.len == 0 && update->ended_promotion_ms == 0 &&
        !update->sets_notes && bytes_equal(update->source_cluster_id, r->link->source_cluster_id)) {
        stored(&r->task);
        return;
    }
    task_call(
        &r->task,
        (struct task_call){
            .to = task_controller(), .api = API_UPDATE_MIRRORS, .in = update, .out = &r->updated},
        stored);
    update->changes.len = update->creations.len = update->restores.len = 0;
    update->sets_notes = false;
    update->failover_notes = BYTES("");
}

bool link_round_was_stored(struct link_round *r)
{
    const struct bytes message = r->updated.error_message;

    if (r->task.err != OK) {
        task_fail(&r->task, "The controller did not respond.");
    } else if (r->updated.error_code != KAFKA_NONE) {
        task_fail(&r->task, "The controller responded with %s. %.*s",
                  kafka_error_info(r->updated.error_code)->name,
                  BYTES_ARG(message.at == NULL ? BYTES("") : message));
    } else {
        return true;
    }
    log_debug("a link cannot update its mirrors", "link=%.*s: %s", BYTES_ARG(r->link->name),
              r->task.failure);
    return false;
}

void link_round_end(struct link_round *r, uint64_t pause_us)
{
    status_query_cancel(&r->status);
    task_reset(&r->task);
    image_unref(r->image);
    r->image = NULL;
    r->link = NULL;
    r->state = ROUND_IDLE;
    if (r->is_wanted || pause_us != LINK_IDLE) {
        task_sleep(&r->task, r->is_wanted ? LINK_SOON_US : pause_us, r->start);
    }
}

void link_round_wake(struct link_round *r)
{
    const bool was_wanted = r->is_wanted;

    r->is_wanted = true;
    if (r->state == ROUND_IDLE && !was_wanted) {
        link_round_end(r, LINK_SOON_US);
    }
}
