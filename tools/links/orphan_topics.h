/* tools/links/orphan_topics.h: read-only topics whose reversal was lost in a rebuild of the metadata quorum. */
#pragma once

#include "tools/links/link_view.h"

/* Collects the orphan topics from all brokers. Call it only if DescribeLinks has set may_have_orphans. *out lives
 * in c->arena. If a broker does not respond, the error is returned, and *out has the topics of the other brokers. */
enum err orphan_topics_list(struct cli *c, struct string_array *out);

/* Fills in the request that makes orphan topics writable for `weir link failover`, and prints their names. If the
 * command names no topic, it covers all orphans, unless its link is still copying. */
void orphan_topics_plan_release(struct cli *c, struct alter_mirrors_request *out);
