/* tools/cli/findings.h: reports the results of checks, each with advice. Used by `cluster health` and `doctor`.
 *
 *     findings_begin(c, &f);
 *     finding_add(&f, &(struct finding){.check = "node", .wrong = true, .what = ..., .advice = ...});
 *     return findings_end(&f);
 */
#pragma once

#include "tools/cli/cli.h"

struct finding {
    const char *check; /* the check's name; must stay stable, as programs rely on it */
    bool wrong;
    struct bytes what;
    struct bytes advice; /* may be null */
    int64_t since_ms;    /* wall-clock time when the problem began; 0 or less: unknown */
};

struct findings {
    struct cli *cli;
    struct cli_table *table; /* NULL for the human-readable format */
    int wrong;
};

void findings_begin(struct cli *c, struct findings *f);
/* Human-readable output is printed at once, because later checks may be slow. Drops the finding if --skip names its check. */
void finding_add(struct findings *f, const struct finding *one);
/* Returns CLI_CHECK if any finding was a problem. */
int findings_end(struct findings *f);
