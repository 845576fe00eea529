/* tools/links/link_wait.h: polls a link's status until a condition holds, and shows the progress on standard error. */
#pragma once

#include "tools/links/link_view.h"

struct link_wait {
    /* Returns null when the wait is over, and otherwise what it still waits for, which may live in `arena`. */
    struct bytes (*pending)(struct link_wait *w, struct arena *arena,
                            const struct describe_links_response_link *link);
    int64_t limit_ms;  /* -1: none */
    int64_t waited_ms; /* set before each call of pending() */
};

/* Waits for the link that the command's first argument names. Sets *out to its last status, in c->arena. Prints
 * its errors and returns an exit code. On timeout, returns CLI_CHECK and still sets *out. */
int link_wait(struct cli *c, struct link_wait *w, struct describe_links_response_link *out);
