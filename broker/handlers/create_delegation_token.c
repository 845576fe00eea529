/* broker/handlers/create_delegation_token.c: CreateDelegationToken (KIP-48, KIP-373).
 *
 * Any authenticated user may create a token for itself. A token for another user needs CreateTokens on that user.
 */
#include "schema/create_delegation_token.h"
#include "broker/handlers/handler.h"

#include "broker/security/access.h"
#include "broker/security/audit_change.h"
#include "broker/security/delegation_tokens.h"

enum { NAME_BYTES_MAX = 1024 };

struct creation {
    struct metadata_change change;
    struct request *rq;
    struct create_delegation_token_response *out;
    struct delegation_token_record token;
    struct bytes hmac;
    char id[UUID_TEXT_BYTES + 1];
};

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct creation *c = CONTAINER_OF(change, struct creation, change);

    if (image_record_count(metadata_draft(m), RECORDS_TOKEN) >= DELEGATION_TOKENS_MAX) {
        c->out->error_code = KAFKA_POLICY_VIOLATION;
        return;
    }
    metadata_put_record(m, &delegation_token_record_message, &c->token);
    c->out->issue_timestamp_ms = c->token.issue_timestamp;
    c->out->expiry_timestamp_ms = c->token.expiration_timestamp;
    c->out->max_timestamp_ms = c->token.max_timestamp;
    c->out->token_id = c->token.token_id;
    c->out->hmac = c->hmac;
}

static void decided(struct metadata_change *change)
{
    struct creation *c = CONTAINER_OF(change, struct creation, change);

    if (change->err != OK) {
        c->out->error_code = metadata_error_of(change->err);
        c->out->issue_timestamp_ms = c->out->expiry_timestamp_ms = c->out->max_timestamp_ms = -1;
        c->out->token_id = c->out->hmac = BYTES("");
    }
    request_release(c->rq);
}

static enum kafka_error join_principal(struct arena *a, struct principal p, struct bytes *out)
{
    if (!bytes_equal(p.type, BYTES("User"))) {
        return KAFKA_INVALID_PRINCIPAL_TYPE;
    }
    if (p.name.len > NAME_BYTES_MAX || bytes_find(p.name, 0) >= 0) {
        return KAFKA_INVALID_REQUEST;
    }
    *out = arena_format(a, "User:%.*s", BYTES_ARG(p.name));
    return out->at == NULL ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_NONE;
}

static enum kafka_error set_principals(struct creation *c,
                                       const struct create_delegation_token_request *in)
{
    struct request *rq = c->rq;
    struct delegation_token_record *t = &c->token;
    enum kafka_error error = join_principal(
        rq->arena, (struct principal){c->out->principal_type, c->out->principal_name}, &t->owner);

    t->requester = rq->caller.principal;
    if (error == KAFKA_NONE && !bytes_equal(t->owner, t->requester) &&
        !access_allowed(rq, ACL_CREATE_TOKENS, ACL_USER, t->owner)) {
        return KAFKA_DELEGATION_TOKEN_AUTHORIZATION_FAILED;
    }
    if (in->renewers.len > DELEGATION_TOKEN_RENEWERS_MAX) {
        return KAFKA_POLICY_VIOLATION;
    }
    t->renewers = string_array_new(rq->arena, in->renewers.len);
    for (int32_t i = 0; i < t->renewers.len && error == KAFKA_NONE; i++) {
        struct principal p = {in->renewers.at[i].principal_type, in->renewers.at[i].principal_name};
        error = join_principal(rq->arena, p, &t->renewers.at[i]);
    }
    return error;
}

static void set_times(struct delegation_token_record *t, const struct core *core,
                      int64_t requested_ms)
{
    int64_t lifetime_ms = config_i64(core->config, CONFIG_DELEGATION_TOKEN_MAX_LIFETIME_MS);
    int64_t period_ms = config_i64(core->config, CONFIG_DELEGATION_TOKEN_EXPIRY_TIME_MS);

    lifetime_ms = requested_ms > 0 ? MIN(requested_ms, lifetime_ms) : lifetime_ms;
    t->issue_timestamp = core->wall_ms;
    t->max_timestamp = delegation_token_time(core->wall_ms, lifetime_ms);
    t->expiration_timestamp = delegation_token_time(core->wall_ms, MIN(period_ms, lifetime_ms));
}

void handle_create_delegation_token(struct request *rq,
                                    const struct create_delegation_token_request *in,
                                    struct create_delegation_token_response *out)
{
    struct creation *c = ARENA_NEW(rq->arena, struct creation);
    struct principal requester = principal_split(caller_principal(&rq->caller));
    bool for_other = in->owner_principal_name.len > 0;

    out->token_requester_principal_type = requester.type;
    out->token_requester_principal_name = requester.name;
    out->principal_type = for_other ? in->owner_principal_type : requester.type;
    out->principal_name = for_other ? in->owner_principal_name : requester.name;
    out->issue_timestamp_ms = out->expiry_timestamp_ms = out->max_timestamp_ms = -1;
    out->error_code = delegation_tokens_refusal(rq);
    if (c == NULL || out->error_code != KAFKA_NONE) {
        return;
    }
    *c = (struct creation){.change = {.decide = decide, .done = decided}, .rq = rq, .out = out};
    out->error_code = set_principals(c, in);
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    set_times(&c->token, rq->core, in->max_lifetime_ms);
    uint64_t high = env_random(rq->core->env);
    uuid_text(uuid_random(high, env_random(rq->core->env)), c->id);
    c->token.token_id = bytes_of(c->id);
    if (delegation_token_hmac(rq->core->config, c->token.token_id, rq->arena, &c->hmac) != OK) {
        out->error_code = KAFKA_UNKNOWN_SERVER_ERROR;
        return;
    }
    request_hold(rq);
    audit_change_submit(rq, &c->change);
}
