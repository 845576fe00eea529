/* broker/objects/aws_profile.h: one profile of AWS's shared files, ~/.aws/credentials and ~/.aws/config. */
#pragma once

#include "base/arena.h"
#include "base/env.h"

struct aws_profile_files {
    struct bytes name;                /* of the profile */
    const char *credentials, *config; /* paths; NULL: unknown */
};

struct aws_profile {
    struct bytes name, credentials, config; /* the files' texts */
};

/* Blocks. A missing file counts as empty. ERR_USAGE: one exists but cannot be read. ERR_NOMEM. */
enum err aws_profile_read(struct env *env, struct arena *a, const struct aws_profile_files *files,
                          struct aws_profile *out);
/* The value in the credentials file, else in the config file, else BYTES_NULL. */
struct bytes aws_profile_value(const struct aws_profile *p, const char *key);
bool aws_profile_exists(const struct aws_profile *p);

/* Blocks. Reads a small file. ERR_NOT_FOUND, or ERR_USAGE if it is too large or unreadable; ERR_NOMEM. */
enum err aws_file_read(struct env *env, struct arena *a, const char *path, struct bytes *out);
