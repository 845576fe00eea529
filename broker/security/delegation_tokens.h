/* broker/security/delegation_tokens.h: short-lived credentials that let a job act as the token's owner (KIP-48).
 *
 * The metadata stores a token's id, owner and times. The token's password is an HMAC, which is derived from the id and
 * delegation.token.secret.key whenever it is needed. In Kafka the HMAC is opaque. In Weir it starts with the token's id, so that a
 * renewal can find the token without trying all tokens.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/image/image_records.h"
#include "broker/metadata/metadata.h"

enum { DELEGATION_TOKENS_MAX = 100000, DELEGATION_TOKEN_RENEWERS_MAX = 100 };

struct principal {
    struct bytes type, name;
};

/* Splits a principal such as "User:ann" into its type and name, at the first colon. */
struct principal principal_split(struct bytes text);

bool delegation_tokens_enabled(const struct config *config);
/* Returns the error that bars this caller from all token APIs, or KAFKA_NONE. */
enum kafka_error delegation_tokens_refusal(const struct request *rq);

/* Returns the token with this id, or NULL if there is none. `image` may be NULL. */
const struct delegation_token_record *delegation_token_find(const struct image *image,
                                                            struct bytes id);
enum err delegation_token_hmac(const struct config *config, struct bytes id, struct arena *a,
                               struct bytes *out);
bool delegation_token_expired(const struct delegation_token_record *token, int64_t now_ms);
/* True if the principal is the token's owner, its requester or a renewer. */
bool delegation_token_names(const struct delegation_token_record *token, struct principal who);

/* now + period, without overflow. */
int64_t delegation_token_time(int64_t now_ms, int64_t period_ms);

/* The parameters and results of RenewDelegationToken and ExpireDelegationToken. */
struct token_expiry_change {
    struct bytes hmac;
    int64_t period_ms; /* new lifetime, counted from now; negative deletes the token */
    enum kafka_error *error;
    int64_t *expiry_ms;
};

/* Renews or expires a token. The request stays alive until *change.error and *change.expiry_ms are set. */
void delegation_token_change_expiry(struct request *rq, struct token_expiry_change change);
