/* broker/handlers/renew_delegation_token.c: RenewDelegationToken (KIP-48): the owner or a renewer extends a token.
 *
 * One renewal adds at most delegation.token.expiry.time.ms from now, and never passes the token's maximum lifetime.
 */
#include "schema/renew_delegation_token.h"
#include "broker/handlers/handler.h"

#include "broker/security/delegation_tokens.h"

void handle_renew_delegation_token(struct request *rq,
                                   const struct renew_delegation_token_request *in,
                                   struct renew_delegation_token_response *out)
{
    int64_t most_ms = config_i64(rq->core->config, CONFIG_DELEGATION_TOKEN_EXPIRY_TIME_MS);
    int64_t period_ms = in->renew_period_ms > 0 ? MIN(in->renew_period_ms, most_ms) : most_ms;

    delegation_token_change_expiry(rq, (struct token_expiry_change){in->hmac, period_ms,
                                                                    &out->error_code,
                                                                    &out->expiry_timestamp_ms});
}
