/* broker/image/topic_defaults.h: the topic defaults of a whole cluster, in which single brokers may have overrides.
 *
 * Use these to carry a default between clusters. They assume that all brokers have this node's configuration file. Any thread.
 */
#pragma once

#include "broker/image/config_view.h"

/* Returns the default on which all brokers agree. If they differ, returns the longest total retention, and for other keys the
 * cluster-wide default. Text may be made in the arena. */
struct bytes topic_default_of_cluster(const struct config *c, const struct image *i,
                                      enum topic_config_key key, struct arena *arena,
                                      enum config_level *from);
/* The same for retention.ms and retention.bytes, as numbers. If `i` is NULL, only the node's configuration counts. */
void topic_default_retention(const struct config *c, const struct image *i, int64_t *ms,
                             int64_t *bytes);
/* True if a topic that does not set the key gets this value on every broker, also on one that joins later. */
bool topic_default_is(const struct config *c, const struct image *i, enum topic_config_key key,
                      struct bytes value, struct arena *arena);
