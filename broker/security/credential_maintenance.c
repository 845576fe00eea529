/* broker/security/credential_maintenance.c: stores initial SCRAM users and deletes expired delegation tokens.
 *
 * Both tasks recompute their work from the image after every attempt.
 *
 * USERS   A broker sends its initial users to the controller in a request, because a dedicated controller does not have the brokers'
 *         settings.
 * TOKENS  Every controller runs the timer, but only the active controller writes. A login checks a token's expiry itself, so deleting
 *         late is harmless. Deletion uses the lower bound of the time from store_now(), so that a briefly wrong clock deletes nothing.
 */
#include "broker/security/credential_maintenance.h"

#include "base/log.h"
#include "broker/calls/broker_call.h"
#include "broker/security/delegation_tokens.h"
#include "broker/security/sasl_internal.h"
#include "broker/security/scram_users.h"
#include "schema/apis.h"
#include "storage/store.h"

enum {
    RETRY_US = 1000 * 1000,
    ARENA_BYTES_MAX = 16 << 20,
    REMOVALS_PER_CHANGE = 1000,
    INTERVAL_MS_MAX = 24 * 60 * 60 * 1000,
};

struct credential_maintenance {
    struct core *core;

    struct timer users_timer;
    struct broker_call call;
    struct arena arena;
    struct alter_user_scram_credentials_response response;
    bool calling;

    struct timer tokens_timer;
    struct metadata_change change;
    bool changing;
    int removed;
};

/* ---- initial users ---- */

static void users_answered(struct broker_call *call, enum err e)
{
    struct credential_maintenance *cm = CONTAINER_OF(call, struct credential_maintenance, call);

    for (int32_t i = 0; e == OK && i < cm->response.results.len; i++) {
        if (cm->response.results.at[i].error_code != KAFKA_NONE) {
            e = fail(ERR_AGAIN, "error %d from the controller",
                     cm->response.results.at[i].error_code);
        }
    }
    if (e == OK) {
        log_info("stored the initial SCRAM users", "users=%d", cm->response.results.len);
    } else {
        log_warn("cannot store the initial SCRAM users yet", "reason=\"%s\"", err_cause(e));
    }
    arena_deinit(&cm->arena);
    cm->calling = false;
    core_timer(cm->core, &cm->users_timer, RETRY_US);
}

static void users_send(struct timer *t)
{
    struct credential_maintenance *cm = CONTAINER_OF(t, struct credential_maintenance, users_timer);
    struct core *c = cm->core;
    struct alter_user_scram_credentials_request request = {0};
    int32_t count = scram_users_unstored(c->node, c->image, NULL);

    if (count == 0) {
        return;
    }
    arena_init(&cm->arena, ARENA_BYTES_MAX);
    request.upsertions = alter_user_scram_credentials_request_upsertions_new(&cm->arena, count);
    if (cm->arena.exhausted) {
        users_answered(&cm->call, ERR_NOMEM);
        return;
    }
    (void)scram_users_unstored(c->node, c->image, request.upsertions.at);
    cm->calling = true;
    cm->call = (struct broker_call){.api = API_ALTER_USER_SCRAM_CREDENTIALS,
                                    .in = &request,
                                    .out = &cm->response,
                                    .arena = &cm->arena,
                                    .done = users_answered};
    broker_call_start(c, BROKER_CALL_ANY, &cm->call);
}

static void users_schedule(struct credential_maintenance *cm)
{
    struct core *c = cm->core;

    if (!cm->calling && !timer_pending(&cm->users_timer) &&
        image_allows(c->image, FEATURE_LEVEL_1) &&
        scram_users_unstored(c->node, c->image, NULL) > 0) {
        core_timer(c, &cm->users_timer, 0);
    }
}

/* ---- expired tokens ---- */

static void tokens_schedule(struct credential_maintenance *cm)
{
    struct core *c = cm->core;
    int64_t ms = config_i64(c->config, CONFIG_DELEGATION_TOKEN_EXPIRY_CHECK_INTERVAL_MS);

    if (c->node->is_controller && !cm->changing && !timer_pending(&cm->tokens_timer) &&
        image_record_count(c->image, RECORDS_TOKEN) > 0) {
        ms = cm->removed == REMOVALS_PER_CHANGE ? 0 : MIN(ms, INTERVAL_MS_MAX);
        core_timer(c, &cm->tokens_timer, (uint64_t)ms * US_PER_MS);
    }
}

static void tokens_decide(struct metadata *m, struct metadata_change *change)
{
    struct credential_maintenance *cm = CONTAINER_OF(change, struct credential_maintenance, change);
    const struct image *draft = metadata_draft(m);
    int64_t now_ms = store_now(cm->core->store).earliest_ms;
    int32_t count = image_record_count(draft, RECORDS_TOKEN);

    for (int32_t i = 0; i < count && cm->removed < REMOVALS_PER_CHANGE; i++) {
        const struct delegation_token_record *token = image_record_at(draft, RECORDS_TOKEN, i);
        struct remove_delegation_token_record removal = {.token_id = token->token_id};

        if (delegation_token_expired(token, now_ms)) {
            metadata_put_record(m, &remove_delegation_token_record_message, &removal);
            cm->removed++;
        }
    }
}

static void tokens_decided(struct metadata_change *change)
{
    struct credential_maintenance *cm = CONTAINER_OF(change, struct credential_maintenance, change);

    cm->changing = false;
    cm->removed = change->err == OK ? cm->removed : 0;
    tokens_schedule(cm);
}

static void tokens_check(struct timer *t)
{
    struct credential_maintenance *cm =
        CONTAINER_OF(t, struct credential_maintenance, tokens_timer);

    cm->removed = 0;
    if (!metadata_decides(cm->core)) {
        tokens_schedule(cm);
        return;
    }
    cm->changing = true;
    cm->change = (struct metadata_change){.decide = tokens_decide, .done = tokens_decided};
    metadata_submit(cm->core, &cm->change);
}

/* ---- lifecycle ---- */

enum err credential_maintenance_new(struct node *n)
{
    struct credential_maintenance *cm = ARENA_NEW(&n->sasl->arena, struct credential_maintenance);

    if (cm == NULL) {
        return fail(ERR_NOMEM, "out of memory for SASL");
    }
    cm->core = node_core(n, 0);
    cm->users_timer.fire = users_send;
    cm->tokens_timer.fire = tokens_check;
    n->sasl->maintenance = cm;
    return OK;
}

static struct credential_maintenance *maintenance_of(const struct core *c)
{
    return c->index == 0 && c->node->sasl != NULL ? c->node->sasl->maintenance : NULL;
}

void credential_maintenance_image_changed(struct core *c, const struct image *old)
{
    struct credential_maintenance *cm = maintenance_of(c);

    (void)old;
    if (cm != NULL) {
        users_schedule(cm);
        tokens_schedule(cm);
    }
}

enum err credential_maintenance_open(struct core *c)
{
    credential_maintenance_image_changed(c, NULL);
    return OK;
}

void credential_maintenance_close(struct core *c)
{
    struct credential_maintenance *cm = maintenance_of(c);

    if (cm != NULL && cm->calling) {
        broker_call_cancel(&cm->call);
        arena_deinit(&cm->arena);
        cm->calling = false;
    }
}
