/* broker/security/credential_maintenance.c: one metadata change at a time, computed from the image.
 *
 * Every controller runs the timer, and only the active one writes. A login checks a token's expiry itself, so deleting late
 * is harmless. Deletion uses the guarded clock, so that a clock that is briefly wrong deletes nothing.
 */
#include "broker/security/credential_maintenance.h"

#include "base/log.h"
#include "broker/security/delegation_tokens.h"
#include "broker/security/sasl_internal.h"
#include "broker/security/scram_users.h"
#include "storage/store.h"

enum { RETRY_MS = 1000, REMOVALS_PER_CHANGE = 1000 };
#define INTERVAL_MS_MAX INT64_C(86400000)

struct credential_maintenance {
    struct core *core;
    struct timer timer;
    struct metadata_change change;
    bool under_way;
    int users_written, tokens_removed;
};

static void schedule(struct credential_maintenance *cm, bool at_once)
{
    struct core *c = cm->core;
    int64_t interval_ms = config_i64(c->config, CONFIG_DELEGATION_TOKEN_EXPIRY_CHECK_INTERVAL_MS);

    if (cm->under_way) {
        return;
    }
    if (scram_users_initial_due(c->node, c->image)) {
        timer_wheel_cancel(&c->timers, &cm->timer);
        core_timer(c, &cm->timer, at_once ? 0 : (uint64_t)RETRY_MS * US_PER_MS);
    } else if (!timer_pending(&cm->timer) && image_record_count(c->image, RECORDS_TOKEN) > 0) {
        interval_ms = cm->tokens_removed == REMOVALS_PER_CHANGE ? 0 : interval_ms;
        core_timer(c, &cm->timer, (uint64_t)MIN(interval_ms, INTERVAL_MS_MAX) * US_PER_MS);
    }
}

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct credential_maintenance *cm = CONTAINER_OF(change, struct credential_maintenance, change);
    const struct image *draft = metadata_draft(m);
    int64_t now_ms = store_now(cm->core->store).earliest_ms;

    cm->users_written = scram_users_put_initial(m);
    for (int32_t i = 0;
         i < image_record_count(draft, RECORDS_TOKEN) && cm->tokens_removed < REMOVALS_PER_CHANGE;
         i++) {
        const struct delegation_token_record *token = image_record_at(draft, RECORDS_TOKEN, i);
        struct remove_delegation_token_record removal = {.token_id = token->token_id};

        if (delegation_token_expired(token, now_ms)) {
            metadata_put_record(m, &remove_delegation_token_record_message, &removal);
            cm->tokens_removed++;
        }
    }
}

static void decided(struct metadata_change *change)
{
    struct credential_maintenance *cm = CONTAINER_OF(change, struct credential_maintenance, change);

    cm->under_way = false;
    if (change->err != OK) {
        cm->tokens_removed = 0;
    } else if (cm->users_written > 0) {
        log_info("created the initial SCRAM users, because the cluster had none", "credentials=%d",
                 cm->users_written);
    }
    schedule(cm, false);
}

static void timer_fired(struct timer *t)
{
    struct credential_maintenance *cm = CONTAINER_OF(t, struct credential_maintenance, timer);

    cm->users_written = cm->tokens_removed = 0;
    if (!metadata_decides(cm->core)) {
        schedule(cm, false);
        return;
    }
    cm->under_way = true;
    cm->change = (struct metadata_change){.decide = decide, .done = decided};
    metadata_submit(cm->core, &cm->change);
}

enum err credential_maintenance_new(struct node *n)
{
    struct credential_maintenance *cm = ARENA_NEW(&n->sasl->arena, struct credential_maintenance);

    if (cm == NULL) {
        return fail(ERR_NOMEM, "out of memory for SASL");
    }
    cm->core = node_core(n, 0);
    cm->timer.fire = timer_fired;
    n->sasl->maintenance = cm;
    return OK;
}

void credential_maintenance_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->index == 0 && c->node->sasl != NULL && c->node->is_controller) {
        schedule(c->node->sasl->maintenance, true);
    }
}

enum err credential_maintenance_open(struct core *c)
{
    credential_maintenance_image_changed(c, NULL);
    return OK;
}
