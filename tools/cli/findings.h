/* tools/cli/findings.h: what was looked at, what is wrong with it, and what to do. For `cluster health` and `doctor`.
 *
 *     findings_begin(c, &f);
 *     finding_add(&f, &(struct finding){.check = "node", .wrong = true, .what = ..., .advice = ...});
 *     return findings_end(&f);
 */
#pragma once

#include "tools/cli/cli.h"

struct finding {
    const char *check; /* a word for programs: a promise */
    bool wrong;
    struct bytes what;
    struct bytes advice; /* null: there is none */
    int64_t since_ms;    /* wall clock; 0 or less: not known */
};

struct findings {
    struct cli *cli;
    struct cli_table *table; /* NULL: for eyes */
    int wrong;
};

void findings_begin(struct cli *c, struct findings *f);
/* Printed at once for eyes: some looks take a while. */
void finding_add(struct findings *f, const struct finding *one);
/* CLI_CHECK when something is wrong. */
int findings_end(struct findings *f);
