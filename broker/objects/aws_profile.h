/* broker/objects/aws_profile.h: one profile of AWS's shared files, ~/.aws/credentials and ~/.aws/config. */
#pragma once

#include "base/arena.h"
#include "base/env.h"

struct aws_profile_files {
    struct bytes name;                /* the profile's name */
    const char *credentials, *config; /* the paths of the two files, or NULL if unknown */
};

struct aws_profile {
    struct bytes name, credentials, config; /* the files' texts */
};

/* Reads both files; blocks. A missing file counts as empty. Returns ERR_USAGE if a file exists but
 * cannot be read, or ERR_NOMEM. */
enum err aws_profile_read(struct env *env, struct arena *a, const struct aws_profile_files *files,
                          struct aws_profile *out);
/* The value in the credentials file, else in the config file, else BYTES_NULL. */
struct bytes aws_profile_value(const struct aws_profile *p, const char *key);
bool aws_profile_exists(const struct aws_profile *p);

/* Reads a small file; blocks. Fails with ERR_NOT_FOUND, ERR_NOMEM, or ERR_USAGE if the file is too
 * large or unreadable. */
enum err aws_file_read(struct env *env, struct arena *a, const char *path, struct bytes *out);
