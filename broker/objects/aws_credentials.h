/* broker/objects/aws_credentials.h: gets credentials from the first source of AWS's usual chain that is configured. */
#pragma once

#include "broker/objects/s3_settings.h"

enum { AWS_KEY_BYTES = 256, AWS_TOKEN_BYTES = 12 << 10 };

/* The texts have no control characters. */
struct aws_credentials {
    char key_id[AWS_KEY_BYTES], secret[AWS_KEY_BYTES];
    char token[AWS_TOKEN_BYTES]; /* may be empty */
    int64_t expires_ms;          /* wall clock, or 0 if unknown */
    const char *source;          /* the name of the source, as a string literal for messages */
};

/* Blocks for some seconds at most. Files are read again each time. A configured source that fails
 * is an error: the chain does not go on to another identity. err_reason() holds no secret and no
 * address. Returns ERR_AGAIN if the source is unreachable or overloaded, and ERR_USAGE if the
 * source refuses or none is configured. Can also fail with ERR_NOMEM. */
enum err aws_credentials_fetch(struct env *env, const struct s3_settings *s,
                               struct aws_credentials *out);

/* These parse the JSON response of the container or metadata service, and the XML response of STS.
 * They fail with ERR_MALFORMED. */
enum err aws_credentials_of_json(struct bytes text, struct aws_credentials *out);
enum err aws_credentials_of_xml(struct bytes text, struct aws_credentials *out);

/* When credentials are renewed and expire, in microseconds after they were fetched. */
struct aws_credentials_times {
    uint64_t renew_us, usable_us;
};

/* Renewal starts 15 minutes before the expiry, or halfway there if that is later. Credentials that seem to have expired already are
 * used for a short time, because this machine's clock may be the one that is wrong. */
struct aws_credentials_times aws_credentials_times(const struct aws_credentials *c,
                                                   int64_t wall_ms);
