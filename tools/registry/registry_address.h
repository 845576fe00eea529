/* tools/registry/registry_address.h: which schema registry a command uses, and its login.
 *
 * The first of these decides:
 *
 *     --registry,  schema.registry.url of --command-config or --profile,  $WEIR_REGISTRY,  schema.registry.url of the
 *     current profile or of $WEIR_COMMAND_CONFIG,  the cluster's own registry
 *
 * The value "cluster" also selects the last. A login in the settings is never sent to a URL that the user did not pair with it.
 * Functions print their errors, which never quote a URL or a secret, and return an exit code. Results live in c->arena.
 */
#pragma once

#include "tools/cli/cli.h"

enum { REGISTRY_URLS_MAX = 8 };

struct registry_address {
    int url_count; /* 0: the cluster's own registry */
    /* URLs of one registry, without credentials or a trailing slash. */
    struct bytes urls[REGISTRY_URLS_MAX];
    /* the Authorization header's value; null without a login */
    struct bytes authorization;
    const char *ca_file; /* NULL: the system's trust store */
};

/* A command that runs inside a broker always gets the cluster's registry. */
int registry_address_of_command(struct cli *c, struct registry_address *out);
/* Reads a comma-separated list of URLs. The login comes from a URL, or else from the properties file, whose path may be null. */
int registry_address_of_urls(struct cli *c, struct bytes urls, struct bytes properties_path,
                             struct registry_address *out);
