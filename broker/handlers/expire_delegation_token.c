/* broker/handlers/expire_delegation_token.c: ExpireDelegationToken (KIP-48): the owner or a renewer sets a token's expiry.
 *
 * A negative period deletes the token. Connections that logged in with it last until their session expires.
 */
#include "schema/expire_delegation_token.h"
#include "broker/handlers/handler.h"

#include "broker/security/delegation_tokens.h"

void handle_expire_delegation_token(struct request *rq,
                                    const struct expire_delegation_token_request *in,
                                    struct expire_delegation_token_response *out)
{
    delegation_token_change_expiry(
        rq, (struct token_expiry_change){in->hmac, in->expiry_time_period_ms, &out->error_code,
                                         &out->expiry_timestamp_ms});
}
