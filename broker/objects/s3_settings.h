/* broker/objects/s3_settings.h: where the bucket is and where credentials come from, from the settings and AWS's variables.
 *
 * Reading them sends no request. The result never changes, so any thread may use it. An empty text means "not set".
 */
#pragma once

#include "broker/objects/aws_profile.h"

struct config;

struct s3_settings {
    struct bytes bucket;
    struct bytes prefix; /* empty, or ends with '/' */
    struct bytes region;
    struct bytes origin; /* the scheme and `host` */
    struct bytes host;   /* the Host header */
    struct bytes
        bucket_path; /* encoded; empty if the bucket is part of the host name; no final '/' */
    struct bytes encryption, kms_key_id;
    const char *ca_file; /* NULL to use the system's certificate authorities */

    /* The sources of credentials, in the order in which they are tried. */
    struct bytes key_id, secret, token;
    bool keys_are_settings; /* false if the keys come from environment variables */
    struct bytes token_file, role_arn, role_session_name, sts_url;
    struct aws_profile_files profile;
    bool profile_is_named;
    struct bytes container_url, container_token, container_token_file;
    struct bytes metadata_url; /* empty means instance roles are disabled */

    /* Which of these addresses are AWS's defaults, and were not configured. */
    bool origin_is_default, sts_is_default, container_is_default, metadata_is_default;
};

/* Blocks. `variables` is like environ. The texts are allocated in the arena; those that are not
 * empty end with a NUL. ERR_USAGE names the setting that is wrong, but not its value. Can fail with
 * ERR_NOMEM. */
enum err s3_settings_read(struct env *env, struct arena *a, const struct config *config,
                          char *const *variables, struct s3_settings *out);
