/* broker/security/kerberos_names.h: maps a Kerberos principal to a user name by sasl.kerberos.principal.to.local.rules.
 *
 *     DEFAULT                                          the first component, if the realm is the default realm
 *     RULE:[N:FORMAT](MATCH)s/PATTERN/REPLACEMENT/g/L  all but the brackets is optional; /U gives upper case
 *
 * A rule applies to principals of N components. In FORMAT, $0 is the realm, and $1 and $2 are the components.
 */
#pragma once

#include "base/arena.h"

/* Immutable, so any thread may use it. */
struct kerberos_names;

/* Parses the comma-separated `rules`. The result is allocated in the arena and borrows both strings. Free it even after ERR_USAGE. */
enum err kerberos_names_new(struct arena *a, struct bytes rules, struct bytes default_realm,
                            struct kerberos_names **out);
/* NULL is allowed. */
void kerberos_names_free(struct kerberos_names *names);

/* ERR_USAGE: no rule applies, or the result still contains '/' or '@'. ERR_NOMEM. */
enum err kerberos_names_map(const struct kerberos_names *names, struct bytes principal,
                            struct arena *a, struct bytes *out);
