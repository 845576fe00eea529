/* protocol/sigv4.h: AWS Signature Version 4, to sign a request or to verify one.
 *
 * To verify, fill the request from the headers that SignedHeaders names, and compare sigv4_signature() with crypto_equal().
 * Any thread may call these functions. Results are allocated in the arena; the only error is ERR_NOMEM.
 */
#pragma once

#include "base/arena.h"
#include "base/crypto.h"

#define SIGV4_UNSIGNED_PAYLOAD BYTES("UNSIGNED-PAYLOAD")

struct sigv4_field {
    struct bytes name, value;
};

struct sigv4_request {
    struct bytes method;
    struct bytes path;                 /* percent-encoded: once for S3, twice for other services */
    struct bytes query;                /* from sigv4_query(); may be empty */
    const struct sigv4_field *headers; /* the signed ones, including Host; in any order and case */
    uint32_t header_count;
    struct bytes payload_hash; /* sigv4_hash() of the body, or SIGV4_UNSIGNED_PAYLOAD */
    struct bytes time;         /* as in X-Amz-Date: 20260131T235959Z */
    struct bytes region, service;
};

/* These three return BYTES_NULL if the arena is exhausted. */

/* Percent-encodes all but letters, digits and - . _ ~, and in a path also '/'. */
struct bytes sigv4_encode(struct arena *a, struct bytes text, bool is_path);
/* The canonical query string of parameters that are not yet encoded. Send it as it is. */
struct bytes sigv4_query(struct arena *a, const struct sigv4_field *parameters, uint32_t count);
struct bytes sigv4_time(struct arena *a, int64_t wall_ms);

/* SHA-256 in hexadecimal. */
enum err sigv4_hash(struct arena *a, struct bytes data, struct bytes *out);
/* The signature in hexadecimal. */
enum err sigv4_signature(struct arena *a, const struct sigv4_request *r, struct bytes secret,
                         struct bytes *out);
/* These two functions split sigv4_signature() so that the key can be cached. The key depends only on the secret and on the request's
 * day, region and service. */
enum err sigv4_signing_key(struct arena *a, const struct sigv4_request *r, struct bytes secret,
                           struct crypto_digest *out);
enum err sigv4_signature_by_key(struct arena *a, const struct sigv4_request *r,
                                const struct crypto_digest *key, struct bytes *out);
/* The value of the Authorization header. */
enum err sigv4_authorization(struct arena *a, const struct sigv4_request *r, struct bytes key_id,
                             struct bytes secret, struct bytes *out);
