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

/* The text must outlive the rules. ERR_USAGE: the reason names the rule. ERR_NOMEM. */
enum err principal_rules_new(struct bytes text, struct principal_rules **out);
/* NULL is allowed. */
void principal_rules_free(struct principal_rules *r);

/* Appends "User:NAME". ERR_USAGE: no rule matches, or matching takes too long. ERR_LIMIT, ERR_NOMEM. */
enum err principal_rules_apply(const struct principal_rules *r, struct bytes subject,
                               struct buf *out);
