/* broker/links/link_filter.h: which topics and groups a link copies. A filter belongs to one core. */
#pragma once

#include "broker/image/cluster_links.h"

struct topic_pattern;

/* A NULL pattern is an empty one. A zeroed filter may be passed to link_filter_deinit(). */
struct link_filter {
    struct topic_pattern *topics, *excluded_topics, *groups;
};

/* Returns ERR_MALFORMED or ERR_LIMIT if a pattern is invalid; err_cause() says which and why. Can
 * also fail with ERR_NOMEM. Deinitialize the filter even after an error. */
enum err link_filter_init(struct link_filter *f, const struct link_record *link);
void link_filter_deinit(struct link_filter *f);

/* Both functions return false if there is no memory for the match. Internal topics are never wanted. */
bool link_filter_wants_topic(struct link_filter *f, struct bytes name);
bool link_filter_wants_group(struct link_filter *f, struct bytes name);
