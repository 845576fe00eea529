/* broker/security/kerberos_names.h: maps a Kerberos principal to a user name by sasl.kerberos.principal.to.local.rules.
 *
 *     DEFAULT                                          the first component, if the realm is the default realm
 *     RULE:[N:FORMAT](MATCH)s/PATTERN/REPLACEMENT/g/L  all but the brackets is optional; /U gives upper case
 *
 * A rule applies to principals of N components. In FORMAT, $0 is the realm, and $1 and $2 are the components.
 */
#pragma once

#include "base/arena.h"

/* The parsed rules. They are immutable, so any thread may use them. */
struct kerberos_names;

/* Parses the comma-separated `rules`. The result is allocated in the arena, and points into `rules` and `default_realm`. The caller
 * must call kerberos_names_free() even after ERR_USAGE. */
enum err kerberos_names_new(struct arena *a, struct bytes rules, struct bytes default_realm,
                            struct kerberos_names **out);
/* `names` may be NULL. */
void kerberos_names_free(struct kerberos_names *names);

/* Maps the principal to a user name. Returns ERR_USAGE if no rule applies, or if the result still contains '/' or '@'. May also return
 * ERR_NOMEM. */
enum err kerberos_names_map(const struct kerberos_names *names, struct bytes principal,
                            struct arena *a, struct bytes *out);
