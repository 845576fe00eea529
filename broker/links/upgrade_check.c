/* broker/links/upgrade_check.c: asks each live broker for its version, and then the link's task.
 *
 * A registration does not show the version, because weir.feature.level.max caps its level. ApiVersions reports the level of the build.
 */
#include "broker/links/upgrade_check.h"

#include "broker/image/features.h"
#include "broker/links/link_steps.h"
#include "broker/links/status_query.h"
#include "protocol/link_notes.h"
#include "schema/apis.h"

enum { CALL_US = US_PER_S, WAIT_US = 3 * US_PER_S, POLL_US = 100 * US_PER_MS };

static task_step first_broker, next_broker;

static struct upgrade_check *check_of(struct task *t)
{
    return CONTAINER_OF(t, struct upgrade_check, task);
}

static void task_described(struct task *t)
{
    struct upgrade_check *u = check_of(t);

    for (int32_t i = 0; t->err == OK && i < u->status.steps.len; i++) {
        const struct link_status_response_step *step = &u->status.steps.at[i];

        if (link_step_named(step->name) == &link_sync_offsets && step->succeeded_ms >= 0) {
            u->done(t);
            return;
        }
    }
    if (!task_retry(t, POLL_US, first_broker)) {
        task_fail(t, LINK_UNREAD_IN_UPGRADE);
        u->done(t);
    }
}

static void ask_task(struct upgrade_check *u)
{
    const struct link_status_request in = {.link_id = u->link_id, .for_failover = true};

    task_call(&u->task,
              (struct task_call){.to = task_node(link_task_broker(u->task.core->image, u->link_id)),
                                 .api = API_LINK_STATUS,
                                 .in = &in,
                                 .out = &u->status,
                                 .timeout_us = CALL_US},
              task_described);
}

static void versions_listed(struct task *t)
{
    struct upgrade_check *u = check_of(t);
    const struct api_versions_response_supported_features all = u->versions.supported_features;
    int level = -1;

    for (int32_t i = 0; t->err == OK && i < all.len; i++) {
        level = bytes_equal(all.at[i].name, WEIR_FEATURE_LEVEL) ? all.at[i].max_version : level;
    }
    if (level >= FEATURE_LEVEL_5) {
        next_broker(t);
    } else if (level >= 0 || !task_retry(t, POLL_US, first_broker)) {
        task_fail(t, level >= 0 ? LINK_OLD_BROKER : LINK_SILENT_BROKER, u->broker);
        u->done(t);
    }
}

static void next_broker(struct task *t)
{
    struct upgrade_check *u = check_of(t);
    struct api_versions_request in;
    int32_t next = -1;

    for (int32_t i = 0; i < image_broker_count(t->core->image); i++) {
        const struct image_broker *b = image_broker_at(t->core->image, i);

        if (image_broker_is_live(b) && b->id > u->broker && (next < 0 || b->id < next)) {
            next = b->id;
        }
    }
    arena_reset(t->arena);
    if (next < 0) {
        ask_task(u);
        return;
    }
    u->broker = next;
    api_versions_request_init(&in);
    in.client_software_name = BYTES("weir");
    in.client_software_version = BYTES("1");
    task_call(t,
              (struct task_call){.to = task_node(next),
                                 .api = API_API_VERSIONS,
                                 .in = &in,
                                 .out = &u->versions,
                                 .timeout_us = CALL_US},
              versions_listed);
}

static void first_broker(struct task *t)
{
    check_of(t)->broker = -1;
    next_broker(t);
}

void upgrade_check_start(struct upgrade_check *u, struct core *c, struct uuid link_id,
                         task_step *done)
{
    *u = (struct upgrade_check){.link_id = link_id, .done = done};
    task_init(&u->task, c, link_arena_bytes_max(c));
    task_set_timeout(&u->task, WAIT_US);
    first_broker(&u->task);
}
