/* broker/links/link_pass.c: what the two loops of a link's task share: their timers, their memory, and their updates.
 *
 * A pass decides from one image. The controller ignores a change whose mirror has changed since, so a pass with an old image, or on a
 * broker that no longer has the task, does no harm.
 */
#include "broker/links/link_task_internal.h"

#include "broker/links/link_access.h"
#include "schema/apis.h"

#include <stdio.h>

void link_pass_init(struct link_pass *p, struct link_task *task, void (*start)(struct timer *t))
{
    *p = (struct link_pass){.task = task, .timer.fire = start};
    arena_init(&p->arena, link_arena_bytes_max(task->core));
    link_pass_wake(p);
}

void link_pass_deinit(struct link_pass *p)
{
    p->is_wanted = false;
    link_pass_end(p, LINK_IDLE);
    arena_deinit(&p->arena);
}

bool link_pass_begin(struct link_pass *p)
{
    struct core *c = p->task->core;

    ASSERT(p->image == NULL);
    p->is_wanted = false;
    p->image = image_ref(c->image);
    p->link = image_link_by_id(p->image, p->task->link_id);
    ASSERT(p->link != NULL);
    owner_of(c->config, p->link->owner, &p->owner);
    link_survey_init(&p->survey, c, p->image, p->link, &p->arena);
    p->update = (struct update_mirrors_request){
        .link_id = p->link->link_id,
        .source_cluster_id = p->link->source_cluster_id,
        .changes = update_mirrors_request_changes_new(&p->arena, p->survey.mirror_count)};
    p->update.changes.len = 0;
    if (p->arena.exhausted ||
        link_missing_right(c->config, p->image, p->link, BYTES_NULL) != NULL) {
        link_pass_end(p, p->task->interval_us);
        return false;
    }
    return true;
}

void link_pass_end(struct link_pass *p, uint64_t pause_us)
{
    struct core *c = p->task->core;

    link_survey_cancel(&p->survey);
    broker_call_cancel(&p->call);
    image_unref(p->image);
    p->image = NULL;
    p->link = NULL;
    arena_reset(&p->arena);
    timer_wheel_cancel(&c->timers, &p->timer);
    if (p->is_wanted || pause_us != LINK_IDLE) {
        core_timer(c, &p->timer, p->is_wanted ? LINK_SOON_US : pause_us);
    }
}

void link_pass_wake(struct link_pass *p)
{
    const bool was_wanted = p->is_wanted;

    p->is_wanted = true;
    if (p->image == NULL && !was_wanted) {
        link_pass_end(p, LINK_SOON_US);
    }
}

struct update_mirrors_request_change *link_pass_change(struct link_pass *p,
                                                       const struct mirror_record *mirror)
{
    ASSERT(p->update.changes.len < p->survey.mirror_count);
    struct update_mirrors_request_change *change = &p->update.changes.at[p->update.changes.len++];

    *change = (struct update_mirrors_request_change){.topic_id = mirror->topic_id,
                                                     .revision = mirror->revision,
                                                     .state = mirror->state,
                                                     .stop_reason = mirror->stop_reason,
                                                     .message = mirror->message,
                                                     .accepts_loss = mirror->accepts_loss,
                                                     .partitions.len = -1};
    return change;
}

static void responded(struct broker_call *call, enum err e)
{
    struct link_pass *p = CONTAINER_OF(call, struct link_pass, call);

    if (e != OK) {
        p->stored(p, "The controller did not respond.");
    } else if (p->updated.error_code != KAFKA_NONE) {
        const struct bytes message = p->updated.error_message;

        (void)snprintf(p->failure, sizeof(p->failure), "The controller responded with %s. %.*s",
                       kafka_error_info(p->updated.error_code)->name,
                       BYTES_ARG(message.at == NULL ? BYTES("") : message));
        p->stored(p, p->failure);
    } else {
        p->stored(p, NULL);
    }
}

void link_pass_store(struct link_pass *p, void (*stored)(struct link_pass *p, const char *failure))
{
    struct update_mirrors_request *update = &p->update;

    p->updated = (struct update_mirrors_response){0};
    if (update->changes.len == 0 && update->creations.len == 0 && update->ended_promotion_ms == 0 &&
        bytes_equal(update->source_cluster_id, p->link->source_cluster_id)) {
        stored(p, NULL);
        return;
    }
    p->stored = stored;
    p->call = (struct broker_call){.caller = &p->owner,
                                   .api = API_UPDATE_MIRRORS,
                                   .in = update,
                                   .out = &p->updated,
                                   .arena = &p->arena,
                                   .done = responded};
    broker_call_start(p->task->core, BROKER_CALL_ANY, &p->call);
    update->changes.len = update->creations.len = 0;
}
