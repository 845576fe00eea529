/* broker/security/principal_rules.h: ssl.principal.mapping.rules, from a certificate's subject to a principal.
 *
 *     RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, DEFAULT
 *
 * The first rule whose pattern matches the whole subject decides. DEFAULT keeps the subject. Rules are immutable, so any thread
 * may apply them.
 */
#pragma once

#include "base/bytes.h"

struct principal_rules;

/* Parses the rules. `text` must outlive them. Returns ERR_USAGE for an invalid rule, which err_reason() names. May also return
 * ERR_NOMEM. */
enum err principal_rules_new(struct bytes text, struct principal_rules **out);
/* `r` may be NULL. */
void principal_rules_free(struct principal_rules *r);

/* Maps the subject to a principal, and appends "User:NAME" to `out`. Returns ERR_USAGE if no rule matches, or if matching takes too
 * long. May also return ERR_LIMIT or ERR_NOMEM. */
enum err principal_rules_apply(const struct principal_rules *r, struct bytes subject,
                               struct buf *out);
