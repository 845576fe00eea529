/* broker/http/http_signature.h: reads the AWS Signature Version 4 of a request, and compares it with the one that a key gives.
 *
 * The signature is in the Authorization header, or in the query of a presigned URL. No I/O and no state; any thread.
 */
#pragma once

#include "broker/http/http_parser.h"
#include "protocol/sigv4.h"

enum {
    HTTP_SIGNATURE_NAME_BYTES_MAX = 64, /* longest name of a region or a service */
    HTTP_SIGNATURE_EXPIRES_S_MAX = 7 * 24 * 60 * 60,
};

/* What the client says about its signature. The fields point into the message or the arena. */
struct http_signature {
    struct bytes key_id, region, service;
    struct bytes time; /* the timestamp as sent; `time_ms` is the parsed value */
    int64_t time_ms;
    int64_t expires_s; /* 0 unless the URL is presigned */
    struct bytes signed_headers, hex;
    struct bytes query; /* in canonical form, without the signature */
};

/* Fails with ERR_NOT_FOUND if the request is not signed, with ERR_MALFORMED, which err_reason() explains, or with ERR_NOMEM. A signature
 * is malformed if it leaves out the Host header or an X-Amz-Target header. */
enum err http_signature_read(struct arena *a, const struct http_message *m,
                             struct http_signature *out);
/* Returns the region that the Authorization header names, or null. It checks nothing else. */
struct bytes http_signature_region(const struct http_message *m);
/* True for 1 to HTTP_SIGNATURE_NAME_BYTES_MAX letters, digits, hyphens and underscores. */
bool http_signature_is_name(struct bytes text);
/* True if the client says that its signature does not cover the body. */
bool http_signature_omits_body(const struct http_message *m);
/* `key` is from sigv4_signing_key(). Fails only with ERR_NOMEM. */
enum err http_signature_verify(struct arena *a, const struct http_message *m,
                               const struct http_signature *s, const struct crypto_digest *key,
                               bool *is_valid);
