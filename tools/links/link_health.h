/* tools/links/link_health.h: what other commands say about links. A cluster without links is not asked. */
#pragma once

#include "tools/cli/findings.h"

/* The check "link" of `weir cluster health`: links that cannot copy, stopped mirrors, and failing steps. A pause is no problem. */
void link_health_check(struct findings *f);

/* A topic's place in a link. `link` is null if it has none, or if the user may not describe the cluster. */
struct topic_mirror {
    struct bytes link, source, state, reason;
    bool is_read_only;
};

/* Prints nothing. The result lives in c->arena. */
struct topic_mirror link_mirror_of_topic(struct cli *c, struct bytes topic);
