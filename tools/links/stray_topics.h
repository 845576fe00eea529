/* tools/links/stray_topics.h: finds the old cluster's topics that a reversal does not cover, because the new cluster has no copy of them. */
#pragma once

#include "tools/links/link_view.h"

struct stray_topic {
    struct bytes name;
    bool is_on_both; /* the new cluster has an unrelated topic of this name */
};

struct stray_topics {
    struct stray_topic *at; /* sorted by name */
    int32_t len;
};

/* Lists the topics of `old`, except the mirrors of `forward`, which is the link on `new`, and those that the link on `old` copies
 * already. Only a broker can match a link's patterns. So if `reverse` has any, names that both clusters have are left to its status.
 * *out lives in old->arena. */
enum err stray_topics_find(struct cli *old, struct cli *new,
                           const struct alter_link_request *reverse,
                           const struct describe_links_response_link *forward,
                           struct stray_topics *out);
