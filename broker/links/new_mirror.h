/* broker/links/new_mirror.h: whether and how a topic of the source becomes a mirror. The task and a dry run both decide with this. */
#pragma once

#include "broker/core/caller.h"
#include "broker/image/cluster_links.h"
#include "broker/links/source_query.h"
#include "schema/update_mirrors.h"

struct config;

/* Returns NULL, or a constant sentence that says why no mirror of this name can be created. */
const char *new_mirror_problem(const struct image *image, const struct caller *owner,
                               struct bytes name);
int16_t new_mirror_replication_factor(const struct image *image, const struct link_record *link,
                                      const struct source_topic *topic);
/* Returns the settings that the mirror needs from its first record on. The others are copied by a step. If the source refused to
 * describe the topic's settings, the mirror keeps all records. */
struct update_mirrors_request_configs new_mirror_configs(const struct config *config,
                                                         const struct image *image,
                                                         const struct link_record *link,
                                                         const struct source_topic *topic,
                                                         struct arena *arena);
/* True for a total retention that holds only for the source broker that responded. Others may keep more, so it is not copied. */
bool retention_is_of_one_broker(const struct describe_configs_response_config *from);
/* Appends the source's weir.restored (broker/image/restore_pauses.h) unless the topic has it here. `out` needs room for it. */
void new_mirror_add_restore(const struct image *image, struct bytes name,
                            const struct describe_configs_response_result *from,
                            struct update_mirrors_request_restores *out);
