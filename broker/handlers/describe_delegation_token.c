/* broker/handlers/describe_delegation_token.c: DescribeDelegationToken (KIP-48, KIP-373): lists tokens with their HMACs.
 *
 * A caller sees the tokens that it owns, requested or may renew. Other tokens need Describe on the token, or DescribeTokens on
 * its owner. As in Kafka, without an authorizer every authenticated user sees them all.
 */
#include "schema/describe_delegation_token.h"
#include "broker/handlers/handler.h"

#include "broker/security/access.h"
#include "broker/security/delegation_tokens.h"

enum { OWNERS_MAX = 100 }; /* limited because each owner is compared with every token */

static bool is_listed(const struct request *rq, const struct describe_delegation_token_request *in,
                      const struct delegation_token_record *token)
{
    bool requested = in->owners.len < 0;

    for (int32_t i = 0; i < in->owners.len && !requested; i++) {
        requested =
            delegation_token_names(token, (struct principal){in->owners.at[i].principal_type,
                                                             in->owners.at[i].principal_name});
    }
    return requested && (delegation_token_names(token, principal_split(rq->caller.principal)) ||
                         access_visible(rq, ACL_DESCRIBE, ACL_DELEGATION_TOKEN, token->token_id) ||
                         access_visible(rq, ACL_DESCRIBE_TOKENS, ACL_USER, token->owner));
}

static enum err describe(struct request *rq, const struct delegation_token_record *token,
                         struct describe_delegation_token_response_token *out)
{
    out->principal_type = principal_split(token->owner).type;
    out->principal_name = principal_split(token->owner).name;
    out->token_requester_principal_type = principal_split(token->requester).type;
    out->token_requester_principal_name = principal_split(token->requester).name;
    out->issue_timestamp = token->issue_timestamp;
    out->expiry_timestamp = token->expiration_timestamp;
    out->max_timestamp = token->max_timestamp;
    out->token_id = token->token_id;
    out->renewers = describe_delegation_token_response_renewers_new(rq->arena, token->renewers.len);
    for (int32_t i = 0; i < out->renewers.len; i++) {
        out->renewers.at[i].principal_type = principal_split(token->renewers.at[i]).type;
        out->renewers.at[i].principal_name = principal_split(token->renewers.at[i]).name;
    }
    return delegation_token_hmac(rq->core->config, token->token_id, rq->arena, &out->hmac);
}

void handle_describe_delegation_token(struct request *rq,
                                      const struct describe_delegation_token_request *in,
                                      struct describe_delegation_token_response *out)
{
    int32_t total = image_record_count(rq->image, RECORDS_TOKEN), count = 0;

    out->error_code = delegation_tokens_refusal(rq);
    if (out->error_code == KAFKA_NONE && in->owners.len > OWNERS_MAX) {
        out->error_code = KAFKA_POLICY_VIOLATION;
    }
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    int32_t *listed = ARENA_ARRAY(rq->arena, int32_t, total);
    for (int32_t i = 0; listed != NULL && i < total; i++) {
        if (is_listed(rq, in, image_record_at(rq->image, RECORDS_TOKEN, i))) {
            listed[count++] = i;
        }
    }
    out->tokens = describe_delegation_token_response_tokens_new(rq->arena, count);
    for (int32_t i = 0; listed != NULL && i < out->tokens.len; i++) {
        if (describe(rq, image_record_at(rq->image, RECORDS_TOKEN, listed[i]),
                     &out->tokens.at[i]) != OK) {
            out->error_code = KAFKA_UNKNOWN_SERVER_ERROR;
            out->tokens.len = 0;
        }
    }
}
