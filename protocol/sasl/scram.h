/* protocol/sasl/scram.h: both sides of SCRAM (RFC 5802), as Kafka uses it: no channel binding, and no SASLprep.
 *
 *     client-first   n,,n=ann,r=NONCE[,tokenauth=true]
 *     server-first   r=NONCE+MORE,s=SALT,i=4096
 *     client-final   c=biws,r=NONCE+MORE,p=PROOF
 *     server-final   v=SIGNATURE
 *
 * An exchange keeps its state in its arena. Errors: ERR_MALFORMED for a message that does not parse, and ERR_NOMEM.
 */
#pragma once

#include "base/arena.h"
#include "base/crypto.h"
#include "protocol/sasl/mechanism.h"

enum {
    SCRAM_ITERATIONS_MIN = 4096,
    SCRAM_ITERATIONS_MAX = 16384,
    SCRAM_RANDOM_BYTES = 25, /* length of a generated nonce or salt, as in Java */
};

/* What a server stores for one user and mechanism. */
struct scram_credential {
    struct bytes salt;
    int32_t iterations;
    struct crypto_digest stored_key, server_key;
};

/* The mechanism's number in the credential APIs and in metadata records. */
int8_t scram_type(enum sasl_mechanism mechanism);
/* SASL_MECHANISM_COUNT if the number is unknown. */
enum sasl_mechanism scram_mechanism(int8_t type);
enum crypto_hash scram_hash(enum sasl_mechanism mechanism);

/* Turns bytes into digits and lower-case letters, in place. */
void scram_make_printable(uint8_t *at, size_t len);
/* A new nonce or salt. BYTES_NULL if the arena is exhausted. */
struct bytes scram_random(struct env *env, struct arena *a);

/* These two functions set c->stored_key and c->server_key. scram_keys_from_password() needs c->salt and c->iterations, and is as slow
 * as crypto_pbkdf2(). */
enum err scram_keys_from_salted(enum sasl_mechanism mechanism, struct bytes salted_password,
                                struct scram_credential *c);
enum err scram_keys_from_password(enum sasl_mechanism mechanism, struct bytes password,
                                  struct scram_credential *c);

/* The state of one login. To begin, set `mechanism` and `arena`, and zero the other fields. */
struct scram_exchange {
    enum sasl_mechanism mechanism;
    struct arena *arena;
    struct bytes username; /* scram_server_read_first() sets this field and the next */
    bool delegation_token;

    struct bytes gs2_header, client_first_bare, server_first, client_nonce, nonce;
    struct scram_credential credential;
    struct crypto_digest server_signature;
};

/* Builds the client-first message. The caller must have set x->username and x->delegation_token. */
enum err scram_client_first(struct scram_exchange *x, struct bytes nonce, struct bytes *out);
/* Builds the client-final message. This is slow, because it derives the key from the password. */
enum err scram_client_final(struct scram_exchange *x, struct bytes server_first,
                            struct bytes password, struct bytes *out);
/* Fails with ERR_MALFORMED if the message does not parse or the server's signature is wrong. */
enum err scram_client_verify(struct scram_exchange *x, struct bytes server_final);

/* Parses the client-first message. Fails with ERR_USAGE if the client asks to act as another user. */
enum err scram_server_read_first(struct scram_exchange *x, struct bytes client_first);
enum err scram_server_first(struct scram_exchange *x, const struct scram_credential *credential,
                            struct bytes nonce, struct bytes *out);
/* Verifies the client's proof and builds the server-final message. Fails with ERR_USAGE if the password is wrong. */
enum err scram_server_final(struct scram_exchange *x, struct bytes client_final, struct bytes *out);

/* Reads the header "n,[a=NAME]," that SCRAM and OAUTHBEARER share, and removes it from `message`. The name is empty if absent. */
enum err sasl_read_gs2_header(struct arena *a, struct bytes *message, struct bytes *name);
